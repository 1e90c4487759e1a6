package enroll

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/rs/zerolog"
)

// A breakingConn decrements a counter on each read, and fails the read that reaches 0.
type breakingConn struct {
	net.Conn
	reads *atomic.Int32
}

func (c breakingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.reads.Add(-1) == 0 {
		return 0, net.ErrClosed
	}
	return n, err
}

func TestRemoveSurvivesTheLossOfAnyReply(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	must(0, f.SetAccounts(ctx, inventory.AccountSettings{Mode: inventory.AccountsIsolated}))
	for lost := int32(1); ; lost++ {
		must(f.send(f.token(Server), request("h2", Server)))
		login := must(f.Login(ctx, "h2", ""))

		var reads atomic.Int32
		cfg := f.cfg
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := f.cfg.Dial(ctx, network, addr)
			return breakingConn{conn, &reads}, err
		}
		r := Open(cfg, zerolog.Nop())
		must(0, r.Connect(ctx))
		reads.Store(lost)
		if err := r.Remove(ctx, "h2"); err != nil {
			t.Errorf("without reply %d: %v", lost, err)
		}
		isPastLastReply := reads.Swap(0) > 0
		r.Close()

		_, err := auth.NewVerifier(f.sessions).Verify(ctx, login)
		if hosts := must(f.Hosts(ctx)); len(hosts) != 1 || !errors.Is(err, auth.ErrUnauthenticated) {
			t.Errorf("without reply %d: %d hosts remain, and the login gets the error %v", lost, len(hosts), err)
		}
		if isPastLastReply {
			return
		}
	}
}

func TestRemoveWaitsOnceForAMembershipChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, zk := t.Context(), zktest.NewEnsemble(t, 2, zktest.InMemory).Leader()
		r := Open(coordinator.Config{Servers: []string{zk.Addr()}, Dial: zk.Dial}, zerolog.Nop())
		defer r.Close()
		must(r.Bootstrap(ctx, Grant{Cluster: must(NewCluster("h1", "h1.test", time.Hour)), IsOnlyVoter: true}, "first"))
		token, q := must(r.CreateToken(ctx, Server, 0)), request("h2", Server)
		q.TokenID, q.TokenSecret = token.ID, token.Secret
		must(r.join(ctx, q))

		// Only the membership change needs a new connection.
		r.cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, context.DeadlineExceeded }
		start := time.Now()
		err := r.Remove(ctx, "h2")
		if took := time.Since(start).Round(time.Minute); !errors.Is(err, coordinator.ErrUnknownOutcome) || took != changeTimeout {
			t.Errorf("got %v after %s, want an unknown outcome after %s", err, took, changeTimeout)
		}
	})
}

func TestNewServerReceivesTheFirstWorkerToken(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	f.token(Worker)
	must(f.CreateFirstWorkerToken(ctx, -time.Second))
	server := f.token(Server)
	if g := must(f.send(server, request("h2", Server))); g.WorkerToken != "" {
		t.Errorf("the server has received an expired token, or a token that init has not printed: %s", g.WorkerToken)
	}
	want := must(f.CreateFirstWorkerToken(ctx, time.Hour))
	want.Servers = []string{"h1.test", "h2.test", "h3.test"}
	if g := must(f.send(server, request("h3", Server))); g.WorkerToken != want.String() {
		t.Errorf("got the token %q, want %q", g.WorkerToken, want)
	}
	if g := must(f.send(f.token(Worker), request("w1", Worker))); g.WorkerToken != "" {
		t.Errorf("a worker has received the token %s", g.WorkerToken)
	}
}

func TestRemovedServersAreNamedUntilTheyJoinAgain(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	token := f.token(Server)
	expect := func(want ...string) Cluster {
		t.Helper()
		c := must(f.load(ctx)).Cluster
		if !slices.Equal(c.Removed, want) {
			t.Errorf("the removed servers are %v, want %v", c.Removed, want)
		}
		return c
	}
	for _, name := range []string{"h2", "h3"} {
		must(f.send(token, request(name, Server)))
	}
	must(0, f.Remove(ctx, "h2"))
	restored := must(expect("h2").WithOnlyServer("h1", "h1.test"))
	must(f.Bootstrap(ctx, Grant{Cluster: restored, IsOnlyVoter: true}, "first"))
	expect("h2", "h3")
	must(f.send(token, request("h2", Server)))
	expect("h3")
}
