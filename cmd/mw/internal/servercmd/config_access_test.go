package servercmd

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/rs/zerolog"
)

// accessFileOf issues an access file from a new authority and points MW_ACCESS at it.
func accessFileOf(t *testing.T, servers string, q access.Request) string {
	t.Helper()
	authority, err := access.New(servers, access.X509)
	if err != nil {
		t.Fatal(err)
	}
	return issueFile(t, authority, q)
}

func issueFile(t *testing.T, authority *access.Authority, q access.Request) string {
	t.Helper()
	if q.Until.IsZero() {
		q.Until = time.Now().Add(time.Hour)
	}
	text, err := authority.Issue(q)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), q.Name+".access")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MW_ACCESS", path)
	return path
}

// describeServer summarizes a configuration's addresses and certificates on one line. The access
// file's path is replaced by FILE.
func describeServer(cfg zkserver.Config, file string) string {
	var parts []string
	add := func(format string, args ...any) { parts = append(parts, fmt.Sprintf(format, args...)) }
	switch {
	case cfg.TLS.Unify:
		add("either at %s", cfg.Listen)
	case !cfg.TLS.Only:
		add("plain at %s", cfg.Listen)
	}
	if cfg.TLS.Listen != "" {
		add("TLS at %s", cfg.TLS.Listen)
	}
	if cfg.TLS.Cert != "" {
		add("by %s and %s", cfg.TLS.Cert, cfg.TLS.CA)
	}
	if e := cfg.Ensemble; len(e.Members) > 0 {
		add("member %d at %s of", e.Number, e.Listen)
		for _, m := range e.Members {
			add("%d=%s", m.Number, m.Address)
		}
		add("by %s and %s", e.TLS.Cert, e.TLS.CA)
		if e.TLS.TakePlain && e.TLS.DialPlain {
			add("or plain")
		}
	}
	return strings.ReplaceAll(strings.Join(parts, " "), file, "FILE")
}

func TestAccessFileConfiguresServer(t *testing.T) {
	const three = "zk1:2181,zk2:2181,zk3:2181/mw"
	const members = "of 1=zk1:2888 2=zk2:2888 3=zk3:2888 by FILE and FILE"
	tests := []struct {
		name, servers, host string
		args                []string
		want                string
	}{
		{"one of three", three, "zk2", nil, "TLS at :2181 by FILE and FILE member 2 at :2888 " + members},
		{"by its address", "10.0.0.1,10.0.0.2:2200", "10.0.0.2", nil, "TLS at :2200 by FILE and FILE member 2 at :2907 of 1=10.0.0.1:2888 2=10.0.0.2:2907 by FILE and FILE"},
		{"by another name of it", three, "beta --host zk2", nil, "TLS at :2181 by FILE and FILE member 2 at :2888 " + members},
		{"alone", "zk1:2300", "zk1", nil, "TLS at :2300 by FILE and FILE"},
		{"no list", "", "zk1", nil, "TLS at :2181 by FILE and FILE"},
		{"on one machine", "127.0.0.1:2181,127.0.0.1:2182", "127.0.0.1", []string{"--id", "2"}, "TLS at 127.0.0.1:2182 by FILE and FILE member 2 at 127.0.0.1:2889 of 1=127.0.0.1:2888 2=127.0.0.1:2889 by FILE and FILE"},
		{"migrating to TLS", three, "zk2", []string{"--insecure"}, "either at :2181 by FILE and FILE member 2 at :2888 " + members + " or plain"},
		{"another address", three, "zk2", []string{"--listen", "10.0.0.2:2181"}, "TLS at 10.0.0.2:2181 by FILE and FILE member 2 at :2888 " + members},
		{"another address for TLS", three, "zk2", []string{"--tls-listen", ":2281"}, "TLS at :2281 by FILE and FILE member 2 at :2888 " + members},
		{"plain clients of this machine", three, "zk2", []string{"--tls-listen", ":2281", "--listen", "127.0.0.1:2181"}, "plain at 127.0.0.1:2181 TLS at :2281 by FILE and FILE member 2 at :2888 " + members},
		{"other certificates", three, "zk2", []string{"--tls-cert", "s.pem", "--tls-ca", "ca.pem", "--peer-cert", "p.pem", "--peer-ca", "pca.pem"}, "TLS at :2181 by s.pem and ca.pem member 2 at :2888 of 1=zk1:2888 2=zk2:2888 3=zk3:2888 by p.pem and pca.pem"},
		{"other members", three, "zk9", []string{"--id", "4", "--member", "3=zk3:1,4=zk9:2"}, "TLS at :2181 by FILE and FILE member 4 at zk9:2 of 3=zk3:1 4=zk9:2 by FILE and FILE"},
		{"another address for members", three, "zk2", []string{"--peer-listen", "10.0.0.2:1"}, "TLS at :2181 by FILE and FILE member 2 at 10.0.0.2:1 " + members},
		{"no file", three, "zk2", []string{"--access", "none"}, "plain at 127.0.0.1:2181"},
	}
	for _, tt := range tests {
		name, host, _ := strings.Cut(tt.host, " --host ")
		q := access.Request{Role: task.RoleServer, Name: name}
		if host != "" {
			q.Hosts = []string{host}
		}
		file := accessFileOf(t, tt.servers, q)
		cfg, err := configure(t, append(tt.args, "--data", t.TempDir())...)
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
		} else if got := describeServer(cfg, file); got != tt.want {
			t.Errorf("%s:\n %s, want\n %s", tt.name, got, tt.want)
		}
	}
}

// Removing a server must not renumber the other members, because each data directory belongs to a
// member ID.
func TestMembersKeepTheirNumbersWhenTheListChanges(t *testing.T) {
	authority, err := access.New("zk1:2181,zk2:2181,zk3:2181", access.X509)
	if err != nil {
		t.Fatal(err)
	}
	issueFile(t, authority, access.Request{Role: task.RoleServer, Name: "zk3"})
	authority.Servers = "zk1:2181,zk3:2181,zk4:2181"
	file := issueFile(t, authority, access.Request{Role: task.RoleServer, Name: "zk3"})
	cfg, err := configure(t, "--data", t.TempDir())
	if got, want := describeServer(cfg, file), "TLS at :2181 by FILE and FILE member 3 at :2888 of 1=zk1:2888 3=zk3:2888 4=zk4:2888 by FILE and FILE"; err != nil || got != want {
		t.Errorf("%s, %v; want %s", got, err, want)
	}
}

func TestUnusableAccessFileIsRejected(t *testing.T) {
	const three = "zk1:2181,zk2:2181,zk3:2181"
	tests := []struct {
		want    string
		servers string
		q       access.Request
		args    []string
	}{
		{"zk9.access was issued for zk9, which is not one of its servers: zk1:2181,", three, access.Request{Role: task.RoleServer, Name: "zk9"}, nil},
		{"lists 2 servers on 127.0.0.1; select this one with --id N: 1=127.0.0.1:1, 2=127.0.0.1:2", "127.0.0.1:1,127.0.0.1:2", access.Request{Role: task.RoleServer, Name: "127.0.0.1"}, nil},
		{"--id is 4, but", three, access.Request{Role: task.RoleServer, Name: "zk1"}, []string{"--id", "4"}},
		{"this file has expired", three, access.Request{Role: task.RoleServer, Name: "zk1", Until: time.Now().Add(-time.Hour)}, nil},
		{"--listen: \"x\" is not an address", three, access.Request{Role: task.RoleServer, Name: "zk1"}, []string{"--listen", "x"}},
		{"is reachable from other machines", three, access.Request{Role: task.RoleServer, Name: "zk1"}, []string{"--set", "clientPort=2181", "--metrics", ":7000"}},
		{"the port must be at most", "zk1:65000,zk2:65000", access.Request{Role: task.RoleServer, Name: "zk1"}, nil},
	}
	for _, tt := range tests {
		accessFileOf(t, tt.servers, tt.q)
		if _, err := configure(t, append(tt.args, "--data", t.TempDir())...); err == nil || !strings.Contains(err.Error(), tt.want) || cmdline.ExitCode(err) != cmdline.ExitUsage {
			t.Errorf("%v, exit code %d; want %q", err, cmdline.ExitCode(err), tt.want)
		}
	}
}

// A worker's access file must not let its holder run a server that clients trust.
func TestAccessFileOfOtherRoleIsIgnored(t *testing.T) {
	file := accessFileOf(t, "zk1:2181,w1:2181", access.Request{Role: task.RoleWorker, Name: "w1"})
	cfg, err := configure(t, "--data", t.TempDir())
	if got := describeServer(cfg, file); err != nil || got != "plain at 127.0.0.1:2181" {
		t.Errorf("with a worker's file: %s, %v", got, err)
	}
	if _, err := configure(t, "--access", file, "--data", t.TempDir()); err == nil || !strings.Contains(err.Error(), "has the role worker") {
		t.Errorf("with a worker's file that is named: %v", err)
	}
}

// An accessEnsemble is an in-memory ensemble of three members that are configured only by their
// access files. It runs in a synctest bubble.
type accessEnsemble struct {
	*testing.T
	*zktest.Ensemble
	authority *access.Authority
	dir       string
	listeners []*zktest.Listener // the client listeners
	logs      [3]bytes.Buffer
}

// newAccessEnsemble starts the members, each with its own access file. The optional files parameter
// maps a member's name to a different access file, which that member uses for its peer connections.
func newAccessEnsemble(t *testing.T, files map[string]string) *accessEnsemble {
	authority, err := access.New("zk1,zk2,zk3", access.X509)
	if err != nil {
		t.Fatal(err)
	}
	f := &accessEnsemble{T: t, authority: authority, dir: t.TempDir()}
	f.issue()
	f.Ensemble = zktest.NewEnsemble(t, 3, zktest.InMemory, func(cfg *zkserver.Config) {
		i := len(f.listeners)
		name := fmt.Sprintf("zk%d", i+1)
		t.Setenv("MW_ACCESS", f.path(name))
		got, err := configure(t, "--data", f.dir)
		if err != nil {
			t.Fatal(err)
		}
		f.listeners = append(f.listeners, zktest.NewListener())
		got.TLS.Listen, got.TLS.Listener = "", f.listeners[i]
		cfg.TLS, cfg.Ensemble.TLS = got.TLS, got.Ensemble.TLS
		if other := files[name]; other != "" {
			cfg.Ensemble.TLS.Cert, cfg.Ensemble.TLS.Key = f.path(other), f.path(other)
		}
		cfg.X509, cfg.SuperX509, cfg.ReconfigEnabled = got.X509, got.SuperX509, got.ReconfigEnabled
		cfg.Log = zerolog.New(zerolog.SyncWriter(&f.logs[i]))
	})
	return f
}

func (f *accessEnsemble) path(name string) string { return filepath.Join(f.dir, name) }

// issue writes new access files for all servers and clients.
func (f *accessEnsemble) issue() {
	f.Helper()
	for name, role := range map[string]task.Role{"zk1": task.RoleServer, "zk2": task.RoleServer, "zk3": task.RoleServer, "w1": task.RoleWorker, "ann": task.RoleClient} {
		text, err := f.authority.Issue(access.Request{Role: role, Name: name, Until: time.Now().AddDate(10, 0, 0)})
		if err == nil {
			err = os.WriteFile(f.path(name), text, 0o600)
		}
		if err != nil {
			f.Fatal(err)
		}
	}
}

// dial opens a TLS connection to a member with the named access file.
func (f *accessEnsemble) dial(ctx context.Context, member int, file string) (net.Conn, error) {
	own, err := access.Read(f.path(file))
	if err != nil {
		return nil, err
	}
	nc, err := f.listeners[member-1].Dial(ctx, "tcp", "")
	if err != nil {
		return nil, err
	}
	return tls.Client(nc, own.TLS()), nil
}

// connect opens a session on member 1.
func (f *accessEnsemble) connect(file string) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(f.Context(), 20*time.Second)
	defer cancel()
	return client.Dial(ctx, client.Config{Servers: []string{"zk1:2181"}, SessionTimeout: 10 * time.Second, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return f.dial(ctx, 1, file)
	}})
}

// session is like connect, but fails the test on error and closes the session when the test ends.
func (f *accessEnsemble) session(file string) *client.Client {
	f.Helper()
	c, err := f.connect(file)
	if err != nil {
		f.Fatalf("%s: %v", file, err)
	}
	f.Cleanup(func() { c.Close() })
	return c
}

func TestEnsembleFromAccessFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newAccessEnsemble(t, nil)
		f.Leader()
		ann, zk2 := f.session("ann"), f.session("zk2")
		if _, err := ann.Create(t.Context(), "/a", nil, wire.FlagPersistent, client.OpenACL); err != nil {
			t.Fatal(err)
		}
		q := wire.ReconfigRequest{LeavingServers: []byte("3"), CurConfigID: -1}
		if _, _, err := ann.Reconfig(t.Context(), q); client.CodeOf(err) != wire.NoAuth {
			t.Errorf("a client removes a member: %v", err)
		}
		if list, _, err := zk2.Reconfig(t.Context(), q); err != nil || strings.Contains(string(list), "server.3") {
			t.Errorf("a server removes a member: %v, members are\n%s", err, list)
		}
	})
}

func TestKeyRotationWhileServersRun(t *testing.T) {
	if testing.Short() {
		t.Skip("six restarts take long under the race detector")
	}
	synctest.Test(t, func(t *testing.T) {
		f := newAccessEnsemble(t, nil)
		f.Leader()
		ann := f.session("ann")
		old, err := os.ReadFile(f.path("ann"))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(f.path("old"), old, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			change func() error
			old    bool // whether files from before the rotation are still accepted
		}{{f.authority.Rotate, true}, {f.authority.Finish, false}} {
			if err := step.change(); err != nil {
				t.Fatal(err)
			}
			f.issue()
			time.Sleep(2 * time.Second)
			if err := ann.Sync(t.Context(), "/"); err != nil {
				t.Errorf("the connection from before: %v", err)
			}
			f.session("ann")
			if c, err := f.connect("old"); (err == nil) != step.old {
				t.Errorf("with the file from before: %v, want success %v", err, step.old)
			} else if err == nil {
				c.Close()
			}
			for i, s := range f.Servers() { // force new connections between the members
				s.Stop()
				f.listeners[i].Reopen()
				s.Restart()
				f.Leader()
			}
		}
	})
}

// A worker's access file cannot be used to impersonate a server, either to clients or to other
// members.
func TestWorkerFileCannotImpersonateServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newAccessEnsemble(t, map[string]string{"zk3": "w1"})
		f.session("ann") // the other two members form a quorum
		synctest.Wait()
		for i := range 2 {
			if log := f.logs[i].String(); !strings.Contains(log, "member 3: its certificate (CN=mw-worker) is invalid") {
				t.Errorf("member %d did not log the rejected certificate:\n%s", i+1, log)
			}
		}
		l := zktest.NewListener()
		w1 := f.path("w1")
		zktest.NewServer(t, zktest.InMemory, func(cfg *zkserver.Config) {
			cfg.TLS = zkserver.TLS{Listener: l, Only: true, Cert: w1, Key: w1, CA: w1, ClientAuth: tls.RequireAndVerifyClientCert}
		})
		f.listeners[0] = l
		nc, err := f.dial(t.Context(), 1, "ann")
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		if err := nc.(*tls.Conn).Handshake(); err == nil {
			t.Error("a client trusts a server with a worker's file")
		}
	})
}
