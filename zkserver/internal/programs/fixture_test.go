package programs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/client"
)

// A program is an external process that is killed when its test ends.
type program struct {
	t    *testing.T
	name string
	cmd  *exec.Cmd
}

// start runs argv in dir as the directory's owner, with output to a log file in dir.
func start(t *testing.T, dir, name string, argv ...string) *program {
	t.Helper()
	log, err := os.Create(filepath.Join(dir, name+".log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p := &program{t: t, name: name, cmd: exec.Command(argv[0], argv[1:]...)}
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = dir, log, log
	p.cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "LC_ALL=C.UTF-8"}
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: owner(t, dir)}
	if err := p.cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", name, err)
	}
	t.Cleanup(func() {
		p.kill()
		if b, err := os.ReadFile(log.Name()); t.Failed() && err == nil {
			t.Logf("%s logged:\n%s", name, b[max(0, len(b)-4000):])
		}
	})
	return p
}

// owner returns the credentials of the owner of dir, or nil if that is the current user.
func owner(t *testing.T, dir string) *syscall.Credential {
	t.Helper()
	info, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	stat := info.Sys().(*syscall.Stat_t)
	if int(stat.Uid) == os.Getuid() {
		return nil
	}
	return &syscall.Credential{Uid: stat.Uid, Gid: stat.Gid}
}

// kill sends SIGKILL to the program's process group and waits for the program to exit.
func (p *program) kill() {
	if p.cmd.ProcessState != nil {
		return
	}
	syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
	p.cmd.Wait() // the error is always "killed"
}

// eventually calls the check function until it returns nil. After 5 minutes, it fails the test
// with the last error.
func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	began := time.Now()
	for {
		err := check()
		if err == nil {
			t.Logf("%s: after %v", what, time.Since(began).Round(100*time.Millisecond))
			return
		}
		if time.Since(began) > 5*time.Minute {
			t.Fatalf("%s: still failing after %v: %v", what, time.Since(began).Round(time.Second), err)
		}
		time.Sleep(min(50*time.Millisecond+time.Since(began)/10, time.Second)) // external processes cannot use virtual time
	}
}

// writeFile writes text to a file in dir and returns its path.
func writeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// documentedConfig returns a program's configuration from docs/reference/zookeeper.md.
// It replaces the example addresses with the given server addresses.
func documentedConfig(t *testing.T, program, servers string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/reference/zookeeper.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n### "+program+"\n")
	_, code, _ := strings.Cut(section, "```")
	_, code, _ = strings.Cut(code, "\n") // skip the code block's language tag
	code, _, found := strings.Cut(code, "```")
	if !found {
		t.Fatalf("docs/reference/zookeeper.md has no configuration of %s", program)
	}
	addrs := strings.Split(servers, ",")
	for i := range 3 {
		host, port, _ := net.SplitHostPort(addrs[i%len(addrs)])
		code = strings.NewReplacer(
			fmt.Sprintf("zk%d:2181", i+1), host+":"+port,
			fmt.Sprintf("<host>zk%d</host><port>2181</port>", i+1), "<host>"+host+"</host><port>"+port+"</port>",
		).Replace(code)
	}
	return code
}

// httpRequest sends a GET request, or a POST request if body is not empty, and returns the response
// body.
func httpRequest(url, body string) (string, error) {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = errors.Join(err, fmt.Errorf("%s: %s", resp.Status, b))
	}
	return string(b), err
}

// startEnsemble starts an ensemble of three mw servers.
func startEnsemble(t *testing.T, flags ...string) *clustertest.Cluster {
	t.Helper()
	c, err := clustertest.Start(clustertest.Config{Dir: t.TempDir(), Members: 3, ServerFlags: flags})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// killEach kills and restarts the members one at a time, so that every client loses its connection.
func killEach(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, m := range c.Members() {
		if err := m.Kill(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(500 * time.Millisecond) // make the ensemble run without this member for a while
		if err := m.Start(); err != nil {
			t.Fatal(err)
		}
		dial(t, m.Addr).Close()
	}
}

// dial returns a connected client, waiting up to a minute for a server.
func dial(t *testing.T, servers string) *client.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, client.Config{Servers: strings.Split(servers, ",")})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// waitForSuccess waits for the program to exit, and fails the test on a non-zero status.
func (p *program) waitForSuccess() {
	p.t.Helper()
	if err := p.cmd.Wait(); err != nil {
		p.t.Fatalf("%s: %v", p.name, err)
	}
}
