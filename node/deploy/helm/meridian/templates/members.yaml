{{- $name := include "meridian.name" . }}
{{- $member := merge (dict "component" "member") . }}
{{- if eq (toString .Values.enabled) "false" }}
{{- fail "enabled is false, which only works with `condition: meridian.enabled` in the dependencies of a parent chart" }}
{{- end }}
{{- include "meridian.checkChanges" $member }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" $member | nindent 4 }}
  annotations:
    meridian/storage-size: {{ .Values.storage.size | quote }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicas }}
  # All at once on the first start: a member alone has no quorum and would never be ready.
  podManagementPolicy: Parallel
  # One after the other, each when the previous one is ready.
  updateStrategy:
    type: RollingUpdate
    # Without this, a deleted pod could come back with the old template during an update, and could not be repaired.
    rollingUpdate: {partition: 0}
  # A release that is uninstalled keeps its data.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels: {{- include "meridian.selector" $member | nindent 6 }}
  template:
    metadata:
      # Without the version: an upgrade that changes nothing else restarts no member.
      labels: {{- mustMerge (include "meridian.selector" $member | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- /* The metrics port speaks plain HTTP; the client port does not. */}}
      {{- $annotations := dict "prometheus.io/scrape" "true" "prometheus.io/scheme" "http" "prometheus.io/port" "2381" "prometheus.io/path" "/metrics" }}
      {{- $_ := set $annotations "checksum/config" (include "meridian.settingsFiles" . | fromYaml | toJson | sha256sum) }}
      annotations: {{- mustMergeOverwrite $annotations (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec: {{- mustMergeOverwrite (include "meridian.pod" $member | fromYaml) .Values.podPatch | toYaml | nindent 6 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
