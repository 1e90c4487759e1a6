package ensemble

import (
	"errors"
	"fmt"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

const bootstrapTerm = 1 // term of the entry at membership.BootstrapIndex

// restore restores the machine and the roster from the newest intact snapshot. If there is no such
// snapshot, the machine stays empty and the roster lists the founding members. The log must then be
// complete from its first entry.
func (n *Node) restore() (snapshot.Position, error) {
	ids, err := n.wal.Snapshots()
	if err != nil {
		return snapshot.Position{}, err
	}
	start := snapshot.Position{Index: membership.BootstrapIndex, Term: bootstrapTerm}
	var bad []wal.SnapshotID
	for _, id := range ids {
		m, err := n.restoreSnapshot(id)
		if errors.Is(err, wal.ErrDamaged) {
			n.cfg.Log.Warn().Err(err).Msg("snapshot skipped")
			bad = append(bad, id)
			continue
		}
		if err == nil {
			err = n.finishInstall(id, m)
		}
		if err != nil {
			return snapshot.Position{}, err
		}
		start = snapshot.Position{Index: id.Index, Term: id.Term, Time: m.Time}
		m.Members.ListVersion = n.cfg.ListVersion()
		n.roster.set(m.Members)
		break
	}
	if err := n.checkLogContinues(start); err != nil {
		return snapshot.Position{}, err
	}
	if n.wal.ReadOnly() {
		return start, nil
	}
	for _, id := range bad {
		if err := n.wal.SetAside(id); err != nil {
			return snapshot.Position{}, err
		}
	}
	if start.Index > membership.BootstrapIndex {
		n.storage.SetSnapshot(wal.SnapshotID{Index: start.Index, Term: start.Term}, n.roster.get().Conf)
	}
	return start, n.wal.Truncate(n.truncateAt(start))
}

// restoreSnapshot restores the machine from a snapshot file. After an error, the machine is
// unchanged.
func (n *Node) restoreSnapshot(id wal.SnapshotID) (snapshot.Meta, error) {
	r, err := n.wal.OpenSnapshot(id)
	if err != nil {
		return snapshot.Meta{}, err
	}
	defer r.Close()
	m, err := snapshot.DecodeMeta(r.Meta())
	if err == nil {
		err = n.cfg.checkVersion(m.Members)
	}
	if err == nil {
		err = n.cfg.Machine.Restore(r)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, r) // detects corruption in the part that the machine did not read
	}
	if err != nil {
		return snapshot.Meta{}, fmt.Errorf("restore %s: %w", n.wal.File(id), err)
	}
	return m, nil
}

// checkLogContinues verifies that the log continues from the restored position without a gap.
func (n *Node) checkLogContinues(p snapshot.Position) error {
	base, last := n.wal.Bounds()
	if base > p.Index || last < p.Index {
		return fmt.Errorf("data directory %s: %w: the log holds entries %d to %d, but the newest good snapshot ends at entry %d",
			n.cfg.Dir, wal.ErrDamaged, base+1, last, p.Index)
	}
	if term, err := n.wal.Term(p.Index); err == nil && term != p.Term {
		return fmt.Errorf("data directory %s: %w: entry %d has term %d in the log, but %d in the snapshot",
			n.cfg.Dir, wal.ErrDamaged, p.Index, term, p.Term)
	}
	return nil
}

// truncateAt returns the entry up to which the log can be truncated. That is the last entry of the
// second newest snapshot, if the log still contains the entries after it.
func (n *Node) truncateAt(restored snapshot.Position) (index, term uint64) {
	base, _ := n.wal.Bounds()
	if ids, err := n.wal.Snapshots(); err == nil && len(ids) > 1 && ids[1].Index >= base {
		return ids[1].Index, ids[1].Term
	}
	if term, err := n.wal.Term(base); err == nil {
		return base, term
	}
	return restored.Index, restored.Term
}

// A snapshot from another member is installed in three steps. Each step is durable before the next
// begins:
//
//	ReceiveSnapshot   transport       writes the file, marked as received
//	raftlog.Install   append thread   resets the log to continue after the snapshot
//	restore           apply thread    restores the machine
//
// If the process exits before the second step, the next Open completes it in finishInstall.

// Part implements Receiver.
func (n *Node) Part(from Credentials) Part {
	if !n.inEnsemble() {
		return Part{}
	}
	return n.snaps.PartFrom(from.Directory)
}

// errWrongRecipient rejects a snapshot that is addressed to another Raft ID. That may be the ID
// that this member had before it lost its directory.
var errWrongRecipient = errors.New("receive snapshot: addressed to another member")

// ReceiveSnapshot implements Receiver. It writes the snapshot file and then passes the message to
// Raft.
func (n *Node) ReceiveSnapshot(from Credentials, r io.Reader) error {
	if !n.inEnsemble() {
		return errNotFormed
	}
	if !n.acceptsRaft(from) {
		return errors.New("receive snapshot: the sender is not a member")
	}
	h, err := snapshot.ReadHead(r)
	if err != nil {
		return fmt.Errorf("receive snapshot: %w", err)
	}
	m := h.Message
	if m.GetType() != pb.MsgSnap || m.GetTo() != n.peers.self || m.GetFrom() != from.Member {
		return errWrongRecipient
	}
	n.peers.learn(m.GetFrom(), from.Number)
	if err := n.snaps.Receive(from.Directory, h, r); err != nil {
		return fmt.Errorf("receive snapshot: %w", err)
	}
	n.net.put(received{from: from.Number, message: m})
	return nil
}

// restore restores the machine from another member's snapshot. It resets the backlog, because the
// snapshot may contain any of this member's pending commands.
func (a *applier) restore(s *pb.Snapshot) error {
	at := s.GetMetadata()
	a.backlog.reset()
	m, err := a.load(wal.SnapshotID{Index: at.GetIndex(), Term: at.GetTerm()})
	if err != nil {
		return err
	}
	a.Position = snapshot.Position{Index: at.GetIndex(), Term: at.GetTerm(), Time: m.Time}
	m.Members.ListVersion = a.listVersion()
	a.setMembers(m.Members, nil)
	a.snapshots.Restored()
	a.log.Info().Uint64("index", a.Index).Msg("state restored from another member's snapshot")
	return nil
}

// finishInstall resets the log if the process exited between receiving a snapshot and installing
// it. The snapshot is then ahead of the log, which is safe because a snapshot contains only
// committed entries.
func (n *Node) finishInstall(id wal.SnapshotID, m snapshot.Meta) error {
	_, last := n.wal.Bounds()
	term, err := n.wal.Term(id.Index)
	if !m.Received || id.Index <= last && (term == id.Term || errors.Is(err, wal.ErrCompacted)) {
		return nil
	}
	if n.wal.ReadOnly() {
		return fmt.Errorf("data directory %s: the member stopped while installing a snapshot from another member: start it once", n.cfg.Dir)
	}
	hard := n.wal.HardState()
	if hard.Term < id.Term {
		hard.Term, hard.Vote = id.Term, 0
	}
	hard.Commit = id.Index
	if err := n.wal.Reset(hard, id.Index, id.Term); err != nil {
		return fmt.Errorf("install snapshot of entry %d: %w", id.Index, err)
	}
	n.cfg.Log.Info().Uint64("index", id.Index).Msg("installed snapshot from another member")
	return nil
}
