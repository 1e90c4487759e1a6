package apache

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A Position is the end of the history in a data directory. It comes from the content of the files, so
// copying the directory or purging old files does not change it.
type Position struct {
	Zxid int64     // the newest transaction in the log or in a snapshot, or 0
	Time time.Time // the leader's time of the newest transaction in the log, or the zero value
}

// After reports whether p includes a transaction that q lacks. It compares the times too, because a
// server that has lost its data starts again with low zxids.
func (p Position) After(q Position) bool {
	return p.Zxid > q.Zxid || !q.Time.IsZero() && p.Time.After(q.Time)
}

// ReadPosition returns the position of the snapshots and logs in dirs, without reading the tree. A
// missing directory counts as empty, and so does the output of [Write] until a server logs a transaction
// there. A damaged log counts up to the damage.
func ReadPosition(dirs ...string) (Position, error) {
	p, _, err := readPosition(dirs)
	return p, err
}

// LastZxid returns the highest zxid in the snapshots and logs in dirs. Unlike [ReadPosition], it counts every
// snapshot, because a snapshot from a leader or from [Write] has transactions that are in no log.
// The result is 0 in an ensemble that has only held elections.
func LastZxid(dirs ...string) (int64, error) {
	p, snapshots, err := readPosition(dirs)
	onlyElections := p.Zxid == 0
	for _, s := range snapshots {
		if s.zxid > p.Zxid && !(onlyElections && isElection(s.zxid) && isUnwritten(s.path)) {
			p.Zxid = s.zxid
		}
	}
	return p.Zxid, err
}

// isUnwritten reports whether a snapshot is intact, and no transaction has changed its tree.
func isUnwritten(path string) bool {
	state, err := readSnapshot(path)
	if err != nil {
		return false
	}
	for _, z := range state.Znodes {
		if !isElection(z.Czxid) || !isElection(z.Mzxid) || !isElection(z.Pzxid) {
			return false
		}
	}
	return true
}

// EpochStart returns the zxid that starts the last epoch in which the member with this dataDir has led, or has
// synchronized with a leader. The member has every committed transaction with a lower zxid, so other members' further
// transactions from earlier epochs were never acknowledged. The result is 0 for a standalone server.
func EpochStart(dataDir string) (int64, error) {
	name := filepath.Join(filesDir(dataDir), "currentEpoch")
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	epoch, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 31)
	if err != nil {
		return 0, fmt.Errorf("%w: %s does not contain an epoch", ErrDamaged, name)
	}
	return int64(epoch) << 32, nil
}

func readPosition(dirs []string) (Position, []file, error) {
	var snapshots, logs []file
	for _, dir := range dirs {
		s, snapshotErr := list(dir, "snapshot.")
		l, logErr := list(dir, "log.")
		if err := errors.Join(snapshotErr, logErr); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Position{}, nil, err
		}
		snapshots, logs = append(snapshots, s...), append(logs, l...)
	}
	slices.SortFunc(logs, byZxid)
	var p Position
	empty := map[int64]bool{} // the zxids in the names of logs without transactions
	for _, log := range slices.Backward(logs) {
		var err error
		if p, err = lastTransaction(log.path); err != nil {
			return Position{}, nil, err
		}
		if p.Zxid != 0 {
			break
		}
		empty[log.zxid] = true
	}
	for _, s := range snapshots {
		if !isElection(s.zxid) && !empty[s.zxid] {
			p.Zxid = max(p.Zxid, s.zxid)
		}
	}
	return p, snapshots, nil
}

// lastTransaction returns the position of the last intact transaction in a log file.
func lastTransaction(path string) (p Position, err error) {
	f, err := os.Open(path)
	if err != nil {
		return p, err
	}
	defer f.Close()
	s := newStream(f)
	s.fileHeader(logMagic)
	for s.err == nil {
		d := wire.NewDecoder(s.transaction())
		h, err := decodeHeader(&d)
		if s.err != nil || err != nil {
			break
		}
		p = Position{Zxid: h.zxid, Time: time.UnixMilli(h.time).UTC()}
	}
	if failure, ok := errors.AsType[*fs.PathError](s.err); ok {
		return p, failure
	}
	return p, nil
}
