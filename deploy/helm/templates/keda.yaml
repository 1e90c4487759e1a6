{{- $name := include "mw.name" . }}
{{- $masters := printf `job="mw-master",namespace="%s",service="%s-server"` .Release.Namespace $name }}
{{- range include "mw.pools" . | fromYaml }}
{{- if .keda }}
{{- if not (and $.Values.serviceMonitor.enabled $.Values.keda.prometheus) }}
{{- fail (printf "pools.%s.keda needs serviceMonitor.enabled, and the URL of that Prometheus in keda.prometheus" .name) }}
{{- end }}
{{- if gt (int .keda.min) (int .keda.max) }}{{ fail (printf "pools.%s.keda.min is greater than max" .name) }}{{ end }}
{{- $queues := join "|" .queues | replace "." "[.]" | default ".+" }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  {{- include "mw.metadata" (list $ (printf "worker-%s" .name) "worker") | nindent 2 }}
spec:
  scaleTargetRef: {name: {{ $name }}-worker-{{ .name }}}
  minReplicaCount: {{ int .keda.min }}
  maxReplicaCount: {{ int .keda.max }}
  advanced: # The default name has a prefix, and could exceed 63 characters.
    horizontalPodAutoscalerConfig: {name: {{ $name }}-worker-{{ .name }}}
  triggers:
    - type: prometheus
      metadata:
        serverAddress: {{ quote $.Values.keda.prometheus }}
        # An empty queue has no series. Without an active master, the query has no result, and KEDA keeps the pods.
        query: >-
          sum(max by (queue) (mw_queue_slots_wanted{ {{- $masters }},queue=~"{{ $queues }}"}))
          or 0 * max(mw_master_leading{ {{- $masters }}} == 1)
        threshold: "{{ int .slots }}"
        ignoreNullValues: "false"
{{- end }}
{{- end }}
