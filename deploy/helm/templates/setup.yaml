{{- define "mw.setupPod" -}}
serviceAccountName: {{ include "mw.name" . }}-setup
enableServiceLinks: false
terminationGracePeriodSeconds: 5 # the script can be interrupted at any point
securityContext:
  {{- include "mw.restricted" . | nindent 2 }}
initContainers:
  - name: shell # The image of kubectl may have no shell.
    image: {{ quote .Values.image }}
    command: [sh, -ec, "cp /bin/busybox /tools/busybox; /tools/busybox --install -s /tools"]
    resources: &resources {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}
    securityContext: &security {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
    volumeMounts: &mounts [{name: tools, mountPath: /tools}]
containers:
  - name: setup
    image: {{ quote .Values.kubectlImage }}
    command: [/tools/sh, -c, {{ .Files.Get "files/setup.sh" | toJson }}]
    env:
      - {name: HOME, value: /tools} # for kubectl's cache
      - {name: NAME, value: {{ include "mw.name" . }}}
      - {name: SELECTOR, value: "app.kubernetes.io/name=mw,app.kubernetes.io/instance={{ .Release.Name }}"}
      - name: TOKENS
        value: "{{ range $name, $flags := include "mw.tokens" . | fromYaml }}{{ $name }} {{ $flags }}\n{{ end }}"
    readinessProbe:
      exec: {command: [/tools/test, -e, /tools/ready]}
      periodSeconds: 5
      timeoutSeconds: 5
    resources: *resources
    securityContext: *security
    volumeMounts: *mounts
volumes: [{name: tools, emptyDir: {}}]
{{- end -}}

{{- $name := include "mw.name" . }}
{{- $secrets := concat (list "ca" "join") (include "mw.tokens" . | fromYaml | keys | sortAlpha) }}
{{- range $secrets }}
# The Deployment {{ $name }}-setup adds the data. An upgrade keeps it, because this manifest has none.
apiVersion: v1
kind: Secret
metadata:
  {{- include "mw.metadata" (list $ . "setup") | nindent 2 }}
---
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "mw.metadata" (list . "setup" "setup") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "mw.metadata" (list . "setup" "setup") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, patch]
    resourceNames:
      {{- range $secrets }}
      - {{ $name }}-{{ . }}
      {{- end }}
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
    resourceNames: [{{ $name }}-server-0, {{ $name }}-server-1, {{ $name }}-server-2]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "mw.metadata" (list . "setup" "setup") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-setup}
subjects: [{kind: ServiceAccount, name: {{ $name }}-setup, namespace: {{ quote .Release.Namespace }}}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "mw.metadata" (list . "setup" "setup") | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # Two pods would replace each other's tokens.
  selector:
    matchLabels:
      {{- include "mw.labels" (list . "setup") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "mw.labels" (list . "setup") | nindent 8 }}
    spec:
      {{- $placement := pick (default dict .Values.server.pod) "nodeSelector" "tolerations" "priorityClassName" }}
      {{- include "mw.podSpec" (list . (include "mw.setupPod" .) $placement) | nindent 6 }}
