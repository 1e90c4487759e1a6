package upgrade_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/sasltest"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// SASL users can log in and write on every member during a rolling upgrade, and their ACLs remain in force.
func TestInteropPreviousReleaseSASL(t *testing.T) {
	previous := previousBinary(t)
	t.Parallel()
	dir := t.TempDir()
	program, jaas := filepath.Join(dir, "mw"), filepath.Join(dir, "jaas.conf")
	check(t, os.WriteFile(jaas, []byte(`Server { DigestLoginModule required user_ann="secret"; };`), 0o600))
	install(t, previous, program)
	flags := []string{"--set", "java.security.auth.login.config=" + jaas}
	c := start(t, clustertest.Config{Binary: program, Dir: dir, Members: 3, ServerFlags: flags})
	install(t, current, program)

	onEveryMember := func(what string, step func(context.Context, *client.Client) bool) {
		t.Helper()
		for _, m := range c.Members() {
			await(t, fmt.Sprintf("%s on %s", what, m.Name), func() bool { // an election can interrupt any step
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				zk, err := client.Dial(ctx, client.Config{Servers: []string{m.Addr}})
				if err != nil {
					return false
				}
				defer zk.Close()
				return zk.Sync(ctx, "/") == nil && step(ctx, zk)
			})
		}
	}
	acl := []wire.ACL{{Perms: wire.PermAll, Scheme: "sasl", ID: "ann"}}
	writeAsSASLUser := func(ctx context.Context, zk *client.Client) bool {
		// The last write fails unless the login and one member's create have succeeded.
		sasltest.Login(func(op wire.Op, request, reply wire.Record) wire.Code {
			h, _ := zk.Do(ctx, op, request, reply)
			return h.Err
		}, "ann", "secret")
		zk.Create(ctx, "/ann", nil, 0, acl)
		_, err := zk.Set(ctx, "/ann", nil, -1)
		return err == nil
	}
	onEveryMember("a write by a SASL user", writeAsSASLUser)
	for _, m := range c.Members() {
		stop(t, m)
		check(t, m.Start())
		onEveryMember("a rejected anonymous write", func(ctx context.Context, zk *client.Client) bool {
			_, err := zk.Set(ctx, "/ann", nil, -1)
			return client.CodeOf(err) == wire.NoAuth
		})
		onEveryMember("a write by a SASL user", writeAsSASLUser)
	}
}
