{{- if .Values.serviceMonitor.enabled }}
{{- $name := include "mw.name" . -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "mw.metadata" (list . "workers" "worker") | nindent 2 }}
spec: # The masters export the metrics of an application's workers.
  clusterIP: None
  publishNotReadyAddresses: true # a stopping worker still counts the tasks that it finishes
  selector:
    {{- include "mw.labels" (list . "worker") | nindent 4 }}
    mw-runs: commands
  ports: [{name: metrics, port: 9102}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "mw.metadata" (list . "metrics" "monitoring" .Values.serviceMonitor) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "mw.releaseLabels" . | nindent 6 }}
  endpoints: # The alerts need the same labels "job" and "instance" as outside Kubernetes.
    {{- range list "agent" "server" "master" }}
    - port: agent
      path: /metrics/{{ . }}
      scheme: https
      interval: 15s
      tlsConfig:
        serverName: {{ include "mw.apiHost" $ }}
        ca: {secret: {name: {{ $name }}-ca, key: ca.crt}}
      authorization:
        credentials: {name: {{ $name }}-prometheus, key: token}
      relabelings:
        - {action: replace, targetLabel: job, replacement: mw-{{ . }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
    {{- end }}
    - port: metrics
      path: /metrics
      scheme: http
      interval: 15s
      relabelings:
        - {action: replace, targetLabel: job, replacement: mw-worker}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "mw.metadata" (list . "alerts" "monitoring" .Values.serviceMonitor) | nindent 2 }}
spec:
  {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
