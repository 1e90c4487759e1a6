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

func TestInteropBedNewMachineTakesAName(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{})
	h1, old, next := bed.AddHost("h1"), bed.AddHost("old"), bed.AddHost("next")
	args := "--temporary --name old " + tokenIn(start(h1, "init --no-worker").Output(), "worker")
	if output := start(old, "join "+args).Output(); strings.Contains(output, "drained") {
		t.Errorf("the first machine reports a drain:\n%s", output)
	}
	h1.Run("mw drain --reason 'bad disk' old")
	mustFail(t, next, "mw cluster join "+args, 77, "add --wait")
	mustFail(t, next, "mw cluster join --wait 1s "+args, 77, "is running at "+old.IP)

	waiting := next.Start("mw cluster join --wait 5m " + args)
	waiting.AwaitOutput("waiting: another host's worker")
	old.PowerOff()
	waiting.AwaitOutput("old is ready")
	mustContain(t, waiting.Output(), `is drained \(bad disk\).*"mw undrain old"`)
	h1.Run("mw undrain old; mw submit true")
}

func TestInteropBedHostReturnsDuringARotation(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{})
	h1, w1, w2 := bed.AddHost("h1"), bed.AddHost("w1"), bed.AddHost("w2")
	valid := tokenIn(start(h1, "init --no-worker").Output(), "worker")
	revoked := h1.Run("mw cluster token create")
	start(w1, "join --temporary "+valid).Stop()
	start(w2, "join --temporary "+revoked).Stop()
	h1.Run("mw cluster token revoke " + revoked + "; mw cluster rotate")

	mustFail(t, w1, "mw cluster run", 77, "absent during a rotation")
	start(w1, "join --temporary "+valid)
	expectRefusal := func() {
		t.Helper()
		for _, command := range []string{"run", "run worker", "join --temporary"} {
			mustFail(t, w2, "mw cluster "+command, 77, "absent during a rotation")
		}
	}
	expectRefusal()
	mustFail(t, w2, "mw cluster join --temporary "+revoked, 77, "was revoked")
	h1.Await("mw cluster rotate --finish")
	awaitRejected(w2)
	expectRefusal()
	awaitTaskOn(h1, "w1")

	// The host needs its new token, so it waits for the cluster instead of starting without an answer.
	fresh := h1.Run("mw cluster token create")
	bed.Partition(w2, h1)
	waiting := w2.Start("mw cluster join --temporary --wait 5m " + fresh)
	waiting.AwaitOutput("waiting: no server")
	bed.Heal()
	awaitTaskOn(h1, "w2")
}

// A launch template's token can name a server that has been replaced since.
func TestInteropBedReturningHostSkipsASilentServer(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{})
	h1, w1, silent := bed.AddHost("h1"), bed.AddHost("w1"), bed.AddHost("silent")
	token := tokenIn(start(h1, "init --no-worker").Output(), "worker")
	start(w1, "join --temporary "+token).Stop()
	bed.Partition(w1, silent)
	start(w1, "join --temporary --wait 1h --server "+silent.IP+" "+token)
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
