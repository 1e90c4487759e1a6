package coordinator

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/rs/zerolog"
)

func TestACLsFollowTheAccessTable(t *testing.T) {
	a := newAccessTable(task.Identities{
		task.RoleServer: {"x509:CN=server"}, task.RoleWorker: {"x509:CN=worker", "digest:w:hash="}, task.RoleViewer: {"x509:CN=viewer"},
	})
	want := []zk.ACL{
		{Perms: zk.PermAll, Scheme: "x509", ID: "CN=server"},
		{Perms: zk.PermRead | zk.PermCreate | zk.PermDelete, Scheme: "x509", ID: "CN=worker"},
		{Perms: zk.PermRead | zk.PermCreate | zk.PermDelete, Scheme: "digest", ID: "w:hash="},
		{Perms: zk.PermRead, Scheme: "x509", ID: "CN=viewer"},
	}
	if diff := cmp.Diff(want, a.acls[task.AccessOf(task.WorkersPath)]); diff != "" {
		t.Errorf("ACL of %s: -want +got:\n%s", task.WorkersPath, diff)
	}
	for _, path := range []string{"/", task.StatusPath("task-0000000042"), "/locks/nightly", "/locks/nightly/lock-1", "/elsewhere"} {
		if acl := a.acl(task.AccessOf(path)); len(acl) != 4 {
			t.Errorf("ACL of %s: %v", path, acl)
		}
	}
}

// testIdentities holds one digest per role, computed from "ROLE:secret".
var testIdentities = task.Identities{
	task.RoleServer: {"digest:server:dddanVdXRQtbxseXP1dlktgFuG8="},
	task.RoleMaster: {"digest:master:4oCYjQT5vBn2iz1GwBYjY1pee3k="},
	task.RoleWorker: {"digest:worker:omHNdNC4yTDmMuU4WLRCMsPiS0Y="},
	task.RoleClient: {"digest:client:YFs7tTMPc1GzSLHTC521F8noNdU="},
	task.RoleViewer: {"digest:viewer:7dEkykJaEx72sa+EU9RwlWBJ2QQ="},
}

// connectAs connects with the credentials of a role. Role 0 connects without credentials.
func connectAs(t *testing.T, role task.Role, cfg Config) *Session {
	t.Helper()
	if cfg.Role = role; role != 0 {
		cfg.Auth = func() (string, string) { return "digest", role.String() + ":secret" }
		cfg.Identities = testIdentities
	}
	s, err := Connect(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// aclAt returns the IDs in a znode's ACL, separated by spaces.
func aclAt(t *testing.T, s *Session, path string) string {
	t.Helper()
	acl, err := s.reader.getACL(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, a := range acl {
		ids = append(ids, a.ID)
	}
	return strings.Join(ids, " ")
}

// inMemory starts an in-memory server for use in a synctest bubble.
func inMemory(t *testing.T) Config {
	return Config{Dial: zktest.NewServer(t, zktest.InMemory).Dial, SessionTimeout: 10 * time.Second}
}

// A session restricts the znodes that it creates, even if the queue did not exist when the session
// connected and another session created it later.
func TestConcurrentSetupRestrictsNewZnodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := inMemory(t)
		master, worker := connectAs(t, task.RoleMaster, cfg), connectAs(t, task.RoleWorker, cfg)
		for _, s := range []*Session{master, worker} {
			if err := s.EnsureTree(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := worker.Create(t.Context(), task.WorkersPath+"/w1", nil, Ephemeral); err != nil {
			t.Fatal(err)
		}
		if acl := aclAt(t, connectAs(t, task.RoleServer, cfg), task.WorkersPath+"/w1"); strings.Contains(acl, "anyone") {
			t.Errorf("the ACL is %s", acl)
		}
	})
}

// A hookedConn calls a function before each write.
type hookedConn struct {
	net.Conn
	before func()
}

func (c hookedConn) Write(b []byte) (int, error) {
	c.before()
	return c.Conn.Write(b)
}

// A master creates the queue's znodes and restricts the root while a worker is doing its own setup.
// Each iteration runs the master's setup just before a different request of the worker.
func TestWorkerSetupRacesWithMasterSetup(t *testing.T) {
	for at, reached := int32(1), true; reached; at++ {
		synctest.Test(t, func(t *testing.T) {
			cfg := inMemory(t)
			cfg.Chroot = "/q"
			master, dial := connectAs(t, task.RoleMaster, cfg), cfg.Dial
			var left atomic.Int32 // requests left before the master runs
			cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := dial(ctx, network, addr)
				return hookedConn{nc, func() {
					if left.Add(-1) != 0 {
						return
					}
					if err := master.EnsureTree(t.Context()); err != nil {
						t.Error(err)
					}
				}}, err
			}
			worker := connectAs(t, task.RoleWorker, cfg)
			synctest.Wait()
			left.Store(at)
			if err := worker.EnsureTree(t.Context()); err != nil {
				t.Errorf("before request %d: %v", at, err)
			}
			if reached = left.Swap(0) <= 0; !reached && at < 10 {
				t.Errorf("EnsureTree sent only %d requests, too few for a meaningful test", at-1)
			}
		})
	}
}

func TestNewQueueIsRestrictedFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := inMemory(t)
		cfg.Chroot = "/teams/batch"
		worker := connectAs(t, task.RoleWorker, cfg) // a worker may not create top-level znodes once the root is restricted
		if err := worker.EnsureTree(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, tt := range []struct {
			role task.Role
			path string
			mode Mode
			want string
		}{
			{task.RoleMaster, task.MasterPath, Ephemeral, ""},
			{task.RoleWorker, task.MasterPath, Ephemeral, "this access file has the worker role, but the master role is required"},
			{task.RoleClient, task.PathPrefix, Sequential, ""},
			{task.RoleClient, "/locks/nightly", Persistent, ""},
			{task.RoleViewer, task.PathPrefix, Sequential, "this access file has the viewer role, but the client role is required"},
			{0, task.PathPrefix, Sequential, "an access file with at least the client role is required"},
		} {
			s := connectAs(t, tt.role, cfg)
			_, err := s.Create(t.Context(), tt.path, nil, tt.mode)
			_, multi := s.Multi(t.Context(), CreateOp(tt.path+"2", nil, tt.mode))
			for _, err := range []error{err, multi} {
				if tt.want == "" && err != nil || tt.want != "" && (!errors.Is(err, ErrNoAuth) || !strings.Contains(err.Error(), tt.want)) {
					t.Errorf("%s %v creates %s: %v, want %q", tt.role, tt.mode, tt.path, err, tt.want)
				}
			}
		}
		stranger := connectAs(t, 0, cfg)
		if _, _, err := stranger.Children(t.Context(), task.TasksPath); !errors.Is(err, ErrNoAuth) || !strings.Contains(err.Error(), "at least the viewer role") {
			t.Error("anonymous Children, want ErrNoAuth:", err)
		}
		if got := stranger.GetEach(t.Context(), []string{task.TasksPath, task.KeysPath}); !errors.Is(got[0].Err, ErrNoAuth) {
			t.Error("anonymous GetEach, want ErrNoAuth:", got)
		}
	})
}

// The ACLs of new znodes follow /access as it is created, changed and deleted during the session.
func TestSessionsFollowAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := inMemory(t)
		old := connectAs(t, 0, cfg)
		if err := old.EnsureTree(t.Context()); err != nil {
			t.Fatal(err)
		}
		client, server := connectAs(t, task.RoleClient, cfg), connectAs(t, task.RoleServer, cfg)
		if err := server.EnsureTree(t.Context()); err != nil { // EnsureTree does not restrict a queue that already exists.
			t.Fatal(err)
		}
		const everybody = "anyone"
		for _, step := range []struct {
			data  string // data of /access; "-" deletes it
			child string
			want  string
		}{
			{"-", "/tasks/a", everybody},
			{string(testIdentities.Encode()), "/tasks/b", "five"},
			{"{}", "/tasks/c", "refused"},
			{"of another program", "/tasks/d", everybody},
			{string(testIdentities.Encode()), "/tasks/e", "five"},
			{"-", "/tasks/f", everybody},
		} {
			_ = server.Delete(t.Context(), task.AccessPath, AnyVersion)
			if step.data != "-" {
				_, err := server.tr.lib.Create(task.AccessPath, []byte(step.data), 0, worldACL)
				if err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
			_, err := client.Create(t.Context(), step.child, nil, Persistent)
			if step.want == "refused" {
				if !errors.Is(err, ErrNoAuth) || !strings.Contains(err.Error(), "mw access enforce") {
					t.Errorf("with %s: %v", step.data, err)
				}
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := len(strings.Fields(aclAt(t, server, step.child))); (got == 5) != (step.want == "five") {
				t.Errorf("with /access %s, the ACL of %s has %d entries", step.data, step.child, got)
			}
		}
	})
}

// A later EnsureTree restricts a root that is still open, unless that would lock out other
// programs.
func TestRootIsRestrictedUnlessShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := inMemory(t)
		var log strings.Builder
		cfg.Log = zerolog.New(&log)
		server := connectAs(t, task.RoleServer, cfg)
		if _, err := server.Create(t.Context(), "/kafka", nil, Persistent); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"anyone", "server:"} {
			if err := server.EnsureTree(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := aclAt(t, server, "/"); !strings.Contains(got, want) {
				t.Errorf("root ACL = %q, want %q", got, want)
			}
			_ = server.Delete(t.Context(), "/kafka", AnyVersion)
		}
		if !strings.Contains(log.String(), `"path":"/kafka"`) {
			t.Errorf("log: %s", &log)
		}
	})
}

func TestCredentialsAreResentAfterReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, front := zktest.NewServer(t, zktest.InMemory), zktest.NewListener()
		proxy := zktest.NewMemoryProxy(t, front, server.Listener())
		s := connectAs(t, task.RoleServer, Config{Dial: front.Dial, SessionTimeout: 10 * time.Second})
		if err := s.EnsureTree(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, cut := range []func(){proxy.Cut, func() {
			proxy.SetMode(zktest.DropReplies) // also drops the reply to the auth request
			proxy.Cut()
			time.Sleep(3 * time.Second)
			proxy.SetMode(zktest.Pass)
		}} {
			cut()
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			if _, err := s.Create(ctx, task.PathPrefix, nil, Sequential); err != nil {
				t.Error(err)
			}
			cancel()
		}
	})
}

// A session with an outdated password is anonymous until it gets the new password. The znodes that
// it creates afterwards must be restricted.
func TestLatePasswordStillRestrictsNewZnodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		front := zktest.NewListener()
		proxy := zktest.NewMemoryProxy(t, front, zktest.NewServer(t, zktest.InMemory).Listener())
		cfg := Config{Dial: front.Dial, SessionTimeout: 10 * time.Second}
		server := connectAs(t, task.RoleServer, cfg)
		if err := server.EnsureTree(t.Context()); err != nil {
			t.Fatal(err)
		}
		var password atomic.Value
		password.Store("client:old")
		cfg.Role, cfg.Auth = task.RoleClient, func() (string, string) { return "digest", password.Load().(string) }
		late, err := Connect(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer late.Close()
		if _, err := late.Create(t.Context(), "/tasks/a", nil, Persistent); !errors.Is(err, ErrNoAuth) {
			t.Errorf("with the old password: %v", err)
		}
		password.Store("client:secret")
		proxy.Cut()
		time.Sleep(5 * time.Second)
		if _, err := late.Create(t.Context(), "/tasks/b", nil, Persistent); err != nil {
			t.Fatal(err)
		}
		if acl := aclAt(t, server, "/tasks/b"); strings.Contains(acl, "anyone") {
			t.Errorf("the ACL is %s", acl)
		}
	})
}

// The queue has only the top-level znodes of release 0.1.0, and the session may not add more.
func TestEnsureTreeSkipsForbiddenOptionalRoots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := inMemory(t)
		cfg.Chroot = "/q"
		s := connectAs(t, 0, cfg)
		for _, path := range []string{"/q", "/q" + task.WorkersPath, "/q" + task.TasksPath, "/q" + task.AssignPath} {
			if _, err := s.tr.lib.Create(path, nil, 0, worldACL); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := s.tr.lib.SetACL("/q", zk.WorldACL(zk.PermRead), -1); err != nil {
			t.Fatal(err)
		}
		if err := s.EnsureTree(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
