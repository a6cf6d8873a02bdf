{{/* Fails for changes of an installed release that would not work. Without a connection, `lookup` finds nothing to compare with. */}}
{{- define "meridian.checkChanges" -}}
{{- $name := include "meridian.name" . }}
{{- $installed := dict }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- if deepEqual .spec.selector.matchLabels (include "meridian.selector" $ | fromYaml) }}{{ $installed = . }}{{ end }}
{{- end }}
{{- if $installed }}
{{- if ne $installed.metadata.name $name }}
{{- fail (printf "the members are named %s, and %s would be a new, empty cluster: keep fullnameOverride as it was" $installed.metadata.name $name) }}
{{- end }}
{{- /* Kubernetes stores 1024Gi as 1Ti, so the annotation has the size as it was given. */}}
{{- $size := dig "metadata" "annotations" "meridian/storage-size" .Values.storage.size $installed }}
{{- $stored := (first $installed.spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- if not (has .Values.storage.size (list $size $stored)) }}
{{- fail (printf "Kubernetes cannot change storage.size (%s) of a StatefulSet. Enlarge the claims, run `kubectl delete statefulset %s --cascade=orphan`, and upgrade again (docs/kubernetes.md)" $size $name) }}
{{- end }}
{{- $listed := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-members" $name) | dig "data" "join" "" }}
{{- if and $listed (dig "enabled" true (.Values.upgradeCheck | default dict)) }}
{{- range $index := untilStep (max (len (splitList "," $listed)) $installed.spec.replicas | int) (int .Values.replicas) 1 }}
{{- $member := printf "%s-%d" $name $index }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s" $member) }}
{{- fail (printf "%s has a volume from an earlier time, with which a removed member cannot start. If `meridian member list` does not show it, run `kubectl delete pvc data-%s`; otherwise set upgradeCheck.enabled=false for this upgrade" $member $member) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
