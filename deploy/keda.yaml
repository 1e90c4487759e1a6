# Scales the workers of kubernetes.yaml with KEDA 2. Prometheus must scrape the masters, as that file describes.
# Remove "replicas" from the workers' StatefulSet.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: mw-worker}
spec:
  scaleTargetRef: {kind: StatefulSet, name: mw-worker}
  minReplicaCount: 0
  maxReplicaCount: 20
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus:9090
        query: max(mw_queue_slots_wanted{queue="default"})
        threshold: "4" # the slots of one worker
        ignoreNullValues: "false" # do not scale to zero while no master is active
