package upgrade_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/internal/testing/upgrade"
)

// releases lists the commits of all releases, oldest first.
var releases = upgrade.Releases()

// unchangedFormats holds the lines of unchanged_formats.txt.
var unchangedFormats []string

// current is the path of the mw binary that "make build" builds from the working tree.
var current string

func TestMain(m *testing.M) {
	testenv.Reset()
	flag.Parse()
	if testing.Short() {
		fmt.Println("builds and drives other processes; not tested with -short: compatibility with earlier releases")
		return
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	unchanged, err := os.ReadFile("unchanged_formats.txt")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	unchangedFormats = strings.Split(string(unchanged), "\n")
	if current, err = filepath.Abs("../../../bin/mw"); err == nil {
		_, err = os.Stat(current)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%v; run make build first\n", err)
		return 1
	}
	if programDir, err = os.MkdirTemp("", "mw-programs-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(programDir)
	return m.Run()
}

// The building mutex keeps parallel tests from building the same release more than once.
var building sync.Mutex

// binaryOf returns the path of a release's mw binary.
func binaryOf(t *testing.T, release string) string {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	return must(upgrade.Program(release))(t)
}

// start starts a cluster that is killed when the test ends. If the test fails, the cluster's
// events and logs are printed. By default, sessions outlast a stall of the machine, because an
// expiry would run a task twice.
func start(t *testing.T, cfg clustertest.Config) *clustertest.Cluster {
	t.Helper()
	cfg.SessionTimeout = cmp.Or(cfg.SessionTimeout, 30*time.Second)
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	c := must(clustertest.Start(cfg))(t)
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		if !t.Failed() {
			return
		}
		for _, e := range c.Events() {
			t.Log(e)
		}
		logs, _ := filepath.Glob(cfg.Dir + "/*.log")
		for _, name := range logs {
			text, _ := os.ReadFile(name)
			t.Logf("%s:\n%s", filepath.Base(name), text[max(0, len(text)-3000):])
		}
	})
	return c
}

// withEnv returns a function for [clustertest.Config.Via] that adds environment variables to the
// cluster's processes. The env parameter maps a process name to its variables.
func withEnv(env map[string][]string) func(name string) []string {
	return func(name string) []string { return append([]string{"env"}, env[name]...) }
}

// startWorker starts a worker and waits until it has registered.
func startWorker(t *testing.T, c *clustertest.Cluster, name string, slots int) *clustertest.Process {
	t.Helper()
	p := must(c.StartWorker(name, slots))(t)
	await(t, name, func() bool { return strings.Contains(mw(t, c, "workers", "-o", "id"), name) })
	return p
}

// stop sends SIGTERM to a process and waits until it has exited.
func stop(t *testing.T, p *clustertest.Process) {
	t.Helper()
	check(t, p.Terminate())
	<-p.Done()
}

// mw runs a command of the cluster's binary and returns its standard output.
func mw(t *testing.T, c *clustertest.Cluster, args ...string) string {
	t.Helper()
	return must(try(t, c, args...))(t)
}

// try is like the mw function, but returns an error if the command fails.
func try(t *testing.T, c *clustertest.Cluster, args ...string) (string, error) {
	return tryWithEnv(t, c, nil, args...)
}

// tryWithEnv is like the try function, with additional environment variables.
func tryWithEnv(t *testing.T, c *clustertest.Cluster, env []string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, c.Binary(), args...)
	cmd.Env, cmd.Stderr = append(c.Environ(), "TZ=UTC", "MW_PS_ENV=true", "MW_STATUS_ENV=true"), &stderr
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("mw %q: %w\n%s%s", args, err, out, &stderr)
	}
	return string(out), err
}

// exitCode returns the exit code in an error from the try function, or -1 if the command did not
// exit by itself.
func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	if err != nil {
		return -1
	}
	return 0
}

// submit submits a task without waiting for it, and returns its ID. The last argument is the command.
func submit(t *testing.T, c *clustertest.Cluster, name string, args ...string) string {
	t.Helper()
	return strings.TrimSpace(mw(t, c, append([]string{"submit", "--detach", "--name", name}, args...)...))
}

// await polls a condition until it is true, and fails the test after two minutes.
func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// must unwraps the results of a call, and fails the test on an error: must(os.Open(name))(t).
func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		check(t, err)
		return v
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
