package soak

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

const (
	sessionTimeout = 10 * time.Second
	retention      = 30 * time.Second // of a finished task's details
	history        = 3 * time.Minute
	keyFor         = history // With the default of 24 hours, keys would reach no plateau.
)

// settings holds the flags of each role, as environment variables. The small limits end the warm-up
// within minutes.
var settings = map[string][]string{
	"server": nil,
	"master": {
		"MW_MASTER_RETENTION=" + retention.String(), "MW_MASTER_RETAIN_TASKS=200", "MW_MASTER_HISTORY=" + history.String(),
		"MW_MASTER_HISTORY_TASKS=1000", // The master applies the age limit only once an hour.
		"MW_MASTER_MAX_LOST=100",       // no scenario is a poison task
	},
	"worker": {
		"MW_WORKER_OUTPUT_AGE=" + history.String(), "MW_WORKER_HANDLER=echo=cat", "MW_WORKER_OFFER=license=1", "MW_WORKER_GRACE=2s",
		"MW_WORKER_INPUT_CACHE=32K", // seven small files
	},
}

// A cluster holds the processes under test. The first process of each role is never restarted.
type cluster struct {
	*clustertest.Cluster
	dir              string
	masters, workers []*clustertest.Process
	metrics          map[string]string // the URL of the metrics, by process name
	apis             []string          // the URL of each master's HTTP API
}

// startCluster starts all processes. If the test fails, their logs and data are kept.
func startCluster(ctx context.Context, t *testing.T) *cluster {
	mw, err := filepath.Abs(*binary)
	must(t, err)
	dir, err := os.MkdirTemp("", "mw-soak-")
	must(t, err)
	t.Logf("logs and data are in %s", dir)
	t.Cleanup(func() {
		if !t.Failed() {
			must(t, os.RemoveAll(dir))
		}
	})
	c := &cluster{dir: dir, metrics: make(map[string]string)}
	for _, sub := range []string{"bin", "marks", "inputs", ".config/mw"} {
		must(t, os.MkdirAll(c.path(sub), 0o700))
	}
	must(t, os.Symlink(mw, c.path("bin/mw")))
	c.issueAccessFiles(t)

	c.Cluster, err = clustertest.Start(clustertest.Config{
		Binary: mw, Dir: dir, Members: 3, SessionTimeout: sessionTimeout,
		ServerFlags: []string{"--set", "snapCount=1000", "--set", "preAllocSize=1024"},
		Via:         func(name string) []string { return c.prefix(t, name) },
	})
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	for i := range 2 {
		p, err := c.StartMaster(fmt.Sprint("master", i+1))
		must(t, err)
		c.masters = append(c.masters, p)
		must(t, retry(ctx, func() error { return c.leads(ctx, c.masters[0]) }))
	}
	for i := range 4 {
		p, err := c.StartWorker(fmt.Sprint("worker", i+1), 4)
		must(t, err)
		c.workers = append(c.workers, p)
	}
	return c
}

// issueAccessFiles writes one file per role. Tasks that call mw find the client's file in their
// home directory.
func (c *cluster) issueAccessFiles(t *testing.T) {
	cmd := exec.Command("sh", "-ec", `mw access new 127.0.0.1
		for role in server master worker client; do mw access issue --role $role $role; done
		cp client.access .config/mw/access`)
	cmd.Dir, cmd.Env = c.dir, []string{"HOME=" + c.dir, c.searchPath()}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("issue access files: %v\n%s", err, out)
	}
}

// prefix reserves the addresses of a process, and returns the env command that configures it.
func (c *cluster) prefix(t *testing.T, name string) []string {
	hold := func() string {
		a, err := clustertest.HoldAddress()
		must(t, err)
		t.Cleanup(a.Release)
		return a.String()
	}
	role, metrics := name[:len(name)-1], hold()
	c.metrics[name] = "http://" + metrics + "/metrics"
	env := []string{"env", c.searchPath(), "MW_ACCESS=" + c.path(role+".access"), "MW_" + strings.ToUpper(role) + "_METRICS=" + metrics}
	if role == "master" {
		api := hold()
		c.apis = append(c.apis, "http://"+api)
		env = append(env, "MW_MASTER_API_LISTEN="+api)
	}
	env = append(env, settings[role]...)
	if name == "worker2" {
		// The seat replaces the license. Its holder in [user.preemption] never finishes on a draining
		// worker, so a shutdown needs a time limit, as in deploy/mw-worker.service.
		env = append(env, "MW_WORKER_OFFER=seat=1", "MW_WORKER_DRAIN_TIMEOUT=40s")
	}
	return env
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *cluster) searchPath() string { return "PATH=" + c.path("bin") + ":" + os.Getenv("PATH") }

func (c *cluster) processes() []*clustertest.Process {
	return slices.Concat(c.Members(), c.masters, c.workers)
}

// cli runs mw with a server's access file, which has all permissions, and returns its stdout.
func (c *cluster) cli(ctx context.Context, stdin string, args ...string) (string, error) {
	return c.cliWithEnv(ctx, append(c.Environ(), "MW_ACCESS="+c.path("server.access")), stdin, args...)
}

func (c *cluster) cliWithEnv(ctx context.Context, env []string, stdin string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, c.Binary(), args...)
	cmd.Env = env
	cmd.Dir, cmd.Stdin, cmd.Stderr = c.path("inputs"), strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("mw %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// cliUntilSuccess repeats a command that is safe to repeat.
func (c *cluster) cliUntilSuccess(ctx context.Context, stdin string, args ...string) (out string, err error) {
	err = retry(ctx, func() error {
		out, err = c.cli(ctx, stdin, args...)
		return err
	})
	return out, err
}

// leads returns an error unless p is the active master.
func (c *cluster) leads(ctx context.Context, p *clustertest.Process) error {
	values, err := scrape(ctx, c.metrics[p.Name])
	if err == nil && values["mw_master_leading"] != 1 {
		err = fmt.Errorf("%s is a standby", p.Name)
	}
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
