package host_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
	"github.com/mwqueue/mw/zkserver/reference"
)

func TestInteropBedTemporaryHostUploadsBeforeItLeaves(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{})
	h1, w1 := bed.AddHost("h1"), bed.AddHost("w1")
	printed := start(h1, "init --no-worker --reserve-mem auto").Output()
	mustFail(t, w1, "mw cluster join --temporary "+tokenIn(printed, "server"), 64, "is for workers")
	worker := start(w1, "join --temporary "+tokenIn(printed, "worker"))
	h1.Run("mw cluster ls | grep 'w1 *worker,temporary'; mw cluster token revoke " + tokenIn(printed, "worker"))

	const store = "/var/lib/mw-cluster/blobs"
	h1.Run("mv " + store + " away")
	id := h1.Run("mw submit --detach 'seq 100000'")
	h1.Run("mw wait " + id)
	worker.Signal(syscall.SIGTERM)
	worker.AwaitOutput("waiting for spooled uploads")
	h1.Run("mw cluster ls | grep w1; mv away " + store)
	if code := worker.Wait(); code != 0 {
		t.Errorf("the host exited with %d", code)
	}
	h1.Run(`test -z "$(mw cluster ls | grep w1; mw workers --all | grep w1)"; mw logs ` + id + " | cmp - <(seq 100000)")

	start(w1, "run")
	h1.Await("mw cluster ls | grep 'w1 *worker,temporary'")
}

// Fifty temporary hosts join in five waves while an array runs. Half of them shut down, and the others lose power.
func TestInteropTemporaryHostsComeAndGo(t *testing.T) {
	t.Parallel()
	testbed.Need(t)
	reference.Install(t, "/usr/bin/prometheus", "prometheus")
	const waves, hostsPerWave, elements = 5, 10, 2000
	bed := testbed.New(t, testbed.Config{NFS: true})
	h1, h2, h3, monitor := bed.AddHost("h1"), bed.AddHost("h2"), bed.AddHost("h3"), bed.AddHost("monitor")
	server := tokenIn(start(h1, "init --no-worker --address h1 --reserve-mem auto").Output(), "server")
	start(h2, "join --no-worker --address h2 "+server)
	token := tokenIn(start(h3, "join --no-worker --address h3 "+server).Output(), "worker")
	awaitMetrics := startPrometheus(t, monitor, h1)
	awaitMetrics("sum(mw_master_leading) == 1")

	alice := h1.With("MW_URL=https://h1:7181", "MW_TLS_CA=/var/lib/mw-cluster/ca.pem", "MW_TOKEN="+h1.Run("mw token create alice"))
	h1.Run("install -m 666 /dev/null /nfs/ledger")
	const command = "test -e hurry || sleep 2; echo {} >> ledger; echo {}"
	job := alice.Run(fmt.Sprintf("cd /nfs; mw each --detach '%s' ::: $(seq %d)", command, elements))
	for wave := range waves {
		var hosts []*testbed.Host
		var processes []*testbed.Process
		for i := range hostsPerWave {
			h := bed.AddHost(fmt.Sprint("cloud", wave*hostsPerWave+i))
			hosts = append(hosts, h)
			processes = append(processes, h.With("MW_SESSION_TIMEOUT=20s").Start("mw cluster join --temporary "+token+" -- --slots 1"))
		}
		for i, h := range hosts {
			h.Await("pgrep -fx 'sleep 2'")
			if i%2 == 0 {
				h.PowerOff()
			} else {
				processes[i].Signal(syscall.SIGTERM)
			}
		}
		for i := 1; i < hostsPerWave; i += 2 {
			if code := processes[i].Wait(); code != 0 {
				t.Errorf("%s exited with %d", hosts[i].Name, code)
			}
			h1.Run("! mw cluster ls | grep -w " + hosts[i].Name)
		}
	}
	h1.Run("! (mw doctor || true) | grep '^hosts'")
	start(bed.AddHost("w1"), "join "+token+" -- --slots 8")
	h2.Run("touch /nfs/hurry; mw cluster rotate")
	h2.Await("mw cluster rotate --finish")

	alice.Run("mw wait " + job)
	h1.Run(fmt.Sprintf("sort -nu /nfs/ledger | cmp - <(seq %d)", elements))
	alice.Run(fmt.Sprintf("mw logs %s | grep -oE '[0-9]+$' | sort -nu | cmp - <(seq %d)", job, elements))
	h1.Await("! mw cluster ls | grep cloud")
	if got := h1.Run("mw workers --all; mw doctor || true"); strings.Contains(got, "cloud") {
		t.Errorf("the hosts are still reported:\n%s", got)
	}
	awaitMetrics(`absent(max_over_time(ALERTS{alertname=~"MwHostDown|MwAgentDown|MwWorkersDie"}[1h])) and on () sum(mw_tasks_lost_total) > 0`)
}
