package ensemble

import (
	"context"
	"errors"
	"math"

	"github.com/mwqueue/mw/zkserver/ensemble/membership"
	"github.com/mwqueue/mw/zkserver/ensemble/raftlog"
	"github.com/mwqueue/mw/zkserver/ensemble/snapshot"
	"github.com/mwqueue/mw/zkserver/wal"
)

// replayBytes is about how much of the log is read at a time.
const replayBytes = 8 << 20

// Replay applies the log of a stopped member to the machine, without raft, and gives the time
// of the last batch in ms since 1970. It only reads the directory. The log of an only voter is
// applied to its end, that of another member as far as it knows it to be committed. The
// error is one line.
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
	n := &Node{cfg: cfg, wal: log, backlog: newBacklog(0), storage: raftlog.New(log, 0), roster: newRoster(), peers: &peers{}}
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
	if !n.roster.get().OnlyVoter(id.RaftID) {
		end = min(end, max(start.Index, log.HardState().Commit))
	}
	a := &applier{
		machine: n.cfg.Machine, log: n.cfg.Log, Position: start, startTerm: math.MaxUint64,
		backlog: n.backlog, roster: n.roster, checkVersion: n.cfg.checkVersion, listVersion: n.cfg.ListVersion,
		snapshots: snapshot.NewStore(n.storage, n.roster.get, math.MaxInt64, math.MaxInt64, n.cfg.Log), // takes none
	}
	if err := a.replay(ctx, n.storage, end); err != nil {
		return 0, err
	}
	return a.Time, nil
}

// IsMember reports whether a data directory is that of a member, and not of a standalone
// server. No node may run on it.
func IsMember(dir string) (bool, error) {
	log, err := wal.OpenReadOnly(wal.Options{Dir: dir})
	if err != nil {
		return false, err
	}
	id, err := membership.DecodeIdentity(log.Identity())
	return id.Directory != 0, errors.Join(err, log.Close())
}
