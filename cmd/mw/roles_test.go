package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/task"
)

// roleActions says which role one needs at least to do what. ROLE stands in the arguments for the one that tries,
// and so for something that is its own: it was made for it before.
var roleActions = []struct {
	what  string
	least task.Role
	args  string
	until string // of what goes on until it is stopped: what it prints once it is permitted
}{
	{"list tasks, workers, queues", task.RoleViewer, "ps", ""},
	{"see a task", task.RoleViewer, "status 0", ""},
	{"read outputs", task.RoleViewer, "logs 0", ""},
	{"submit", task.RoleClient, "submit --detach true", ""},
	{"cancel", task.RoleClient, "cancel --name ROLE-cancel", ""},
	{"hold and release", task.RoleClient, "release --name ROLE-release", ""},
	{"pause a queue", task.RoleClient, "queue pause default", ""},
	{"set a limit", task.RoleClient, "limit set ROLE 1", ""},
	{"make a schedule", task.RoleClient, "cron add ROLE @yearly true", ""},
	{"drain a worker", task.RoleClient, "drain w1", ""},
	{"take a lock", task.RoleClient, "lock ROLE -- true", ""},
	{"run a worker", task.RoleWorker, "worker --name ROLE --data DIR/worker-ROLE", "worker joined"},
	{"end another's task", task.RoleWorker, "zk delete /assign/nobody/ROLE", ""},
	{"end another's task", task.RoleWorker, "zk create /tasks/task-0000000000/ROLE done", ""},
	{"run a master", task.RoleMaster, "master", "standing by"},
	{"give tasks to workers", task.RoleMaster, "zk create /assign/nobody/by-ROLE", ""},
	{"become the active master", task.RoleMaster, "zk create -e /by-ROLE", ""},
	{"change who may do what", task.RoleServer, "access enforce --yes", ""},
}

// roleTest is a queue with an access file for each role.
type roleTest struct {
	testing.TB
	dir     string
	servers string // for those who have a file
	plain   string // for strangers
}

// command runs mw with the file of a role, 0: without any.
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

// must runs mw, which has to succeed, and returns what it prints.
func (r *roleTest) must(role task.Role, args ...string) string {
	r.Helper()
	out, err := r.command(r.Context(), role, args...).CombinedOutput()
	if err != nil {
		r.Fatalf("mw %s as %s: %v\n%s", strings.Join(args, " "), role, err, out)
	}
	return string(out)
}

// serve runs mw until the test ends, and returns the group that matches in what it prints.
func (r *roleTest) serve(role task.Role, until string, args ...string) string {
	r.Helper()
	cmd := r.command(context.Background(), role, args...)
	out := &awaited{pattern: regexp.MustCompile(until), found: make(chan string, 1)}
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
		r.Fatalf("mw %s as %s has ended:\n%s", strings.Join(args, " "), role, out)
	case <-time.After(30 * time.Second):
		r.Fatalf("mw %s as %s does not say %q:\n%s", strings.Join(args, " "), role, until, out)
	}
	return ""
}

// awaited is an output in which something is to be found.
type awaited struct {
	pattern *regexp.Regexp
	found   chan string // gets the last group of the first match

	mu   sync.Mutex
	text bytes.Buffer
}

func (a *awaited) Write(b []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.text.Write(b)
	if m := a.pattern.FindSubmatch(a.text.Bytes()); m != nil {
		select {
		case a.found <- string(m[len(m)-1]):
			a.pattern = regexp.MustCompile(`\z.`) // nothing more
		default:
		}
	}
	return len(b), nil
}

func (a *awaited) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.text.String()
}

// issue makes an access file for each role.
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

// permits runs a row as a role. It fails the test if neither is clear: permitted, or refused as people can understand.
func (r *roleTest) permits(role task.Role, args, until string) bool {
	ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
	defer cancel()
	name := role.String()
	if role == 0 {
		name = "stranger"
	}
	cmd := r.command(ctx, role, strings.Fields(strings.NewReplacer("ROLE", name, "DIR", r.dir).Replace(args))...)
	out := &awaited{pattern: regexp.MustCompile(until), found: make(chan string, 1)}
	cmd.Stdout, cmd.Stderr = out, out
	if until != "" {
		go func() { // ends with ctx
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
	told := strings.Contains(out.String(), "not permitted: ") || strings.Contains(out.String(), " needs a ")
	if args[:2] == "zk" {
		told = strings.Contains(out.String(), "Insufficient permission")
	}
	if !ok || exited.ExitCode() != cmdline.ExitDenied && args[:2] != "zk" || !told {
		r.Errorf("mw %s as %s: %v\n%s", args, name, err, out)
	}
	return false
}

// try holds the table against a queue that is closed. Without all, only the least role that may do something, and
// the one before it, which may not, try it: each other one may do what those before it may.
func (r *roleTest) try(all bool) {
	roles := []task.Role{0, task.RoleViewer, task.RoleClient, task.RoleWorker, task.RoleMaster, task.RoleServer}
	var wg sync.WaitGroup
	turns := make(chan struct{}, 8)
	for _, row := range roleActions {
		for _, role := range roles {
			if !all && role != row.least && role != row.least-1 {
				continue
			}
			wg.Go(func() {
				turns <- struct{}{}
				defer func() { <-turns }()
				if got, want := r.permits(role, row.args, row.until), role.Permits(row.least); got != want {
					r.Errorf("%s: permitted to a %s: %v, want %v", row.what, role, got, want)
				}
			})
		}
	}
	wg.Wait()
}

// prepare makes what the rows of the table are about.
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
	tasks := "tasks:\n"
	for _, role := range append(task.Roles(), 0) {
		name := role.String()
		if role == 0 {
			name = "stranger"
		}
		for _, what := range []string{"cancel", "release"} {
			tasks += fmt.Sprintf("  %s-%s: {run: \"true\", hold: true}\n", name, what)
		}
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

func TestRolesMayDoWhatTheTableSays(t *testing.T) { tryRolesHere(t, false) }

// tryRolesHere holds the table against mw server.
func tryRolesHere(t *testing.T, all bool) {
	t.Parallel()
	r := &roleTest{TB: t, dir: t.TempDir()}
	r.issue(access.X509)
	file := filepath.Join(r.dir, "server.access")
	held, err := mwtest.HoldAddress()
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

// reopen opens the queue and closes it again while it works: no task may fail.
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
