package testbed

import (
	"cmp"
	"fmt"
	"path"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
)

const chartValues = `
hosts: [lb.example.com]
ingress: {enabled: true, host: mw.example.com}
serviceMonitor: {enabled: true}
keda: {prometheus: "http://prometheus:9090"}
pools:
  default:
    queues: [default]
    volumeMounts: [{name: data, mountPath: /data}]
    pod: {securityContext: {fsGroup: 999}, volumes: [{name: data, emptyDir: {}}]}
  python:
    image: application:1
    command: [python3, -m, mwqueue, worker, tasks, --concurrency, "1"]
    queues: [python]
    keda: {max: 3}
    pod: {securityContext: {runAsNonRoot: true}}
`

// The packaged chart gives a working cluster, which loses and repeats no task while its pods change.
func TestInteropKubernetesChart(t *testing.T) {
	n := startChartNode(t)
	n.addVolumes(3)
	n.addApplicationImage()
	n.addCustomResources("monitoring.coreos.com/v1/ServiceMonitor", "monitoring.coreos.com/v1/PrometheusRule", "keda.sh/v1alpha1/ScaledObject")
	n.WriteFile("values.yaml", chartValues)
	n.Run("helm install mw chart.tgz --values values.yaml --wait")
	n.Run("test $(kubectl exec mw-server-0 -- mw workers | grep -c 'default.*alive') = 2")

	n.Run("kubectl exec mw-server-0 -- mw token create me --role admin > me.token")
	n.Run(`kubectl get secret mw-ca --output 'jsonpath={.data.ca\.crt}' | base64 -d > ca.pem`)
	n.Run("mw login --tls-ca ca.pem https://mw-api.jobs:7181 < me.token")
	n.checkServiceNames("jobs", "lb.example.com", "mw.example.com")
	checkDeployment(n.Shell, "https://mw-api.jobs:7181")
	tokenID := n.Run("kubectl get secret mw-join --output 'jsonpath={.data.id}' | base64 -d")
	n.Run("mw submit 'touch /data/file && { env; cat /proc/*/cmdline /proc/*/environ /etc/mw-cluster/*; true; }' > visible")
	n.Run("grep -q MW_TASK_ID visible && ! grep -aF " + Quote(tokenID) + " visible")
	const callPython = `mw submit --queue python --handler tasks.add '{"a": 40, "b": 2}' | grep -x 42`
	n.Run(callPython)

	n.Run("kubectl get prometheusrule mw-alerts --output 'jsonpath={.spec}' > alerts.yml")
	p := n.startPrometheus(n.translateServiceMonitor("jobs"))
	p.awaitTargets(2)
	slotsWanted := "(" + parseScaledObject(t, n.Run("kubectl get scaledobject mw-worker-python --output yaml")).Spec.Triggers[0].Metadata.Query + ")"

	l := n.startLedger()
	l.awaitProgress()
	n.Run("kubectl scale --replicas 4 deployment/mw-worker-default")
	n.awaitHosts(4)
	l.awaitProgress()
	n.Run("kubectl scale --replicas 0 deployment/mw-worker-default")
	n.awaitHosts(0)
	n.Run("kubectl scale --replicas 2 deployment/mw-worker-default")
	l.awaitProgress()
	n.Run("kubectl delete pod mw-server-0")
	n.awaitRollouts()
	l.awaitProgress()

	const readSecrets = "kubectl get secrets --selector app.kubernetes.io/name=mw --output 'jsonpath={..data}' | sha256sum"
	secrets := n.Run(readSecrets)
	const upgrade = "helm upgrade mw chart.tgz --values values.yaml --set 'hosts={new.example.com},pools.default.slots=3'"
	n.Run(upgrade)
	n.awaitRollouts()
	n.checkServiceNames("jobs", "new.example.com")
	if n.Run(readSecrets) != secrets {
		t.Error("the upgrade has changed a Secret")
	}
	l.awaitProgress()
	l.check()
	n.Run(callPython)

	n.Run("kubectl scale --replicas 0 deployment/mw-worker-{default,python}")
	n.awaitHosts(0)
	p.awaitIdle()
	p.await(slotsWanted + " == 0")
	id := n.Run(`mw submit --detach --queue python --handler tasks.add '{"a": 1, "b": 2}'`)
	p.await(slotsWanted + " == 1")
	p.await(`ALERTS{alertname="MwNoWorker"}`)
	n.Run("kubectl scale --replicas 1 deployment/mw-worker-python; mw wait " + id)
	n.awaitRollouts()
	n.checkRestricted("jobs")

	// Only the worker's own metrics have a failed command.
	n.Run("kubectl scale --replicas 2 deployment/mw-worker-default; ! mw submit false")
	p.await(`ALERTS{alertname="MwTaskFailed"}`)

	n.Run("mw token ls | grep 'helm-pool-python.* worker .*python'")
	n.Run(upgrade + " --set pools.python=null")
	n.Await("mw token ls > tokens; ! grep helm-pool-python tokens")
	n.Run("helm uninstall mw")
	n.awaitRollouts()
}

// A pool's tasks can submit to any queue with a user token, and a release that crashes replaces no worker.
func TestInteropKubernetesChartApplicationPool(t *testing.T) {
	n := startChartNode(t)
	n.addVolumes(3)
	n.addApplicationImage()
	n.WriteFile("values.yaml", `
pools:
  default: null
  python:
    replicas: 1
    image: application:1
    command: [python3, -m, mwqueue, worker, --concurrency, "1"]
    args: [tasks]
    queues: [python]
    env: [{name: MW_TOKEN, valueFrom: {secretKeyRef: {name: shop, key: token}}}]
`)
	n.Run("helm install mw chart.tgz --values values.yaml")
	n.Await("kubectl exec mw-server-0 -- mw token create shop > shop.token")
	n.Run(`kubectl create secret generic shop --from-literal token=$(cat shop.token)`)
	n.awaitRollouts()
	n.Run(`kubectl get secret mw-ca --output 'jsonpath={.data.ca\.crt}' | base64 -d > ca.pem`)
	n.Run("mw login --tls-ca ca.pem https://mw-api.jobs:7181 < shop.token")
	const callPython = "mw submit --queue python --handler tasks.submit_to_mail '{}'"
	n.Run(callPython + "; mw ps --queue mail | grep tasks.add")

	workers := n.Run("mw workers --output id")
	n.Run("! helm upgrade mw chart.tgz --values values.yaml --set 'pools.python.args={broken}' --wait --timeout 45s")
	n.Run(callPython)
	if after := n.Run("mw workers --output id"); after != workers {
		t.Errorf("the workers are %q after a broken release, want %q", after, workers)
	}
}

// Without Helm's releases, the chart keeps one cluster through lost volumes, a reinstallation and a rotation.
func TestInteropKubernetesChartRecovery(t *testing.T) {
	Need(t)
	weed := testenv.SeaweedFS(t)
	n := startChartNode(t, path.Dir(weed))
	n.addVolumes(8)
	n.With("AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=password").Start(Quote(weed) + ` server -dir /srv -ip 127.0.0.1 \
		-master.telemetry=false -master.peers none -master.volumeSizeLimitMB 256 -volume.max 30 \
		-volume.minFreeSpace 100MiB -s3 -s3.ip.bind 0.0.0.0 -s3.port 9000 -s3.port.iceberg 0`)
	n.Await("curl -sS localhost:9000")
	n.Run(`kubectl create secret generic s3 --from-literal AWS_ACCESS_KEY_ID=test --from-literal AWS_SECRET_ACCESS_KEY=password \
		--from-literal AWS_EC2_METADATA_DISABLED=true`)
	render := "helm template mw chart.tgz --set s3.url=s3://bucket/mw,s3.secret=s3,s3.endpoint=http://" + n.host.IP + ":9000" +
		` --set-json 'pools.default={"env": [{"name": "AWS_EC2_METADATA_DISABLED", "value": "true"}], "passEnv": ["AWS_*"]}'`
	n.Run(render + " > mw.yaml; " + render + " | cmp mw.yaml; kubectl apply -f mw.yaml")
	n.awaitRollouts()
	n.Run("kubectl apply -f mw.yaml")
	n.Run("kubectl exec mw-server-0 -- mw token create alice > alice.token; kubectl exec mw-server-0 -- cat /var/lib/mw/cluster/ca.pem > ca.pem")
	n.Run("mw login --tls-ca ca.pem https://mw-api.jobs:7181 < alice.token")
	id := checkDeployment(n.Shell, "https://mw-api.jobs:7181")
	checkSameCluster := func() {
		t.Helper()
		n.awaitRollouts()
		n.awaitHosts(2)
		n.Await("kubectl exec mw-server-0 -- mw wait " + id)
		n.Await("rm -rf restored; mw files " + id + " -C restored; cmp ca.pem restored/copy; mw submit true")
	}

	n.deleteServerVolume("mw-server-0")
	checkSameCluster()

	n.Run("kubectl delete -f mw.yaml --cascade=foreground; kubectl delete pvc/data-mw-server-0; kubectl apply -f mw.yaml")
	checkSameCluster()

	const onServer = "kubectl exec mw-server-1 -- "
	n.Run(onServer + "mw cluster rotate")
	n.Await(onServer + "mw cluster rotate --finish")
	n.Run("kubectl rollout restart deployment/mw-setup deployment/mw-worker-default")
	checkSameCluster()

	// A second release in the namespace is a cluster of its own. Its notes lead to a first task.
	n.runInstructions(n.Run("helm install other chart.tgz --wait --set pools.default.replicas=1"))
	n.Run("mw login --tls-ca ca.pem https://other-mw-api.jobs:7181 < me.token; test $(mw workers | grep -c alive) = 1")
	n.awaitHosts(2)
}

// startChartNode returns a node that has the packaged chart in chart.tgz, and uses the namespace "jobs".
func startChartNode(t *testing.T, share ...string) node {
	t.Helper()
	n := startNode(t, share...)
	n.useNamespace("jobs", "baseline")
	n.Run(`for file in chart.tgz again.tgz; do "$REPOSITORY"/deploy/packages/chart.sh 1.0.0+g0123 $file; done
		cmp chart.tgz again.tgz; helm lint --strict chart.tgz`)
	var values struct {
		KubectlImage string `yaml:"kubectlImage"`
	}
	if err := yaml.Unmarshal([]byte(readSample(t, "helm/values.yaml")), &values); err != nil {
		t.Fatal(err)
	}
	n.buildImage(values.KubectlImage, "add $(command -v kubectl) usr/local/bin/kubectl", `"Env": ["PATH=/usr/local/bin"]`)
	n.loadImage("kubectl.tar")
	return n
}

// addApplicationImage loads the image application:1, which has Python, mw's package and the modules "tasks" and "broken".
func (n node) addApplicationImage() {
	n.t.Helper()
	reference.Install(n.t, "/usr/bin/python3", "python3")
	n.WriteFile("tasks.py", `import mwqueue as mw


@mw.task
def add(a: int, b: int) -> int:
    return a + b


@mw.task
def submit_to_mail() -> str:
    return add.options(queue="mail").submit(1, 2).id
`)
	n.WriteFile("broken.py", "import time\n\ntime.sleep(5)  # like a large application\nimport missing\n")
	n.buildImage("application:1", `
		library=$(/usr/bin/python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')
		add /usr/bin/python3 usr/bin/python3
		for module in $library/lib-dynload/*.so; do add $module .$module; done
		cp -RL --parents $library .
		install -D -m 644 -t app ~/tasks.py ~/broken.py
		cp -R "$REPOSITORY"/python/src/mwqueue app
		mkdir -m 1777 tmp`,
		`"Env": ["PATH=/usr/bin"], "WorkingDir": "/app", "User": "1000"`)
	n.loadImage("application.tar")
}

// addCustomResources defines kinds without a schema or a controller. Each is written as GROUP/VERSION/KIND.
func (n node) addCustomResources(kinds ...string) {
	n.t.Helper()
	for _, kind := range kinds {
		parts := strings.Split(kind, "/")
		n.WriteFile("crd.yaml", fmt.Sprintf(`
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[4]ss.%[1]s}
spec:
  group: %[1]s
  names: {kind: %[3]s, plural: %[4]ss}
  scope: Namespaced
  versions:
    - {name: %[2]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`, parts[0], parts[1], parts[2], strings.ToLower(parts[2])))
		n.Run("kubectl create -f crd.yaml")
		n.Await("kubectl wait --for condition=Established -f crd.yaml")
	}
}

// A serviceMonitor holds the fields of the Prometheus Operator's resource that the chart sets.
type serviceMonitor struct {
	Selector struct {
		Labels map[string]string `yaml:"matchLabels"`
	}
	Endpoints []struct {
		Port, Path, Scheme string
		TLS                struct {
			ServerName string `yaml:"serverName"`
			CA         struct{ Secret secretKey }
		} `yaml:"tlsConfig"`
		Authorization struct{ Credentials secretKey }
		Relabelings   []struct {
			Target      string   `yaml:"targetLabel"`
			Sources     []string `yaml:"sourceLabels"`
			Replacement string
		}
	}
}

type secretKey struct{ Name, Key string }

// translateServiceMonitor returns the configuration that the Prometheus Operator derives from the chart's objects.
func (n node) translateServiceMonitor(namespace string) string {
	n.t.Helper()
	var monitor serviceMonitor
	if err := yaml.Unmarshal([]byte(n.Run("kubectl get servicemonitor mw-metrics --output 'jsonpath={.spec}'")), &monitor); err != nil {
		n.t.Fatal(err)
	}
	save := func(s secretKey) (file string) {
		n.Run(secretKeyCommand(s.Name, s.Key) + " > " + s.Name)
		return s.Name
	}
	var selector []string
	for key, value := range monitor.Selector.Labels {
		selector = append(selector, key+"="+value)
	}
	config := "global: {scrape_interval: 15s}\nrule_files: [alerts.yml]\nscrape_configs:\n"
	for i, e := range monitor.Endpoints {
		config += fmt.Sprintf(`
- job_name: endpoint-%d
  scheme: %s
  metrics_path: %s
  kubernetes_sd_configs:
    - {role: endpoints, kubeconfig_file: /root/.kube/config, namespaces: {names: [%s]}, selectors: [{role: endpoints, label: %q}]}
  relabel_configs:
    - {action: keep, source_labels: [__meta_kubernetes_endpoint_port_name], regex: %s}
    - {target_label: namespace, source_labels: [__meta_kubernetes_namespace]}
    - {target_label: service, source_labels: [__meta_kubernetes_service_name]}
`, i, e.Scheme, e.Path, namespace, strings.Join(selector, ","), e.Port)
		for _, r := range e.Relabelings {
			config += fmt.Sprintf("    - {target_label: %s, source_labels: [%s], replacement: %q}\n",
				r.Target, strings.Join(r.Sources, ","), cmp.Or(r.Replacement, "$1"))
		}
		if e.Scheme == "https" {
			config += fmt.Sprintf("  tls_config: {server_name: %s, ca_file: %s}\n  authorization: {credentials_file: %s}\n",
				e.TLS.ServerName, save(e.TLS.CA.Secret), save(e.Authorization.Credentials))
		}
	}
	return config
}

// A ledger submits tasks continuously. Each run of a task requests its own path from a web server, which logs it.
type ledger struct {
	node
	submitter *Process
}

func (n node) startLedger() ledger {
	n.t.Helper()
	n.Start("/usr/bin/python3 -u -m http.server 8000 2> ledger")
	n.Await("curl -fsS localhost:8000")
	return ledger{n, n.Start(`
		for ((i = 1; ; i++)); do
			[ ! -e stop ] || exit 0
			until mw submit --detach --key task-$i "wget -q http://` + n.host.IP + `:8000/task-$i; sleep 3; echo $i" > id; do :; done
			echo $i $(cat id) >> submitted
			sleep 1
		done`)}
}

// awaitProgress waits until further tasks have started, so that the next disturbance meets running tasks.
func (l ledger) awaitProgress() {
	l.t.Helper()
	const count = "$(grep -c 'GET /task-' ledger || true)"
	l.Await("test " + count + " -gt " + l.Run("echo $(("+count+" + 3))"))
}

// check stops the submits. Every task must have run exactly once, and its output must outlive its worker.
func (l ledger) check() {
	l.t.Helper()
	l.Run("touch stop")
	if code := l.submitter.Wait(); code != 0 {
		l.t.Fatalf("the submitter exited with %d", code)
	}
	l.Run(`mw wait $(cut -d' ' -f2 submitted)
		diff <(cut -d' ' -f1 submitted) <(grep -Po 'GET /task-\K\d+' ledger | sort -n)
		while read -r i id; do echo $i | diff - <(mw logs $id); done < submitted`)
	l.t.Logf("%s tasks ran once each", l.Run("wc -l < submitted"))
}
