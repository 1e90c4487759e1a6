package difftest

import (
	"math/rand/v2"

	"github.com/mwqueue/mw/zkserver/wire"
)

// users lists the digest credentials that clients authenticate with.
var users = []string{"alice:a", "bob:b"}

// superUser is the credential that matches reference.SuperDigest.
const superUser = "super:secret"

// A Profile selects the server configuration that a stream targets, which determines its mix of
// requests.
type Profile int

const (
	// Plain is for servers with default settings.
	Plain Profile = iota

	// Guarded is for servers that enforce quotas and use reference.SuperDigest. One request in six
	// concerns a quota, and one auth request in three is for the superuser. Requests are not
	// pipelined, because Apache ZooKeeper's quota check ignores writes that are not committed yet.
	Guarded

	// Member is for comparing an ensemble member with a standalone server. It avoids
	// /zookeeper/config, which differs between them.
	Member

	// Secure is for servers with TLS; see [Server]. Most connections use client certificates, and
	// ACLs refer to their subjects. One request in six concerns the client's identity or
	// permissions. Quotas have no hard limits.
	Secure
)

// A generator produces the steps for one seed. It tracks which znodes probably exist and targets
// those, because a stream that only gets NoNode errors tests little.
type generator struct {
	profile    Profile
	rng        *rand.Rand
	known      []string        // paths that may exist, Root first
	restricted map[string]bool // paths whose ACL may prevent some clients from reading them
	expired    bool
	xid        int32
	steps      []Step
}

// Generate returns a stream of about n requests. The same arguments always produce the same stream.
func Generate(p Profile, seed uint64, n int) Stream {
	g := &generator{profile: p, rng: rand.New(rand.NewPCG(seed, 1)), known: []string{Root}, restricted: map[string]bool{}}
	for i := range clients - 1 {
		g.steps = append(g.steps, Step{Client: i, Do: Connect, Connect: hello, As: g.person()})
	}
	g.start()
	for sent := 0; sent < n; {
		if expiry := seed%expiryEvery == 7; expiry && sent >= n/2 && !g.expired {
			g.expire()
		}
		if g.chance(5) {
			g.steps = append(g.steps, g.connection())
			continue
		}
		s := Step{Client: g.rng.IntN(clients), Do: Send, Requests: g.batch()}
		sent += len(s.Requests)
		g.steps = append(g.steps, s)
	}
	return Stream{Seed: seed, Steps: g.steps}
}

// expiryEvery makes one seed in this many include a session expiry. Expiries are rare because each
// takes seconds.
const expiryEvery = 100

// expire adds steps that let a session with two ephemeral znodes expire. The session's timeout is
// long enough for a busy machine.
func (g *generator) expire() {
	g.expired = true
	short := hello
	short.TimeoutMillis = 3000
	c := g.rng.IntN(clients)
	s := Step{Client: c, Do: Send}
	for _, name := range []string{"/gone", "/b/gone"} {
		r := wire.CreateRequest{Path: Root + name, ACL: openACL, Flags: wire.FlagEphemeralSequential}
		s.Requests = append(s.Requests, g.request(wire.OpCreate, &r))
	}
	g.steps = append(g.steps, Step{Client: c, Do: Connect, Connect: short}, s, Step{Client: c, Do: Expire})
}

var hello = wire.ConnectRequest{TimeoutMillis: 60_000, HasReadOnly: true}

// start adds steps that create the initial znodes.
func (g *generator) start() {
	for _, p := range []string{Root + "/a", Root + "/b", Root + "/a/a"} {
		g.learn(p, openACL)
		r := wire.CreateRequest{Path: p, Data: []byte("first"), ACL: openACL}
		g.steps = append(g.steps, Step{Do: Send, Requests: []Request{g.request(wire.OpCreate, &r)}})
	}
}

// batch returns requests to be pipelined. A request that Apache ZooKeeper answers out of order gets
// its own batch. A request that closes the connection is the last in its batch.
func (g *generator) batch() []Request {
	n := 1
	if g.profile != Guarded && g.chance(40) {
		n += 1 + g.rng.IntN(7)
	}
	var b []Request
	for len(b) < n {
		q := g.next()
		if answeredOutOfOrder(q.Op) {
			if len(b) == 0 {
				return []Request{q}
			}
			continue
		}
		b = append(b, q)
		if q.closesConn() || q.Op == wire.OpSetACL { // see Differences
			break
		}
	}
	return b
}

// connection returns a step that opens or cuts a connection.
func (g *generator) connection() Step {
	s := Step{Client: g.rng.IntN(clients), Do: Connect, Connect: hello}
	s.Of = s.Client
	switch k := g.rng.IntN(100); {
	case k < 25:
	case k < 60:
		s.Attach = KnownSession
	case k < 70:
		s.Attach, s.Of = KnownSession, g.rng.IntN(clients)
	case k < 76:
		s.Attach, s.Of = WrongPassword, g.rng.IntN(clients)
	case k < 80:
		s.Attach = NoSuchSession
	default:
		return Step{Client: s.Client, Do: Drop}
	}
	s.As = g.person()
	if g.chance(40) {
		q := &s.Connect
		q.ProtocolVersion = pick[int32](g, 0, 0, 0, 1, -1, 77)
		q.TimeoutMillis = pick[int32](g, 60_000, 30_000, 599_999, 600_000, 600_001, 2_000_000_000)
		q.LastZxidSeen = pick[int64](g, 0, 0, 0, 1, -1, 1<<40)
		q.HasReadOnly = g.chance(50)
		q.ReadOnly = q.HasReadOnly && g.chance(50)
		if q.HasReadOnly && g.chance(20) {
			s.Junk = []byte("junk")
		}
	}
	return s
}

// request returns a request with the next xid.
func (g *generator) request(op wire.Op, rec wire.Record) Request {
	g.xid++
	q := Request{Xid: g.xid, Op: op, Body: rec.Append(nil)}
	switch {
	case op == wire.OpPing:
		q.Xid = wire.XidPing
	case op == wire.OpAuth:
		q.Xid = wire.XidAuth
	case op == wire.OpSetWatches || op == wire.OpSetWatches2:
		q.Xid = wire.XidSetWatches
	case g.chance(1):
		q.Xid = pick[int32](g, 0, -3, -1<<31, 1<<31-1)
	}
	return q
}

// chance returns true with the given probability in percent.
func (g *generator) chance(percent int) bool { return g.rng.IntN(100) < percent }

func pick[T any](g *generator, of ...T) T { return of[g.rng.IntN(len(of))] }
