global: {parent: chart}
enabled: true
nameOverride: queue
fullnameOverride: mw
image: example.com/mw:1.5
imageTag: 1.6_rc-1@sha256:0123456789abcdef
imagePullPolicy: Always
kubectlImage: example.com/kubectl:1
imagePullSecrets: [{name: pull-secret}]
podSecurity: baseline
containerSecurityContext: {seLinuxOptions: {level: "s0:c1"}}
commonLabels: {example.com/common: common-label}
commonAnnotations: {example.com/common: common-note}
podLabels: {example.com/pod: pod-label}
podAnnotations: {example.com/pod: pod-note}
secrets: {labels: {example.com/secret: secret-label}, annotations: {example.com/secret: secret-note}}
hosts: [Load_balancer-1.example.com, 192.0.2.1, "2001:db8::1"]
service: {type: LoadBalancer, labels: {example.com/service: service-label}, annotations: {example.com/service: service-note}}
server:
  resources: {limits: {memory: 3Gi}}
  storage: {size: 1.5T, className: fast-disks}
  env: [{name: MW_MASTER_RETENTION, value: 48h}]
  volumeMounts: [{name: extra, mountPath: /extra-mount}]
  podLabels: {example.com/server: server-label}
  podAnnotations: {example.com/server: server-note}
  containerSecurityContext: {seLinuxOptions: {level: "s0:c2"}}
  serviceAccount: {create: true, name: server-account, labels: {account: server}, annotations: {account: server-role}}
  pod: {nodeSelector: {role: server-nodes}, volumes: [{name: extra, emptyDir: {}}]}
setup:
  resources: {limits: {memory: 300Mi}}
  podLabels: {example.com/setup: setup-label}
  podAnnotations: {example.com/setup: setup-note}
  containerSecurityContext: {seLinuxOptions: {level: "s0:c3"}}
  serviceAccount: {create: true, name: setup-account, labels: {account: setup}, annotations: {account: setup-role}}
  rbac: {create: true}
  pod: {nodeSelector: {role: setup-nodes}}
backup:
  claim: backup-claim
  schedule: 30 4 * * *
  keep: 1
  activeDeadlineSeconds: 1
  resources: {limits: {memory: 400Mi}}
  podLabels: {example.com/backup: backup-label}
  podAnnotations: {example.com/backup: backup-note}
  containerSecurityContext: {seLinuxOptions: {level: "s0:c4"}}
  serviceAccount: {create: true, name: backup-account, labels: {account: backup}, annotations: {account: backup-role}}
  rbac: {create: false}
  pod: {nodeSelector: {role: backup-nodes}}
recovery: {server: 2, backup: 20270105-030000, args: [--paused]}
s3: {url: "s3://bucket/prefix", endpoint: "http://s3.example.com:9000", region: eu-west-1, secret: s3-secret}
pools:
  default: null
  0-longest-pool-name1:
    replicas: 0
    slots: 1
    queues: [_Batch.1-a]
    args: [--offer=licenses=7]
    resources: {limits: {memory: 5Gi}}
    passEnv: [DATABASE_URL, "AWS_*"]
    passServiceAccountToken: true
    imageTag: pool-tag
    imagePullPolicy: Never
    podLabels: {example.com/pool: pool-label}
    podAnnotations: {example.com/pool: pool-note}
    containerSecurityContext: {seLinuxOptions: {level: "s0:c5"}}
    serviceAccount: {create: true, name: pool-account, labels: {account: pool}, annotations: {account: pool-role}}
    volumeMounts: [{name: scratch, mountPath: /scratch-mount}]
    pod: {volumes: [{name: scratch, hostPath: {path: /scratch-disk}}]}
  m:
    image: example.com/shop:7
    command: [shop-worker]
    args: [shop.tasks]
    keda: {min: 0, max: 1}
    env: [{name: MW_TOKEN, value: user-token}]
    envFrom: [{secretRef: {name: shop-secret}}]
tokens:
  0-the-longest-name-that-a-token-has1: {}
  shop:
    role: user
    owner: _shop.1@example-com
    queues: [_Batch.1-a]
    handlers: [shop.tasks:invoice]
    labels: {example.com/token: token-label}
    annotations: {example.com/token: token-note}
  support: {role: viewer, for: [shop]}
sso:
  issuer: https://id.example.com/realms/main
  clientId: mw-client
  clientSecret: {name: sso-secret, key: Client_secret-1.txt}
  redirectUrl: https://mw-1.example.com/
  rules: [group=platform role=admin, role=viewer domain=example.com]
networkPolicy:
  enabled: true
  apiFrom: [{podSelector: {matchLabels: {app: shop}}}]
  metricsFrom: [{namespaceSelector: {matchLabels: {name: monitoring}}}]
  hostsFrom: [{ipBlock: {cidr: 192.0.2.0/24}}]
ingress:
  enabled: true
  host: mw-1.example.com
  className: ingress-class
  tlsSecret: ingress-secret
  labels: {example.com/ingress: ingress-label}
  annotations: {example.com/ingress: ingress-note}
serviceMonitor: {enabled: true, labels: {release: monitor-label}}
keda: {prometheus: "https://prometheus.example.com:9090"}
