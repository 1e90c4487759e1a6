{{/* mw.hostPorts are the ports on which masters and workers listen for other hosts. */}}
{{- define "mw.hostPorts" -}}
{port: 7200, endPort: 7299}
{{- end -}}

{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $release := include "mw.releaseLabels" $ | fromYaml }}
{{- $ownPods := dict "podSelector" (dict "matchLabels" $release) }}
{{- /* An application's pool needs only the API. */}}
{{- $ownHosts := dict "podSelector" (dict "matchLabels" $release "matchExpressions" (list (dict "key" "mw-token" "operator" "DoesNotExist"))) }}
{{- $hosts := prepend (default list .hostsFrom) $ownHosts }}
{{- $prometheus := .metricsFrom | default (list (dict "namespaceSelector" dict)) }}
{{- $hasMetrics := or $.Values.serviceMonitor.enabled .metricsFrom }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "mw.metadata" (list $ "server" "server") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ include "mw.labels" (list $ "server") | fromYaml | toJson }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2888}]
      from: [{podSelector: {matchLabels: {{ include "mw.labels" (list $ "server") | fromYaml | toJson }}}}]
    - ports: [{port: 2181}, {port: 7182}, {{ include "mw.hostPorts" $ }}]
      from: {{ toJson $hosts }}
    - ports: [{port: 7181}]
      {{- if .apiFrom }}
      from: {{ concat (list $ownPods) (default list .hostsFrom) .apiFrom | toJson }}
      {{- end }}
    {{- if $hasMetrics }}
    - ports: [{port: 7182}]
      from: {{ toJson $prometheus }}
    {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "mw.metadata" (list $ "workers" "worker") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "mw.labels" (list $ "worker") | nindent 6 }}
      mw-runs: commands
  policyTypes: [Ingress]
  ingress:
    - ports: [{{ include "mw.hostPorts" $ }}]
      from: {{ toJson $hosts }}
    {{- if $hasMetrics }}
    - ports: [{port: 9102}]
      from: {{ toJson $prometheus }}
    {{- end }}
{{- end }}
{{- end }}
