package clustertest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// TestMainJob uses the real binary as a user would: a server, two masters and two workers run commands
// for "mw submit", while a worker, the active master and the server are killed.
func TestMainJob(t *testing.T) {
	t.Parallel()
	c := startHACluster(t, clustertest.Config{SessionTimeout: 40 * time.Second}, 2)
	// A process that is killed before its peer has connected to it is missed only after the session timeout.
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	dir := t.TempDir()

	// The client relays both output streams and the exit code.
	startClient(ctx, t, c, "submit", "echo hi; echo oops >&2; exit 3").expect(t, 3, "hi\n", "oops\n")

	// The task of a killed worker moves to the other worker. MW_WORKER is the worker's name with a random suffix.
	const held = `echo ${MW_WORKER%-*} > "$1/attempt-$MW_ATTEMPT"
		until [ -e "$1/finish" ]; do sleep 0.05; done; echo finished`
	moved := startClient(ctx, t, c, "submit", "--", "sh", "-c", held, "sh", dir)
	first := awaitLine(ctx, t, "the first attempt", filepath.Join(dir, "attempt-1"))
	victim := slices.IndexFunc(c.workers, func(p *clustertest.Process) bool { return p.Name == first })
	if victim < 0 {
		t.Fatalf("the first attempt ran on the unknown worker %q", first)
	}
	kill(t, c.workers[victim])
	survivor := c.workers[1-victim].Name
	if second := awaitLine(ctx, t, "the reassignment", filepath.Join(dir, "attempt-2")); second != survivor {
		t.Fatalf("the second attempt ran on %s, want %s", second, survivor)
	}

	// The standby replaces a killed master. The running attempt continues, and new tasks are assigned.
	kill(t, c.active)
	await(t, ctx, "the standby to take over", func() bool { return c.leader(ctx, t) == c.standby.Addr })
	if err := os.WriteFile(filepath.Join(dir, "finish"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	moved.expect(t, 0, "finished\n", "")
	startClient(ctx, t, c, "submit", "echo ${MW_WORKER%-*}").expect(t, 0, survivor+"\n", "")
	if attempts := must(filepath.Glob(filepath.Join(dir, "attempt-*")))(t); len(attempts) != 2 {
		t.Errorf("the moved task left %q, want two attempts", attempts)
	}

	// The outcomes survive a crash of the server.
	kill(t, c.Server())
	if err := c.Server().Start(); err != nil {
		t.Fatal(err)
	}
	if got, want := listStates(ctx, t, c), []string{"done", "done", "failed"}; !slices.Equal(got, want) {
		t.Errorf("states after the server's restart = %q, want %q", got, want)
	}
}

// A clientCommand is an mw command that runs against a cluster.
type clientCommand struct {
	*exec.Cmd
	stdout, stderr bytes.Buffer
}

func startClient(ctx context.Context, t *testing.T, c *haCluster, args ...string) *clientCommand {
	t.Helper()
	m := &clientCommand{Cmd: exec.CommandContext(ctx, c.Binary(), args...)}
	m.Env, m.Stdout, m.Stderr = c.Environ(), &m.stdout, &m.stderr
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
	return m
}

// expect waits for the command to exit. It checks the exit code, the whole stdout, and a part of stderr.
func (m *clientCommand) expect(t *testing.T, code int, stdout, inStderr string) {
	t.Helper()
	err := m.Wait()
	if m.ProcessState.ExitCode() != code || m.stdout.String() != stdout || !strings.Contains(m.stderr.String(), inStderr) {
		t.Fatalf("mw %q ended with %v, stdout %q and stderr %q; want exit code %d, stdout %q and %q in stderr",
			m.Args[1:], err, &m.stdout, &m.stderr, code, stdout, inStderr)
	}
}

// listStates returns the sorted states that "mw ps" reports.
func listStates(ctx context.Context, t *testing.T, c *haCluster) []string {
	t.Helper()
	ps := startClient(ctx, t, c, "ps", "-o", "json")
	if err := ps.Wait(); err != nil {
		t.Fatalf("mw ps: %v: %s", err, &ps.stderr)
	}
	var tasks []struct{ State string }
	if err := json.Unmarshal(ps.stdout.Bytes(), &tasks); err != nil {
		t.Fatalf("mw ps printed %q: %v", &ps.stdout, err)
	}
	var states []string
	for _, listed := range tasks {
		states = append(states, listed.State)
	}
	slices.Sort(states)
	return states
}

// awaitLine waits until a file holds a complete line, and returns that line.
func awaitLine(ctx context.Context, t *testing.T, what, file string) string {
	t.Helper()
	var line string
	await(t, ctx, what, func() (complete bool) {
		data, _ := os.ReadFile(file)
		line, _, complete = strings.Cut(string(data), "\n")
		return complete
	})
	return line
}

func kill(t *testing.T, p *clustertest.Process) {
	t.Helper()
	if err := p.Kill(); err != nil {
		t.Fatal(err)
	}
}
