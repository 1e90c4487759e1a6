package zkserver

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/security/sasl"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// SASL configures authentication with SASL DIGEST-MD5, which gives a connection the identity
// {sasl, user}. It takes effect once it is set on the leader and all members support version 3 of
// the log format. Releases before 1.2.0 cannot read that format.
type SASL struct {
	// Passwords holds the password of each user. If it is empty, SASL is off.
	Passwords map[string]string

	// SuperUsers lists the users that bypass all ACLs.
	SuperUsers []string

	// AllowFailed keeps a connection open after its authentication has failed. It has no effect if
	// Config.EnforceAuth lists "sasl".
	AllowFailed bool
}

var errSASLNotReady = errors.New("zkserver: SASL starts when it is configured on the leader " +
	"and all members are running version 1.2.0 or later")

// sasl answers one step of a SASL exchange, like Apache ZooKeeper's ZooKeeperServer.processSasl. A
// server without SASL replies with a null token.
func (c *conn) sasl(ctx context.Context, xid int32, o *op, body []byte) (more bool, err error) {
	var q wire.SASLRequest
	d := wire.NewDecoder(body)
	if q.Decode(&d); d.Err() != nil || q.Token == nil {
		return false, c.serve(xid, badAuth, nil)
	}
	var reply wire.SASLResponse
	if c.srv.rules&tree.SASL == 0 {
		return true, c.serve(xid, o, reply.Append(nil))
	}
	if err := c.awaitSASLFormat(ctx); err != nil {
		return false, err
	}
	if reply.Token, err = c.stepSASL(q.Token); err != nil {
		c.srv.stats.AuthFailed.Add(1)
		c.log.Warn().Str("scheme", schemeSASL).Err(err).Msg("authentication refused")
		switch {
		case slices.Contains(c.srv.cfg.EnforceAuth, schemeSASL):
			return false, c.serve(xid, saslFailed(wire.SessionClosedRequireSASLAuth), nil)
		case !c.srv.cfg.SASL.AllowFailed:
			return false, c.serve(xid, saslFailed(wire.AuthFailed), nil)
		}
	}
	return true, c.serve(xid, o, reply.Append(nil))
}

// awaitSASLFormat waits until the log may contain sasl identities. An older member would ignore
// them in a write, and diverge. The wait covers the moments after a new ensemble's first election.
func (c *conn) awaitSASLFormat(ctx context.Context) error {
	deadline := time.Now().Add(handshakeTimeout)
	for c.srv.requestRules()&tree.SASL == 0 && !c.readOnly.Load() {
		if ctx.Err() != nil || c.draining.Load() || time.Now().After(deadline) {
			c.log.Warn().Str("scheme", schemeSASL).Err(errSASLNotReady).Msg("authentication refused")
			return errSASLNotReady
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil
}

// stepSASL returns the reply to a token. After the last step, it adds the user's identities.
func (c *conn) stepSASL(token []byte) ([]byte, error) {
	cfg := c.srv.cfg.SASL
	if c.saslExchange == nil {
		// ZooKeeper's clients expect this service and realm.
		c.saslExchange = &sasl.DigestExchange{Service: "zookeeper", Realm: "zk-sasl-md5", Nonce: rand.Text(), Passwords: cfg.Passwords}
	}
	reply, user, err := c.saslExchange.Step(token)
	if user == "" {
		return reply, err
	}
	added := c.addIdentity(tree.ID{Scheme: schemeSASL, ID: user})
	if added && slices.Contains(cfg.SuperUsers, user) {
		added = c.addIdentity(tree.ID{Scheme: schemeSuper})
	}
	if !added {
		return nil, errors.New("the user name is too long, or the connection has too many identities")
	}
	return reply, nil
}

// sendSASLToken sends the reply that [conn.sasl] has passed in place of the request's body.
func sendSASLToken(_ *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return append(b, d.Rest()...), wire.OK
}

// saslFailed returns an op that replies with an error code and a null token.
func saslFailed(code wire.Code) *op {
	return &op{zxid: zeroZxid, bodyOnError: true, read: func(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
		return new(wire.SASLResponse).Append(b), code
	}}
}
