package apache

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// versionDir is the subdirectory that holds snapshots and logs in ZooKeeper 3.x.
const versionDir = "version-2"

// A file is a snapshot or log file, with the zxid from its name.
type file struct {
	path string
	zxid int64
}

// ErrNoLog means that there are snapshots but no log. Usually the log is in a separate dataLogDir,
// and it holds the newest writes.
var ErrNoLog = errors.New("apache: no log")

// Read returns the state stored in dataDir and dataLogDir. dataLogDir is "" if the log is in
// dataDir. Either path may include the subdirectory version-2. If there are snapshots but no log,
// Read returns ErrNoLog; see [ReadSnapshot].
func Read(dataDir, dataLogDir string) (*State, error) {
	snapshots, err := list(dataDir, "snapshot.")
	if err != nil {
		return nil, err
	}
	logs, err := list(cmp.Or(dataLogDir, dataDir), "log.")
	if err != nil {
		return nil, err
	}
	if len(snapshots)+len(logs) == 0 {
		return nil, fmt.Errorf("found no Apache ZooKeeper snapshot.* or log.* files in %s or its subdirectory %s", dataDir, versionDir)
	}
	if len(logs) == 0 {
		return nil, fmt.Errorf("%w: %s has no log.* files, so any writes after %s would be lost",
			ErrNoLog, cmp.Or(dataLogDir, dataDir), snapshots[len(snapshots)-1].path)
	}
	state, skipped, err := readNewestSnapshot(snapshots, logs)
	if err != nil {
		return nil, err
	}
	if err := state.readLogs(logs, skipped); err != nil {
		return nil, err
	}
	if newest := state.newestChange(); newest > state.Zxid && !isElection(newest) {
		state.Warnings = append(state.Warnings, fmt.Sprintf("the snapshot has a change from transaction %#x, but the log ends before it: "+
			"the newest log files are missing, unless the server crashed while it wrote the snapshot", newest))
	}
	return state.finish()
}

// ReadSnapshot returns the tree of the newest snapshot in a data directory that
// has no log. Anything written after the snapshot is lost. A directory with a log is refused.
func ReadSnapshot(dataDir string) (*State, error) {
	logs, err := list(dataDir, "log.")
	if err != nil {
		return nil, err
	}
	if len(logs) > 0 {
		return nil, fmt.Errorf("%s exists and must be read too", logs[0].path)
	}
	snapshots, err := list(dataDir, "snapshot.")
	if err != nil {
		return nil, err
	}
	if len(snapshots) == 0 {
		return nil, fmt.Errorf("found no Apache ZooKeeper snapshot.* files in %s or its subdirectory %s", dataDir, versionDir)
	}
	state, skipped, err := readNewestSnapshot(snapshots, nil)
	if err := cmp.Or(err, unreachedSnapshotError(skipped)); err != nil {
		return nil, err
	}
	return state.finish()
}

// finish validates the state after the snapshot and the logs have been read.
func (s *State) finish() (*State, error) {
	s.Zxid = max(s.Zxid, s.newestChange())
	s.warnUnknownSchemes()
	s.warnOtherDigests()
	return s, cmp.Or(s.check(), s.checkACLs())
}

// newestChange returns the highest zxid in any znode. A fuzzy snapshot may include changes that are
// newer than the zxid in its file name. If the log lacks those changes, their zxids appear only here.
func (s *State) newestChange() (zxid int64) {
	for _, z := range s.Znodes {
		zxid = max(zxid, z.Czxid, z.Mzxid, z.Pzxid)
	}
	return zxid
}

// readNewestSnapshot reads the newest valid snapshot. The state's zxid comes from the file name,
// although parts of the state may be newer. If newer snapshots are corrupt, the skipped result maps
// their zxids to their errors.
func readNewestSnapshot(snapshots, logs []file) (state *State, skipped map[int64]error, err error) {
	var bad []error
	skipped = make(map[int64]error)
	for _, f := range slices.Backward(snapshots) {
		state, err := readSnapshot(f.path)
		if err == nil {
			state.Zxid = f.zxid
			for _, err := range bad {
				state.Warnings = append(state.Warnings, fmt.Sprintf("using an older snapshot instead: %v", err))
			}
			delete(skipped, f.zxid)
			return state, skipped, nil
		}
		if !errors.Is(err, ErrDamaged) {
			return nil, nil, err
		}
		bad, skipped[f.zxid] = append(bad, err), err
	}
	if len(bad) > 0 {
		return nil, nil, errors.Join(bad...)
	}
	if logs[0].zxid > 1 {
		return nil, nil, fmt.Errorf("%w: %s is the oldest log, and there is no snapshot before it", ErrDamaged, logs[0].path)
	}
	return empty(), nil, nil
}

// readLogs applies the transactions that follow the snapshot. The skipped parameter lists newer
// snapshots that are corrupt, and readLogs fails unless the log contains the transactions up to
// each of their zxids. Those transactions can be missing, because a member that receives a snapshot
// from the leader does not log the snapshot's transactions.
func (s *State) readLogs(logs []file, skipped map[int64]error) error {
	snapshot := s.Zxid
	first := 0
	for i, f := range logs {
		if f.zxid <= s.Zxid+1 {
			first = i
		}
	}
	f := logReader{replayer: newReplayer(s), last: s.Zxid, unreached: skipped}
	for _, log := range logs[first:] {
		if err := f.readLog(log.path); err != nil {
			return errors.Join(unreachedSnapshotError(f.unreached), err)
		}
	}
	if err := unreachedSnapshotError(f.unreached); err != nil {
		return err
	}
	if end := max(f.end, logs[len(logs)-1].zxid); end < snapshot {
		s.Warnings = append(s.Warnings, fmt.Sprintf("the log ends at %#x, before the newest snapshot, %#x: nothing is missing if a leader has just sent that snapshot; otherwise, is there a newer log in another dataLogDir?", end, snapshot))
	}
	return nil
}

// unreachedSnapshotError returns an error for the oldest snapshot in the damaged map, or nil if the
// map is empty. The map holds the corrupt snapshots that are newer than the end of the log.
func unreachedSnapshotError(damaged map[int64]error) error {
	if len(damaged) == 0 {
		return nil
	}
	oldest := slices.Min(slices.Collect(maps.Keys(damaged)))
	return fmt.Errorf("%w; this snapshot may contain writes that are in no log: move the file away to continue without them", damaged[oldest])
}

// filesDir returns the subdirectory version-2 of dir, or dir itself if it has no such subdirectory.
func filesDir(dir string) string {
	if sub := filepath.Join(dir, versionDir); isDir(sub) {
		return sub
	}
	return dir
}

// list returns the files in dir whose names start with prefix, sorted by zxid.
func list(dir, prefix string) ([]file, error) {
	dir = filesDir(dir)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []file
	for _, e := range entries {
		hex, ok := strings.CutPrefix(e.Name(), prefix)
		if !ok || e.IsDir() {
			continue
		}
		hex = strings.TrimSuffix(strings.TrimSuffix(hex, ".gz"), ".snappy")
		zxid, err := strconv.ParseUint(hex, 16, 63)
		if err != nil {
			continue
		}
		files = append(files, file{filepath.Join(dir, e.Name()), int64(zxid)})
	}
	slices.SortFunc(files, byZxid)
	return files, nil
}

// isElection reports whether a zxid is the start of an epoch, which belongs to no transaction.
func isElection(zxid int64) bool { return uint32(zxid) == 0 }

func byZxid(a, b file) int { return cmp.Compare(a.zxid, b.zxid) }

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir() || errors.Is(err, fs.ErrPermission)
}
