package host_test

import (
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/mwqueue/mw/zkserver/reference"
)

// TestInteropSystemdProcedures follows every procedure of the cluster and disaster-recovery pages.
func TestInteropSystemdProcedures(t *testing.T) {
	testbed.Need(t)
	m := readManual(t)
	scenarios := map[string]func(*testing.T, *manual){
		"Operation":      operateCluster,
		"SpotHost":       runSpotHost,
		"Restore":        restoreCluster,
		"DamagedServer":  restoreDamagedServer,
		"Upgrade":        upgradeCluster,
		"NewReserve":     changeReserve,
		"ManualServer":   restoreManualServer,
		"ManualEnsemble": restoreManualEnsemble,
		"ManualLosses":   recoverManualLosses,
		"ApacheCounter":  wrapApacheCounter,
	}
	var finished atomic.Int32
	t.Cleanup(func() { // runs after the parallel subtests
		if int(finished.Load()) < len(scenarios) {
			t.Log("not checked, because some scenarios did not finish: every procedure is followed")
			return
		}
		for _, gap := range m.gaps() {
			t.Error(gap)
		}
	})
	for name, follow := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			follow(t, m)
			finished.Add(1)
		})
	}
}

// answering returns a script that runs a command on a terminal, and types the answer.
func answering(answer, command string) string {
	return fmt.Sprintf("script -qec %s /dev/null <<< %s", testbed.Quote(command), answer)
}

func mustContain(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(text) {
			t.Errorf("the output lacks %q:\n%s", pattern, text)
		}
	}
}

// createCluster follows the manual on three servers and a worker.
func createCluster(bed *testbed.Bed, cluster page) (servers []*testbed.Host, w1 *testbed.Host, printed string) {
	hosts := []*testbed.Host{bed.AddHost("h1"), bed.AddHost("h2"), bed.AddHost("h3"), bed.AddHost("w1")}
	for i, line := range cluster.commands("Create the cluster", 7)[:4] {
		shell := hosts[i].With("SUDO_USER=alice", "SERVER_TOKEN="+tokenIn(printed, "server"), "WORKER_TOKEN="+tokenIn(printed, "worker"))
		printed += shell.Run("exec 2>&1\n"+line) + "\n"
	}
	return hosts[:3], hosts[3], printed
}

// awaitTaskOn runs a task on a worker, and waits for it.
func awaitTaskOn(server *testbed.Host, worker string) {
	server.Await("timeout 60 mw submit --constraint node=" + worker + " true")
}

func awaitUninstalled(hosts ...*testbed.Host) {
	for _, h := range hosts {
		h.Await("! pgrep -x mw && ! ls /etc/systemd/system/mw-* && test ! -e /etc/mw/access")
	}
}

// operateCluster follows the routine procedures of the cluster page.
func operateCluster(t *testing.T, m *manual) {
	reference.Install(t, "/usr/bin/prometheus", "prometheus")
	bed, cluster, _ := m.open(t, testbed.Config{})
	servers, w1, printed := createCluster(bed, cluster)
	h1, h2, h3 := servers[0], servers[1], servers[2]
	h1.Run(strings.Join(cluster.commands("Create the cluster", 7)[4:], "\n"))
	h2.Run(strings.Join(cluster.commands("Join tokens", 3), "\n"))
	mustContain(t, h2.Run(cluster.step("Join tokens", "lists tokens, joins and removals").command("mw audit")), "w1")
	doctor := cluster.step("Create the cluster", "reports one finding").command("mw doctor")
	h1.Await("(" + doctor + ` --ignore lasting,slow || true) > found; cat found; grep "not replicated" found; grep "^1 finding" found`)

	t.Log("log in")
	laptop, ca := bed.AddHost("laptop"), h1.Run("cat /var/lib/mw-cluster/ca.pem")
	urls := regexp.MustCompile(`https://[^\s,]+,https://[^\s,]+,https://[^\s,]+:7181`).FindString(printed)
	login := cluster.step("Create the cluster", "then opens the web UI")
	laptop.WriteFile("ca.pem", ca)
	laptop.Run(login.command("mw login", "URL1,URL2,URL3", urls) + " <<< " + h1.Run("mw token create bob"))
	mustContain(t, laptop.Run(login.command("mw ui")), "https://")
	laptop.Run("mw submit true")

	t.Log("monitor")
	monitor := bed.AddHost("monitor")
	h1.Run(cluster.step("Monitor the cluster", "Create a token with").command("mw token create"))
	monitor.WriteFile("mw.token", h1.Run("cat mw.token"))
	monitor.WriteFile("ca.pem", ca)
	monitor.Install("../../../deploy/alerts.yml", "/root/alerts.yml")
	addresses := strings.NewReplacer("h1", h1.IP, "h2", h2.IP, "h3", h3.IP)
	monitor.WriteFile("prometheus.yml", addresses.Replace(cluster.file("Monitor the cluster", "yaml")))
	monitor.Start("prometheus --config.file prometheus.yml --storage.tsdb.path data --web.listen-address 127.0.0.1:9090")
	awaitMetrics := func(query string) {
		t.Helper()
		monitor.Await("curl -fsS 127.0.0.1:9090/api/v1/query --data-urlencode " + testbed.Quote("query="+query) + " | grep value")
	}
	// Each server host has a server, a master, an agent and a worker. The thirteenth target is the worker of w1.
	awaitMetrics("count(up) == 13 and sum(up) == 13 and sum(mw_master_leading) == 1 and count(max by (host) (mw_host_agent_up) == 1) == 4")
	report := cluster.step("Monitor the cluster", "discovers new hosts and workers")
	w2 := bed.AddHost("w2")
	w2.Run("mw cluster join --systemd " + tokenIn(printed, "worker"))
	awaitMetrics("count(mw_worker_slots{state='free'}) == 5")
	w2.PowerOff()
	h1.Await("(" + report.command("mw doctor") + " || true) | grep '^hosts .*w2.* is down'")
	awaitMetrics("ALERTS{alertname='MwHostDown',host='w2'} and on () ALERTS{alertname='MwAgentDown',host='w2'}")
	h1.Run("mw cluster remove w2")

	t.Log("the alerts of a dead server end with its removal")
	h3.PowerOff()
	awaitMetrics("count(ALERTS{alertname=~'MwServerDown|MwAgentUnreachable',instance='h3'}) == 2")
	h1.Await("mw cluster remove h3")
	awaitMetrics("up{job='mw-server',instance='h3'} == 0 unless on () ALERTS{alertname=~'MwServerDown|MwAgentUnreachable'}")
	h3.Reinstall()
	h3.Run("mw cluster join --systemd " + h1.Run("mw cluster token create --role server"))

	t.Log("change a setting while a task runs")
	cluster.step("Settings", "repeat its command with all flags")
	running := h1.Run("mw submit --detach --at-most-once --constraint node=w1 'touch /tmp/started; until test -e /tmp/end; do sleep 0.1; done'")
	w1.Await("test -e /tmp/started")
	w1.Run("mw cluster join --systemd -- --slots 9; touch /tmp/end")
	h1.Run("mw wait " + running + "; mw submit --cpus 9 --constraint node=w1 true")

	t.Log("a machine that does not join works until its certificate is revoked")
	issue := cluster.step("Certificates", "Machines that do not join").command("mw access issue")
	temporary := bed.AddHost("temporary")
	temporary.WriteFile("/etc/mw/access", h2.Run(issue+" --role worker temporary >&2; cat temporary.access")+"\n")
	worker := temporary.Start("mw worker")
	awaitTaskOn(h1, "temporary")
	worker.Stop()
	rotate := cluster.step("Certificates", "To revoke it")
	h1.Run(rotate.command("mw cluster rotate"))
	h1.Await(rotate.command("mw cluster rotate --finish"))
	awaitRejected(temporary)

	t.Log("reinstall the first host")
	cluster.step("Replace or remove a host", "A reinstalled host rejoins under its name")
	h1.Reinstall()
	h1.Run("mw cluster join --systemd " + h2.Await("mw cluster token create --role server"))
	awaitServers(h1, 3)
	awaitTaskOn(h1, "w1")
	printed = h2.Run("mw cluster init --systemd --reserve-mem 2G 2>&1")
	mustContain(t, printed, "new reserve", "the cluster exists")
}

// bootUnit runs a boot script as a cloud does: in a service, without a terminal or a home directory.
const bootUnit = `[Service]
Type=oneshot
EnvironmentFile=/root/token
ExecStart=/root/boot
[Install]
WantedBy=multi-user.target
`

// runSpotHost follows the section on temporary hosts.
func runSpotHost(t *testing.T, m *manual) {
	bed, cluster, _ := m.open(t, testbed.Config{})
	h1, cloud := bed.AddHost("h1"), bed.AddHost("cloud")
	h1.Run("mw cluster init --systemd --no-worker")
	token := h1.Run("mw cluster token create --expires 0")
	cloud.Run("cat > boot <<'END'\n" + cluster.file("Temporary hosts", "sh") + "END\nchmod +x boot; echo WORKER_TOKEN=" + token + " > token")
	cloud.WriteFile("/etc/systemd/system/boot.service", bootUnit)
	cloud.Run("systemctl daemon-reload; systemctl start boot")
	h1.Run("mw cluster token revoke " + token)
	cloud.Run("systemctl restart mw-agent")

	t.Log("the host leaves within the shortest notice, even if a task ignores SIGTERM")
	stubborn := h1.Run(`mw submit --detach 'trap "" TERM; touch /tmp/started; sleep 1000'`)
	cloud.Await("test -e /tmp/started")
	cloud.Run("timeout 30 " + cluster.step("Temporary hosts", "when one arrives").command("systemctl stop"))
	h1.Run("mw status " + stubborn + " | grep interrupted; mw cancel " + stubborn)
	h1.Run("! mw cluster ls | grep cloud && test $(mw audit | grep -c 'cluster leave') = 1")

	t.Log("the host returns at its boot, and leaves at its shutdown")
	cloud.PowerOff()
	cloud.PowerOn()
	h1.Await("mw cluster ls | grep 'cloud.*temporary.* up '")
	h1.Run("mw drain --reason 'bad disk' cloud")
	cloud.Run("systemctl start shutdown.target")
	h1.Run("! mw cluster ls | grep cloud")

	t.Log("during a rotation, the host needs a new token")
	h1.Run("mw cluster rotate")
	cloud.PowerOff()
	cloud.PowerOn()
	cloud.Await("grep 'mw: this host was absent during a rotation' " + testbed.Journal)
	cloud.Run("echo WORKER_TOKEN=" + h1.Run("mw cluster token create") + " > token; systemctl enable boot; sync")
	cloud.PowerOff()
	cloud.PowerOn()
	cloud.Await("grep 'is drained (bad disk)' " + testbed.Journal)
	h1.Await("mw cluster rotate --finish")
	h1.Run("mw undrain cloud")
	awaitTaskOn(h1, "cloud")
}

// awaitRejected waits until the servers reject a host's access file.
func awaitRejected(h *testbed.Host) {
	// A client that connects just before the servers drop the old authority keeps trying to reconnect.
	h.Await("! timeout -s KILL 30 mw zk ls / 2> error && cat error && grep -iE 'certificate|authority' error")
}

func restoreCluster(t *testing.T, m *manual) {
	bed, cluster, recovery := m.open(t, testbed.Config{})
	servers, w1, _ := createCluster(bed, cluster)
	h1, h2, h3 := servers[0], servers[1], servers[2]

	t.Log("back up")
	h1.Run("echo saved > in; mw submit --name kept --input in 'cat in'; mw token create leaked; mkdir -p /backup")
	cluster.step("Back up and restore", "one server and the blob store")
	h1.Run(recovery.commands("Back up", 1)[0] + "\n" + recovery.commands("Back up the blob store", 1)[0])

	t.Log("after the backup, hosts and credentials change")
	w2 := bed.AddHost("w2")
	w2.Run("mw cluster join --systemd " + h2.Run("mw cluster token create") + " -- --slots 3")
	h1.Run(cluster.commands("Replace or remove a host", 1)[0])
	awaitUninstalled(w1)
	h1.Run("mw submit --name lost true; mw token revoke --stop-work leaked; mw cluster rotate")
	h1.Await("mw cluster rotate --finish")
	h2.Run("mw token create alice; mw owner rm alice")
	h1.Await("mw ps") // The installer has left, but root has not.

	t.Log("drill")
	lines := recovery.commands("Test a backup", 3)
	drill := h1.Start(lines[0])
	drill.AwaitOutput("the drill is ready")
	if tasks := h1.Run(lines[1]); !strings.Contains(tasks, "kept") || strings.Contains(tasks, "lost") {
		t.Errorf("the drill has these tasks:\n%s", tasks)
	}
	h1.Await(lines[2])
	drill.Stop()
	h1.Await("test ! -e /var/lib/mw-cluster/drill/server && mw ps | grep lost")

	t.Log("restore")
	recovery.step("Restore", "A server with its data")
	lines = recovery.commands("Restore", 3)
	mustFail(t, h1, lines[1], 125, "already running")
	h1.Run(lines[0])
	mustFail(t, h1, lines[1], 125, "these servers are running: h2")
	h2.Run(lines[0])
	h3.Run(lines[0])
	mustFail(t, h1, lines[1], 64, "nothing was changed")
	mustContain(t, h1.Try(answering("n", lines[1])).Stdout, "aborted")
	h1.Run("! ls -d /var/lib/mw-cluster/server.*")
	h1.Run("rm -r /var/lib/mw-cluster/blobs")
	printed := h1.Run(answering("y", lines[1]))
	mustContain(t, printed, "must join again: h2, h3", "automatically: w2", "stay removed: w1", "stay revoked: .*leaked", "CA was replaced")
	rejoin := func(line string, hosts ...*testbed.Host) {
		for _, h := range hosts {
			h.With("SERVER_TOKEN=" + tokenIn(printed, "server")).Run(line)
		}
		awaitServers(hosts[0], 3)
	}
	rejoin(lines[2], h2, h3)
	for _, line := range recovery.commands("Restore the blob store", 3) {
		h1.Await(line)
	}
	resume := recovery.commands("Resume the cluster", 1)[0]
	mustContain(t, printed, resume)
	h1.Await(resume)
	h1.Run("mw ps | grep kept; test -z \"$(mw ps | grep lost; mw token ls | grep leaked; mw cluster ls | grep w1)\"; mw cluster ls | grep w2")
	awaitTaskOn(h3, "w2")

	t.Log("lost quorum")
	h1.Run("mw submit --name latest true")
	h2.PowerOff()
	h3.PowerOff()
	lines = recovery.commands("Recover a lost quorum", 3)
	h1.Run(lines[0])
	printed = h1.Run(answering("y", lines[1]))
	h2.PowerOn() // The lost servers return with a majority of the old ensemble.
	h3.PowerOn()
	awaitUninstalled(h2, h3)
	rejoin(lines[2], h2, h3)
	h1.Await("mw store adopt")
	h1.Await(resume)
	h2.Run("mw ps | grep latest")
	awaitTaskOn(h2, "w2")

	t.Log("the only server moves")
	mustContain(t, h2.Try(answering("n", "mw cluster remove h1")).Stdout, "no other running server has the blob store", "nothing was changed")
	h1.Await("mw cluster remove h2")
	h1.Await("mw cluster remove h3")
	awaitUninstalled(h2, h3)
	h1.Renumber()
	lines, address := recovery.commands("Change the address of the only server", 3), "NEW_ADDRESS="+h1.IP
	h1.Run(lines[0])
	h1.With(address).Run(answering("y", lines[1]))
	w2.With(address).Run(lines[2])
	h1.Run("mw ps | grep latest; mw submit --input in 'cat in'; mw store gc")
	awaitTaskOn(h1, "w2")

	t.Log("an empty host takes over, and does not know the newest worker")
	recovery.step("Restore", "| An empty host")
	backup := h1.Run("mw server backup --data /var/lib/mw-cluster/server - | base64")
	w1.Run("mw cluster join --systemd " + h1.Run("mw cluster token create"))
	h1.Reinstall()
	h1.WriteFile("backup.base64", backup)
	mustContain(t, h1.Run("base64 -d backup.base64 > backup; mw cluster restore --systemd --yes backup"), "revoked CA is valid again")
	w1.Await("grep 'no record of this host' " + testbed.Journal)
	h1.Await(resume)
	awaitTaskOn(h1, "w1")
	w1.Run("mw cluster join --systemd " + h1.Run("mw cluster token create"))
	h1.Run("mw cluster ls | grep w1")
}

// restoreDamagedServer restores a backup with paused queues, on a server that has lost its data and its blob store.
func restoreDamagedServer(t *testing.T, m *manual) {
	bed, cluster, recovery := m.open(t, testbed.Config{})
	servers, _, _ := createCluster(bed, cluster)
	h1 := servers[0]
	harmful := h1.Run("mw submit --detach --on late=yes true")
	harmless := h1.Run("mw submit --detach --on late=yes true")
	h1.Run("echo saved > in; mw submit --input in 'cat in'; mw token create leaked; mkdir /backup")
	h1.Run(recovery.commands("Back up", 1)[0] + "\nmw token revoke leaked")

	recovery.step("Restore", "A server whose data is lost or damaged")
	lines, pause := recovery.commands("Restore", 3), recovery.step("Resume the cluster", "one queue at a time")
	runOn(lines[0], servers...)
	h1.Run("rm -r /var/lib/mw-cluster/server /var/lib/mw-cluster/blobs/*")
	printed := h1.Run(strings.Replace(lines[1], "restore", "restore --yes --paused", 1))
	for _, h := range servers[1:] {
		h.With("SERVER_TOKEN=" + tokenIn(printed, "server")).Run(lines[2])
	}
	awaitServers(h1, 3)
	h1.Run("mw token revoke leaked; mw queue ls | grep 'default.*paused'")
	h1.Run("mw cluster init --systemd -- --label late=yes")
	h1.Run("mw cancel " + harmful + "; " + pause.command("mw queue resume", "NAME", "default"))
	h1.Run("mw wait " + harmless + "; mw status " + harmful + " | grep cancelled")
	h1.Run(recovery.commands("Resume the cluster", 1)[0])

	t.Log("the blob store has no backup")
	h1.Await("(mw store || true) | grep missing")
	h1.Run(recovery.step("Manual recovery", "The blob store is lost").command("mw store set") + " /var/lib/mw-cluster/blobs")
	h1.Await("mw submit --input in --constraint node=w1 'cat in' | grep saved")
}

// createReleasedCluster creates three servers and a worker with the flags that the previous release has too.
func createReleasedCluster(bed *testbed.Bed) (servers []*testbed.Host, w1 *testbed.Host) {
	servers, w1 = []*testbed.Host{bed.AddHost("h1"), bed.AddHost("h2"), bed.AddHost("h3")}, bed.AddHost("w1")
	printed := servers[0].Run("mw cluster init --systemd")
	runOn("mw cluster join --systemd "+tokenIn(printed, "server"), servers[1:]...)
	w1.Run("mw cluster join --systemd " + tokenIn(printed, "worker"))
	return servers, w1
}

func upgradeCluster(t *testing.T, m *manual) {
	old, err := upgrade.Program(upgrade.Previous())
	if err != nil {
		t.Fatal(err)
	}
	bed, cluster, _ := m.open(t, testbed.Config{Binary: old})
	servers, w1 := createReleasedCluster(bed)
	cluster.step("Upgrade", "one host at a time, servers first")
	list := cluster.step("Upgrade", "Before the next host").command("mw cluster ls")
	h1, current := servers[0], testbed.Repository(t)+"/bin/mw"
	joinToken := h1.Run("mw cluster token create")

	// A user with the old binary and an old token submits throughout the upgrade.
	user, urls := bed.AddHost("laptop"), "https://"+h1.IP+":7181,https://"+servers[1].IP+":7181,https://"+servers[2].IP+":7181"
	user.WriteFile("ca.pem", h1.Run("cat /var/lib/mw-cluster/ca.pem"))
	bob := user.With("MW_URL="+urls, "MW_TOKEN="+h1.Run("mw token create bob"), "MW_TLS_CA=/root/ca.pem", "MW_CONNECT_TIMEOUT=1m")
	load := bob.Start(`until test -e stop; do mw submit --detach --at-most-once 'sleep 2' >> ids; sleep 0.5; done`)
	for i, h := range append(servers, w1) {
		bob.Await(fmt.Sprintf("test $(wc -l < ids) -gt %d", 3*i))
		h.ReplaceBinary(current)
		command := "mw cluster join --systemd"
		if h == h1 {
			command = "mw cluster init --systemd"
		}
		h.Run(command)
		// The guard of a busy worker keeps its version.
		h.Run(`for pid in $(pgrep -ax mw | awk '$3 != "guard" {print $1}'); do test "$(readlink /proc/$pid/exe)" != '/usr/local/bin/mw (deleted)'; done`)
		h1.Await("test $(" + list + " | grep -cw up) = 4")
	}
	bob.Run("touch stop")
	if code := load.Wait(); code != 0 {
		t.Errorf("a submit failed with %d: %s", code, load.Output())
	}
	bob.Run("mw wait $(cat ids)")
	h1.Run("mw submit true")

	rollBack := cluster.step("Upgrade", "To roll back a host")
	for _, h := range []*testbed.Host{w1, servers[2]} {
		h1.Run(rollBack.command("mw drain", "HOST", h.Name))
		h.Run(rollBack.command("systemctl stop"))
		h.ReplaceBinary(old)
		h.Run("mw cluster join --systemd")
		awaitTaskOn(h1, h.Name)
	}

	w2 := bed.AddHost("w2")
	w2.ReplaceBinary(current)
	w2.Run("mw cluster join --systemd " + joinToken)
	h1.Run("mw cluster remove w1")
	awaitUninstalled(w1)
}

// changeReserve changes a host's reserve while a task runs. The change takes effect when the worker restarts.
func changeReserve(t *testing.T, m *manual) {
	bed, cluster, _ := m.open(t, testbed.Config{})
	h1, initialize := bed.AddHost("h1"), "MW_WORKER_DRAIN_TIMEOUT=1s mw cluster init --systemd"
	h1.Run(initialize + " --reserve-mem 0")
	id := h1.Run("mw submit --detach --at-most-once 'touch /tmp/started; until test -e /tmp/end; do sleep 0.1; done'")
	h1.Await("test -e /tmp/started")
	mustContain(t, h1.Run(initialize+" --reserve-mem 1G 2>&1"), "new reserve after their next restart")
	h1.Run("touch /tmp/end; mw wait " + id)

	offer := "mw workers -o json | grep -m1 -oE '\"mem\": *[0-9]+' | grep -oE '[0-9]+'"
	before := h1.Run(offer)
	h1.Run(cluster.step("Upgrade", "new unit settings").command("systemctl restart"))
	h1.Await("test $(" + offer + ") = $((" + before + " - 2**30))")
	if output := h1.Run(initialize + " 2>&1"); strings.Contains(output, "worker's") || strings.Contains(output, "restarting") {
		t.Errorf("the restarted worker is not up to date:\n%s", output)
	}
}
