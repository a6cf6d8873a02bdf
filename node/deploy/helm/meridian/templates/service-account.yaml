{{- $account := .Values.serviceAccount | default dict }}
{{- if and (dig "create" true $account) (not .Values.podPatch.serviceAccountName) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "meridian.serviceAccount" . }}
  labels: {{- include "meridian.labels" (merge (dict "component" "member") .) | nindent 4 }}
  {{- with $account.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
