{{- $check := merge (dict "component" "check") . }}
{{- $members := include "meridian.members" . }}
{{- /* A rollback runs the hook of the revision to which it returns. That one must exist even if its own upgrade was not checked. */}}
{{- range $event := dig "enabled" true (.Values.upgradeCheck | default dict) | ternary (list "upgrade" "rollback") (list "rollback") }}
{{- with $ }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "meridian.name" . }}-{{ $event }}-check
  labels: {{- mustMerge (include "meridian.labels" $check | fromYaml) ((.Values.upgradeCheck).podLabels | default dict) | toYaml | nindent 4 }}
  annotations:
    helm.sh/hook: pre-{{ $event }}
    # A pod that has refused stays, with the reason in its log.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  restartPolicy: Never
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext: {{- include "meridian.podSecurity" . | nindent 4 }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: check
      image: {{ include "meridian.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - quorum
        - check
        - --metrics-url={{ include "meridian.metricsUrl" . }}
        - --members={{ $members }}
        {{- if eq $event "rollback" }}
        # A failed upgrade leaves the last pod down, and a rollback replaces that one first.
        - --restarted-first={{ splitList "," $members | last }}
        {{- end }}
      terminationMessagePolicy: FallbackToLogsOnError
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 256Mi}
      securityContext: {{- include "meridian.restrictions" . | nindent 8 }}
{{- end }}
{{- end }}
