global: {parent: chart}
image: example.com/mw:1.5
kubectlImage: example.com/kubectl:1
imagePullSecrets: [{name: pull-secret}]
hosts: [Load_balancer-1.example.com, 192.0.2.1, "2001:db8::1"]
service: {type: LoadBalancer, annotations: {example.com/service: service-note}}
server:
  resources: {limits: {memory: 3Gi}}
  storage: {size: 1.5T, className: fast-disks}
  env: [{name: MW_MASTER_RETENTION, value: 48h}]
  pod: {nodeSelector: {role: server-nodes}}
s3: {url: "s3://bucket/prefix", endpoint: "http://s3.example.com:9000", region: eu-west-1, secret: s3-secret}
pools:
  default: null
  0-longest-pool-name1:
    replicas: 0
    slots: 1
    queues: [_Batch.1-a]
    args: [--offer=licenses=7]
    resources: {limits: {memory: 5Gi}}
    volumeMounts: [{name: scratch, mountPath: /scratch-mount}]
    pod: {volumes: [{name: scratch, hostPath: {path: /scratch-disk}}]}
  m:
    image: example.com/shop:7
    command: [shop-worker]
    args: [shop.tasks]
    keda: {min: 0, max: 1}
    env: [{name: MW_TOKEN, value: user-token}]
    envFrom: [{secretRef: {name: shop-secret}}]
ingress:
  enabled: true
  host: mw-1.example.com
  className: ingress-class
  tlsSecret: ingress-secret
  annotations: {example.com/ingress: ingress-note}
serviceMonitor: {enabled: true, labels: {release: monitor-label}}
keda: {prometheus: "https://prometheus.example.com:9090"}
