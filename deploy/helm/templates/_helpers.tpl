{{/* mw.chartName is in the selectors. A dependency's alias counts only with fullnameOverride, because 1.5 ignored the alias. */}}
{{- define "mw.chartName" -}}
{{ .Values.nameOverride | default (ternary "mw" .Chart.Name (empty .Values.fullnameOverride)) }}
{{- end }}

{{/* mw.name is the prefix of all object names. */}}
{{- define "mw.name" -}}
{{- $chart := include "mw.chartName" . -}}
{{- $hasChartName := contains (printf "-%s-" $chart) (printf "-%s-" .Release.Name) -}}
{{- $name := .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" .Release.Name $chart) $hasChartName) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,34}$" $name) -}}
{{- fail (printf "%q cannot start the names of Services; choose a release name or a fullnameOverride of at most 32 letters, digits and dashes that starts with a letter" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* mw.apiHost is the API's name in all namespaces. */}}
{{- define "mw.apiHost" -}}
{{ include "mw.name" . }}-api.{{ .Release.Namespace }}.svc
{{- end }}

{{/* mw.image takes the root, or any map with "Values". A tag replaces the image's own tag or digest. */}}
{{- define "mw.image" -}}
{{- if .Values.imageTag -}}
{{ regexReplaceAll "(:[^:/@]+)?(@.+)?$" .Values.image "" }}:{{ .Values.imageTag }}
{{- else -}}
{{ .Values.image }}
{{- end -}}
{{- end }}

{{/* mw.releaseLabels selects all pods of the release. Selectors are immutable, so these labels must never change. */}}
{{- define "mw.releaseLabels" -}}
app.kubernetes.io/name: {{ include "mw.chartName" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* mw.labels takes the root and a component, and selects that component. */}}
{{- define "mw.labels" -}}
{{ include "mw.releaseLabels" (first .) }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/* mw.merge takes a list of maps, some of which may be missing. Later maps override earlier maps. */}}
{{- define "mw.merge" -}}
{{- $merged := dict -}}
{{- range compact . }}{{ $merged = mergeOverwrite $merged (deepCopy .) }}{{ end -}}
{{- toYaml $merged -}}
{{- end }}

{{/* mw.labelsAndAnnotations takes a list of maps with the optional keys "labels" and "annotations". */}}
{{- define "mw.labelsAndAnnotations" -}}
{{- $labels := list }}{{ $annotations := list -}}
{{- range compact . }}{{ $labels = append $labels .labels }}{{ $annotations = append $annotations .annotations }}{{ end -}}
{{- if compact $annotations -}}
annotations:
  {{- include "mw.merge" $annotations | nindent 2 }}
{{ end -}}
labels:
  {{- include "mw.merge" $labels | nindent 2 }}
{{- end }}

{{/* mw.metadata takes the root, the suffix of the object's name, a component, and any maps of further labels and annotations. */}}
{{- define "mw.metadata" -}}
name: {{ include "mw.name" (first .) }}-{{ index . 1 }}
{{ include "mw.unnamedMetadata" (prepend (slice . 2) (first .)) }}
{{- end }}

{{/* mw.unnamedMetadata is like mw.metadata, without the suffix. */}}
{{- define "mw.unnamedMetadata" -}}
{{- $root := first . -}}
{{- $standard := dict
  "app.kubernetes.io/managed-by" $root.Release.Service
  "app.kubernetes.io/version" ($root.Chart.AppVersion | replace "+" "_")
  "helm.sh/chart" (printf "mw-%s" $root.Chart.Version | replace "+" "_") -}}
{{- $common := dict "labels" $root.Values.commonLabels "annotations" $root.Values.commonAnnotations -}}
{{- $selector := dict "labels" (include "mw.labels" . | fromYaml) -}}
namespace: {{ $root.Release.Namespace | quote }}
{{ include "mw.labelsAndAnnotations" (concat (list (dict "labels" $standard) $common $selector) (slice . 2)) }}
{{- end }}

{{/* mw.podMetadata takes the root, a component, its values, and any maps of further labels. It has no version, which would restart the pods. */}}
{{- define "mw.podMetadata" -}}
{{- $values := (first .).Values }}{{ $own := default dict (index . 2) -}}
{{- include "mw.labelsAndAnnotations" (concat (list
  (dict "labels" $values.commonLabels "annotations" $values.commonAnnotations)
  (dict "labels" $values.podLabels "annotations" $values.podAnnotations)
  (dict "labels" $own.podLabels "annotations" $own.podAnnotations)
  (dict "labels" (include "mw.labels" . | fromYaml))) (slice . 3)) -}}
{{- end }}

{{/* mw.podSpec takes the root, a pod's spec as YAML, the user's fields, and optionally the component's values. It keeps the volumes of both specs. */}}
{{- define "mw.podSpec" -}}
{{- $values := (first .).Values }}{{ $own := slice . 3 | first | default dict -}}
{{- $spec := fromYaml (index . 1) -}}
{{- with $spec.Error }}{{ fail . }}{{ end -}}
{{- range $container := concat $spec.containers (default list $spec.initContainers) -}}
{{- with $own.imagePullPolicy | default $values.imagePullPolicy }}{{ $_ := set $container "imagePullPolicy" . }}{{ end -}}
{{- $security := list $container.securityContext $values.containerSecurityContext $own.containerSecurityContext -}}
{{- $_ := set $container "securityContext" (include "mw.merge" $security | fromYaml) -}}
{{- end -}}
{{- $extra := deepCopy (default dict (index . 2)) -}}
{{- $_ := set $extra "volumes" (concat (default list $spec.volumes) (default list $extra.volumes)) -}}
{{- with $values.imagePullSecrets }}{{ $_ := set $spec "imagePullSecrets" . }}{{ end -}}
{{- $spec = mergeOverwrite $spec $extra -}}
{{- /* Kubernetes copies the name to this older field. Unless Helm owns both, a rollback would keep a deleted account. */ -}}
{{- with $spec.serviceAccountName }}{{ $_ := set $spec "serviceAccount" . }}{{ end -}}
{{- toYaml $spec -}}
{{- end }}

{{/* mw.serviceAccountName takes the root, the suffix of the default name, a component and its values. It is empty for the namespace's default. */}}
{{- define "mw.serviceAccountName" -}}
{{- $account := default dict (last .).serviceAccount -}}
{{- $account.name | default (ternary (printf "%s-%s" (include "mw.name" (first .)) (index . 1)) "" (not (empty $account.create))) -}}
{{- end }}

{{/* mw.serviceAccount takes the arguments of mw.serviceAccountName, and is a whole document or empty. */}}
{{- define "mw.serviceAccount" -}}
{{- $account := default dict (last .).serviceAccount -}}
{{- if $account.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "mw.serviceAccountName" . | quote }}
  {{- include "mw.unnamedMetadata" (list (first .) (index . 2) $account) | nindent 2 }}
{{- end }}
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
{{- $pool := mergeOverwrite (dict "name" $name "replicas" 2 "slots" 4 "image" (include "mw.image" $) "queues" list) $given -}}
{{- $_ := set $pool "image" (include "mw.image" (dict "Values" $pool)) -}}
{{- range $pool.passEnv -}}
{{- if hasPrefix "MW_" . }}{{ fail (printf "pools.%s.passEnv has %s, but a worker never passes its MW_ variables; remove it" $name .) }}{{ end -}}
{{- end -}}
{{- if $pool.command -}}
{{- if $pool.passEnv }}{{ fail (printf "pools.%s has a command, which already gets the pool's environment; remove passEnv" $name) }}{{ end -}}
{{- /* A token's scope is immutable, so other queues need another token. */ -}}
{{- $_ := set $pool "token" (printf "pool-%s-%s" $name (sortAlpha $pool.queues | join "," | sha256sum | trunc 6)) -}}
{{- end -}}
{{- $_ := set $pools $name $pool -}}
{{- end -}}
{{- end -}}
{{- toYaml $pools -}}
{{- end }}

{{/* mw.tokens maps the suffix of each Secret with an API token to the flags of "mw token create". */}}
{{- define "mw.tokens" -}}
{{- if .Values.serviceMonitor.enabled }}
prometheus: --role viewer
{{- end }}
{{- range include "mw.pools" . | fromYaml }}
{{- if .token }}
{{ .token }}: --role worker {{- range .queues }} --queue {{ . }}{{ end }}
{{- end }}
{{- end }}
{{- range $name, $token := .Values.tokens }}
{{- if kindIs "map" $token }}
{{- $role := .role | default "user" }}
{{- if and (or .queues .handlers) (not (has $role (list "user" "worker"))) }}
{{- fail (printf "tokens.%s has queues or handlers, which need the role user or worker" $name) }}
{{- end }}
{{- if and .for (not (has $role (list "viewer" "worker"))) }}
{{- fail (printf "tokens.%s.for needs the role viewer or worker" $name) }}
{{- end }}
token-{{ $name }}: --role {{ $role }} --owner {{ .owner | default $name }}
  {{- range sortAlpha (default list .queues) }} --queue {{ . }}{{ end }}
  {{- range sortAlpha (default list .handlers) }} --handler {{ . }}{{ end }}
  {{- range sortAlpha (default list .for) }} --for {{ . }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
