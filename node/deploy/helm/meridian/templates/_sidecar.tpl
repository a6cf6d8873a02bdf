{{/* What the specification of a program's pod needs for an agent of its own. */}}
{{- define "meridian.sidecar" -}}
{{- $name := include "meridian.name" . }}
{{- $settings := "/etc/meridian/agent/agent.toml" }}
initContainers:
  - name: meridian-agent
    image: {{ include "meridian.image" . }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    # Runs beside the program and ends after it. Needs Kubernetes 1.29.
    restartPolicy: Always
    args: ["agent", "--config", "{{ $settings }}"]
    env:
      - {name: MERIDIAN_INSTANCE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
      - {name: MERIDIAN_ENDPOINTS, value: "https://{{ $name }}:2379"}
      - {name: MERIDIAN_CACERT, value: /etc/meridian/tls/ca.crt}
      - {name: MERIDIAN_TOKEN_FILE, value: /etc/meridian/token/token}
    # The program starts when the agent has its documents. A command, because kubelet does not reach the loopback address of a pod.
    startupProbe:
      exec: {command: ["meridian", "agent", "--config", "{{ $settings }}", "--ready"]}
      periodSeconds: 1
      timeoutSeconds: 5
      failureThreshold: 60
    resources: {{- toYaml .Values.sidecar.resources | nindent 6 }}
    # The pod belongs to the program, so these apply to this container only.
    securityContext:
      runAsNonRoot: true
      {{- with include "meridian.userId" . }}
      runAsUser: {{ . }}
      runAsGroup: {{ . }}
      {{- end }}
      seccompProfile: {type: RuntimeDefault}
      {{- include "meridian.restrictions" . | nindent 6 }}
    volumeMounts:
      - {name: meridian-settings, mountPath: /etc/meridian/agent, readOnly: true}
      - {name: meridian-authority, mountPath: /etc/meridian/tls, readOnly: true}
      - {name: meridian-token, mountPath: /etc/meridian/token, readOnly: true}
      - {name: meridian-cache, mountPath: /var/cache/meridian}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
volumes:
  - {name: meridian-settings, configMap: {name: {{ $name }}-sidecar}}
  # Only the certificate of the authority: the key belongs to the members.
  - {name: meridian-authority, secret: {secretName: {{ include "meridian.certificate" . }}, items: [{key: ca.crt, path: ca.crt}]}}
  - {name: meridian-cache, emptyDir: {}}
  - name: meridian-token
    {{- with .Values.sidecar.tokenSecretName }}
    secret: {secretName: {{ . }}}
    {{- else }}
    projected:
      sources: [{serviceAccountToken: {path: token, audience: {{ .Values.sidecar.audience | quote }}}}]
    {{- end }}
{{- end }}
