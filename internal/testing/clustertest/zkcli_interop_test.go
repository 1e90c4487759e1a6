package clustertest_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

// This is the classic master-worker walk-through, with the steps of every role typed into zkCli.sh.
func TestInteropAllRolesInZkCli(t *testing.T) {
	onBothServers(t, func(t *testing.T, cfg clustertest.Config) {
		c := startCluster(t, cfg)
		m1, m2 := openShell(t, c.Servers()), openShell(t, c.Servers())

		m1.do(`create -e /master "m1.example.com:2223"`, `Created /master`)
		m1.do(`ls /`, `\[master, zookeeper\]`)
		m2.do(`create -e /master "m2.example.com:2223"`, `Node already exists: /master`)
		m2.do(`stat -w /master`, `ephemeralOwner = 0x[1-9a-f]`)
		m1.quit()
		m2.expect(`WatchedEvent state:SyncConnected type:NodeDeleted path:/master`)
		m2.do(`ls /`, `\[zookeeper\]`)
		m2.do(`create -e /master "m2.example.com:2223"`, `Created /master`)

		for _, root := range []string{"/workers", "/tasks", "/assign"} {
			m2.do(`create `+root+` ""`, `Created `+root)
		}
		m2.do(`ls -w /workers`, `\[\]`)
		m2.do(`ls -w /tasks`, `\[\]`)

		w := openShell(t, c.Servers())
		w.do(`create -e /workers/worker1.example.com "worker1.example.com:2224"`, `Created /workers/worker1.example.com`)
		m2.expect(`type:NodeChildrenChanged path:/workers`)
		w.do(`create /assign/worker1.example.com ""`, `Created /assign/worker1.example.com`)
		w.do(`ls -w /assign/worker1.example.com`, `\[\]`)

		client := openShell(t, c.Servers())
		client.do(`create -s /tasks/task- "cmd"`, `Created /tasks/task-0000000000`)
		client.do(`ls -w /tasks/task-0000000000`, `\[\]`)
		m2.expect(`type:NodeChildrenChanged path:/tasks`)
		m2.do(`ls /tasks`, `\[task-0000000000\]`)
		m2.do(`ls /workers`, `\[worker1.example.com\]`)
		m2.do(`create /assign/worker1.example.com/task-0000000000 ""`, `Created /assign/worker1.example.com/task-0000000000`)

		w.expect(`type:NodeChildrenChanged path:/assign/worker1.example.com`)
		w.do(`ls /assign/worker1.example.com`, `\[task-0000000000\]`)
		w.do(`create /tasks/task-0000000000/status "done"`, `Created /tasks/task-0000000000/status`)
		client.expect(`type:NodeChildrenChanged path:/tasks/task-0000000000`)
		client.do(`get -s /tasks/task-0000000000`, `(?s)cmd\n.*cversion = 1\n.*numChildren = 1\n`)
		client.do(`get /tasks/task-0000000000/status`, `done`)
	})
}

// "mw worker" and "mw submit" work with a master whose steps are typed into zkCli.sh.
func TestInteropMasterInZkCli(t *testing.T) {
	onBothServers(t, func(t *testing.T, cfg clustertest.Config) {
		c := startCluster(t, cfg)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		m := openShell(t, c.Servers())
		for _, root := range []string{"/workers", "/tasks", "/assign"} {
			m.do(`create `+root+` ""`, `Created `+root)
		}
		m.do(`create -e /master "me:2223"`, `Created /master`)
		m.do(`ls -w /workers`, `\[\]`)
		must(c.StartWorker("w1", 1))(t)
		m.expect(`type:NodeChildrenChanged path:/workers`)
		instance := m.do(`ls /workers`, `\[(w1-[0-9a-f]{8})\]`)

		m.do(`ls -w /tasks`, `\[\]`)
		cmd, out := startMW(ctx, t, c, "submit", "echo hi; exit 3")
		m.expect(`type:NodeChildrenChanged path:/tasks`)
		m.do(`ls /tasks`, `\[task-0000000000\]`)
		m.do(`ls -w /tasks/task-0000000000`, `\[\]`)
		m.do(`create /assign/`+instance+`/task-0000000000 ""`, `Created`)
		m.expect(`type:NodeChildrenChanged path:/tasks/task-0000000000`)
		m.do(`get /tasks/task-0000000000/status`, `failed`)
		m.do(`ls /assign/`+instance, `\[\]`)
		if code := exitCode(cmd.Wait()); code != 3 || out.String() != "hi\n" {
			t.Errorf("mw submit exits %d and prints %q, want 3 and hi", code, out)
		}
	})
}

// "mw master" and "mw submit" work with a worker whose steps are typed into zkCli.sh.
func TestInteropWorkerInZkCli(t *testing.T) {
	onBothServers(t, func(t *testing.T, cfg clustertest.Config) {
		c := startCluster(t, cfg)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		must(c.StartMaster("m1"))(t)
		s := openSession(t, c)
		await(t, ctx, "m1 to lead", func() bool { _, _, err := clustertest.ActiveMaster(ctx, s); return err == nil })

		w := openShell(t, c.Servers())
		w.do(`create -e /workers/w1 "w1:2224"`, `Created /workers/w1`)
		w.do(`create /assign/w1 ""`, `Created /assign/w1`)
		w.do(`ls -w /assign/w1`, `\[\]`)
		cmd, _ := startMW(ctx, t, c, "submit", "cmd")
		w.expect(`type:NodeChildrenChanged path:/assign/w1`)
		w.do(`ls /assign/w1`, `\[task-0000000000\]`)
		w.do(`get /tasks/task-0000000000`, `cmd`)
		w.do(`create /tasks/task-0000000000/status "done"`, `Created`)
		w.do(`delete /assign/w1/task-0000000000`, ``)
		if code := exitCode(cmd.Wait()); code != 0 {
			t.Errorf("mw submit exits %d, want 0", code)
		}

		// The zkCli.sh worker quits during a task, and the task is reassigned to a real worker.
		w.do(`ls -w /assign/w1`, `\[\]`)
		cmd, out := startMW(ctx, t, c, "submit", "echo $MW_ATTEMPT")
		w.expect(`type:NodeChildrenChanged path:/assign/w1`)
		must(c.StartWorker("w2", 1))(t)
		w.quit()
		if code := exitCode(cmd.Wait()); code != 0 || out.String() != "2\n" {
			t.Errorf("mw submit exits %d and prints %q, want 0 and 2", code, out)
		}
	})
}

// The steps of the client and of the standby master are typed into zkCli.sh.
func TestInteropClientAndStandbyInZkCli(t *testing.T) {
	onBothServers(t, func(t *testing.T, cfg clustertest.Config) {
		c := startCluster(t, cfg)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		m1 := must(c.StartMaster("m1"))(t)
		must(c.StartWorker("w1", 1))(t)
		s := openSession(t, c)
		await(t, ctx, "m1 to lead", func() bool { _, _, err := clustertest.ActiveMaster(ctx, s); return err == nil })

		client := openShell(t, c.Servers())
		client.do(`create -e /master "me:2223"`, `Node already exists: /master`)
		client.do(`stat -w /master`, `ephemeralOwner = 0x[1-9a-f]`)
		client.do(`create -s /tasks/task- "echo hi"`, `Created /tasks/task-0000000000`)
		await(t, ctx, "the task to finish", func() bool {
			_, done, err := s.Exists(ctx, task.StatusPath("task-0000000000"))
			return err == nil && done
		})
		client.do(`ls /tasks/task-0000000000`, `\[attempt-1, status\]`)
		client.do(`get /tasks/task-0000000000/attempt-1`, `"stdout":"hi\\n"`)
		client.do(`get /tasks/task-0000000000/status`, `done`)

		if err := m1.Kill(); err != nil {
			t.Fatal(err)
		}
		client.expect(`type:NodeDeleted path:/master`)
		client.do(`create -e /master "me:2223"`, `Created /master`)
		if err := m1.Start(); err != nil {
			t.Fatal(err)
		}
		await(t, ctx, "m1 to stand by", func() bool { return strings.Count(readLog(m1), "standing by") > 0 })
		client.quit()
		await(t, ctx, "m1 to lead again", func() bool {
			addr, _, err := clustertest.ActiveMaster(ctx, s)
			return err == nil && addr == m1.Addr
		})
	})
}

// startMW starts an mw command against c. It returns the command and a buffer that collects stdout.
func startMW(ctx context.Context, t *testing.T, c *clustertest.Cluster, args ...string) (*exec.Cmd, *strings.Builder) {
	t.Helper()
	cmd := exec.CommandContext(ctx, c.Binary(), args...)
	var out strings.Builder
	cmd.Env, cmd.Stdout = c.Environ(), &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd, &out
}

// exitCode returns the exit code for an error from Wait, or -1 if the process did not exit
// normally.
func exitCode(err error) int {
	if err == nil {
		return 0
	}
	if exit, ok := err.(*exec.ExitError); ok {
		return exit.ExitCode()
	}
	return -1
}

// A shell is an interactive zkCli.sh session.
type shell struct {
	t    *testing.T
	cmd  *exec.Cmd
	in   *os.File
	read int // bytes of output that the expect method has already consumed

	mu  sync.Mutex // protects out
	out bytes.Buffer
}

// openShell starts zkCli.sh and waits until it is connected.
func openShell(t *testing.T, servers string) *shell {
	t.Helper()
	reference.Need(t)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	sh := &shell{t: t, in: w, cmd: exec.Command(reference.Shell, "-server", servers)}
	sh.cmd.Stdin, sh.cmd.Stdout, sh.cmd.Stderr = r, sh, sh
	sh.cmd.Env = append(os.Environ(), "JVMFLAGS="+reference.JVMFlags)
	sh.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := sh.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	r.Close()
	t.Cleanup(sh.kill)
	sh.expect("state:SyncConnected type:None")
	return sh
}

// Write collects what zkCli.sh prints.
func (sh *shell) Write(p []byte) (int, error) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.out.Write(p)
}

// do sends a command and waits for output that matches the regular expression want.
func (sh *shell) do(command, want string) string {
	sh.t.Helper()
	fmt.Fprintln(sh.in, command)
	return sh.expect(want)
}

// expect waits until the unread output matches the regular expression want. It returns the capture
// group, or the whole match if there is no group.
func (sh *shell) expect(want string) string {
	sh.t.Helper()
	re := regexp.MustCompile(want)
	deadline := time.Now().Add(3 * time.Minute)
	for {
		sh.mu.Lock()
		text := sh.out.String()
		sh.mu.Unlock()
		if m := re.FindStringSubmatchIndex(text[sh.read:]); m != nil {
			found := text[sh.read:][m[len(m)-2]:m[len(m)-1]]
			sh.read += m[1]
			return found
		}
		if time.Now().After(deadline) {
			sh.t.Fatalf("zkCli.sh never printed %q; it printed:\n%s", want, strings.TrimSpace(text[sh.read:]))
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// quit closes the session with the quit command.
func (sh *shell) quit() {
	sh.t.Helper()
	fmt.Fprintln(sh.in, "quit")
	sh.in.Close()
	sh.cmd.Wait()
}

// kill kills zkCli.sh and leaves its session to expire.
func (sh *shell) kill() {
	syscall.Kill(-sh.cmd.Process.Pid, syscall.SIGKILL)
	sh.in.Close()
	sh.cmd.Wait()
}
