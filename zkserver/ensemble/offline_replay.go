package ensemble

import (
	"context"
	"errors"
	"math"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// replayBytes is the approximate size of each read during log replay.
const replayBytes = 8 << 20

// Replay applies a stopped member's log to the machine, without Raft, and returns the time of the
// last batch in Unix milliseconds. It does not modify the directory. The text of a returned error
// is a single line.
//
// Replay applies the whole log, as if this member had won the next election. Stopping at the stored
// commit index could lose acknowledged commands, because that index is persisted and replicated
// lazily. As a result, the machine may receive commands that were never committed and that the
// other members have dropped.
func Replay(ctx context.Context, cfg Config) (time int64, err error) {
	cfg, err = cfg.withDefaults()
	if err != nil {
		return 0, err
	}
	log, err := wal.OpenReadOnly(wal.Options{Dir: cfg.Dir, FS: cfg.FS, SegmentBytes: cfg.SegmentBytes})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	n := &Node{cfg: cfg, wal: log, backlog: newBacklog(0), storage: raftlog.New(log, 0), roster: newRoster(cfg), peers: &peers{}}
	id, err := membership.DecodeIdentity(log.Identity())
	if err != nil {
		return 0, err
	}
	if _, last := log.Bounds(); last == 0 {
		return 0, nil // the member has never run
	}
	n.roster.set(id.FoundingState())
	start, err := n.restore()
	if err != nil {
		return 0, err
	}
	_, end := log.Bounds()
	a := &applier{
		machine: n.cfg.Machine, log: n.cfg.Log, Position: start, startTerm: math.MaxUint64,
		backlog: n.backlog, roster: n.roster, checkVersion: n.cfg.checkVersion, listVersion: n.cfg.ListVersion,
		snapshots: snapshot.NewStore(n.storage, n.roster.get, math.MaxInt64, math.MaxInt64, n.cfg.Log), // never takes a snapshot
	}
	if err := a.replay(ctx, n.storage, end); err != nil {
		return 0, err
	}
	return a.Time, nil
}

// A LogEnd identifies the last log entry in a data directory. It shows which member has the most
// up-to-date log: compare Term first, and then Index. In any majority of the voters, the most
// up-to-date log has every acknowledged command. This is Raft's election restriction (Raft paper
// §5.4.1). A voter that has lost its directory does not count toward the majority. In joint
// consensus, a majority of both the old and the new voters is needed.
type LogEnd struct {
	Term, Index uint64 // 0 if the log is empty
	Member      bool   // the directory belongs to an ensemble member, not to a standalone server
}

// ReadLogEnd returns the end of the log in a data directory that is not in use. Only cfg.Dir is
// required.
func ReadLogEnd(cfg Config) (end LogEnd, err error) {
	log, err := wal.OpenReadOnly(wal.Options{Dir: cfg.Dir, FS: cfg.FS, SegmentBytes: cfg.SegmentBytes})
	if err != nil {
		return LogEnd{}, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	id, err := membership.DecodeIdentity(log.Identity())
	if err != nil {
		return LogEnd{}, err
	}
	end.Member = id.Directory != 0
	if _, end.Index = log.Bounds(); end.Index > 0 {
		end.Term, err = log.Term(end.Index)
	}
	return end, err
}

// IsMember reports whether a data directory belongs to an ensemble member rather than a standalone
// server. The directory must not be in use.
func IsMember(dir string) (bool, error) {
	end, err := ReadLogEnd(Config{Dir: dir})
	return end.Member, err
}
