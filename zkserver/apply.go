package zkserver

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/zkserver/command"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/session"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/txn"
	"github.com/mwqueue/mw/zkserver/wire"
)

// apply carries out one command. One without data was refused by the leader: its
// client is disconnected, because it may rely on it in later requests. A command that
// does not decode was written by a later version of this program: this member must stop
// rather than diverge from the others.
func (r *replica) apply(entry *ensemble.Command, ms int64, now time.Duration) {
	var from *conn // nil unless the command came from a connection that is still here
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
	case command.Request:
		r.applyRequest(&cmd, from, entry.Seq, ms, now)
	case command.CreateSession:
		r.nextZxid()
		created := r.sessions.Create(cmd.Session, cmd.Timeout)
		if created && from != nil {
			r.sessionCreated(cmd.Session, from.addr)
		}
		r.grant(from, cmd.Session, created)
	case command.AttachSession:
		if s, ok := r.sessions.Get(cmd.Session); ok && !cmd.AnyAttach && s.Attach != cmd.Attach {
			from.answerHandshake(grant{session: s, outdated: true})
			break
		}
		_, ok := r.sessions.Attach(cmd.Session, cmd.Timeout)
		r.grant(from, cmd.Session, ok)
	case command.ExpireNode:
		a := r.beginWrite()
		a.res = r.tree.Apply(tree.Txn{Zxid: a.zxid, Time: ms, Op: cmd.Node})
		r.fire(a.res.Changes)
	case command.ExpireSession:
		a := r.beginWrite()
		if s, ok := r.sessions.Get(cmd.Session); ok && s.Attach == cmd.Attach && (cmd.Term == 0 || cmd.Term == r.term) {
			r.closeSession(a, cmd.Session, ms, nil)
			if entry.Origin == r.origin {
				r.expired = append(r.expired, cmd.Session)
			}
		}
	case command.SetSecret:
		if !r.keyed {
			r.sessions = session.NewTable(cmd.Secret)
			r.setKeyed()
		}
	}
}

func (r *replica) setKeyed() {
	if !r.keyed {
		r.keyed = true
		close(r.haveKey)
	}
}

// A grant is the answer to the handshake that created a session or attached to one.
type grant struct {
	session  session.Session
	ok       bool
	outdated bool // nothing was done: another connection has attached to the session meanwhile
}

// grant ends the handshake of from, and makes it the owner of the session in
// place of an earlier connection.
func (r *replica) grant(from *conn, id session.ID, ok bool) {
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
	from.answerHandshake(grant{session: s, ok: ok})
}

// answerHandshake gives the handshake of c its answer. c may be nil.
func (c *conn) answerHandshake(g grant) {
	if c == nil {
		return
	}
	select {
	case c.granted <- g:
	default: // a handshake has one command under way at a time
	}
}

// applyRequest applies a client's write and answers it, if the client is here.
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
		r.transact(a, h.Op, cmd, ms)
	}
	if from != nil {
		r.answer(from, seq, a, now)
		if a.res.OverQuota != "" {
			r.overQuota = append(r.overQuota, a.res.OverQuota)
		}
	}
}

// maxSpent bounds the memory that is kept for the result of the next write.
const maxSpent = 1024

// transact applies a write to the tree and sends the events.
func (r *replica) transact(a *applied, kind wire.Op, cmd *command.Command, ms int64) {
	if a.txn, a.code = txn.Decode(kind, &a.body, cmd.Rules); a.code != wire.OK {
		return
	}
	a.res = r.tree.ApplyTo(tree.Txn{
		Zxid:    a.zxid,
		Time:    ms,
		Session: int64(cmd.Session),
		Auth:    r.decodeIdentities(cmd.Identities),
		Rules:   cmd.Rules,
		Op:      a.txn.Op,
	}, r.spent)
	if r.spent = a.res; cap(a.res.Ops) > maxSpent || cap(a.res.Changes) > maxSpent {
		r.spent = tree.Result{}
	}
	a.code = txn.Code(a.res.Err)
	r.fire(a.res.Changes)
}

// closeSession ends a session, deletes its ephemeral znodes and notifies their
// watchers. It closes the connection that owns the session, unless that one asked for
// the end: then it is closed after the reply.
func (r *replica) closeSession(a *applied, id session.ID, ms int64, asked *conn) {
	a.res = r.tree.Apply(tree.Txn{Zxid: a.zxid, Time: ms, Session: int64(id), Op: tree.CloseSession{}})
	r.sessions.Remove(id)
	r.live.Remove(id)
	r.sessionEnded(id)
	r.fire(a.res.Changes)
	owner := r.owners[id]
	delete(r.owners, id)
	if owner != nil && owner != asked {
		r.toClose = append(r.toClose, closing{owner, errSessionOver})
	}
}

// maxDecodedIdentities bounds the memory of decodeIdentities.
const maxDecodedIdentities = 1024

// decodeIdentities decodes the identities of a command. It remembers the results,
// because most commands have the same few.
func (r *replica) decodeIdentities(encoded []byte) []tree.ID {
	if ids, ok := r.identities[string(encoded)]; ok {
		return ids
	}
	ids, err := command.ParseIdentities(encoded)
	if err != nil {
		panic(err) // see apply
	}
	if len(r.identities) >= maxDecodedIdentities {
		clear(r.identities)
	}
	r.identities[string(encoded)] = ids
	return ids
}
