package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

// roleActions lists the lowest role that may perform each action. ROLE in the arguments is replaced
// by the acting role's name, so that each role works on its own prepared objects.
var roleActions = []struct {
	what  string
	least task.Role
	args  string
	// until is set for a long-running command. It matches the output which proves that the command
	// was permitted.
	until string
}{
	{"list tasks, workers and queues", task.RoleViewer, "ps", ""},
	{"inspect a task", task.RoleViewer, "status 0", ""},
	{"read output", task.RoleViewer, "logs 0", ""},
	{"list tasks, workers and queues", task.RoleViewer, "secret ls", ""},
	{"submit", task.RoleClient, "submit --detach true", ""},
	{"cancel", task.RoleClient, "cancel --name ROLE-cancel", ""},
	{"hold and release", task.RoleClient, "release --name ROLE-release", ""},
	{"pause a queue", task.RoleClient, "queue pause default", ""},
	{"set a limit", task.RoleClient, "limit set ROLE 1", ""},
	{"create a schedule", task.RoleClient, "cron add ROLE @yearly true", ""},
	{"drain a worker", task.RoleClient, "drain w1", ""},
	{"take a lock", task.RoleClient, "lock ROLE -- true", ""},
	{"run a worker", task.RoleWorker, "worker --name ROLE --data DIR/worker-ROLE", "worker joined"},
	{"finish another worker's task", task.RoleWorker, "zk delete /assign/nobody/ROLE", ""},
	{"finish another worker's task", task.RoleWorker, "zk create /tasks/task-0000000000/ROLE done", ""},
	{"run a master", task.RoleMaster, "master", "standing by"},
	{"assign tasks to workers", task.RoleMaster, "zk create /assign/nobody/by-ROLE", ""},
	{"become the active master", task.RoleMaster, "zk create -e /by-ROLE", ""},
	{"change permissions", task.RoleServer, "access enforce --yes", ""},
}

// A roleTest is a queue with one access file per role.
type roleTest struct {
	testing.TB
	dir     string
	servers string // the address for clients with an access file
	plain   string // the address for clients without an access file
}

// command returns an mw command that uses a role's access file. Role 0 uses no file.
func (r *roleTest) command(ctx context.Context, role task.Role, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "mw", args...)
	servers, file := r.plain, access.None
	if role != 0 {
		servers, file = r.servers, filepath.Join(r.dir, role.String()+".access")
	}
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "MW_SERVERS="+servers, "MW_ACCESS="+file, "MW_DATA="+r.dir, "MW_CONNECT_TIMEOUT=1m", "MW_SESSION_TIMEOUT=1m", "HOME="+r.dir, "GORACE=atexit_sleep_ms=0")
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

// must runs mw, fails the test on error, and returns the output.
func (r *roleTest) must(role task.Role, args ...string) string {
	r.Helper()
	out, err := r.command(r.Context(), role, args...).CombinedOutput()
	if err != nil {
		r.Fatalf("mw %s as %s: %v\n%s", strings.Join(args, " "), role, err, out)
	}
	return string(out)
}

// serve runs mw until the test ends. It waits for output that matches the regular expression in the
// until parameter, and returns the last capture group.
func (r *roleTest) serve(role task.Role, until string, args ...string) string {
	r.Helper()
	cmd := r.command(context.Background(), role, args...)
	out := &outputWatcher{pattern: regexp.MustCompile(until), found: make(chan string, 1)}
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		r.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); _ = cmd.Wait() }()
	r.Cleanup(func() { _ = cmd.Process.Kill(); <-ended })
	select {
	case group := <-out.found:
		return group
	case <-ended:
		r.Fatalf("mw %s as %s exited:\n%s", strings.Join(args, " "), role, out)
	case <-time.After(30 * time.Second):
		r.Fatalf("mw %s as %s did not print %q:\n%s", strings.Join(args, " "), role, until, out)
	}
	return ""
}

// An outputWatcher collects a process's output and signals the first match of a pattern.
type outputWatcher struct {
	pattern *regexp.Regexp
	found   chan string // receives the last capture group of the first match

	mu   sync.Mutex
	text bytes.Buffer
}

func (a *outputWatcher) Write(b []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.text.Write(b)
	if m := a.pattern.FindSubmatch(a.text.Bytes()); m != nil {
		select {
		case a.found <- string(m[len(m)-1]):
			a.pattern = regexp.MustCompile(`\z.`) // never matches again
		default:
		}
	}
	return len(b), nil
}

func (a *outputWatcher) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.text.String()
}

// issue writes an access file for each role.
func (r *roleTest) issue(identity string) {
	r.Helper()
	authority, err := access.New("127.0.0.1", identity)
	if err != nil {
		r.Fatal(err)
	}
	for _, role := range task.Roles() {
		text, err := authority.Issue(access.Request{Role: role, Name: "127.0.0.1", Until: time.Now().AddDate(0, 0, 1)})
		if err == nil {
			err = os.WriteFile(filepath.Join(r.dir, role.String()+".access"), text, 0o600)
		}
		if err != nil {
			r.Fatal(err)
		}
	}
}

// permits reports whether a role may run a command. A denial must have exit code 77 and a clear
// message; any other failure fails the test.
func (r *roleTest) permits(role task.Role, args, until string) bool {
	ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
	defer cancel()
	name := role.String()
	if role == 0 {
		name = "stranger"
	}
	cmd := r.command(ctx, role, strings.Fields(strings.NewReplacer("ROLE", name, "DIR", r.dir).Replace(args))...)
	out := &outputWatcher{pattern: regexp.MustCompile(until), found: make(chan string, 1)}
	cmd.Stdout, cmd.Stderr = out, out
	if until != "" {
		go func() { // returns when ctx is done
			select {
			case <-out.found:
				cancel()
			case <-ctx.Done():
			}
		}()
	}
	err := cmd.Run()
	if err == nil || until != "" && regexp.MustCompile(until).MatchString(out.String()) {
		return true
	}
	exited, ok := errors.AsType[*exec.ExitError](err)
	explained := strings.Contains(out.String(), "not permitted: ") || strings.Contains(out.String(), " needs the role ")
	if args[:2] == "zk" {
		explained = strings.Contains(out.String(), "Insufficient permission")
	}
	if !ok || exited.ExitCode() != cmdline.ExitDenied && args[:2] != "zk" || !explained {
		r.Errorf("mw %s as %s: %v\n%s", args, name, err, out)
	}
	return false
}

// try checks roleActions against a queue that enforces access. If the all parameter is false, each
// action is tried only with the lowest permitted role and the role below it. That is enough,
// because each role includes the permissions of the lower roles.
func (r *roleTest) try(all bool) {
	roles := []task.Role{0, task.RoleViewer, task.RoleClient, task.RoleWorker, task.RoleMaster, task.RoleServer}
	var wg sync.WaitGroup
	slots := make(chan struct{}, 8)
	for _, row := range roleActions {
		for _, role := range roles {
			if !all && role != row.least && role != row.least-1 {
				continue
			}
			wg.Go(func() {
				slots <- struct{}{}
				defer func() { <-slots }()
				if got, want := r.permits(role, row.args, row.until), role.Permits(row.least); got != want {
					r.Errorf("%s: permitted to a %s: %v, want %v", row.what, role, got, want)
				}
			})
		}
	}
	wg.Wait()
}

// prepare creates the objects that roleActions refers to.
func (r *roleTest) prepare() {
	r.serve(task.RoleMaster, "elected", "master")
	r.serve(task.RoleWorker, "worker joined", "worker", "--name", "w1")
	r.must(task.RoleClient, "submit", "true")
	s := r.connect(task.RoleServer)
	create := func(path string) {
		if _, err := s.Create(r.Context(), path, nil, coordinator.Persistent); err != nil {
			r.Fatal(err)
		}
	}
	create("/assign/nobody")
	create(secret.Path("", "unreadable"))
	tasks := "tasks:\n"
	for _, role := range append(task.Roles(), 0) {
		name := role.String()
		if role == 0 {
			name = "stranger"
		}
		tasks += fmt.Sprintf("  %s-cancel: {run: \"true\", hold: true}\n", name)
		r.must(task.RoleClient, "submit", "--detach", "--hold", "--name", name+"-release", "true") // A filter releases no step.
		create("/assign/nobody/" + name)
	}
	file := filepath.Join(r.dir, "tasks.yaml")
	if err := os.WriteFile(file, []byte(tasks), 0o600); err != nil {
		r.Fatal(err)
	}
	r.must(task.RoleClient, "submit", "--detach", "--file", file)
}

// connect opens a session in this process.
func (r *roleTest) connect(role task.Role) *coordinator.Session {
	file, err := access.Read(filepath.Join(r.dir, role.String()+".access"))
	if err != nil {
		r.Fatal(err)
	}
	s, err := coordinator.Connect(r.Context(), coordinator.Config{Servers: []string{r.servers}, Dial: file.Dial, Auth: file.Follow().User})
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { _ = s.Close() })
	return s
}

func TestRolePermissions(t *testing.T) { tryRolesHere(t, false) }

// tryRolesHere checks roleActions against mw's server.
func tryRolesHere(t *testing.T, all bool) {
	t.Parallel()
	r := &roleTest{TB: t, dir: t.TempDir()}
	r.issue(access.X509)
	file := filepath.Join(r.dir, "server.access")
	held, err := clustertest.HoldAddress()
	if err != nil {
		t.Fatal(err)
	}
	defer held.Release()
	r.plain = held.String()
	r.servers = r.serve(0, `TLS on (\S+)`, "server", "--listen", r.plain, "--tls-listen", "127.0.0.1:0", "--tls-cert", file, "--tls-ca", file)
	if _, _, err := net.SplitHostPort(r.servers); err != nil {
		t.Fatal(err)
	}
	r.prepare()
	r.reopen()
	r.try(all)
}

// reopen disables and re-enables access control while tasks run. No task may fail.
func (r *roleTest) reopen() {
	work := r.command(r.Context(), task.RoleClient, "submit", "-")
	work.Stdin = strings.NewReader(strings.Repeat("echo done\n", 100))
	var out bytes.Buffer
	work.Stdout, work.Stderr = &out, &out
	if err := work.Start(); err != nil {
		r.Fatal(err)
	}
	r.must(task.RoleServer, "access", "enforce", "--undo")
	r.must(0, "status", "0")
	r.must(task.RoleServer, "access", "enforce")
	if err := work.Wait(); err != nil || out.String() != strings.Repeat("done\n", 100) {
		r.Errorf("%v\n%s", err, &out)
	}
}

// The process that creates the queue's znodes also sets their ACLs. A viewer that connects before
// the first master must therefore be unable to create those znodes. In addition, clients without an
// access file cannot read task output, even on the worker's machine.
func TestNewServerEnforcesAccessBeforeFirstMaster(t *testing.T) {
	t.Parallel()
	r := &roleTest{TB: t, dir: t.TempDir()}
	r.issue(access.X509)
	r.servers = r.serve(task.RoleServer, `(?s)TLS on (\S+).*created the queue`, "server", "--listen", "127.0.0.1:0")
	for _, args := range []string{"zk create /x", "zk create /tasks/x", "zk set /access {}", "submit --detach true"} {
		if r.permits(task.RoleViewer, args, "") {
			t.Errorf("a viewer may mw %s", args)
		}
	}
	r.serve(task.RoleMaster, "elected", "master")
	worker := r.serve(task.RoleWorker, `worker joined.* addr=(\S+)`, "worker", "--name", "w1")
	r.must(task.RoleClient, "submit", "echo secret")
	if got := r.must(task.RoleViewer, "logs", "0"); got != "secret\n" {
		t.Errorf("a viewer reads %q", got)
	}
	response, err := http.Get("http://" + worker + "/output/task-0000000000/1/stdout")
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	if response.StatusCode != http.StatusNotFound {
		t.Errorf("a request without an access file returned %s", response.Status)
	}
}

// Every role tries every action. In contrast, the short test tries each action only with the lowest
// permitted role and the role below it.
func TestInteropAllRolesOnOurServer(t *testing.T) {
	if os.Getenv("MW_INTEROP") == "" {
		t.Skip("slow; run make interop")
	}
	tryRolesHere(t, true)
}

// Apache ZooKeeper can use a server's access file as its key store and trust store.
func TestInteropRolesOnApacheZooKeeper(t *testing.T) {
	reference.Need(t)
	for _, identity := range []string{access.X509, access.Digest} {
		t.Run(identity, func(t *testing.T) {
			t.Parallel()
			r := &roleTest{TB: t, dir: t.TempDir()}
			r.issue(identity)
			if identity == access.Digest {
				r.plain = reference.Start(t, reference.Version39).Addr()
				r.servers = r.plain
			} else {
				r.servers = reference.FreeAddr(t)
				_, port, _ := net.SplitHostPort(r.servers)
				file := filepath.Join(r.dir, "server.access")
				r.plain = reference.Start(t, reference.Version39, "secureClientPort="+port, "secureClientPortAddress=127.0.0.1",
					"serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
					"ssl.keyStore.location="+file, "ssl.keyStore.type=PEM", "ssl.trustStore.location="+file, "ssl.trustStore.type=PEM", "ssl.clientAuth=need").Addr()
			}
			r.prepare()
			r.try(identity == access.X509)
		})
	}
}
