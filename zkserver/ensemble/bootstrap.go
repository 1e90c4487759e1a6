package ensemble

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble/membership"
)

// helloEvery is the time between two hellos of a member without an ensemble.
const helloEvery = 100 * time.Millisecond

var errNotFormed = errors.New("ensemble: this member has not found the others yet")

// bootstrap finds the ensemble of a new member, or founds it, and then opens raft.
func (n *Node) bootstrap(ctx context.Context) error {
	b := membership.NewBootstrap(n.id, n.cfg.Members, n.cfg.Join, n.cfg.Log)
	n.cfg.Log.Info().Int("member", n.cfg.Number).Int("members", len(n.cfg.Members)).Int("founder", b.Founder).Msg("looking for the other members")
	if b.HasData {
		n.cfg.Log.Warn().Int("member", n.cfg.Number).Msg("this member has data that the others may not have: it serves nobody until a majority is up, and new")
	}
	t := time.NewTicker(helloEvery)
	defer t.Stop()
	n.sendHello(b)
	for !b.Joined {
		if b.Err != nil {
			return b.Err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.net.wake:
		case <-t.C:
			b.Tick()
			n.sendHello(b) // not for each hello received, or two members would keep each other busy
		}
		for _, r := range n.net.take(nil) {
			n.receiveGreeting(b, r)
		}
	}
	return n.join(b.ID)
}

// sendHello says hello to the servers on the list, and to those that have connected by
// themselves: an ensemble may have members that the list does not name.
func (n *Node) sendHello(b *membership.Bootstrap) {
	for _, number := range n.peers.unconfirmedNumbers() {
		n.cfg.Transport.SendFrame(number, b.Hello())
	}
	for _, m := range b.Members {
		if m.Number != n.cfg.Number {
			n.cfg.Transport.SendFrame(m.Number, b.Hello())
		}
	}
}

// join makes the node a member of the ensemble that it has found.
func (n *Node) join(id membership.Identity) error {
	if err := n.wal.SetIdentity(id.Encode()); err != nil {
		return err
	}
	n.id = id
	if err := n.openEnsemble(); err != nil {
		return err
	}
	close(n.joined)
	n.peers.set(n.roster.get()) // the transport connects anew, with other credentials
	return nil
}

// inEnsemble reports whether the node belongs to an ensemble, or is a standalone server.
func (n *Node) inEnsemble() bool {
	select {
	case <-n.joined:
		return true
	default:
		return false
	}
}

func (n *Node) receiveGreeting(b *membership.Bootstrap, r received) {
	if r.foreign {
		b.MeetOther(r.from)
		return
	}
	b.Receive(r.from, r.frame)
}

// isForeign reports whether a server on the list belongs to another ensemble. For a member
// that was standalone, and still asks the others, every ensemble is another one.
func (n *Node) isForeign(c Credentials) bool {
	if c.Cluster == 0 || c.Number == n.cfg.Number || !n.cfg.has(c.Number) {
		return false
	}
	return n.inEnsemble() && c.Cluster != n.id.Cluster || !n.inEnsemble() && n.asksFirst
}

// meetForeign takes the news that a server on the list belongs to another ensemble. If this
// member is the only voter of its own, the two may be serving the same clients: it ends.
func (l *loop) meetForeign(from int) {
	if l.single && l.failed == nil {
		l.failed = membership.SecondEnsemble(l.peers.number, from)
	}
}
