package daemoncmd

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/servercmd"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/rs/zerolog"
)

// Closing a session times out after one second. The connectivity check must still succeed.
func TestSlowSessionCloseIsNotAnError(t *testing.T) {
	t.Parallel()
	proxy := zktest.NewProxy(t, zktest.NewServer(t).Addr())
	proxy.SetDelay(600*time.Millisecond, 600*time.Millisecond)
	cfg := coordinator.Config{Servers: []string{proxy.Addr()}, SessionTimeout: 40 * time.Second}
	if err := withSession(t.Context(), cfg, func(*coordinator.Session) error { return nil }); err != nil {
		t.Error(err)
	}
}

// remoteConn is a loopback connection that reports a remote peer address.
type remoteConn struct{ net.Conn }

func (remoteConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 2181}
}

// This test cannot run in parallel, because urfave/cli modifies package variables.
func TestWarnsAboutUnsecuredQueue(t *testing.T) {
	for _, tt := range []struct {
		name  string
		far   bool
		acl   string // the ACL of /tasks, or "" if /tasks does not exist
		role  task.Role
		warns int
	}{
		{name: "other machine, no tasks yet", far: true, warns: 1},
		{name: "other machine, open to all", far: true, acl: "world:anyone:cdrwa", warns: 1},
		{name: "other machine, world-readable", far: true, acl: "world:anyone:r,ip:127.0.0.1:cdrwa"},
		{name: "loopback"},
		{name: "loopback, open to all", acl: "world:anyone:cdrwa"},
		{name: "with an access file, open to all", role: task.RoleWorker, acl: "world:anyone:cdrwa", warns: 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			server := zktest.NewServer(t).Addr()
			if tt.acl != "" {
				app := cmdline.NewApp(cmdline.Program{Version: func() string { return "test" }}, servercmd.ZkCommand())
				app.Writer = io.Discard
				if err := app.Run([]string{"mw", "zk", "--servers", server, "create", task.TasksPath, "", tt.acl}); err != nil {
					t.Fatal(err)
				}
			}
			cfg := coordinator.Config{Servers: []string{server}, SessionTimeout: 20 * time.Second}
			cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := new(net.Dialer).DialContext(ctx, network, addr)
				if err == nil && tt.far {
					nc = remoteConn{nc}
				}
				return nc, err
			}
			var log strings.Builder
			err := withSession(t.Context(), cfg, func(s *coordinator.Session) error {
				warnIfOpen(t.Context(), s, tt.role, false, zerolog.New(&log))
				return nil
			})
			if n := strings.Count(log.String(), "can run commands on every worker"); err != nil || n != tt.warns {
				t.Errorf("%v, %d warnings, want %d:\n%s", err, n, tt.warns, &log)
			}
		})
	}
}
