{{- $name := include "meridian.name" . }}
{{- $member := merge (dict "component" "member") . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {{- include "meridian.labels" $member | nindent 4 }}
spec:
  # Headless: every member has a name of its own, known before it is ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "meridian.selector" $member | nindent 4 }}
  ports:
    - {name: peer, port: 2380, targetPort: peer}
    - {name: client, port: 2379, targetPort: client}
    - {name: metrics, port: 2381, targetPort: metrics}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" $member | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector: {{- include "meridian.selector" $member | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" $member | nindent 4 }}
spec:
  # A drain takes members one at a time, so a majority stays.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "meridian.selector" $member | nindent 6 }}
