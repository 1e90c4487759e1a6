package zkserver

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/sasltest"
	"github.com/mwqueue/mw/zkserver/wire"
)

func withSASL(cfg *Config) { cfg.SASL.Passwords = map[string]string{"ann": "secret"} }

var createForAnn = &wire.CreateRequest{Path: "/ann", ACL: []wire.ACL{{Perms: wire.PermAll, Scheme: "sasl", ID: "ann"}}}

// login authenticates as ann. It suspends the check for increasing zxids, because SASL replies have
// the zxid 0.
func (g *clusterClient) login(password string) wire.Code {
	defer func(zxid int64) { g.lastSeen = zxid }(g.lastSeen)
	g.lastSeen = 0
	return sasltest.Login(g.do, "ann", password)
}

func wantCode(t *testing.T, what string, got, want wire.Code) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func TestSASLIdentityBelongsToTheConnection(t *testing.T) {
	withCluster(t, withSASL, func(r *testCluster) {
		c := r.connect(1, time.Minute)
		wantCode(r.T, "login to a new ensemble", c.login("secret"), wire.OK)
		wantCode(r.T, "create", c.do(wire.OpCreate, createForAnn, nil), wire.OK)
		c.move(2)
		wantCode(r.T, "write after a reconnect", c.do(wire.OpSetData, &wire.SetDataRequest{Path: "/ann"}, nil), wire.NoAuth)
		wantCode(r.T, "wrong password", c.login("wrong"), wire.AuthFailed)
		if n := r.servers[2].stats.AuthFailed.Load(); n != 1 {
			r.Errorf("auth_failed_count = %d, want 1", n)
		}
		c.move(3)
		wantCode(r.T, "second login", c.login("secret"), wire.OK)
		c.set("/ann", "x")
	})
}

func TestSASLWaitsUntilAllMembersSupportIt(t *testing.T) {
	versions := map[int]uint8{3: 2}
	withCluster(t, func(cfg *Config) { withSASL(cfg); cfg.version = versions[cfg.Ensemble.Number] }, func(r *testCluster) {
		c := r.connect(1, time.Minute)
		c.send(1, wire.OpSASL, &wire.SASLRequest{Token: []byte{}})
		if h, err := c.next(nil); err == nil {
			r.Fatalf("login with an older member: %+v, want a closed connection", h)
		}
		c.move(1)
		wantCode(r.T, "create with an older member", c.do(wire.OpCreate, createForAnn, nil), wire.InvalidACL)

		clear(versions)
		r.stop(3)
		r.start(3)
		r.settle()
		c.move(3)
		wantCode(r.T, "login after the upgrade", c.login("secret"), wire.OK)
		wantCode(r.T, "create after the upgrade", c.do(wire.OpCreate, createForAnn, nil), wire.OK)
	})
}
