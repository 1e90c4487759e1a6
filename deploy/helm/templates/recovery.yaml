{{- /* The recovery pod is a server's pod with another script. It is rendered only on request, with --show-only. */ -}}
{{- $recovery := default dict .Values.recovery }}
{{- $hasSurvivor := not (kindIs "invalid" $recovery.server) }}
{{- if or $hasSurvivor $recovery.backup }}
{{- $name := include "mw.name" . }}
{{- $server := printf "%s-server-%d" $name (int $recovery.server) }}
{{- $claim := (.Values.backup).claim }}
{{- if and $recovery.backup (not $claim) }}{{ fail "recovery.backup needs backup.claim; pass the release's values" }}{{ end }}

{{- $pod := include "mw.podSpec" (list . (include "mw.serverPod" .) .Values.server.pod .Values.server) | fromYaml }}
{{- $container := first $pod.containers }}
{{- $_ := set $container "command" (list "sh" "-c" (.Files.Get "files/recovery.sh") "recovery.sh") }}
{{- $_ = set $container "args" (default list $recovery.args) }}
{{- $pools := include "mw.labels" (list . "worker") | replace ": " "=" | replace "\n" "," | replace "\"" "" }}
{{- $env := list (dict "name" "BACKUP" "value" (default "" $recovery.backup)) (dict "name" "POOLS" "value" $pools) }}
{{- $_ = set $container "env" (concat $container.env $env) }}
{{- $_ = unset $container "readinessProbe" }}
{{- $volumes := list (dict "name" "data" "persistentVolumeClaim" (dict "claimName" (printf "data-%s" $server))) }}
{{- if $claim }}
{{- $volumes = append $volumes (dict "name" "backup" "persistentVolumeClaim" (dict "claimName" $claim "readOnly" true)) }}
{{- $_ = set $container "volumeMounts" (append $container.volumeMounts (dict "name" "backup" "mountPath" "/backup" "readOnly" true)) }}
{{- end }}
{{- $_ = set $pod "volumes" (concat $pod.volumes $volumes) }}
{{- $_ = set $pod "restartPolicy" "Never" }}
{{- $_ = set $pod "hostname" $server }}
{{- /* Only the pod itself resolves the server's address. Workers would start tasks, and lose them when the pod exits. */}}
{{- $alias := dict "ip" "127.0.0.1" "hostnames" (list (printf "%s.%s-server.%s.svc" $server $name .Release.Namespace)) }}
{{- $_ = set $pod "hostAliases" (append (default list $pod.hostAliases) $alias) }}

{{- if not $hasSurvivor }}
# The StatefulSet uses this claim for its first server.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $server }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "mw.labels" (list . "server") | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.server.storage.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: {requests: {storage: {{ .Values.server.storage.size }}}}
---
{{- end }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-recovery
  namespace: {{ quote .Release.Namespace }}
  {{- include "mw.podMetadata" (list . "recovery" .Values.server) | nindent 2 }}
spec:
  {{- toYaml $pod | nindent 2 }}
{{- end }}
