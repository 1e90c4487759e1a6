package upgrade_test

import (
	"bufio"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestLongClusterHostsRestart(t *testing.T) {
	forEachRecording(t, withRecording("hosts", releases[3:]), testClusterHosts)
}

// testClusterHosts starts a server host and a worker host from the directories that "mw cluster" wrote.
// Their credentials and the join token must still work.
func testClusterHosts(t *testing.T, r recorded) {
	if recording() {
		recordClusterHosts(t, r)
	}
	dir := t.TempDir()
	r.unpack(t, "hosts", dir)
	check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if filepath.Ext(path) == ".log" {
			check(t, os.Truncate(path, segmentSize))
		}
		return os.Chmod(path, 0o600) // Git does not keep the mode.
	}))
	check(t, os.MkdirAll(filepath.Join(dir, "home", "mw"), 0o700))
	check(t, os.Symlink("/mnt/first/admin-login.json", filepath.Join(dir, "home", "mw", "login.json")))
	m := newMachine(t, r.binary(t), dir)
	m.start("cluster", "run", "--data", "/mnt/first")
	m.start("cluster", "run", "--data", "/mnt/joined")
	m.awaitWorker("joined")
	if got := m.asAdmin("logs", "key=stored"); strings.Count(got, "\n") != 3000 {
		t.Errorf("output from the blob store: got %d lines, want 3000", strings.Count(got, "\n"))
	}
	if got := m.asAdmin("submit", "echo hello"); got != "hello\n" {
		t.Errorf("output of a new task: got %q, want hello", got)
	}

	m.start("cluster", "join", "--data", "/mnt/newcomer", "--name", "newcomer", "--token-file", "/mnt/tokens/worker.token", "--wait", "1m")
	m.awaitWorker("newcomer")
	hosts := m.hosts()
	for _, name := range []string{"first", "joined", "newcomer"} {
		if !strings.Contains(hosts, fmt.Sprintf(`"name":%q`, name)) {
			t.Errorf("mw cluster ls lacks the host %s:\n%s", name, hosts)
		}
	}
	if slices.Contains(releases[6:], string(r)) {
		testTemporaryHost(t, m)
		grant := string(must(os.ReadFile(filepath.Join(dir, "newcomer", "grant.json")))(t))
		if !regexp.MustCompile(`"reserve":\s*\{\s*"auto":\s*true`).MatchString(grant) {
			t.Error("the new host has not received the cluster's memory reserve")
		}
	}
}

// testTemporaryHost starts a host that left the cluster before the recording. The host must return without a join
// token, and leave again at its shutdown.
func testTemporaryHost(t *testing.T, m machine) {
	listed := func() string { return linesWith(m.hosts(), `"name":"spot"`) }
	if got := listed(); got != "" {
		t.Errorf("the departed host is listed: %s", got)
	}
	stop := m.start("cluster", "run", "--data", "/mnt/spot")
	m.awaitWorker("spot")
	await(t, "the temporary host's return", func() bool { return strings.Contains(listed(), `"temporary":true`) })
	stop()
	await(t, "the temporary host's departure", func() bool { return listed() == "" })
}

func recordClusterHosts(t *testing.T, r recorded) {
	dir := t.TempDir()
	m := newMachine(t, r.binary(t), dir)
	stopFirst := m.start("cluster", "init", "--data", "/mnt/first", "--name", "first", "--address", "127.0.0.1",
		"--cert-lifetime", "175200h", "--token-dir", "/mnt/tokens", "--token-expires", "0", "--reserve-mem", "auto")
	stopJoined := m.start("cluster", "join", "--data", "/mnt/joined", "--name", "joined",
		"--token-file", "/mnt/tokens/worker.token", "--wait", "1m", "--", "--slots", "3")
	m.awaitWorker("joined")
	m.asAdmin("submit", "--key", "stored", "seq 3000")
	stopSpot := m.start("cluster", "join", "--data", "/mnt/spot", "--name", "spot", "--temporary",
		"--token-file", "/mnt/tokens/worker.token", "--wait", "1m")
	m.awaitWorker("spot")
	stopSpot()
	stopJoined()
	stopFirst()

	check(t, os.RemoveAll(r.path("hosts")))
	for _, host := range []string{"first", "joined", "spot", "tokens"} {
		r.pack(t, filepath.Join(dir, host), "hosts/"+host, "*")
	}
	r.packServer(t, filepath.Join(dir, "first", "server"), "hosts/first/server")
	r.pack(t, filepath.Join(dir, "joined", "worker"), "hosts/joined/worker", "*")
	check(t, os.CopyFS(r.path("hosts/first/blobs"), os.DirFS(filepath.Join(dir, "first", "blobs"))))
}

// A machine runs mw in private namespaces, because "mw cluster" uses fixed ports and stores absolute
// paths. The test's directory is mounted at /mnt. The user is not root, whose hosts write to /etc/mw.
type machine struct {
	t      *testing.T
	prefix []string
}

func newMachine(t *testing.T, binary, dir string) machine {
	const setUp = `ip link set lo up && mount --bind "$0" /mnt && echo ready && exec cat`
	holder := exec.Command("unshare", "--map-root-user", "--net", "--mount", "sh", "-c", setUp, dir)
	holder.Stderr = t.Output()
	stdin, stdout := must(holder.StdinPipe())(t), must(holder.StdoutPipe())(t)
	if err := holder.Start(); err != nil {
		t.Skipf("needs unshare: %v", err)
	}
	t.Cleanup(func() {
		stdin.Close()
		_ = holder.Wait() // A failure is reported below.
	})
	if !bufio.NewScanner(stdout).Scan() {
		t.Skip("needs user namespaces, ip and mount")
	}
	return machine{t, []string{
		"nsenter", "--target", fmt.Sprint(holder.Process.Pid), "--user", "--net", "--mount", "--preserve-credentials",
		"unshare", "--map-user=1000", "--map-group=1000",
		"env", "-u", "MW_ACCESS", "HOME=/mnt/home", "XDG_CONFIG_HOME=/mnt/home", "MW_DATA=/mnt/home",
		"MW_MASTER_RETENTION=" + forever, "MW_MASTER_HISTORY=" + forever, binary,
	}}
}

func (m machine) start(args ...string) (stop func()) {
	return startProgram(m.t, nil, slices.Concat(m.prefix, args)...)
}

func (m machine) command(args ...string) *exec.Cmd {
	return exec.CommandContext(m.t.Context(), m.prefix[0], slices.Concat(m.prefix[1:], args)...)
}

// asAdmin runs a command with the administrator's login, which "mw cluster init" stored on the first host.
func (m machine) asAdmin(args ...string) string {
	m.t.Helper()
	cmd := m.command(args...)
	cmd.Stderr = m.t.Output()
	return string(must(cmd.Output())(m.t))
}

// hosts returns one line of JSON for each host of the cluster.
func (m machine) hosts() string {
	m.t.Helper()
	return string(must(m.command("--access", "/mnt/first/access", "cluster", "ls", "-o", "jsonl").Output())(m.t))
}

func (m machine) awaitWorker(name string) {
	m.t.Helper()
	await(m.t, "the worker "+name, func() bool {
		out, _ := m.command("workers", "-o", "id").Output() // It fails until the host is ready.
		return strings.Contains(string(out), name)
	})
}
