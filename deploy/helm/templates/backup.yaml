{{/* mw.backupValues has defaults for the values that "helm upgrade --reuse-values" does not add to a 1.5 release. */}}
{{- define "mw.backupValues" -}}
{{- $defaults := dict "schedule" "0 3 * * *" "keep" 7 "activeDeadlineSeconds" 21600 "serviceAccount" (dict "create" true) "rbac" (dict "create" true) -}}
{{- include "mw.merge" (list $defaults .Values.backup) -}}
{{- end -}}

{{- define "mw.backupPod" -}}
{{- $backup := include "mw.backupValues" . | fromYaml -}}
serviceAccountName: {{ include "mw.serviceAccountName" (list . "backup" "backup" $backup) | required "backup.serviceAccount needs create or name" | quote }}
automountServiceAccountToken: true
restartPolicy: Never # keeps the log of a failed attempt
enableServiceLinks: false
terminationGracePeriodSeconds: 5 # the script can be interrupted at any point
securityContext:
  {{- include "mw.restricted" . | nindent 2 }}
initContainers:
  - name: shell # The image of kubectl may have no shell.
    image: {{ include "mw.image" . | quote }}
    command: [sh, -ec, "cp /bin/busybox /tools/busybox; /tools/busybox --install -s /tools"]
    resources: &resources {{ $backup.resources | default (fromYaml "{requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 256Mi}}") | toJson }}
    securityContext: &security {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
    volumeMounts: [{name: tools, mountPath: /tools}]
containers:
  - name: backup
    image: {{ quote .Values.kubectlImage }}
    command: [/tools/sh, -c, {{ .Files.Get "files/backup.sh" | toJson }}]
    env:
      - {name: HOME, value: /tools} # for kubectl's cache
      - {name: NAME, value: {{ include "mw.name" . }}}
      - {name: KEEP, value: {{ int $backup.keep | quote }}}
    terminationMessagePolicy: FallbackToLogsOnError
    resources: *resources
    securityContext: *security
    volumeMounts: [{name: tools, mountPath: /tools}, {name: backup, mountPath: /backup}]
volumes:
  - {name: tools, emptyDir: {}}
  - {name: backup, persistentVolumeClaim: {claimName: {{ quote $backup.claim }}}}
{{- end -}}

{{- $backup := include "mw.backupValues" . | fromYaml }}
{{- if $backup.claim }}
{{- $name := include "mw.name" . }}
{{- include "mw.serviceAccount" (list . "backup" "backup" $backup) }}
{{- if $backup.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "mw.metadata" (list . "backup" "backup") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
    resourceNames: &servers [{{ $name }}-server-0, {{ $name }}-server-1, {{ $name }}-server-2]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
    resourceNames: *servers
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "mw.metadata" (list . "backup" "backup") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-backup}
subjects:
  - kind: ServiceAccount
    name: {{ include "mw.serviceAccountName" (list . "backup" "backup" $backup) | quote }}
    namespace: {{ quote .Release.Namespace }}
{{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "mw.metadata" (list . "backup" "backup") | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      {{- omit (include "mw.unnamedMetadata" (list . "backup") | fromYaml) "namespace" | toYaml | nindent 6 }}
    spec:
      backoffLimit: 2
      # Without a deadline, a pod that hangs or cannot start would block all later backups, and never fail.
      activeDeadlineSeconds: {{ int $backup.activeDeadlineSeconds }}
      template:
        metadata:
          {{- include "mw.podMetadata" (list . "backup" $backup) | nindent 10 }}
        spec:
          {{- $placement := pick (default dict .Values.server.pod) "nodeSelector" "tolerations" "priorityClassName" }}
          {{- $extra := include "mw.merge" (list $placement $backup.pod) | fromYaml }}
          {{- include "mw.podSpec" (list . (include "mw.backupPod" .) $extra $backup) | nindent 10 }}
{{- end }}
