{{- if .Values.networkPolicy.enabled }}
{{- $member := merge (dict "component" "member") . }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "meridian.name" . }}
  labels: {{- include "meridian.labels" $member | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "meridian.selector" $member | nindent 6 }}
  policyTypes: ["Ingress"]
  ingress:
    # Members among themselves.
    - from:
        - podSelector:
            matchLabels: {{- include "meridian.selector" $member | nindent 14 }}
    # The agents of the nodes and `helm test`, whoever else is a client.
    - ports: [{port: client}]
      from:
        {{- range list "agent" "test" }}
        - podSelector:
            matchLabels: {{- include "meridian.selector" (merge (dict "component" .) $) | nindent 14 }}
        {{- end }}
    # The check before an upgrade.
    - ports: [{port: metrics}]
      from:
        - podSelector:
            matchLabels: {{- include "meridian.selector" (merge (dict "component" "check") $) | nindent 14 }}
    - ports: [{port: client}]
      {{- with .Values.networkPolicy.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: metrics}]
      {{- with .Values.networkPolicy.monitoring }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
