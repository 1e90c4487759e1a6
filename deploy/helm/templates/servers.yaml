{{- define "mw.serverPod" -}}
{{- $s3 := .Values.s3 -}}
{{- if and (not $s3.url) (or $s3.endpoint $s3.region) }}{{ fail "s3.endpoint and s3.region need s3.url" }}{{ end -}}
{{- with include "mw.serviceAccountName" (list . "server" "server" .Values.server) }}
serviceAccountName: {{ quote . }}
{{- end }}
automountServiceAccountToken: false
enableServiceLinks: false # their variables could start with MW_
securityContext:
  {{- include "mw.restricted" . | nindent 2 }}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "mw.labels" (list . "server") | nindent 14 }}
containers:
  - name: server
    image: {{ include "mw.image" . | quote }}
    command: [sh, -ec, {{ .Files.Get "files/server.sh" | toJson }}, server.sh]
    args:
      - --reserve-mem=auto
      - --token-dir=/tmp/tokens # keeps the first join tokens out of the log
      - --token-expires=1s # setup.sh creates its own tokens
      {{- range $flag, $value := dict "store" $s3.url "endpoint" $s3.endpoint "region" $s3.region }}
      {{- if $value }}
      - {{ printf "--%s=%s" $flag $value | quote }}
      {{- end }}
      {{- end }}
    env:
      - {name: NAME, value: {{ include "mw.name" . }}}
      - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
      - {name: NAMESPACE, value: {{ quote .Release.Namespace }}}
      - {name: HOSTS, value: {{ append (default list .Values.hosts) .Values.ingress.host | compact | join " " | quote }}}
      {{- range .Values.server.env }}
      - {{ toJson . }}
      {{- end }}
    {{- with $s3.secret }}
    envFrom: [{secretRef: {name: {{ quote . }}}}]
    {{- end }}
    resources: {{ default dict .Values.server.resources | toJson }}
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
    ports: [{name: https, containerPort: 7181}, {name: agent, containerPort: 7182}]
    readinessProbe:
      httpGet: {scheme: HTTPS, port: https, path: /readyz}
      periodSeconds: 5
      timeoutSeconds: 5
    volumeMounts:
      - {name: data, mountPath: /var/lib/mw} # keys, the server's data and the master's upload spool
      - {name: tmp, mountPath: /tmp}
      {{- range .Values.server.volumeMounts }}
      - {{ toJson . }}
      {{- end }}
volumes: [{name: tmp, emptyDir: {}}]
{{- end -}}

apiVersion: v1
kind: Service
metadata:
  {{- include "mw.metadata" (list . "server" "server") | nindent 2 }}
spec: # DNS names for the servers, including servers that are not ready yet
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "mw.labels" (list . "server") | nindent 4 }}
  ports: [{name: client, port: 2181}, {name: peer, port: 2888}, {name: agent, port: 7182}]
---
apiVersion: v1
kind: Service
metadata:
  {{- include "mw.metadata" (list . "api" "api" .Values.service) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "mw.labels" (list . "server") | nindent 4 }}
  ports: [{name: https, port: 7181, appProtocol: https}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "mw.metadata" (list . "server" "server") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "mw.labels" (list . "server") | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "mw.metadata" (list . "server" "server") | nindent 2 }}
spec:
  serviceName: {{ include "mw.name" . }}-server
  replicas: 3
  podManagementPolicy: Parallel # after a full restart, no server becomes ready until two are running
  minReadySeconds: 15 # lets a restarted server catch up before an update stops the next server
  selector:
    matchLabels:
      {{- include "mw.labels" (list . "server") | nindent 6 }}
  template:
    metadata:
      {{- include "mw.podMetadata" (list . "server" .Values.server) | nindent 6 }}
    spec:
      {{- include "mw.podSpec" (list . (include "mw.serverPod" .) .Values.server.pod .Values.server) | nindent 6 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.server.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.server.storage.size }}}}
{{- include "mw.serviceAccount" (list . "server" "server" .Values.server) }}
