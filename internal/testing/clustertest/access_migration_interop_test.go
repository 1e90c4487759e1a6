package clustertest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/reference"
)

// An accessMigration is a cluster of real processes that starts unsecured and is migrated to access
// files while tasks run. It follows the procedure in the manual.
type accessMigration struct {
	*testing.T
	dir, mw   string
	files     string // directory of the access files
	servers   string
	processes map[string]*exec.Cmd

	client  string       // the name of the access file that "mw submit" uses
	waiting sync.RWMutex // read-locked while "mw submit" waits for its task; protects the client field
	ran     atomic.Int32 // the number of "mw submit" commands that have completed
}

// A running cluster is migrated to access files in two rolling restarts, and its keys are then
// rotated. No task may be lost, fail or run twice, and no waiting client may be interrupted.
func TestInteropMigrateRunningClusterToAccessFiles(t *testing.T) {
	reference.Interop(t)
	m := startAccessMigration(t)
	end := m.submitContinuously()

	m.run("none", "access", "new", m.servers)
	for role, names := range map[string][]string{"server": nil, "master": {"m1", "m2"}, "worker": {"w1", "w2", "w3"}, "client": {"ann"}} {
		m.run("none", slices.Concat([]string{"access", "issue", "--role", role}, names)...)
	}
	for i := range 3 {
		m.restart(fmt.Sprintf("zk%d", i+1), m.host(i), "server", "--insecure")
		m.awaitServers("none")
	}
	for _, name := range []string{"m1", "m2"} {
		m.restart(name, name, "master", "--listen", "127.0.0.1:0")
	}
	for _, name := range []string{"w1", "w2", "w3"} {
		m.restart(name, name, "worker", "--name", name, "--slots", "2")
	}
	m.waiting.Lock() // once ACLs are enforced, waiting clients without an access file are rejected
	m.client = "ann"
	m.waiting.Unlock()
	m.run(m.host(0), "access", "enforce")
	for i := range 3 {
		m.restart(fmt.Sprintf("zk%d", i+1), m.host(i), "server")
		m.awaitServers("ann")
	}
	stolen := m.read("ann")
	m.replaceKeys()
	end()
	m.audit()
	if err := os.WriteFile(filepath.Join(m.files, "stolen.access"), stolen, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := m.command("stolen", "ps", "--connect-timeout", "1s").CombinedOutput(); err == nil {
		t.Errorf("an access file from before the key rotation still works: %s", out)
	}
	if out, err := m.command("none", "ps", "--connect-timeout", "1s").CombinedOutput(); err == nil {
		t.Errorf("a client without an access file can list tasks: %s", out)
	}
	if out, err := m.command("w1", "server", "members", "remove", "3").CombinedOutput(); err == nil {
		t.Errorf("a worker can remove a server: %s", out)
	}
}

// replaceKeys rotates the private keys of all machines while the cluster runs. It distributes new
// access files twice: after "mw access rotate" and after "mw access rotate --finish".
func (m *accessMigration) replaceKeys() {
	m.Helper()
	for _, args := range [][]string{{"access", "rotate", "-o", "rotated"}, {"access", "rotate", "--finish", "-o", "finished"}} {
		made := strings.Fields(m.run("none", args...))
		slices.Sort(made) // the servers' files are named by IP address, so they sort first and are replaced first
		for _, path := range made {
			if strings.HasSuffix(path, ".access") {
				if err := os.Rename(filepath.Join(m.files, path), filepath.Join(m.files, filepath.Base(path))); err != nil {
					m.Fatal(err)
				}
			}
		}
		for range 8 { // make every process open some connections with the new keys
			m.submitOne(fmt.Sprintf("keys-%d", m.ran.Load()))
		}
	}
}

func (m *accessMigration) read(name string) []byte {
	m.Helper()
	return must(os.ReadFile(filepath.Join(m.files, name+".access")))(m)
}

// startAccessMigration starts three servers, two masters and three workers on loopback addresses.
func startAccessMigration(t *testing.T) *accessMigration {
	m := &accessMigration{T: t, dir: t.TempDir(), mw: must(filepath.Abs("../../../bin/mw"))(t), processes: make(map[string]*exec.Cmd), client: "none"}
	if m.files = filepath.Join(m.dir, "files"); os.Mkdir(m.files, 0o700) != nil {
		t.Fatal("cannot create the directory for access files")
	}
	var list, members []string
	port := 20_000 + os.Getpid()%10_000 // below the ephemeral port range
	for i := range 3 {
		list = append(list, fmt.Sprintf("%s:%d", m.host(i), port))
		members = append(members, fmt.Sprintf("%d=%s:%d", i+1, m.host(i), port+707))
	}
	m.servers = strings.Join(list, ",")
	t.Cleanup(func() {
		for _, p := range m.processes {
			p.Process.Kill()
			p.Wait()
		}
		if t.Failed() {
			printLogs(t, m.dir)
		}
	})
	for i, addr := range list {
		m.start(fmt.Sprintf("zk%d", i+1), "none", "server", "--listen", addr, "--id", fmt.Sprint(i+1), "--member", strings.Join(members, ","))
	}
	m.awaitServers("none")
	for _, name := range []string{"m1", "m2"} {
		m.start(name, "none", "master", "--listen", "127.0.0.1:0")
	}
	for _, name := range []string{"w1", "w2", "w3"} {
		m.start(name, "none", "worker", "--name", name, "--slots", "2")
	}
	return m
}

func (m *accessMigration) host(i int) string {
	return fmt.Sprintf("127.83.%d.%d", os.Getpid()%250, i+1)
}

// command returns an mw command that uses the named access file, or no access file if name is
// "none".
func (m *accessMigration) command(name string, args ...string) *exec.Cmd {
	c := exec.Command(m.mw, args...)
	access := name
	if name != "none" {
		access = filepath.Join(m.files, name+".access")
	}
	c.Dir = m.files
	c.Env = []string{"MW_ACCESS=" + access, "MW_SERVERS=" + m.servers, "MW_CONNECT_TIMEOUT=1m", "HOME=" + m.dir, "PATH=" + os.Getenv("PATH")}
	return c
}

// run runs an mw command and fails the test if the command fails.
func (m *accessMigration) run(file string, args ...string) string {
	m.Helper()
	out, err := m.command(file, args...).CombinedOutput()
	if err != nil {
		m.Fatalf("mw %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	m.Logf("$ mw %s\n%s", strings.Join(args, " "), out)
	return string(out)
}

// start starts a server, master or worker.
func (m *accessMigration) start(name, file string, args ...string) {
	m.Helper()
	log, err := os.OpenFile(filepath.Join(m.dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		m.Fatal(err)
	}
	defer log.Close()
	c := m.command(file, append(args, "--data", filepath.Join(m.dir, name))...)
	if args[0] == "master" {
		c = m.command(file, args...)
	}
	c.Stdout, c.Stderr = log, log
	if err := c.Start(); err != nil {
		m.Fatal(err)
	}
	m.processes[name] = c
}

// restart stops a process with SIGTERM and starts it with the given access file.
func (m *accessMigration) restart(name, file string, args ...string) {
	m.Helper()
	began := time.Now()
	old := m.processes[name]
	if err := old.Process.Signal(syscall.SIGTERM); err != nil {
		m.Fatal(err)
	}
	if err := old.Wait(); err != nil {
		m.Fatalf("%s exited with %v", name, err)
	}
	m.start(name, file, args...)
	m.Logf("%s: stopped in %v, then mw %s", name, time.Since(began).Round(time.Millisecond), strings.Join(args, " "))
}

// awaitServers waits until all three servers serve clients.
func (m *accessMigration) awaitServers(file string) {
	m.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(50 * time.Millisecond) {
		out, err := m.command(file, "server", "status", "-o", "json").Output()
		var all struct{ Serving int }
		if err == nil && json.Unmarshal(out, &all) == nil && all.Serving == 3 {
			return
		}
		if time.Now().After(end) {
			m.Fatalf("the servers are not serving: %v\n%s", err, out)
		}
	}
}

// submitContinuously runs four loops that each submit a task and wait for it. The returned function
// stops the loops.
func (m *accessMigration) submitContinuously() (end func()) {
	ctx, stop := context.WithCancel(m.Context())
	var all sync.WaitGroup
	for i := range 4 {
		all.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				m.submitOne(fmt.Sprintf("%d-%d", i, n))
			}
		})
	}
	return func() { stop(); all.Wait() }
}

func (m *accessMigration) submitOne(id string) {
	m.waiting.RLock()
	defer m.waiting.RUnlock()
	c := m.command(m.client, "submit", fmt.Sprintf("echo begin >> %[1]s/ran; sleep 0.3; echo end >> %[1]s/ran; echo %[2]s", m.dir, id))
	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	if err := c.Run(); err != nil || strings.TrimSpace(stdout.String()) != id {
		m.Errorf("submit %s with the file of %s: %v, %q\n%s", id, m.client, err, stdout.String(), stderr.String())
		return
	}
	m.ran.Add(1)
}

// audit checks that every submitted task ran exactly once.
func (m *accessMigration) audit() {
	m.Helper()
	text, err := os.ReadFile(filepath.Join(m.dir, "ran"))
	if err != nil {
		m.Fatal(err)
	}
	ran, begun, ended := int(m.ran.Load()), strings.Count(string(text), "begin"), strings.Count(string(text), "end")
	m.Logf("%d tasks were submitted and waited for; commands began %d times and ended %d times", ran, begun, ended)
	if ran < 20 || begun != ran || ended != ran {
		m.Error("tasks were lost or ran twice")
	}
}
