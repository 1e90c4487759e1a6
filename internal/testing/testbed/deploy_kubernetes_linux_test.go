package testbed

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/upgrade"
	"go.yaml.in/yaml/v3"
)

// The commands at the top of kubernetes.yaml give a working cluster, which Prometheus can monitor.
func TestInteropKubernetesSample(t *testing.T) {
	n := startNode(t)
	n.installSample(readSample(t, "kubernetes.yaml"))
	n.checkServiceNames("jobs")
	checkDeployment(n.Shell, "https://mw-api.jobs:7181")

	config := readSample(t, "prometheus-kubernetes.yml")
	n.runInstructions(config)
	n.Run(`cp "$REPOSITORY"/deploy/alerts.yml .`)
	p := n.startPrometheus(strings.ReplaceAll(config, "NAMESPACE", "jobs"))
	p.awaitTargets(2)

	scaler := parseScaledObject(t, readSample(t, "keda.yaml"))
	n.Run("kubectl scale --replicas 0 " + scaler.Spec.Target.Kind + "/" + scaler.Spec.Target.Name)
	n.awaitHosts(0)
	n.awaitRollouts()
	n.checkRestricted("jobs")
	p.awaitIdle()
	id := n.Run("mw submit --detach true")
	p.await(scaler.Spec.Triggers[0].Metadata.Query + " == 1")
	n.Run("kubectl scale --replicas 1 statefulset/mw-worker; mw wait " + id)

	n.deleteServerVolume("mw-server-1")
	n.awaitRollouts()
	n.awaitHosts(1)
}

// kubernetes.yaml can be applied over the previous release's file.
func TestInteropPreviousReleaseKubernetesSample(t *testing.T) {
	n := startNode(t)
	released, err := exec.Command("git", "show", upgrade.Previous()+":deploy/kubernetes.yaml").Output()
	if err != nil {
		t.Fatalf("read the released file, which needs a full clone: %v", err)
	}
	n.installSample(string(released))
	id := checkDeployment(n.Shell, "https://mw-api.jobs.svc:7181")

	n.Run(`kubectl apply -f "$REPOSITORY"/deploy/kubernetes.yaml`)
	n.awaitRollouts()
	n.awaitHosts(2)
	n.checkServiceNames("jobs")
	n.Await("mw files " + id + " -C restored; cmp ca.pem restored/copy")
	n.Run("kubectl scale --replicas 1 statefulset/mw-worker")
	n.awaitHosts(1)
}

// installSample follows the instructions of a version of kubernetes.yaml, in the namespace "jobs".
func (n node) installSample(file string) {
	n.t.Helper()
	n.useNamespace("jobs", "baseline")
	n.addVolumes(6)
	n.WriteFile("kubernetes.yaml", file)
	n.runInstructions(file)
	n.awaitRollouts()
	n.awaitHosts(2)
	n.Run("mw login --tls-ca ca.pem https://mw-api.jobs.svc:7181 < me.token") // A forwarded port ends with its pod.
}

// runInstructions runs the indented commands in a file's comments, or in the chart's notes.
func (n node) runInstructions(text string) {
	n.t.Helper()
	for _, command := range regexp.MustCompile(`(?m)^(?:# )?  ((?:kubectl|mw) [^&\n]*)`).FindAllStringSubmatch(text, -1) {
		if strings.Contains(command[1], "port-forward") {
			n.Start(command[1]).AwaitOutput("^Forwarding from")
		} else {
			n.Await(command[1])
		}
	}
}

// deleteServerVolume makes a server's pod start again with an empty volume.
func (n node) deleteServerVolume(pod string) {
	n.t.Helper()
	n.Run(fmt.Sprintf("kubectl delete --wait=false pvc/data-%s; kubectl delete pod/%[1]s", pod))
	n.Await("kubectl wait --for condition=Ready --timeout 10s pod/" + pod)
}

// A scaledObject holds the fields of KEDA's resource that the tests use.
type scaledObject struct {
	Spec struct {
		Target   struct{ Kind, Name string } `yaml:"scaleTargetRef"`
		Triggers []struct{ Metadata struct{ Query string } }
	}
}

func parseScaledObject(t *testing.T, text string) (s scaledObject) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &s); err != nil || len(s.Spec.Triggers) != 1 {
		t.Fatalf("want a ScaledObject with one trigger: %v\n%s", err, text)
	}
	return s
}

// A prometheus is a Prometheus server on a node.
type prometheus struct{ node }

func (n node) startPrometheus(config string) prometheus {
	n.t.Helper()
	n.WriteFile("prometheus.yml", strings.Replace(config, "{scrape_interval: 15s}", "{scrape_interval: 3s, evaluation_interval: 3s}", 1))
	n.Start("prometheus --config.file prometheus.yml")
	return prometheus{n}
}

// await waits until a query has a result.
func (p prometheus) await(query string) {
	p.t.Helper()
	p.With("QUERY=" + query).Await(`
		ask() { curl -fsS localhost:9090/api/v1/query --data-urlencode "query=$1"; }
		ask "$QUERY" | grep '"value"' || { echo "no result: $QUERY"; ask 'up or ALERTS'; exit 1; }`)
}

// awaitTargets waits until Prometheus gets the metrics of three servers and this many workers, with the alerts' jobs.
func (p prometheus) awaitTargets(workers int) {
	p.t.Helper()
	for job, series := range map[string]string{"agent": "mw_host_agent_up", "server": "fsynctime_count", "master": "mw_master_leading"} {
		p.await(fmt.Sprintf(`count(count by (instance) (%s{job="mw-%s",instance=~"mw-server-[012]"})) == 3`, series, job))
	}
	p.await(fmt.Sprintf(`count(mw_worker_spool_blobs{job="mw-worker"}) == %d`, workers))
	p.await("min(up) == 1")
}

// awaitIdle waits until Prometheus reports no workers, and no alert is pending or firing.
func (p prometheus) awaitIdle() {
	p.t.Helper()
	p.await(`max(max_over_time(mw_workers[10s])) == 0 unless on () ALERTS`)
}
