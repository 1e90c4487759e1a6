# The cluster of "mw cluster" on Kubernetes: three servers, each with a master, plus workers. It has mTLS,
# the HTTP API, the web UI and a blob store. The Helm chart creates the same cluster without manual steps.
# Push the image to your registry, change its name below, and run:
#
#   kubectl apply -f kubernetes.yaml
#   kubectl wait --for condition=Ready --timeout 10m pod/mw-server-0
#   kubectl exec mw-server-0 -- mw cluster token create --role server > server.token
#   kubectl exec mw-server-0 -- mw cluster token create --role worker --expires 0 > worker.token
#   kubectl create secret generic mw-server-token --from-file=token=server.token
#   kubectl create secret generic mw-worker-token --from-file=token=worker.token
#
# Pods reach the API and the web UI at https://mw-api:7181. From your own machine:
#
#   kubectl exec mw-server-0 -- cat /var/lib/mw/cluster/ca.pem > ca.pem
#   kubectl exec mw-server-0 -- mw token create me --role admin > me.token
#   kubectl port-forward service/mw-api 7181      # in another terminal
#   mw login --tls-ca ca.pem https://localhost:7181 < me.token
#
# The servers' annotations let Prometheus scrape every master, which covers the workers with a token. To include the
# servers, the hosts and the pods of mw-worker, use prometheus-kubernetes.yml instead.
#
# The blob store is a directory on the volume of mw-server-0, and is not replicated. To use S3, first create
# the secret mw-store with MW_CLUSTER_INIT_STORE=s3://BUCKET/PREFIX, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
#
# Keep the secret mw-server-token after its token has expired: it prevents mw-server-0 from creating a second
# cluster. If a server loses its volume, put a new token into that secret. The workers are temporary hosts. After
# "mw cluster rotate", put a new token into mw-worker-token, or workers that were scaled in cannot return.
apiVersion: v1
kind: Service
metadata: {name: mw-server}
spec: # DNS names for the servers, including servers that are not ready yet
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: mw-server}
  ports: [{name: client, port: 2181}, {name: peer, port: 2888}, {name: join, port: 7182}, {name: metrics, port: 9101}]
---
apiVersion: v1
kind: Service
metadata: {name: mw-api}
spec:
  selector: {app.kubernetes.io/name: mw-server}
  ports: [{name: https, port: 7181}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: mw-server}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: mw-server}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mw-server}
spec:
  serviceName: mw-server
  replicas: 3
  podManagementPolicy: Parallel # after a full restart, no server becomes ready until two are running
  minReadySeconds: 15 # lets a restarted server catch up before an update stops the next server
  selector: {matchLabels: {app.kubernetes.io/name: mw-server}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: mw-server}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9101"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables would start with MW_
      securityContext: # meets the Pod Security level "restricted"
        runAsNonRoot: true
        runAsUser: 999 # the image's user mw
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app.kubernetes.io/name: mw-server}}
      containers:
        - name: server
          image: mw:1
          command:
            - sh
            - -ec
            - |
              domain=$(hostname -d) # mw-server.NAMESPACE.svc.CLUSTER_DOMAIN
              set -- --address $POD.mw-server --no-worker --wait 1h --host localhost --host mw-api \
                --host mw-api.$NAMESPACE --host mw-api.$NAMESPACE.svc --host mw-api.${domain#*.}
              if [ $POD = mw-server-0 ] && [ ! -e /join/token ]; then
                exec mw cluster init --token-dir /tmp/tokens "$@"
              elif [ ! -e /var/lib/mw/cluster/grant.json ]; then
                set -- --token-file /join/token --server mw-server "$@"
              fi
              exec mw cluster join "$@"
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            # Any pod can read the metrics, which keda.yaml needs. The API still requires TLS and a token.
            - {name: MW_MASTER_METRICS, value: "0.0.0.0:9101"}
            - {name: MW_MASTER_INSECURE, value: "true"}
          envFrom: [{secretRef: {name: mw-store, optional: true}}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          ports: [{name: https, containerPort: 7181}, {name: metrics, containerPort: 9101}]
          readinessProbe:
            httpGet: {scheme: HTTPS, port: 7181, path: /readyz}
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /var/lib/mw} # keys, the server's data and the master's upload spool
            - {name: join, mountPath: /join, readOnly: true}
      volumes: [{name: join, secret: {secretName: mw-server-token, optional: true, defaultMode: 0400}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 120Gi}} # the store's default budget is 100 GiB; with S3, use 10Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mw-worker}
spec:
  serviceName: mw-worker
  replicas: 2 # safe to scale: on SIGTERM a worker finishes its running tasks, and leaves the cluster
  podManagementPolicy: Parallel
  selector: {matchLabels: {app.kubernetes.io/name: mw-worker}}
  template:
    metadata: {labels: {app.kubernetes.io/name: mw-worker}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      shareProcessNamespace: true # the pod's init process reaps orphans
      # A stopping worker gives its tasks 10 minutes. It then sends them SIGTERM; their grace period is at most an hour.
      terminationGracePeriodSeconds: 4260
      # This pod meets the Pod Security level "baseline". It cannot meet "restricted", because only root can run
      # tasks as other users, which keeps them away from the worker's keys and from each other.
      securityContext: {seccompProfile: {type: RuntimeDefault}}
      # With a memory limit and cgroups v2, a command that exceeds the limit kills the
      # whole container, unless the kubelet has singleProcessOOMKill.
      containers:
        - name: worker
          image: mw:1 # use an image that contains the programs that your tasks run
          command: [mw, cluster, join, --temporary, --token-file, /join/token, --server, mw-server, --wait, 1h, --, --slots, "4"]
          env: [{name: MW_WORKER_DRAIN_TIMEOUT, value: 10m}]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL], add: [CHOWN, DAC_OVERRIDE, FOWNER, KILL, SETGID, SETUID]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/mw} # keys, output, cached inputs and the upload spool
            - {name: join, mountPath: /join, readOnly: true}
      volumes: [{name: join, secret: {secretName: mw-worker-token, defaultMode: 0400}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
