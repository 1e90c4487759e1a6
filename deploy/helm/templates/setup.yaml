{{/* mw.setupValues has defaults for the values that "helm upgrade --reuse-values" does not add to a 1.5 release. */}}
{{- define "mw.setupValues" -}}
{{- $defaults := dict "serviceAccount" (dict "create" true) "rbac" (dict "create" true) -}}
{{- include "mw.merge" (list $defaults .Values.setup) -}}
{{- end -}}

{{/* mw.sso is empty if the values do not configure single sign-on. */}}
{{- define "mw.sso" -}}
{{- $sso := deepCopy (default dict .Values.sso) -}}
{{- $secret := default dict $sso.clientSecret -}}
{{- if or $sso.issuer $sso.clientId $secret.name $sso.redirectUrl $sso.rules -}}
{{- if .Values.ingress.enabled }}{{ $_ := set $sso "redirectUrl" ($sso.redirectUrl | default (printf "https://%s/" .Values.ingress.host)) }}{{ end -}}
{{- range $key, $value := dict "issuer" $sso.issuer "clientId" $sso.clientId "clientSecret.name" $secret.name "redirectUrl" $sso.redirectUrl "rules" $sso.rules -}}
{{- if not $value }}{{ fail (printf "single sign-on needs sso.%s" $key) }}{{ end -}}
{{- end -}}
secret: {{ quote $secret.name }}
key: {{ $secret.key | default "client-secret" | quote }}
flags:
  - {{ printf "--issuer=%s" $sso.issuer | toJson }}
  - {{ printf "--client-id=%s" $sso.clientId | toJson }}
  - {{ printf "--redirect-url=%s" $sso.redirectUrl | toJson }}
  {{- range $sso.rules }}
  - {{ printf "--rule=%s" . | toJson }}
  {{- end }}
{{- end -}}
{{- end -}}

{{- define "mw.setupPod" -}}
{{- $setup := include "mw.setupValues" . | fromYaml }}{{ $sso := include "mw.sso" . | fromYaml -}}
serviceAccountName: {{ include "mw.serviceAccountName" (list . "setup" "setup" $setup) | required "setup.serviceAccount needs create or name" | quote }}
automountServiceAccountToken: true
enableServiceLinks: false
terminationGracePeriodSeconds: 5 # the script can be interrupted at any point
securityContext:
  {{- include "mw.restricted" . | nindent 2 }}
initContainers:
  - name: shell # The image of kubectl may have no shell.
    image: {{ include "mw.image" . | quote }}
    command: [sh, -ec, "cp /bin/busybox /tools/busybox; /tools/busybox --install -s /tools"]
    resources: &resources {{ $setup.resources | default (fromYaml "{requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}") | toJson }}
    securityContext: &security {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
    volumeMounts: &mounts [{name: tools, mountPath: /tools}]
containers:
  - name: setup
    image: {{ quote .Values.kubectlImage }}
    command: [/tools/sh, -c, {{ print (.Files.Get "files/tokens.sh") (.Files.Get "files/setup.sh") | toJson }}, setup.sh]
    args: {{ default list $sso.flags | toJson | replace "$" "$$" }} # Kubernetes would expand $(NAME).
    env:
      - {name: HOME, value: /tools} # for kubectl's cache
      - {name: NAME, value: {{ include "mw.name" . }}}
      - {name: URL, value: "https://{{ include "mw.apiHost" . }}:7181"}
      - {name: POD_SECURITY, value: {{ toString .Values.podSecurity | quote }}}
      {{- with $sso }}
      - {name: SSO_SECRET, value: {{ quote .secret }}}
      - {name: SSO_KEY, value: {{ quote .key }}}
      {{- end }}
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
{{- $setup := include "mw.setupValues" . | fromYaml }}
{{- $secrets := concat (list "ca" "join") (include "mw.tokens" . | fromYaml | keys | sortAlpha) }}
{{- range $secrets }}
{{- $token := ternary (get (default dict $.Values.tokens) (trimPrefix "token-" .)) nil (hasPrefix "token-" .) }}
---
# The Deployment {{ $name }}-setup adds the data. An upgrade keeps it, because this manifest has none.
apiVersion: v1
kind: Secret
metadata:
  {{- include "mw.metadata" (list $ . "setup" $.Values.secrets $token) | nindent 2 }}
{{- end }}
{{- include "mw.serviceAccount" (list . "setup" "setup" $setup) }}
{{- if $setup.rbac.create }}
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
  {{- with include "mw.sso" . | fromYaml }}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
    resourceNames: [{{ quote .secret }}]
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
subjects:
  - kind: ServiceAccount
    name: {{ include "mw.serviceAccountName" (list . "setup" "setup" $setup) | quote }}
    namespace: {{ quote .Release.Namespace }}
{{- end }}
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
      {{- include "mw.podMetadata" (list . "setup" $setup) | nindent 6 }}
    spec:
      {{- $placement := pick (default dict .Values.server.pod) "nodeSelector" "tolerations" "priorityClassName" }}
      {{- include "mw.podSpec" (list . (include "mw.setupPod" .) (include "mw.merge" (list $placement $setup.pod) | fromYaml) $setup) | nindent 6 }}
