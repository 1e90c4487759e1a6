# Three servers as a StatefulSet, masters and workers, each with an access file:
#
#   mw access new mw-0.mw,mw-1.mw,mw-2.mw
#   mw access issue --role server
#   mw access issue --role master master
#   mw access issue --role worker worker
#   kubectl create secret generic mw-server --from-file=mw-0.mw.access --from-file=mw-1.mw.access --from-file=mw-2.mw.access
#   kubectl create secret generic mw-master --from-file=access=master.access
#   kubectl create secret generic mw-worker --from-file=access=worker.access
#   kubectl apply -f deploy/kubernetes.yaml
#   kubectl exec mw-0 -- mw submit 'echo hello'
#
# If you upgrade from this sample as of release a6edfd5, your volumes belong to members
# 0 to 2, not 1 to 3. Keep your existing MW_SERVER_MEMBER and MW_SERVER_ID variables.
#
# Build the image with "make dist" or deploy/Dockerfile, push it to your registry, and
# change the image names below to match.
apiVersion: v1
kind: Service
metadata: {name: mw}
spec: # DNS names for the servers, including servers that are not ready yet
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: mw-server}
  ports: [{name: client, port: 2181}, {name: peer, port: 2888}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: mw}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: mw-server}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mw}
spec:
  serviceName: mw
  replicas: 3
  podManagementPolicy: Parallel # no server becomes ready until two are running
  selector: {matchLabels: {app: mw-server}}
  template:
    metadata: {labels: {app: mw-server}}
    spec:
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: mw-server}}}
      containers:
        - name: server
          image: mw:1
          args: ["server"]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MW_ACCESS, value: /etc/mw/$(POD).mw.access}
          ports: [{name: client, containerPort: 2181}, {name: peer, containerPort: 2888}]
          readinessProbe: # a server is ready only while the ensemble has a quorum
            exec: {command: ["sh", "-c", "mw server status --server $POD.mw:2181"]}
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /var/lib/mw}
            - {name: access, mountPath: /etc/mw, readOnly: true}
      volumes: [{name: access, secret: {secretName: mw-server, defaultMode: 0400}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: mw-master}
spec:
  replicas: 2 # one active master and one standby
  selector: {matchLabels: {app: mw-master}}
  template:
    metadata: {labels: {app: mw-master}}
    spec:
      containers:
        - name: master
          image: mw:1
          args: ["master"]
          env:
            - {name: MW_CONNECT_TIMEOUT, value: "0"} # wait indefinitely for the servers at start-up
          volumeMounts: [{name: access, mountPath: /etc/mw, readOnly: true}]
      volumes: [{name: access, secret: {secretName: mw-master, defaultMode: 0400}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: mw-worker}
spec:
  replicas: 3 # safe to scale: on SIGTERM a worker finishes its running tasks
  selector: {matchLabels: {app: mw-worker}}
  template:
    metadata: {labels: {app: mw-worker}}
    spec:
      terminationGracePeriodSeconds: 600
      # With a memory limit and cgroups v2, a command that exceeds the limit kills the
      # whole container, unless the kubelet has singleProcessOOMKill.
      containers:
        - name: worker
          image: mw:1 # use an image that contains the programs that your tasks run
          args: ["worker", "--run-as", "mw"]
          env:
            - {name: MW_CONNECT_TIMEOUT, value: "0"} # wait indefinitely for the servers at start-up
          volumeMounts: [{name: access, mountPath: /etc/mw, readOnly: true}]
      volumes: [{name: access, secret: {secretName: mw-worker, defaultMode: 0400}}]
