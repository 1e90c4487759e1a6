# See docs/operations/kubernetes.md. Helm checks these values against values.schema.json.
# As a dependency, the chart also accepts "enabled", for the dependency's condition.

# All object names start with RELEASE-mw, or with a release name that contains "mw". Do not change them after the installation.
# Two aliases of this chart in one release need different overrides.
nameOverride: "" # replaces "mw", also in the labels
fullnameOverride: "" # replaces the whole prefix

image: mw:1 # for the servers, and for the pools that name no image
imageTag: "" # replaces the tag of that image
imagePullPolicy: "" # for all containers; default: Kubernetes chooses by the tag
kubectlImage: registry.k8s.io/kubectl:v1.34.1 # for the pods that issue the tokens and take the backups
imagePullSecrets: [] # such as [{name: registry}]

podSecurity: baseline # With "restricted", no pod runs as root, so commands are not isolated from their worker or each other.
containerSecurityContext: {} # overrides the chart's fields in all containers

commonLabels: {} # for all objects, including pods
commonAnnotations: {}
podLabels: {} # for all pods
podAnnotations: {}
secrets: {labels: {}, annotations: {}} # for the chart's Secrets

hosts: [] # further names for the API's certificate, such as a load balancer's
service: # of the API and the web UI
  type: ClusterIP
  labels: {}
  annotations: {}

server:
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  storage: # Kubernetes rejects a change after the installation.
    size: 120Gi # The blob store's default budget is 100 GiB. With S3, use 10Gi.
    className: "" # default: the default storage class
  env: [] # such as [{name: MW_MASTER_RETENTION, value: 48h}]
  volumeMounts: [] # for pod.volumes
  podLabels: {}
  podAnnotations: {}
  containerSecurityContext: {}
  serviceAccount: {create: false, name: "", labels: {}, annotations: {}} # such as a cloud role for S3
  pod: {} # further fields of the pod's spec, such as nodeSelector, tolerations or securityContext

setup: # the pod that creates the cluster and issues the tokens
  resources: {} # default: requests of 10m and 64Mi, and a limit of 256Mi
  podLabels: {}
  podAnnotations: {}
  containerSecurityContext: {}
  serviceAccount: {create: true, name: "", labels: {}, annotations: {}}
  rbac: {create: true} # its Role and RoleBinding
  pod: {} # default: the servers' nodeSelector, tolerations and priorityClassName

# Without a URL, the blob store is a directory on the first server's volume, and is not replicated.
# After the installation, change the store with "mw store set".
s3:
  url: "" # s3://BUCKET/PREFIX
  endpoint: "" # default: Amazon S3
  region: ""
  secret: "" # a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY

backup:
  # An existing PersistentVolumeClaim enables the CronJob. Choose storage that outlives the servers' volumes, and that
  # their zones can all mount, such as NFS. It needs room for keep + 1 full copies of the server's data and the blobs.
  claim: ""
  schedule: "0 3 * * *"
  keep: 7 # Older backups are deleted only after a successful backup.
  activeDeadlineSeconds: 21600 # A backup that takes longer fails.
  # resources, podLabels, podAnnotations, containerSecurityContext, serviceAccount, rbac and pod are as for "setup".

# These values render the recovery pod. Pass them only to "helm template", as the manual shows.
recovery:
  server: null # 0, 1 or 2: the server whose volume has survived; default: a new volume for server 0
  backup: "" # "latest", or a name from the backup's log, such as 20270105-030000; default: the surviving volume's own data
  args: [] # further flags of "mw cluster restore", such as --skip-ids

# Each pool is a Deployment. To remove the pool "default", set it to null. Helm 4.2 ignores null in a parent chart's
# values.yaml, so set its replicas to 0 there. A pool has these optional fields:
#
#   replicas: 2
#   slots: 4            concurrent tasks per pod; with a command, only KEDA uses this number
#   queues: []          default: all queues
#   image: mw:1         an image with the programs or functions that the tasks need
#   command: []         starts an application's own worker, which gets MW_URL, MW_TLS_CA and a token
#   args: []            further flags of "mw worker", or the command's arguments
#   keda: {min: 0, max: 20}   replaces "replicas" with a ScaledObject
#   resources: {requests: {cpu: 100m, memory: 128Mi}}
#   env, envFrom        the container's environment; commands see only the variables in passEnv
#   passEnv: []         names or patterns, such as [DATABASE_URL, "AWS_*"]; by default, commands see none of the pool's variables
#   passServiceAccountToken: false   true mounts the token, and lets commands read it and all other projected tokens
#   volumeMounts        as in a container
#   imageTag, imagePullPolicy, podLabels, podAnnotations, containerSecurityContext, serviceAccount   as above
#   pod: {}             further fields of the pod's spec, such as volumes or nodeSelector
pools:
  default:
    replicas: 2

# API tokens for applications. The token NAME gets the Secret PREFIX-token-NAME, with the keys token, url and ca.crt.
# Write "NAME: {}" for the defaults, because null removes a token. A token has these optional fields:
#
#   role: user          viewer, user, worker or admin
#   owner: NAME         the owner of its tasks
#   queues, handlers, for   its scope, as lists; see "mw help token create"
#   labels, annotations     for its Secret
tokens: {}

sso: # single sign-on; see "mw help sso set"
  issuer: ""
  clientId: ""
  clientSecret: {name: "", key: client-secret} # an existing Secret
  redirectUrl: "" # default: the Ingress's host
  rules: [] # such as ["group=platform role=admin"]

# Restricts incoming connections to the servers and the command pools. The lists hold peers, as in a NetworkPolicy's "from".
networkPolicy:
  enabled: false
  apiFrom: [] # clients of the API besides the release's pods, including an Ingress controller; default: everyone
  metricsFrom: [] # Prometheus, if serviceMonitor is enabled; default: all pods
  hostsFrom: [] # workers outside the release, direct clients and users of --pty; by default, none of these can connect

ingress:
  enabled: false
  host: ""
  className: ""
  tlsSecret: "" # default: the controller's own certificate
  labels: {}
  annotations: {}

serviceMonitor: # also creates a PrometheusRule with the alerts
  enabled: false
  labels: {} # the labels by which your Prometheus selects both objects

keda:
  prometheus: "" # the URL of the Prometheus that uses the ServiceMonitor
