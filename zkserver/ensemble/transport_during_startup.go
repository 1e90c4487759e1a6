package ensemble

import (
	"context"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// An earlyTransport runs the transport while Open is still loading a large snapshot. The node can
// then reply to bootstrapping servers that an ensemble exists, so that they do not found a second
// ensemble.
type earlyTransport struct {
	cancel context.CancelFunc
	ended  chan error // receives the transport's result; Node.Run reads it, or Node.Close if the node never runs
}

// earlyTransportDelay is how long loading may take before Open starts the transport. It must be
// shorter than membership.GatherTicks, the time that a server waits for its peers before it founds
// an ensemble.
const earlyTransportDelay = time.Second

// openWithEarlyTransport calls openEnsemble. If that call takes longer than earlyTransportDelay, it
// starts the transport in the meantime.
func (n *Node) openWithEarlyTransport() error {
	if n.cfg.Transport == nil {
		err := n.openEnsemble()
		close(n.joined)
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	e := &earlyTransport{cancel: cancel, ended: make(chan error, 1)}
	late := time.AfterFunc(earlyTransportDelay, func() { e.ended <- n.cfg.Transport.Run(ctx, n) })
	err := n.openEnsemble()
	if late.Stop() {
		e.ended <- nil
	} else if err == nil {
		n.early = e
	}
	if err != nil {
		e.stop()
		return err
	}
	close(n.joined)
	if n.early != nil {
		n.peers.set(n.roster.get()) // makes the transport reconnect with the new credentials
	} else {
		cancel()
	}
	return nil
}

// isEarlyHello reports whether frame is a hello that arrived while this node is still loading its
// data. It applies only to a node that already belongs to an ensemble.
func (n *Node) isEarlyHello(frame []byte) bool {
	return n.founded && !n.inEnsemble() && len(frame) == membership.GreetingBytes && frame[0] == membership.FrameHello
}

// runTransport runs the transport until ctx is done. If Open has already started the transport,
// runTransport waits for it.
func (n *Node) runTransport(ctx context.Context) error {
	if n.early == nil {
		return n.cfg.Transport.Run(ctx, n)
	}
	defer context.AfterFunc(ctx, n.early.cancel)()
	return <-n.early.ended
}

// stop stops the transport of a node that will never run.
func (e *earlyTransport) stop() {
	if e != nil {
		e.cancel()
		<-e.ended
	}
}
