{{- define "mw.poolPod" -}}
{{- $root := first . }}{{ $pool := last . }}{{ $name := include "mw.name" $root -}}
{{- $isRestricted := eq (toString $root.Values.podSecurity) "restricted" -}}
{{- with include "mw.serviceAccountName" (list $root (printf "worker-%s" $pool.name) "worker" $pool) }}
serviceAccountName: {{ quote . }}
{{- end }}
automountServiceAccountToken: {{ not (empty $pool.passServiceAccountToken) }}
enableServiceLinks: false
shareProcessNamespace: true # the pod's init process reaps orphans
# A stopping worker gives its tasks 10 minutes. It then sends them SIGTERM; their grace period is at most an hour.
terminationGracePeriodSeconds: 4260
securityContext:
  {{- if $isRestricted }}
  {{- include "mw.restricted" $root | nindent 2 }}
  {{- else }}
  seccompProfile: {type: RuntimeDefault}
  {{- if and $pool.passServiceAccountToken (not $pool.command) }}
  fsGroup: 999 # Otherwise only root could read a projected token.
  {{- end }}
  {{- end }}
containers:
  - name: worker
    image: {{ quote $pool.image }}
    # Without a request, the worker's heartbeats would get no CPU time on a busy node.
    resources: {{ $pool.resources | default (dict "requests" (dict "cpu" "100m" "memory" "128Mi")) | toJson }}
    {{- with $pool.envFrom }}
    envFrom: {{ toJson . }}
    {{- end }}
    {{- if $pool.command }}
    command: {{ toJson $pool.command }}
    args: {{ default list $pool.args | toJson }}
    {{- else }}
    # The token is not mounted, because an fsGroup would make its file readable for the tasks.
    command:
      - sh
      - -c
      - token=$JOIN_TOKEN; unset JOIN_TOKEN; exec mw cluster join --temporary --server {{ $name }}-server --wait 1h "$token" -- "$@"
      - sh
    args:
      - --slots={{ int $pool.slots }}
      {{- range $pool.queues }}
      - --queue={{ . }}
      {{- end }}
      {{- range $pool.passEnv }}
      - {{ printf "--pass-env=%s" . | toJson }}
      {{- end }}
      {{- if $pool.passServiceAccountToken }}
      - --pass-env=KUBERNETES_SERVICE_* # the address of the Kubernetes API
      {{- end }}
      {{- if $root.Values.serviceMonitor.enabled }}
      - --metrics=0.0.0.0:9102
      - --insecure # applies only to the metrics
      {{- end }}
      {{- range $pool.args }}
      - {{ toJson . }}
      {{- end }}
    ports: [{name: metrics, containerPort: 9102}]
    startupProbe: # The pod is ready when its worker has registered.
      exec: {command: [sh, -c, 'mw workers --output id | grep -q "^$(hostname)"']}
      periodSeconds: 5
      timeoutSeconds: 15
      failureThreshold: 720
    {{- end }}
    {{- if or $pool.command $isRestricted }}
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    {{- else }}
    # Only root can run tasks as other users, which keeps them away from the worker's keys and from each other.
    securityContext:
      runAsUser: 0
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL], add: [CHOWN, DAC_OVERRIDE, FOWNER, KILL, SETGID, SETUID]}
    {{- end }}
    env:
      {{- $given := list }}
      {{- range $pool.env }}{{ $given = append $given .name }}{{ end }}
      {{- $join := dict "secretKeyRef" (dict "name" (printf "%s-join" $name) "key" "token") }}
      {{- $defaults := list (dict "name" "MW_WORKER_DRAIN_TIMEOUT" "value" "10m") (dict "name" "JOIN_TOKEN" "valueFrom" $join) }}
      {{- if $isRestricted }}
      {{- /* The pool's image may have no user 999, and no directory that this user can write. */}}
      {{- $defaults = concat $defaults (list (dict "name" "MW_DATA" "value" "/var/lib/mw") (dict "name" "HOME" "value" "/var/lib/mw")) }}
      {{- end }}
      {{- if $pool.command }}
      {{- $token := dict "secretKeyRef" (dict "name" (printf "%s-%s" $name $pool.token) "key" "token") }}
      {{- $defaults = list
        (dict "name" "MW_URL" "value" (printf "https://%s:7181" (include "mw.apiHost" $root)))
        (dict "name" (ternary "MW_WORKER_TOKEN" "MW_TOKEN" (has "MW_TOKEN" $given)) "valueFrom" $token)
        (dict "name" "MW_TLS_CA" "value" "/etc/mw-cluster/ca.crt") }}
      {{- end }}
      {{- range $defaults }}
      {{- if not (has .name $given) }}
      - {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- range $pool.env }}
      - {{ toJson . }}
      {{- end }}
    volumeMounts:
      {{- if $pool.command }}
      - {name: mw-cluster, mountPath: /etc/mw-cluster, readOnly: true}
      {{- else if $isRestricted }}
      - {name: mw-data, mountPath: /var/lib/mw}
      {{- end }}
      {{- range $pool.volumeMounts }}
      - {{ toJson . }}
      {{- end }}
{{- if $pool.command }}
volumes:
  # With "items", the container does not start until the Secret has the key.
  - {name: mw-cluster, secret: {secretName: {{ $name }}-ca, items: [{key: ca.crt, path: ca.crt}]}}
{{- else if $isRestricted }}
volumes: [{name: mw-data, emptyDir: {}}]
{{- end }}
{{- end -}}

{{- range $pool := include "mw.pools" . | fromYaml }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "mw.metadata" (list $ (printf "worker-%s" .name) "worker") | nindent 2 }}
spec:
  {{- if not .keda }}
  replicas: {{ int .replicas }}
  {{- end }}
  {{- if .command }}
  minReadySeconds: 30 # These pods have no probe. A release that crashes at its start must not replace the old pods.
  {{- end }}
  selector:
    matchLabels:
      {{- include "mw.labels" (list $ "worker") | nindent 6 }}
      mw-pool: {{ quote .name }}
  template:
    metadata:
      {{- $labels := ternary (dict "mw-runs" "commands") (dict "mw-token" .token) (empty .command) }}
      {{- include "mw.podMetadata" (list $ "worker" $pool (dict "labels" (set $labels "mw-pool" .name))) | nindent 6 }}
    spec:
      {{- include "mw.podSpec" (list $ (include "mw.poolPod" (list $ $pool)) .pod $pool) | nindent 6 }}
{{- include "mw.serviceAccount" (list $ (printf "worker-%s" .name) "worker" $pool) }}
{{- end }}
