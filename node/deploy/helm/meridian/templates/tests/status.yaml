{{- if .Values.test.tokenSecretName }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "meridian.name" . }}-status
  labels: {{- include "meridian.labels" (merge (dict "component" "test") .) | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  enableServiceLinks: false
  automountServiceAccountToken: false
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext: {{- include "meridian.podSecurity" . | nindent 4 }}
  containers:
    - name: status
      image: {{ include "meridian.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      # Asks each member by its name. Fails if a name in the certificates is wrong, a member is missing, or no write would commit.
      args: ["status", "--cluster"]
      env:
        - {name: MERIDIAN_ENDPOINTS, value: "{{ include "meridian.urls" (merge (dict "port" 2379) .) }}"}
        - {name: MERIDIAN_CACERT, value: /etc/meridian/tls/ca.crt}
        - {name: MERIDIAN_TOKEN_FILE, value: /etc/meridian/token/token}
      securityContext: {{- include "meridian.restrictions" . | nindent 8 }}
      volumeMounts:
        - {name: authority, mountPath: /etc/meridian/tls, readOnly: true}
        - {name: token, mountPath: /etc/meridian/token, readOnly: true}
  volumes:
    - {name: authority, secret: {secretName: {{ include "meridian.certificate" . }}, items: [{key: ca.crt, path: ca.crt}]}}
    - {name: token, secret: {secretName: {{ .Values.test.tokenSecretName }}, defaultMode: 0440}}
{{- end }}
