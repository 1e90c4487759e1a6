package storm

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
)

// A product is a server implementation under test: mw or Apache ZooKeeper.
type product interface {
	// ports returns the number of ports that a member needs for traffic with other members.
	ports() int

	// prepare writes a member's configuration and returns a function that builds its command.
	prepare(t testing.TB, e *ensemble, m *member) func() *exec.Cmd

	// mustMatch reports whether the znode at path must be identical on all members. The znode with
	// the member list may differ, because each member's list contains the addresses of its own
	// proxies.
	mustMatch(path string) bool

	// survives reports whether the product is expected to tolerate fault k.
	survives(k faultKind) bool
}

// mwServer implements the product interface for "mw server".
type mwServer struct{ linearizable bool }

func (mwServer) ports() int { return 1 }

func (o mwServer) prepare(t testing.TB, e *ensemble, m *member) func() *exec.Cmd {
	args := []string{"server", "--id", fmt.Sprint(m.number), "--listen", m.client, "--data", m.dir, "--words", "*",
		// Use small log files and frequent snapshots. A full disk then has an effect quickly, and a
		// member that was down needs a snapshot to catch up.
		"--set", "preAllocSize=128", "--set", "jute.maxbuffer=65536", "--set", "snapCount=300"}
	if o.linearizable {
		args = append(args, "--linearizable-reads")
	}
	for _, other := range e.members {
		args = append(args, "--member", fmt.Sprintf("%d=%s", other.number, e.peerAddrs(m, other)[0]))
	}
	program := build(t)
	return func() *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Env = append(os.Environ(), "MW_ACCESS=none")
		return cmd
	}
}

func (mwServer) mustMatch(string) bool { return true }

func (mwServer) survives(faultKind) bool { return true }

// build returns the path of an mw binary, which is built from the working tree on first use.
func build(t testing.TB) string {
	t.Helper()
	program, err := built()
	if err != nil {
		t.Fatal(err)
	}
	return program
}

var built = sync.OnceValues(func() (string, error) {
	program := filepath.Join(scratch, "mw")
	cmd := exec.Command("go", "build", "-o", program, "./cmd/mw")
	cmd.Dir = "../../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build mw: %w\n%s", err, out)
	}
	return program, nil
})

// scratch is a temporary directory that all tests share.
var scratch string

func TestMain(m *testing.M) {
	testenv.Reset()
	dir, err := os.MkdirTemp("", "storm")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	scratch = dir
	status := m.Run()
	os.RemoveAll(dir)
	os.Exit(status)
}

// apacheServer implements the product interface for Apache ZooKeeper.
type apacheServer struct{}

func (apacheServer) ports() int { return 2 }

func (apacheServer) prepare(t testing.TB, e *ensemble, m *member) func() *exec.Cmd {
	var cfg strings.Builder
	_, port, _ := net.SplitHostPort(m.client)
	fmt.Fprintf(&cfg, "tickTime=500\ninitLimit=20\nsyncLimit=6\ndataDir=%s\nclientPort=%s\nclientPortAddress=127.0.0.1\n", m.dir, port)
	fmt.Fprint(&cfg, "admin.enableServer=false\n4lw.commands.whitelist=*\nmaxClientCnxns=0\nautopurge.purgeInterval=0\n")
	for _, other := range e.members {
		seen := e.peerAddrs(m, other)
		_, election, _ := net.SplitHostPort(seen[1])
		fmt.Fprintf(&cfg, "server.%d=%s:%s\n", other.number, seen[0], election)
	}
	file := filepath.Join(m.dir, "zoo.cfg")
	for name, text := range map[string]string{file: cfg.String(), filepath.Join(m.dir, "myid"): fmt.Sprint(m.number)} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return func() *exec.Cmd {
		cmd := exec.Command(reference.ServerScript, "start-foreground", file)
		cmd.Env = append(os.Environ(), "ZOO_LOG_DIR="+m.dir, "JVMFLAGS=-Xmx256m "+reference.JVMFlags)
		return cmd
	}
}

func (apacheServer) mustMatch(path string) bool { return path != "/zookeeper/config" }

// survives returns false for two faults. Apache ZooKeeper exits when its disk is full, and it lets
// a wiped member vote as if the member still had its data.
func (apacheServer) survives(k faultKind) bool { return k != fullDisk && k != wiped }
