package host_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
)

func start(h *testbed.Host, args string) *testbed.Process {
	p := h.With("MW_SESSION_TIMEOUT=10s").Start("mw cluster " + args)
	p.AwaitOutput(h.Name + " is ready")
	return p
}

func tokenIn(output, role string) string {
	return regexp.MustCompile(`mwjoin_` + role + `\S+`).FindString(output)
}

func mustFail(t *testing.T, h *testbed.Host, script string, code int, message string) {
	t.Helper()
	if r := h.Try(script); r.Code != code || !strings.Contains(r.Stderr, message) {
		t.Errorf("%s: want exit code %d and %q, got %v", script, code, message, r)
	}
}

func awaitServers(h *testbed.Host, n int) {
	h.Await(fmt.Sprintf(`mw server members; test $(mw server members | grep -c participant) = %d &&
		test $(grep ^servers: /etc/mw/access | grep -o :2181 | wc -l) = %[1]d`, n))
}

func TestInteropBedManualPage(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{})
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindAllStringSubmatch(readProcedures(t, "cluster.md"), -1)
	hosts := []*testbed.Host{bed.AddHost("h1"), bed.AddHost("h2"), bed.AddHost("h3"), bed.AddHost("w1")}
	h1, w1, printed := hosts[0], hosts[3], ""
	w1.Run("userdel mw")
	for i, line := range strings.Split(blocks[0][1], "\n") {
		hosts[i].Install("testdata/systemctl", "/usr/local/bin/systemctl")
		shell := hosts[i].With("SERVER_TOKEN="+tokenIn(printed, "server"), "WORKER_TOKEN="+tokenIn(printed, "worker"))
		printed += shell.Run("umask 077; "+line) + "\n"
	}
	for _, h := range hosts[:3] { // The bed's disks are in memory, and its CPUs are shared.
		h.Await(`mw doctor --ignore lasting,slow > found || cat found; grep "not replicated" found; grep "^1 finding" found`)
	}
	h1.Run("curl -fsS --cacert /var/lib/mw-cluster/ca.pem https://h2:7181/ https://" + h1.IP + ":7181/")
	h1.Run("echo text > in; mw submit --nodes 4 --input in 'srun id -un' | grep -cE '^mw(-admin)?$' | grep 4")
	hosts[1].Run("mw secret set PRIVATE <<< password; mw submit 'id -un' | grep -x mw-admin")
	h1.Run("mw secret ls | grep 'PRIVATE *admin'")
	w1.Run("mw secret set PUBLIC <<< password 2>&1 | grep 'can read PUBLIC'")
	for _, h := range hosts {
		if open := h.Try(`ss -Hltn | grep -Ev ':(2181|2888|718[1-4]|72..) '`).Stdout; open != "" || len(h.BlockedPorts()) > 0 {
			t.Errorf("%s uses undocumented ports: %s %v", h.Name, open, h.BlockedPorts())
		}
	}
	if got := h1.As("mw").Try("grep -rlE 'PRIVATE KEY|mwt_|secret' /var/lib/mw-cluster").Stdout; got != "" {
		t.Errorf("tasks can read %s", got)
	}
	mustFail(t, w1, "mw cluster token create --role server", 77, "server role is required")
	mustFail(t, w1, "mw zk get /mw-cluster", 1, "Insufficient permission")

	w1.Run("MW_WORKER_LABEL=disk=ssd mw cluster join --systemd -- --slots 7")
	h1.Run("mw submit --on disk=ssd --cpus 7 true")
	running := h1.Run("mw submit --detach --at-most-once --on disk=ssd 'touch /tmp/started; until test -e /tmp/end; do sleep 0.1; done'")
	w1.Await("test -e /tmp/started")
	w1.Run("timeout 60 mw cluster join --systemd -- --slots 9") // reloads the worker
	w1.Run("touch /tmp/end")
	h1.Run("mw wait " + running + "; mw submit --on disk=ssd --cpus 9 true")
	for _, block := range blocks[1:] {
		if !strings.HasPrefix(block[1], "#!") { // runSpotHost runs the boot script.
			h1.Run(block[1])
		}
	}
	w1.Await("! pgrep -x mw && ! ls /etc/systemd/system/mw-* && test ! -e /etc/mw/access")
}

func TestInteropBedClusterOutlivesItsFirstHost(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{})
	h1, h2, h3, w1, w2 := bed.AddHost("h1"), bed.AddHost("h2"), bed.AddHost("h3"), bed.AddHost("w1"), bed.AddHost("w2")
	first := start(h1, "init --cert-lifetime 30s")
	h1.Run("mw status | grep '1 active at h1,'")
	server, worker := tokenIn(first.Output(), "server"), tokenIn(first.Output(), "worker")
	early := start(w1, "join "+worker+" -- --label early=yes") // knows only the first server
	w1.Run("! grep -a 'mwjoi[n]' /proc/[0-9]*/cmdline")
	mustFail(t, h2, "mw cluster join --role server "+worker, 77, "is for a worker, not a server")

	// The second server is interrupted after it has received its vote, which stops the cluster.
	start(h2, "join "+server).Kill()
	start(h2, "join "+server)
	better := tokenIn(start(h3, "join "+server).Output(), "worker")
	awaitServers(w1, 3)

	first.Kill()
	mustFail(t, w2, "mw cluster join "+worker, 69, "--server")
	start(w2, "join --wait 1m "+better)
	w1.Run("cp /etc/mw/access old")
	w1.Await("! cmp old /etc/mw/access")
	h2.Await("mw submit --on early=yes 'echo $MW_SERVERS' | grep " + h3.IP)
	if strings.Contains(early.Output(), "restarting") {
		t.Error("the worker was restarted")
	}

	h1.Reinstall()
	rejoined := start(h1, "join "+h3.Run("mw cluster token create --role server"))
	awaitServers(h1, 3)
	mustContain(t, h2.Run("mw cluster remove h1 2>&1"), `join tokens stay valid: .*\(server\)`, "API token admin")
	if code := rejoined.Wait(); code != 77 {
		t.Errorf("the removed host exited with %d", code)
	}
	awaitServers(w1, 2)
	start(h1, "join --server h3 "+server)
	awaitServers(h1, 3)
}

func TestInteropBedRestartWithExpiredCertificates(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{})
	h1, w1 := bed.AddHost("h1"), bed.AddHost("w1")
	first := start(h1, "init --no-worker --cert-lifetime 15s")
	join := "join " + tokenIn(first.Output(), "worker")
	worker := start(w1, join)
	mustFail(t, w1, "mw cluster "+join, 125, "already running")
	if codes := [2]int{worker.Stop(), first.Stop()}; codes != [2]int{} {
		t.Errorf("the hosts exited with %v", codes)
	}
	for _, h := range []*testbed.Host{h1, w1} {
		h.Await("(mw zk --connect-timeout 100ms ls / 2>&1 || true) | grep expired")
	}
	worker = w1.Start("mw cluster " + join)
	worker.AwaitOutput("restarting it")
	worker.AwaitOutput("name a current server with --server")
	start(h1, "run")
	h1.Run("mw submit true")
}

func TestInteropBedRotationAndRecovery(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{})
	h1, h2, h3, w1 := bed.AddHost("h1"), bed.AddHost("h2"), bed.AddHost("h3"), bed.AddHost("w1")
	mustFail(t, h1, "mw cluster init --no-worker --store /proc/blobs", 125, "repeat the command")
	first := start(h1, "init --no-worker")
	second := start(h2, "join --no-worker "+tokenIn(first.Output(), "server"))
	start(w1, "join "+tokenIn(first.Output(), "worker"))

	w1.Run("cp /etc/mw/access old")
	h2.Run("mw cluster rotate")
	h2.Await("mw cluster rotate --finish")
	// A client that connects just before the servers drop the old authority keeps trying to reconnect.
	w1.Await(`code=0; timeout -s KILL 30 mw ps --access old || code=$?; test $code != 0 && test $code != 137`)
	h1.Await("mw submit --name before true")

	second.Stop()
	first.Stop()
	mustFail(t, h2, "mw cluster init --recover", 64, "mw server standalone")
	h2.Run("mw server standalone --data /var/lib/mw-cluster/server")
	server := tokenIn(start(h2, "init --recover --no-worker").Output(), "server")
	rejoined := start(h1, "join --no-worker "+server) // still has its old directory
	start(h3, "join --no-worker "+server)
	awaitServers(h3, 3)
	h3.Run("mw ps | grep before; mw queue resume --restored; mw submit true")

	// A server is replaced by a host with another address.
	h4 := bed.AddHost("h4")
	mustFail(t, h4, "mw cluster join --name h1 "+server, 77, "is running at")
	rejoined.Stop()
	h4.Start("mw cluster join --name h1 " + server).AwaitOutput("h1 is ready")
	awaitServers(h4, 3)
	h4.Run("mw cluster remove h2")
	h4.Await("mw cluster remove h3")
	awaitServers(h4, 1)
	mustFail(t, h4, "mw cluster remove h1", 125, "only server")
}
