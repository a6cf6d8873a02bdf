{{- if .Values.agent.enabled }}
{{- include "meridian.servesDocuments" (dict "name" "agent.config" "config" .Values.agent.config) }}
{{- $name := printf "%s-agent" (include "meridian.name" .) }}
{{- $agent := merge (dict "component" "agent") . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" $agent | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" $agent | nindent 4 }}
data:
  agent.toml: {{ .Values.agent.config | quote }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" $agent | nindent 4 }}
spec:
  selector: {{- include "meridian.selector" $agent | nindent 4 }}
  # The agent of the program's own node.
  internalTrafficPolicy: Local
  ports:
    - {name: http, port: 2378, targetPort: http}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" $agent | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "meridian.selector" $agent | nindent 6 }}
  template:
    metadata:
      labels: {{- include "meridian.selector" $agent | nindent 8 }}
      annotations:
        # New settings start new pods.
        checksum/config: {{ .Values.agent.config | sha256sum }}
    spec:
      enableServiceLinks: false
      serviceAccountName: {{ $name }}
      # For a rollback, as in the pods of members.
      serviceAccount: {{ $name }}
      securityContext: {{- include "meridian.podSecurity" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.agent.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: agent
          image: {{ include "meridian.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: ["agent", "--config", "/etc/meridian/agent/agent.toml"]
          env:
            - {name: MERIDIAN_INSTANCE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: MERIDIAN_ENDPOINTS, value: "https://{{ include "meridian.name" . }}:2379"}
            - {name: MERIDIAN_CACERT, value: /etc/meridian/tls/ca.crt}
            - {name: MERIDIAN_TOKEN_FILE, value: /etc/meridian/token/token}
          ports:
            - {name: http, containerPort: 2378}
          livenessProbe:
            httpGet: {path: /livez, port: http}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
          resources: {{- toYaml .Values.agent.resources | nindent 12 }}
          securityContext: {{- include "meridian.restrictions" . | nindent 12 }}
          volumeMounts:
            - {name: settings, mountPath: /etc/meridian/agent, readOnly: true}
            - {name: authority, mountPath: /etc/meridian/tls, readOnly: true}
            - {name: cache, mountPath: /var/cache/meridian}
            - {name: token, mountPath: /etc/meridian/token, readOnly: true}
      volumes:
        - {name: settings, configMap: {name: {{ $name }}}}
        # Only the certificate of the authority: the key belongs to the members.
        - {name: authority, secret: {secretName: {{ include "meridian.certificate" . }}, items: [{key: ca.crt, path: ca.crt}]}}
        - {name: cache, emptyDir: {}}
        - name: token
          {{- with .Values.agent.tokenSecretName }}
          secret: {secretName: {{ . }}, defaultMode: 0440}
          {{- else }}
          projected:
            defaultMode: 0440
            sources: [{serviceAccountToken: {path: token, audience: {{ .Values.agent.audience | default "meridian" | quote }}}}]
          {{- end }}
{{- end }}
