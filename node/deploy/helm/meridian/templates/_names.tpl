{{/*
`helm upgrade --reuse-values` takes the defaults of the installed chart, not those of values.yaml. So values that version 0.1 did not have
may be missing: templates read them as `(.Values.restore).from`, and repeat their defaults.
*/}}

{{/* The name of all objects. It should be short, because it is a part of host names. */}}
{{- define "meridian.name" -}}
{{- .Values.fullnameOverride | default .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{/* Never the version: these labels cannot change after the first installation. */}}
{{- define "meridian.selector" -}}
app.kubernetes.io/name: meridian
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "meridian.labels" -}}
{{ include "meridian.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end }}

{{- define "meridian.image" -}}
{{- if .Values.image.digest -}}
{{ .Values.image.repository }}@{{ .Values.image.digest }}
{{- else -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end }}

{{- define "meridian.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{ $account.name | default (dig "create" true $account | ternary (include "meridian.name" .) "default") }}
{{- end }}

{{/* The secret with the certificates of the members. */}}
{{- define "meridian.certificate" -}}
{{- if .Values.tls.secretName -}}
{{ .Values.tls.secretName }}
{{- else if .Values.tls.certManager.issuerRef -}}
{{ include "meridian.name" . }}-tls
{{- else -}}
{{ fail "set tls.secretName, or tls.certManager.issuerRef: members need certificates (docs/kubernetes.md)" }}
{{- end -}}
{{- end }}

{{/* The names of the members, with commas. Nothing in the template of their pods may use it, or a change of `replicas` would restart them. */}}
{{- define "meridian.members" -}}
{{- range $index := until (int .Values.replicas) -}}
{{- if $index }},{{ end }}{{ include "meridian.name" $ }}-{{ $index }}
{{- end -}}
{{- end }}

{{/* The URLs of all members for `port`, with commas. */}}
{{- define "meridian.urls" -}}
{{- range $index, $member := splitList "," (include "meridian.members" .) -}}
{{- if $index }},{{ end }}https://{{ $member }}.{{ include "meridian.name" $ }}-peers:{{ $.port }}
{{- end -}}
{{- end }}

{{/* For `meridian quorum`. */}}
{{- define "meridian.metricsUrl" -}}
http://{name}.{{ include "meridian.name" . }}-peers:2381
{{- end }}

{{/* Fails for settings with which an agent would not start. */}}
{{- define "meridian.servesDocuments" -}}
{{- if regexMatch "(?m)^\\s*serve\\s*=\\s*\\[\\s*\\]" .config }}
{{- fail (printf "set %s: `serve` has to name the documents that programs can read (docs/agent-endpoint.md)" .name) }}
{{- end }}
{{- end }}

{{/* Security of all containers. */}}
{{- define "meridian.restrictions" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: ["ALL"]
{{- end }}

{{/* Empty if the platform assigns it. */}}
{{- define "meridian.userId" -}}
{{- if ne (toString .Values.userId) "assigned" }}{{ .Values.userId | default 65532 | int64 }}{{ end }}
{{- end }}

{{- define "meridian.podSecurity" -}}
runAsNonRoot: true
{{- with include "meridian.userId" . }}
runAsUser: {{ . }}
runAsGroup: {{ . }}
fsGroup: {{ . }}
{{- end }}
# Once is enough: for a large volume it takes minutes.
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end }}
