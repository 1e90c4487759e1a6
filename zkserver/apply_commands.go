package zkserver

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/internal/txn"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// apply executes one command.
//
// If the command has no data, the leader rejected it. Its client is then disconnected, because the
// client's later requests may depend on the command. If the command cannot be decoded, a newer
// version of mw wrote it, and apply panics to keep this member from diverging.
func (r *replica) apply(entry *ensemble.Command, ms int64, now time.Duration) {
	var from *conn // nil unless the command came from an open connection of this member
	if entry.Origin == r.origin {
		from = r.conns[connOf(entry.Seq)]
	}
	if len(entry.Data) == 0 {
		if from != nil {
			r.toClose = append(r.toClose, closing{from, errRefusedCommand})
		}
		return
	}
	cmd, err := command.Parse(entry.Data)
	if err != nil {
		panic(fmt.Sprintf("command %d of %x: %v", entry.Seq, entry.Origin, err))
	}
	switch cmd.Kind {
	case command.Request, command.LargeMulti:
		r.applyRequest(&cmd, from, entry.Seq, ms, now)
	case command.CreateSession:
		r.nextZxid()
		created := r.sessions.Create(cmd.Session, cmd.Timeout)
		if created && from != nil {
			r.sessionCreated(cmd.Session, from.addr)
		}
		r.attachOwner(from, cmd.Session, created)
	case command.AttachSession:
		if s, ok := r.sessions.Get(cmd.Session); ok && !cmd.AnyAttach && s.Attach != cmd.Attach {
			from.answerHandshake(handshakeResult{session: s, outdated: true})
			break
		}
		_, ok := r.sessions.Attach(cmd.Session, cmd.Timeout)
		r.attachOwner(from, cmd.Session, ok)
	case command.ExpireNode:
		a := r.beginWrite()
		a.res = r.tree.Apply(tree.Txn{Zxid: a.zxid, Time: ms, Op: cmd.Node})
		r.fireWatches(a.res.Changes)
	case command.ExpireSession:
		a := r.beginWrite()
		if s, ok := r.sessions.Get(cmd.Session); ok && s.Attach == cmd.Attach && (cmd.Term == 0 || cmd.Term == r.term) {
			r.closeSession(a, cmd.Session, ms, nil)
			if entry.Origin == r.origin {
				r.expired = append(r.expired, cmd.Session)
			}
		}
	case command.SetSecret:
		if !r.secretSet {
			r.sessions = session.NewTable(cmd.Secret)
			r.markSecretSet()
		}
	}
}

func (r *replica) markSecretSet() {
	if !r.secretSet {
		r.secretSet = true
		close(r.secretReady)
	}
}

// A handshakeResult is the outcome of a command that creates a session or attaches to one.
type handshakeResult struct {
	session  session.Session
	ok       bool
	outdated bool // the command had no effect, because another connection attached to the session first
}

// attachOwner completes the handshake of the connection in the from parameter. If ok is true, that
// connection replaces any earlier connection as the session's owner.
func (r *replica) attachOwner(from *conn, id session.ID, ok bool) {
	s, _ := r.sessions.Get(id)
	if ok {
		r.live.Start(id, s.Timeout, time.Now())
		if old := r.owners[id]; old != nil && old != from {
			delete(r.owners, id)
			r.toClose = append(r.toClose, closing{old, errMoved})
		}
	}
	if from == nil {
		return
	}
	if ok {
		r.owners[id] = from
		from.owned = id
	}
	from.answerHandshake(handshakeResult{session: s, ok: ok})
}

// answerHandshake passes the result g to the connection's waiting handshake. It does nothing if c
// is nil.
func (c *conn) answerHandshake(g handshakeResult) {
	if c == nil {
		return
	}
	select {
	case c.handshakeDone <- g:
	default: // unreachable: a handshake has only one command in flight
	}
}

// applyRequest applies a client's write, and replies if the client is connected to this member.
func (r *replica) applyRequest(cmd *command.Command, from *conn, seq uint64, ms int64, now time.Duration) {
	a := r.beginWrite()
	a.body = wire.NewDecoder(cmd.Frame)
	var h wire.RequestHeader
	h.Decode(&a.body)
	if from != nil {
		a.by = from.number
	}

	s, ok := r.sessions.Get(cmd.Session)
	switch {
	case !ok:
		a.code = wire.SessionExpired
	case s.Attach != cmd.Attach:
		a.code = wire.SessionMoved
	case h.Op == wire.OpCloseSession:
		r.closeSession(a, cmd.Session, ms, from)
	case h.Op == wire.OpReconfig:
		if !r.applyReconfig(a, cmd, from, seq) {
			return
		}
	default:
		r.applyTxn(a, h.Op, cmd, ms)
	}
	if from != nil {
		r.replyToWrite(from, seq, a, now)
		if a.res.OverQuota != "" {
			r.overQuota = append(r.overQuota, a.res.OverQuota)
		}
	}
}

// maxReusedResult limits memory reuse: the slices of a write's result are kept for the next write
// only up to this capacity. It covers the multi that moves a block of tasks to the history.
const maxReusedResult = 4096

// applyTxn applies a write to the tree and fires its watches.
func (r *replica) applyTxn(a *appliedWrite, kind wire.Op, cmd *command.Command, ms int64) {
	if cmd.Kind == command.LargeMulti {
		a.txn, a.code = txn.DecodeLargeMulti(&a.body)
	} else {
		a.txn, a.code = txn.Decode(kind, &a.body, cmd.Rules)
	}
	if a.code != wire.OK {
		return
	}
	a.res = r.tree.ApplyTo(tree.Txn{
		Zxid:    a.zxid,
		Time:    ms,
		Session: int64(cmd.Session),
		Auth:    r.decodeIdentities(cmd.Identities),
		Rules:   cmd.Rules,
		Op:      a.txn.Op,
	}, r.reusable)
	if r.reusable = a.res; cap(a.res.Ops) > maxReusedResult || cap(a.res.Changes) > maxReusedResult {
		r.reusable = tree.Result{}
	}
	a.code = txn.Code(a.res.Err)
	r.fireWatches(a.res.Changes)
}

// closeSession ends a session, deletes its ephemeral znodes and notifies their watchers. It also
// closes the connection that owns the session. The exception is the connection that requested the
// close (requester), which is closed after it has been answered.
func (r *replica) closeSession(a *appliedWrite, id session.ID, ms int64, requester *conn) {
	a.res = r.tree.Apply(tree.Txn{Zxid: a.zxid, Time: ms, Session: int64(id), Op: tree.CloseSession{}})
	r.sessions.Remove(id)
	r.live.Remove(id)
	r.sessionEnded(id)
	r.fireWatches(a.res.Changes)
	owner := r.owners[id]
	delete(r.owners, id)
	if owner != nil && owner != requester {
		r.toClose = append(r.toClose, closing{owner, errSessionOver})
	}
}

// maxDecodedIdentities is the size limit of the cache in decodeIdentities.
const maxDecodedIdentities = 1024

// decodeIdentities decodes the identities of a command. It caches the results, because most
// commands carry the same few identities.
func (r *replica) decodeIdentities(encoded []byte) []tree.ID {
	if ids, ok := r.identities[string(encoded)]; ok {
		return ids
	}
	ids, err := command.ParseIdentities(encoded)
	if err != nil {
		panic(err) // written by a newer version; stop rather than diverge
	}
	if len(r.identities) >= maxDecodedIdentities {
		clear(r.identities)
	}
	r.identities[string(encoded)] = ids
	return ids
}
