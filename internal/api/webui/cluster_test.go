package webui_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

// userEnvironment has the settings for npm, which testenv.Reset may remove.
var userEnvironment = os.Environ()

func TestMain(m *testing.M) {
	testenv.Reset()
	m.Run()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A cluster consists of real processes: a server, the masters and the workers that a test starts.
type cluster struct {
	*clustertest.Cluster
	t       *testing.T
	dir     string
	masters []*clustertest.Process // The first master is active.
	urls    []string               // of each master's API
	tokens  map[string]string      // by name
}

// newCluster starts a cluster with the tokens admin, alice, bob and viewer. The extra flags are
// indexed by the name of a process.
func newCluster(t *testing.T, flags map[string]string) *cluster {
	t.Helper()
	return newClusterOf(t, flags, "m1", "m2")
}

// newClusterOf is like newCluster, with the given masters.
func newClusterOf(t *testing.T, flags map[string]string, masters ...string) *cluster {
	t.Helper()
	reference.Interop(t)
	c := &cluster{t: t, dir: t.TempDir(), tokens: make(map[string]string)}
	tmp, addrs := t.TempDir(), make(map[string]string)
	for _, name := range masters {
		addrs[name] = reference.FreeAddr(t)
	}
	c.Cluster = must(clustertest.Start(clustertest.Config{Dir: c.dir, SessionTimeout: 20 * time.Second, Via: func(name string) []string {
		// A killed worker leaves its sockets in TMPDIR.
		return []string{"env", "TMPDIR=" + tmp, "MW_MASTER_API_LISTEN=" + addrs[name], "sh", "-c", `exec "$@" ` + flags[name], "sh"}
	}}))
	t.Cleanup(func() { _ = c.Close() })
	for _, name := range masters {
		c.masters, c.urls = append(c.masters, must(c.StartMaster(name))), append(c.urls, "http://"+addrs[name])
		c.awaitLog(c.masters[len(c.masters)-1], "sign-in link")
		c.eventually(`"active": ?true`, "status", "-o", "json")
	}
	c.mw("cluster", "accounts", "shared")
	for name, role := range map[string]string{"admin": "admin", "alice": "user", "bob": "user", "viewer": "viewer"} {
		c.tokens[name] = c.mw("token", "create", name, "--role", role)
	}
	return c
}

// command returns a CLI command with extra environment variables.
func (c *cluster) command(env []string, args ...string) *exec.Cmd {
	cmd := exec.Command(c.Binary(), args...)
	cmd.Env, cmd.Dir = append(c.Environ(), env...), c.dir
	return cmd
}

func (c *cluster) output(cmd *exec.Cmd) string {
	c.t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%.300s: %v\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// mw runs a command over a direct connection, and returns its output.
func (c *cluster) mw(args ...string) string {
	c.t.Helper()
	return c.output(c.command(nil, args...))
}

// as runs a command with a user's token. If the command prints a task's ID, it returns the short form.
func (c *cluster) as(user string, args ...string) string {
	c.t.Helper()
	out := c.output(c.command([]string{"MW_URL=" + strings.Join(c.urls, ","), "MW_TOKEN=" + c.tokens[user]}, args...))
	if id, err := task.ParseID(out); err == nil {
		return id.Short()
	}
	return out
}

// wait blocks until the tasks have finished, whatever their outcome.
func (c *cluster) wait(ids ...string) { _ = c.command(nil, append([]string{"wait"}, ids...)...).Run() }

// poll calls read until its result matches a pattern, and returns the last match.
func (c *cluster) poll(pattern string, read func() []byte) string {
	c.t.Helper()
	for deadline := time.Now().Add(patience); ; <-time.After(20 * time.Millisecond) {
		text := read()
		if all := regexp.MustCompile(pattern).FindAll(text, -1); all != nil {
			return string(all[len(all)-1])
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("nothing matches %s in:\n%.3000s", pattern, text)
		}
	}
}

// eventually repeats a command until its output matches a pattern.
func (c *cluster) eventually(pattern string, args ...string) {
	c.t.Helper()
	c.poll(pattern, func() []byte {
		out, _ := c.command(nil, args...).CombinedOutput()
		return out
	})
}

func (c *cluster) awaitFile(path, pattern string) string {
	c.t.Helper()
	return c.poll(pattern, func() []byte {
		text, _ := os.ReadFile(path)
		return text
	})
}

func (c *cluster) awaitLog(p *clustertest.Process, pattern string) string {
	c.t.Helper()
	return c.awaitFile(p.Log, pattern)
}

func (c *cluster) file(name, text string) string {
	path := filepath.Join(c.dir, name)
	must(0, os.WriteFile(path, []byte(text), 0o755))
	return path
}

// nginx starts a proxy for all masters with the manual's configuration, less TLS, and returns its URL.
// The other settings only keep nginx within the test's directory.
func (c *cluster) nginx() string {
	c.t.Helper()
	reference.Install(c.t, "/usr/sbin/nginx", "nginx-light")
	manual := string(must(os.ReadFile("../../../docs/guides/tasks.md")))
	_, config, _ := strings.Cut(manual, "```nginx\n")
	config, _, _ = strings.Cut(config, "```")
	addr, dir := reference.FreeAddr(c.t), c.t.TempDir()
	for i, url := range c.urls {
		config = strings.Replace(config, fmt.Sprintf("h%d:7181", i+1), strings.TrimPrefix(url, "http://"), 1)
	}
	config = regexp.MustCompile(`(?m)^ *(ssl_|proxy_ssl_|server h3).*$`).ReplaceAllString(config, "")
	config = strings.NewReplacer("443 ssl", addr, "https:", "http:").Replace(config)
	for _, name := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += fmt.Sprintf("%s_temp_path %s;\n", name, dir)
	}
	path := c.file("nginx.conf", fmt.Sprintf("daemon off; master_process off; pid %s/pid; events {}\nhttp { access_log off;\n%s}", dir, config))
	ctx, stop := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, "/usr/sbin/nginx", "-e", filepath.Join(dir, "log"), "-c", path)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	must(0, cmd.Start())
	c.t.Cleanup(func() {
		stop()
		_ = cmd.Wait()
	})
	c.awaitFile(filepath.Join(dir, "pid"), `\d`) // nginx writes this file after it has bound the port.
	return "http://" + addr + "/mw"
}

// axeSource returns the script of axe-core, which checks accessibility.
func axeSource(t *testing.T) string {
	t.Helper()
	return string(must(os.ReadFile(filepath.Join(npmPackage(t, "axe-core", "4.14.1"), "axe.min.js"))))
}

// npmPackage returns the directory of a package. It installs the package in a temporary directory, which later
// runs reuse.
func npmPackage(t *testing.T, name, version string) string {
	t.Helper()
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("mw-%s-%s-%d", name, version, os.Getuid()))
	if _, err := os.Stat(filepath.Join(dir, "package-lock.json")); err != nil { // npm writes this file last.
		reference.Install(t, "/usr/bin/npm", "npm")
		cmd := exec.Command("npm", "install", "--ignore-scripts", "--no-audit", "--prefix", dir, name+"@"+version)
		cmd.Env = userEnvironment
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("install %s: %v\n%s", name, err, out)
		}
	}
	return filepath.Join(dir, "node_modules", name)
}

// in returns the cluster for a subtest.
func (c *cluster) in(t *testing.T) *cluster {
	sub := *c
	sub.t = t
	return &sub
}
