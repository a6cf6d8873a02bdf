{{- if and (not .Values.tls.secretName) .Values.tls.certManager.issuerRef }}
{{- $name := include "meridian.name" . }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" (merge (dict "component" "member") .) | nindent 4 }}
spec:
  secretName: {{ include "meridian.certificate" . }}
  issuerRef: {{- toYaml .Values.tls.certManager.issuerRef | nindent 4 }}
  # One certificate for all members: they use it as servers and as clients, and read it again when it changes.
  usages: ["digital signature", "key encipherment", "server auth", "client auth"]
  dnsNames:
    - localhost
    - {{ $name }}
    - {{ $name }}.{{ .Release.Namespace }}
    - {{ $name }}.{{ .Release.Namespace }}.svc
    - {{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.cluster.domain | default "cluster.local" }}
    # More than there are, so that a new member does not wait for the next certificate.
    {{- range $index := until (max 9 .Values.replicas | int) }}
    - {{ $name }}-{{ $index }}.{{ $name }}-peers
    - {{ $name }}-{{ $index }}.{{ $name }}-peers.{{ $.Release.Namespace }}.svc
    {{- end }}
{{- end }}
