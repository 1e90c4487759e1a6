package ensemble

import (
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
)

// If a member's directory is an old copy, or its disk has lost synced data, the member has silently
// lost votes and entries that other members rely on. There are two symptoms:
//
//   - A heartbeat's commit index, which the member must have acknowledged, is beyond the end of its
//     log.
//   - The leader's entry at some index differs from the entry that this member has applied. Too
//     many other members lost that entry, and the ensemble continued without it.
//
// In both cases, the node marks the directory and stops with ErrStaleDirectory. A leader that was
// elected after the loss cannot detect it.

// findStale checks a message for evidence that the data directory is stale. It returns a
// description of the problem, or "". Raft itself would either panic or miss the problem.
func (l *loop) findStale(m *pb.Message) (reason string) {
	switch m.GetType() {
	case pb.MsgHeartbeat:
		return l.checkLostEntries(m)
	case pb.MsgApp:
		reason = l.checkConflict(m, m.GetIndex(), m.GetLogTerm())
		for _, e := range m.GetEntries() {
			if reason != "" || e.GetIndex() > l.localCommit() {
				break
			}
			reason = l.checkConflict(m, e.GetIndex(), e.GetTerm())
		}
	case pb.MsgSnap:
		at := m.GetSnapshot().GetMetadata()
		reason = l.checkConflict(m, at.GetIndex(), at.GetTerm())
	}
	return reason
}

// checkLostEntries checks a heartbeat for evidence of lost entries. A heartbeat's commit index
// never exceeds the index that this member has acknowledged as durable. A torn tail after a power
// cut does not trigger the check, because it was never acknowledged.
func (l *loop) checkLostEntries(m *pb.Message) string {
	_, last := l.storage.Log.Bounds()
	if m.GetCommit() <= last {
		return ""
	}
	return fmt.Sprintf("member %d has acknowledged entries up to %d, but its log ends at entry %d: the directory is an old copy, or the disk has lost data: empty the directory, and the member will resync from the others",
		l.peers.number, m.GetCommit(), last)
}

// localCommit returns the highest index in the local log that is known to be committed. The leader
// may still overwrite later entries.
func (l *loop) localCommit() uint64 { return max(l.startCommit, l.reads.applied) }

// checkConflict checks whether the leader's entry at index has a different term than an entry that
// is committed locally. It returns a description of the conflict, or "". Messages from leaders of
// earlier terms are ignored. For any other leader, a conflict means that committed entries were
// lost.
func (l *loop) checkConflict(m *pb.Message, index, term uint64) string {
	if m.GetTerm() < l.term || index > l.localCommit() {
		return ""
	}
	own, err := l.storage.Term(index)
	if err != nil || own == term { // an error means that the entry was compacted, so its term is unknown
		return ""
	}
	from, _ := l.peers.numberOf(m.GetFrom())
	return fmt.Sprintf("entry %d was committed here in term %d, but the leader, member %d, has it in term %d: the ensemble has continued without data that member %d has: take a backup if you need that data, then empty the directory, and the member will resync from the others",
		index, own, from, term, l.peers.number)
}

// markStale permanently marks the data directory as stale, and returns the error that stops the
// node.
func (n *Node) markStale(reason string) error {
	err := staleError(n.cfg.Dir, reason)
	id := n.id
	id.Stale = reason
	if marking := n.wal.SetIdentity(id.Encode()); marking != nil {
		err = errors.Join(err, fmt.Errorf("mark the directory: %w", marking))
	}
	return err
}

func staleError(dir, reason string) error {
	return fmt.Errorf("data directory %s: %w: %s", dir, ErrStaleDirectory, reason)
}
