{{- $name := include "meridian.name" . }}
{{- $member := merge (dict "component" "member") . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-settings
  labels: {{- include "meridian.labels" $member | nindent 4 }}
  {{- if include "meridian.hasDefaultRetention" . }}
  annotations:
    meridian/default-retention: "true"
    {{- if include "meridian.hasDefaultBySpace" . }}
    meridian/default-by-space: "true"
    {{- end }}
  {{- end }}
data: {{- include "meridian.settingsFiles" . | trim | nindent 2 }}
---
# Only a member with an empty volume reads this list. It has no checksum, so a change of `replicas` restarts nobody.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  labels: {{- include "meridian.labels" $member | nindent 4 }}
data:
  join: {{ include "meridian.urls" (merge (dict "port" 2380) .) }}
