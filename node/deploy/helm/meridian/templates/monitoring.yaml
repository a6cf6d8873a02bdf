{{- $name := include "meridian.name" . }}
{{- $member := merge (dict "component" "member") . }}
{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- mustMerge (include "meridian.labels" $member | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "meridian.selector" $member | nindent 6 }}
  endpoints:
    - {port: metrics, path: /metrics}
{{- end }}
{{- if .Values.rules.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- mustMerge (include "meridian.labels" $member | fromYaml) .Values.rules.labels | toYaml | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- if (.Values.dashboard).enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  {{- $labels := .Values.dashboard.labels | default (dict "grafana_dashboard" "1") }}
  labels: {{- mustMerge (include "meridian.labels" $member | fromYaml) $labels | toYaml | nindent 4 }}
data:
  meridian.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
