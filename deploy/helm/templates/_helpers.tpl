{{/* mw.name is the prefix of all object names. */}}
{{- define "mw.name" -}}
{{- $name := ternary .Release.Name (printf "%s-mw" .Release.Name) (has "mw" (splitList "-" .Release.Name)) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,34}$" $name) -}}
{{- fail (printf "%q cannot start the names of Services; choose a release name of at most 32 letters, digits and dashes that starts with a letter" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* mw.apiHost is the API's name in all namespaces. */}}
{{- define "mw.apiHost" -}}
{{ include "mw.name" . }}-api.{{ .Release.Namespace }}.svc
{{- end }}

{{/* mw.labels takes the root and a component. Selectors are immutable, so these labels must never change. */}}
{{- define "mw.labels" -}}
app.kubernetes.io/name: mw
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* mw.metadata takes the root, the suffix of the object's name, and a component. It ends with the labels. */}}
{{- define "mw.metadata" -}}
name: {{ include "mw.name" (first .) }}-{{ index . 1 }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "mw.labels" . | nindent 2 }}
{{- end }}

{{/* mw.podSpec takes the root, a pod's spec as YAML, and the user's fields. It keeps the volumes of both. */}}
{{- define "mw.podSpec" -}}
{{- $spec := fromYaml (index . 1) -}}
{{- with $spec.Error }}{{ fail . }}{{ end -}}
{{- $extra := deepCopy (default dict (last .)) -}}
{{- $_ := set $extra "volumes" (concat (default list $spec.volumes) (default list $extra.volumes)) -}}
{{- with (first .).Values.imagePullSecrets }}{{ $_ := set $spec "imagePullSecrets" . }}{{ end -}}
{{- mergeOverwrite $spec $extra | toYaml -}}
{{- end }}

{{/* mw.restricted is the security context of a pod that meets the Pod Security level "restricted". */}}
{{- define "mw.restricted" -}}
runAsNonRoot: true
runAsUser: 999 # the image's user mw
runAsGroup: 999
fsGroup: 999
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* mw.pools is the map of all pools, with their defaults. */}}
{{- define "mw.pools" -}}
{{- $pools := dict -}}
{{- range $name, $given := .Values.pools -}}
{{- if kindIs "map" $given -}}
{{- $pool := mergeOverwrite (dict "name" $name "replicas" 2 "slots" 4 "image" $.Values.image "queues" list) $given -}}
{{- if $pool.command -}}
{{- /* A token's scope is immutable, so other queues need another token. */ -}}
{{- $_ := set $pool "token" (printf "pool-%s-%s" $name (sortAlpha $pool.queues | join "," | sha256sum | trunc 6)) -}}
{{- end -}}
{{- $_ := set $pools $name $pool -}}
{{- end -}}
{{- end -}}
{{- toYaml $pools -}}
{{- end }}

{{/* mw.tokens maps the name of each API token to the flags of "mw token create". */}}
{{- define "mw.tokens" -}}
{{- if .Values.serviceMonitor.enabled }}
prometheus: --role viewer
{{- end }}
{{- range include "mw.pools" . | fromYaml }}
{{- if .token }}
{{ .token }}: --role worker {{- range .queues }} --queue {{ . }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
