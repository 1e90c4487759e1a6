# See docs/operations/kubernetes.md. Helm checks these values against values.schema.json.

image: mw:1 # for the servers, and for the pools that name no image
kubectlImage: registry.k8s.io/kubectl:v1.34.1 # for the pod that issues the tokens
imagePullSecrets: [] # such as [{name: registry}]

hosts: [] # further names for the API's certificate, such as a load balancer's
service: # of the API and the web UI
  type: ClusterIP
  annotations: {}

server:
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  storage: # Kubernetes rejects a change after the installation.
    size: 120Gi # The blob store's default budget is 100 GiB. With S3, use 10Gi.
    className: "" # default: the default storage class
  env: [] # such as [{name: MW_MASTER_RETENTION, value: 48h}]
  pod: {} # further fields of the pod's spec, such as nodeSelector, tolerations or serviceAccountName

# Without a URL, the blob store is a directory on the first server's volume, and is not replicated.
# After the installation, change the store with "mw store set".
s3:
  url: "" # s3://BUCKET/PREFIX
  endpoint: "" # default: Amazon S3
  region: ""
  secret: "" # a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY

# Each pool is a Deployment. To remove the pool "default", set it to null. A pool has these optional fields:
#
#   replicas: 2
#   slots: 4            concurrent tasks per pod; with a command, only KEDA uses this number
#   queues: []          default: all queues
#   image: mw:1         an image with the programs or functions that the tasks need
#   command: []         starts an application's own worker, which gets MW_URL, MW_TLS_CA and a token
#   args: []            further flags of "mw worker", or the command's arguments
#   keda: {min: 0, max: 20}   replaces "replicas" with a ScaledObject
#   resources: {requests: {cpu: 100m, memory: 128Mi}}
#   env, envFrom, volumeMounts   as in a container
#   pod: {}             further fields of the pod's spec, such as volumes or nodeSelector
pools:
  default:
    replicas: 2

ingress:
  enabled: false
  host: ""
  className: ""
  tlsSecret: "" # default: the controller's own certificate
  annotations: {}

serviceMonitor: # also creates a PrometheusRule with the alerts
  enabled: false
  labels: {} # the labels by which your Prometheus selects both objects

keda:
  prometheus: "" # the URL of the Prometheus that uses the ServiceMonitor
