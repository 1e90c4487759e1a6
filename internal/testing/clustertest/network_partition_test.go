package clustertest_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// A network gives each process its own network namespace, and connects these namespaces and the
// test process through a bridge. Its addresses come from the reserved range TEST-NET-2 (RFC 5737).
type network struct {
	t      *testing.T
	prefix string         // the prefix of the namespace names
	hosts  map[string]int // maps a process name to the last byte of its address
}

const networkAddr = "198.51.100."

// ranIsolated runs the calling test again in a network namespace of its own, and returns true. In that
// run it returns false. A test must not call newNetwork in the host's namespace while other packages are
// tested: Chromium aborts its requests whenever an address appears or disappears.
func ranIsolated(t *testing.T) bool {
	t.Helper()
	const marker = "TEST_NETWORK_IS_ISOLATED"
	if os.Getenv(marker) != "" {
		return false
	}
	args := []string{"--net", "--mount", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}
	args = append(append(args, os.Args...), "-test.run=^"+t.Name()+"$", "-test.count=1", "-test.v=true", "-test.testlogfile=")
	cmd := exec.CommandContext(t.Context(), "unshare", args...)
	cmd.Env = append(os.Environ(), marker+"=1")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("the test did not pass in its namespace: %v", err)
	}
	return true
}

func newNetwork(t *testing.T) *network {
	t.Helper()
	n := &network{t: t, prefix: fmt.Sprintf("mw%d-", os.Getpid()), hosts: make(map[string]int)}
	hub := n.add("hub")
	n.ip("-n", hub, "link", "add", "bridge", "type", "bridge")
	n.ip("-n", hub, "link", "set", "bridge", "up")
	link := fmt.Sprintf("mw%d", os.Getpid())
	n.ip("link", "add", link, "type", "veth", "peer", "name", "test", "netns", hub)
	// Delete the link explicitly. Deleting the namespace would remove it too late for the next
	// test, which reuses the link's name.
	t.Cleanup(func() { n.ip("link", "del", link) })
	n.ip("-n", hub, "link", "set", "test", "master", "bridge", "up")
	n.ip("addr", "add", networkAddr+"1/24", "dev", link)
	n.ip("link", "set", link, "up")
	n.hosts["test"] = 1
	return n
}

// ip runs ip(8).
func (n *network) ip(args ...string) {
	n.t.Helper()
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		n.t.Fatalf("ip %s: %v: %s", strings.Join(args, " "), err, out)
	}
}

// add creates a namespace and returns its name. The namespace and its links are deleted when the
// test ends.
func (n *network) add(name string) string {
	n.t.Helper()
	name = n.prefix + name
	n.ip("netns", "add", name)
	n.t.Cleanup(func() { n.ip("netns", "del", name) })
	return name
}

// host returns the address of a process's namespace, creating the namespace if necessary.
func (n *network) host(name string) string {
	n.t.Helper()
	if n.hosts[name] == 0 {
		n.hosts[name] = len(n.hosts) + 1
		ns, port := n.add(name), fmt.Sprintf("port%d", n.hosts[name])
		n.ip("-n", ns, "link", "add", "eth0", "type", "veth", "peer", "name", port, "netns", n.prefix+"hub")
		n.ip("-n", n.prefix+"hub", "link", "set", port, "master", "bridge", "up")
		n.ip("-n", ns, "addr", "add", fmt.Sprintf("%s%d/24", networkAddr, n.hosts[name]), "dev", "eth0")
		n.ip("-n", ns, "link", "set", "eth0", "up")
		n.ip("-n", ns, "link", "set", "lo", "up")
	}
	return fmt.Sprintf("%s%d", networkAddr, n.hosts[name])
}

// enter returns the command prefix that runs a process in its namespace. It is used as
// clustertest.Config.Via.
func (n *network) enter(name string) []string {
	n.host(name)
	return []string{"ip", "netns", "exec", n.prefix + name}
}

// cut disconnects a host from the network.
func (n *network) cut(name string) {
	n.t.Helper()
	n.ip("-n", n.prefix+"hub", "link", "set", fmt.Sprintf("port%d", n.hosts[name]), "down")
}

// startServer starts an mw server in its own namespace and returns its address.
func (n *network) startServer() string {
	n.t.Helper()
	addr := net.JoinHostPort(n.host("server"), "2181")
	binary, err := filepath.Abs("../../../bin/mw")
	if err != nil {
		n.t.Fatal(err)
	}
	argv := append(n.enter("server"), binary, "server", "--insecure", "--listen", addr, "--data", n.t.TempDir())
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	await(n.t, ctx, "the server", func() bool {
		nc, err := net.DialTimeout("tcp", addr, time.Second)
		if err == nil {
			_ = nc.Close()
		}
		return err == nil
	})
	return addr
}

// A partitioned worker is indistinguishable from a dead worker. It must kill its commands before
// they are reassigned.
func TestPartitionedWorkerKillsCommandsBeforeDeclaredDeath(t *testing.T) {
	if !*deathNetns {
		t.Skip("requires network namespaces: run make deaths")
	}
	n := newNetwork(t)
	partitionHost(t, n, n.startServer())
}

func partitionHost(t *testing.T, n *network, servers string) {
	tm := startHACluster(t, clustertest.Config{SessionTimeout: 10 * time.Second, Servers: servers, Via: n.enter}, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	dir := t.TempDir()
	handles := must(openClient(t, tm.Cluster).SubmitMany(ctx, hardToKillTasks(dir)[:1]))(t)
	await(t, ctx, "the command to run", func() bool { return len(startTimes(dir, "1")) == 1 })
	must(tm.StartWorker("w2", 4))(t)
	await(t, ctx, "another worker", func() bool { return tm.registered(ctx, t) == 2 })

	silent := time.Now()
	n.cut("w1")
	await(t, ctx, "the command to end", func() bool { return !isLocked(t, filepath.Join(dir, "lock-0")) })
	ended := time.Since(silent)
	if r := must(handles[0].Wait(ctx))(t); r.Attempts != 2 {
		t.Errorf("%d attempts, want 2", r.Attempts)
	}
	t.Logf("session of %v: the command ended %v after the cut, and ran elsewhere %v after it",
		tm.SessionTimeout(), ended, startTimes(dir, "2")[0].Sub(silent))
	if fileExists(filepath.Join(dir, "overlap")) || ended >= tm.SessionTimeout() {
		t.Error("the command ran for too long")
	}
}

// isLocked reports whether a process holds a lock on the file.
func isLocked(t *testing.T, path string) bool {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil
}
