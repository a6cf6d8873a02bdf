{{/*
Not empty if the release gets the default retentions. They delete history, so they apply only where Helm has seen that the cluster began empty.
Without a connection, as in `helm template`, `lookup` returns nothing, not even an empty list.
*/}}
{{- define "meridian.hasDefaultRetention" -}}
{{- $name := include "meridian.name" . }}
{{- if .Release.IsInstall }}
{{- $claims := lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}
{{- $isNew := and $claims (not (.Values.restore).from) }}
{{- range $claims.items }}
{{- if regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name }}{{ $isNew = false }}{{ end }}
{{- end }}
{{- if $isNew }}true{{ end }}
{{- else }}
{{- lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-settings" $name) | dig "metadata" "annotations" "meridian/default-retention" "" }}
{{- end }}
{{- end }}

{{/* Not empty if the release bounds its history by space. Releases of earlier charts keep their rule. */}}
{{- define "meridian.hasDefaultBySpace" -}}
{{- if .Release.IsInstall }}
{{- include "meridian.hasDefaultRetention" . }}
{{- else }}
{{- lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-settings" (include "meridian.name" .)) | dig "metadata" "annotations" "meridian/default-by-space" "" }}
{{- end }}
{{- end }}

{{/* Not empty if the values have a setting: as `flag` in `settings`, as its variable in `extraEnv`, or as `section` and `key` in `config`. */}}
{{- define "meridian.hasSetting" -}}
{{- if or (get .Values.settings .flag) (dig .section .key "" (.Values.config | default dict)) }}true{{ end }}
{{- range .Values.extraEnv }}
{{- if eq .name (printf "MERIDIAN_%s" ($.flag | replace "-" "_" | upper)) }}true{{ end }}
{{- end }}
{{- end }}

{{/* The files of the ConfigMap with the settings. */}}
{{- define "meridian.settingsFiles" -}}
{{- $config := deepCopy (.Values.config | default dict) }}
{{- if include "meridian.hasDefaultRetention" . }}
{{- $defaults := dict "audit" (dict "retention" "400d") }}
{{- /* A duration does not fit the mode `revision`. */}}
{{- if eq (get .Values.settings "auto-compaction-mode" | default (dig "compaction" "mode" "periodic" $config)) "periodic" }}
{{- $_ := set $defaults "compaction" (dict "retention" "72h") }}
{{- end }}
{{- $config = mustMergeOverwrite $defaults $config }}
{{- end }}
{{- /* Somebody who keeps all versions has not asked to lose some. */}}
{{- $retention := get .Values.settings "auto-compaction-retention" | toString | default (dig "compaction" "retention" "" $config | toString) }}
{{- if and (include "meridian.hasDefaultBySpace" .) (ne $retention "0") }}
{{- $compaction := $config.compaction | default dict }}
{{- if not (hasKey $compaction "by-space") }}{{ $_ := set $config "compaction" (set $compaction "by-space" true) }}{{ end }}
{{- end }}
{{- $_ := include "meridian.restoreIntegers" $config }}
{{- /* Retentions are texts, but `--set config.audit.retention=0` gives a number. */}}
{{- range $section := pick $config "audit" "compaction" }}
{{- if hasKey $section "retention" }}{{ $_ := set $section "retention" (toString $section.retention) }}{{ end }}
{{- end }}
node.toml: {{ toToml $config | quote }}
{{- with .Values.backup.roleArn }}
{{- if $.Values.backup.credentialsSecretName }}{{ fail "set backup.roleArn or backup.credentialsSecretName, not both" }}{{ end }}
credentials: |
  [default]
  role_arn = {{ . }}
  web_identity_token_file = /etc/meridian/backup/token
  {{- with $.Values.backup.stsEndpoint }}
  sts_endpoint = {{ . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Changes a map in place. Helm reads all numbers of a file as floats, which would be written as 1.0 or 3e+06. */}}
{{- define "meridian.restoreIntegers" -}}
{{- $map := . }}
{{- range $key, $value := $map }}
{{- if kindIs "float64" $value }}
{{- if eq $value (floor $value) }}{{ $_ := set $map $key (int64 $value) }}{{ end }}
{{- else if kindIs "map" $value }}
{{- include "meridian.restoreIntegers" $value }}
{{- else if kindIs "slice" $value }}
{{- range $value }}{{ if kindIs "map" . }}{{ include "meridian.restoreIntegers" . }}{{ end }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
