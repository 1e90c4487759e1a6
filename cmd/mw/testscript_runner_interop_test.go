package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sync/errgroup"
)

// apacheVariable is set for scripts that run on Apache ZooKeeper. In those scripts, "mw server" and
// "mw dev" do not start a server.
const apacheVariable = "MW_TEST_APACHE"

// notOnApache lists the single-server scripts that cannot run on a shared Apache ZooKeeper, because
// they stop their server or need it exclusively, or need the blob store or the token of "mw dev".
var notOnApache = []string{
	"api_sso.txt", "cancel_tree.txt", "chroot.txt", "cron_apply.txt", "cron_apply_directory.txt", "cron_owners.txt", "cron_rerun.txt",
	"each_transfer.txt", "elements.txt", "file_conflicts.txt", "inputs_artifacts.txt", "lock.txt", "outputs.txt", "resume_wait.txt",
	"submit_sigterm.txt", "workflow_version2.txt", "zk.txt",
}

// filesVariable names the directory that holds one access file per role for these scripts.
const filesVariable = "MW_TEST_ACCESS_FILES"

// The queue's scripts also pass on Apache ZooKeeper, with each command running under the lowest
// role that it needs. Each script gets its own chroot.
func TestInteropScriptsOnApacheZooKeeper(t *testing.T) {
	reference.Need(t)
	runScriptsAt(t, reference.Start(t, reference.Version39, "maxClientCnxns=0").Addr())
}

// runScriptsAt runs the queue's scripts against the server at the given address.
func runScriptsAt(t *testing.T, apache string) {
	files := &roleTest{TB: t, dir: t.TempDir()}
	files.issue(access.Digest)
	user := filepath.Join(files.dir, ".config", "mw")
	if err := errors.Join(os.MkdirAll(user, 0o700), os.Symlink(filepath.Join(files.dir, "client.access"), filepath.Join(user, "access"))); err != nil {
		t.Fatal(err)
	}
	s, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{apache}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	p := scripts("")
	p.Files = queueScripts(t)
	setup := p.Setup
	p.Setup = func(env *testscript.Env) error {
		env.Setenv(apacheVariable, apache)
		env.Setenv(filesVariable, files.dir)
		env.Setenv("HOME", files.dir) // for tasks that call mw
		return setup(env)
	}
	p.Cmds["free"] = func(ts *testscript.TestScript, neg bool, args []string) {
		root := "/" + strings.TrimPrefix(filepath.Base(ts.Getenv("WORK")), "script-")
		_, err := s.Create(t.Context(), root, nil, coordinator.Persistent)
		ts.Check(err)
		ts.Setenv(args[0], apache+root)
	}
	testscript.Run(t, p)
}

// queueScripts returns the scripts that start exactly one server and do not administer it.
func queueScripts(t *testing.T) []string {
	t.Helper()
	all, err := filepath.Glob("testdata/script/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	service := regexp.MustCompile(`(?m)\bmw (server|dev)\b.*$`)
	var files []string
	for _, file := range all {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		starts := service.FindAllString(string(text), -1)
		if len(starts) == 1 && strings.Contains(starts[0], " --listen $ADDR") && !slices.Contains(notOnApache, filepath.Base(file)) {
			files = append(files, file)
		}
	}
	if len(files) < 10 {
		t.Fatalf("only %q are scripts of the queue", files)
	}
	return files
}

// mwOnApache replaces main in scripts that run on Apache ZooKeeper.
func mwOnApache() {
	if len(os.Args) > 1 && (os.Args[1] == "server" || os.Args[1] == "dev") {
		exitAfter(func() int {
			ctx, stop := interrupt.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return cmdline.ReportError(os.Stderr, ctx, rolesOfDev(ctx, os.Args[1:]))
		})
	}
	os.Setenv("MW_ACCESS", fileOfRole(roleOf(os.Args[1:])))
	main()
}

func fileOfRole(role task.Role) string {
	return filepath.Join(os.Getenv(filesVariable), role.String()+".access")
}

// viewing matches the command lines that only read, for which the viewer role is enough.
var viewing = lazyregexp.New(`^((ps|status|explain|events|wait|logs|results|files|workers|usage|doctor|top|report) |(queue|limit|cron) (ls |show |-|$))`)

// roleOf returns the lowest role that a command line needs.
func roleOf(args []string) task.Role {
	command := strings.Join(args, " ") + " "
	switch {
	case strings.HasPrefix(command, "master "), strings.HasPrefix(command, "store set "), strings.HasPrefix(command, "store unset "):
		return task.RoleMaster
	case strings.HasPrefix(command, "worker "):
		return task.RoleWorker
	case strings.HasPrefix(command, "cluster accounts "):
		return task.RoleServer
	case strings.HasPrefix(command, "zk "):
		return task.RoleServer // Scripts use "mw zk" to imitate any role, so it needs the highest role.
	case viewing().MatchString(command) && !strings.HasPrefix(command, "workers rm ") && !strings.HasPrefix(command, "workers dead "):
		return task.RoleViewer
	}
	return task.RoleClient
}

// rolesOfDev runs the master and workers of "mw dev" until ctx is done. For "mw server" it only
// waits.
func rolesOfDev(ctx context.Context, args []string) error {
	value := func(flag, unset string) string {
		for i, arg := range args[:len(args)-1] {
			if arg == flag {
				return args[i+1]
			}
		}
		return unset
	}
	roles, ctx := errgroup.WithContext(ctx)
	role := func(args ...string) {
		roles.Go(func() error {
			return runLine(ctx, append([]string{"mw", "--servers", value("--listen", ""), "--access", fileOfRole(roleOf(args))}, args...))
		})
	}
	if args[0] == "dev" {
		role("master", "--api-listen", "127.0.0.1:0") // The default blob store needs the API.
		role("cluster", "accounts", "shared")
		var workers int
		if _, err := fmt.Sscan(value("--workers", "3"), &workers); err != nil {
			return err
		}
		for i := range workers {
			role("worker", "--name", fmt.Sprintf("w%d", i+1), "--slots", value("--slots", "2"))
		}
	}
	<-ctx.Done()
	return roles.Wait()
}
