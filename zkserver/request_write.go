package zkserver

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/txn"
	"github.com/mwqueue/mw/zkserver/tree"
)

// diskFull is the op that rejects a write for which the log has no space.
var diskFull = &op{read: rejectWrite}

// submit proposes a write to the log, or queues it. The write is proposed immediately if every
// earlier pending request of the connection is a write that has already been proposed. submit
// blocks while the log's backlog is full. It does not retain frame.
func (c *conn) submit(ctx context.Context, xid int32, o *op, kind command.Kind, frame []byte) error {
	frame = txn.Prepare(frame, c.srv.rules)
	cmd := command.Command{Kind: kind, Session: c.session, Attach: c.attach, Rules: c.srv.requestRules(), Identities: c.identities, Frame: frame}
	data := cmd.Append(make([]byte, 0, 32+len(cmd.Identities)+len(frame)))

	c.nextSeq++
	r := request{
		xid:   xid,
		stage: held,
		op:    o,
		seq:   uint64(c.number)<<32 | uint64(c.nextSeq),
		size:  len(data),
		since: c.srv.clock(),
	}
	c.mu.Lock()
	if c.queue.canPropose() {
		r.stage = proposed
	} else {
		r.body = data
	}
	err := c.enqueueLocked(r)
	c.mu.Unlock()

	if err != nil || r.stage == held {
		return err
	}
	// The request was added to the queue above, because it may be applied before c.propose returns.
	return c.propose(ctx, o, ensemble.Proposal{Seq: r.seq, Data: data})
}

// connOf extracts the connection number from a command's sequence number.
func connOf(seq uint64) uint32 { return uint32(seq >> 32) }

// requestRules returns the rules to attach to a new request. It omits a rule until all members
// support it. An in-memory server has no node, and supports every rule.
func (s *Server) requestRules() tree.Rules {
	rules := s.rules
	for _, rule := range [...]tree.Rules{command.OneVoter, tree.SASL} {
		if rules&rule != 0 && s.node != nil && s.node.Version() < command.Needed(rule) {
			rules &^= rule
		}
	}
	return rules
}

// proposeNext proposes the queued write at index queue.next.
func (c *conn) proposeNext(ctx context.Context) error {
	c.mu.Lock()
	r := &c.queue.requests[c.queue.next]
	o, seq, data := r.op, r.seq, r.body
	r.stage, r.body = proposed, nil
	c.queue.next++
	c.queue.proposing = true
	c.mu.Unlock()

	err := c.propose(ctx, o, ensemble.Proposal{Seq: seq, Data: data})

	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.proposing = false
	return err
}

// propose submits a write to the log. The write must be the newest request in the proposed stage.
// If the disk is full, the write gets an error reply after the earlier requests are answered, and
// the connection stays open.
func (c *conn) propose(ctx context.Context, o *op, p ensemble.Proposal) error {
	p.Origin, p.Reserved = c.origin, o.kind == isClose
	c.waiting.Add(1)
	err := c.srv.writes.Enqueue(ctx, p)
	c.waiting.Add(-1)
	switch {
	case errors.Is(err, ensemble.ErrDiskFull):
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.closed {
			c.queue.unpropose(diskFull)
		}
		return nil
	case err != nil:
		return fmt.Errorf("zkserver: propose: %w", err)
	}
	return nil
}
