package zkserver

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/serverlist"
	"github.com/mwqueue/mw/zkserver/internal/txn"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A reconfig request completes in two steps, because a membership change takes time. First,
// applying the request validates it and starts the change. The checks run in the same order as in
// Apache ZooKeeper's PrepRequestProcessor. Second, a later batch carries the outcome, updates
// /zookeeper/config, and answers the request with that batch's zxid. Between the two steps, the
// requesting connection proposes no other write.

// A pendingReconfig is a reconfig in progress that was requested by a client of this member.
type pendingReconfig struct {
	conn *conn // nil if no reconfig is in progress
	seq  uint64
	id   uint64 // the ID that the ensemble assigned to the change
}

// applyReconfig validates and starts a reconfig. It returns true if the reconfig failed, in which
// case the caller replies immediately.
func (r *replica) applyReconfig(a *appliedWrite, cmd *command.Command, from *conn, seq uint64) (done bool) {
	var q wire.ReconfigRequest
	q.Decode(&a.body)
	list, changing := r.batch.Membership()
	switch {
	case a.body.Err() != nil:
		a.code = wire.MarshallingError
	case cmd.Rules&command.ReconfigEnabled == 0:
		a.code = wire.ReconfigDisabled
	case list == nil:
		a.code = wire.Unimplemented
	case changing:
		a.code = wire.ReconfigInProgress
	case q.CurConfigID != -1 && q.CurConfigID != serverlist.Version(r.tree.Config()):
		a.code = wire.BadVersion
	default:
		var id uint64
		if id, a.code = r.startReconfig(cmd, q, list); a.code == wire.OK && from != nil {
			r.reconfig = pendingReconfig{conn: from, seq: seq, id: id}
		}
	}
	return a.code != wire.OK
}

// startReconfig starts the membership change and returns its ID.
func (r *replica) startReconfig(cmd *command.Command, q wire.ReconfigRequest, list []ensemble.Member) (id uint64, code wire.Code) {
	minVoters := 2
	if cmd.Rules&command.OneVoter != 0 {
		minVoters = 1
	}
	wanted, err := serverlist.Reconfigure(list, q, minVoters)
	switch {
	case errors.Is(err, serverlist.ErrNotNumber):
		return 0, wire.MarshallingError // matches Apache ZooKeeper, whose parser fails on this input
	case err != nil:
		return 0, wire.BadArguments
	}
	if err := r.tree.MayConfigure(r.decodeIdentities(cmd.Identities)); err != nil {
		return 0, txn.Code(err)
	}
	id, err = r.batch.Reconfigure(wanted)
	switch {
	case errors.Is(err, ensemble.ErrReconfiguring):
		return 0, wire.ReconfigInProgress
	case errors.Is(err, ensemble.ErrAlone):
		return 0, wire.Unimplemented
	case err != nil:
		return 0, wire.BadArguments
	}
	return id, wire.OK
}

// applyMembers handles a batch that carries a new member list. It writes the list to
// /zookeeper/config and answers the reconfig request that caused the change. As in Apache
// ZooKeeper, an ensemble's first member list has version 0 and consumes no zxid.
func (r *replica) applyMembers(b *ensemble.Batch, now time.Duration) {
	if b.Members == nil {
		return
	}
	r.mu.Lock()
	defer r.flushOutputs()
	defer r.mu.Unlock()
	config := r.tree.Config()
	text := serverlist.Text(b.Members)
	switch {
	case b.Change != nil:
		r.finishReconfig(b, text, now)
	case len(config) == 0:
		r.setConfig(0, b.Time, text)
	case !bytes.HasPrefix(config, []byte(text+"version=")):
		r.setConfig(r.nextZxid(), b.Time, text)
	}
}

// listVersion returns the version in /zookeeper/config. Only the apply thread may call it.
func (r *replica) listVersion() string {
	_, version, _ := bytes.Cut(r.tree.Config(), []byte("version="))
	return string(version)
}

func (r *replica) finishReconfig(b *ensemble.Batch, text string, now time.Duration) {
	a := r.beginWrite()
	a.code = wire.NewConfigNoQuorum
	if b.Change.Err == nil {
		a.code = wire.OK
		a.res = r.setConfig(a.zxid, b.Time, text)
		a.config = r.tree.Config()
	}
	if p := r.reconfig; p.conn != nil && p.id == b.Change.ID {
		r.replyToWrite(p.conn, p.seq, a, now)
		r.reconfig = pendingReconfig{}
	}
}

func (r *replica) setConfig(zxid, ms int64, text string) tree.Result {
	data := fmt.Appendf(nil, "%sversion=%x", text, zxid)
	res := r.tree.Apply(tree.Txn{Zxid: zxid, Time: ms, Op: tree.SetConfig{Data: data}})
	r.fireWatches(res.Changes)
	return res
}
