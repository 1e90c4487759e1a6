package output

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

const (
	// pruneInterval is the maximum time between two prunes.
	pruneInterval = time.Minute

	// measureInterval is how often the output of running attempts is measured.
	measureInterval = time.Second
)

// pruneIfFull wakes [Store.Prune] if the output has grown by an eighth of the quota since the last
// prune.
func (s *Store) pruneIfFull() {
	if s.grown.Load() < s.cfg.Total/8 {
		return
	}
	async.Wake(s.full)
}

// Reserve sets the part of the quota that files outside the store use.
func (s *Store) Reserve(bytes int64) {
	s.grown.Add(max(0, bytes-s.reserved.Swap(bytes)))
	s.pruneIfFull()
}

// quota returns the bytes that the store's own files may use.
func (s *Store) quota() int64 { return s.cfg.Total - s.reserved.Load() }

// Prune periodically removes output that exceeds the age or size limit, until ctx is done.
func (s *Store) Prune(ctx context.Context) {
	look := measureInterval
	if s.cfg.Whole {
		look = time.Hour // running attempts have no files to measure; pruneIfFull enforces the size limit
	}
	tick := time.NewTicker(look)
	defer tick.Stop()
	var hopeless time.Time // when MakeRoom last failed
	for {
		ended, began := s.prune(time.Now()), time.Now()
		s.sweep(began)
		for due := false; !due; {
			select {
			case <-ctx.Done():
				return
			case now := <-tick.C:
				if s.Running() > 0 && now.Sub(hopeless) >= pruneInterval && s.MakeRoom(0, 0) != nil {
					hopeless = now
				}
				due = now.Sub(began) >= pruneInterval || ended > 0 && ended+s.grown.Load()+s.runningBytes() > s.quota()
			case <-s.full:
				due = true
			}
		}
	}
}

// runningBytes returns the disk usage of the output of running attempts.
func (s *Store) runningBytes() (bytes int64) {
	for _, name := range s.runningPrefixes() {
		for _, stream := range []string{"stdout", "stderr"} {
			if info, err := s.dir.Load().Stat(name + stream); err == nil {
				bytes += onDisk(info)
			}
		}
	}
	return bytes
}

// runningPrefixes returns the file name prefixes of running attempts.
func (s *Store) runningPrefixes() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.running))
}

// prune removes the output of finished attempts that exceeds the age or size limit. It returns the
// size of the remaining finished output.
func (s *Store) prune(now time.Time) (left int64) {
	s.evicting.Lock()
	defer s.evicting.Unlock()
	s.grown.Store(0)
	files, err := s.finished()
	if err != nil {
		s.cfg.Log.Warn().Err(err).Msg("cannot list the output directory")
		return 0
	}
	oldest := now.Add(-s.cfg.Age)
	names, left := surplus(files, oldest, s.quota()-s.runningBytes())
	early := s.removeAll(names)
	for _, f := range files {
		if f.ended.Before(oldest) {
			early--
		}
	}
	if early > 0 {
		s.cfg.Log.Info().Int("count", early).Int64("limit", s.cfg.Total).Msg("deleted the oldest task output to stay within --output-total")
	}
	return left
}

// finished lists the output of finished attempts. s.evicting must be held.
func (s *Store) finished() (files []file, err error) {
	listing := s.index.begin(s.runningPrefixes)
	entries, err := fs.ReadDir(s.dir.Load().FS(), ".")
	if err != nil {
		return nil, err
	}
	s.index.end(listing, entries)
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || s.isRunning(e.Name()) {
			continue
		}
		f := file{e.Name(), onDisk(info), info.ModTime()}
		if e.IsDir() {
			f.size = s.sizeOfFiles(f.name)
		}
		files = append(files, f)
	}
	return files, nil
}

// removeAll removes the named entries and returns how many are gone. It logs the first error.
func (s *Store) removeAll(names []string) (removed int) {
	for i, name := range names {
		if err := s.remove(name); err == nil || errors.Is(err, fs.ErrNotExist) {
			removed++
		} else if removed == i {
			s.cfg.Log.Warn().Str("path", name).Err(err).Msg("cannot remove output")
		}
	}
	return removed
}

// onDisk returns a file's disk usage. It can be less than the size only for large files, in which
// discarded output leaves holes.
func onDisk(info fs.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && info.Size() > 1<<20 {
		return min(info.Size(), int64(stat.Blocks)*512)
	}
	return info.Size()
}

func (s *Store) isRunning(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, running := s.running[attemptOf(name)]
	return running
}

// file describes an entry of the store's directory, for pruning.
type file struct {
	name  string
	size  int64
	ended time.Time
}

// block is the minimum disk usage of a file.
const block = 4096

// surplus selects the files to remove. It first selects the files that finished before the oldest
// parameter. It then selects further files, oldest first, until the remaining files fit in total
// bytes. Each file counts as at least one block. The left result is the size of the remaining
// files.
func surplus(files []file, oldest time.Time, total int64) (names []string, left int64) {
	slices.SortFunc(files, func(a, b file) int { return b.ended.Compare(a.ended) })
	var sum int64
	for _, f := range files {
		if f.size > total { // removing older files would not make room for this file
			names = append(names, f.name)
			continue
		}
		sum += max(f.size, block)
		if f.ended.Before(oldest) || sum > total {
			names = append(names, f.name)
			continue
		}
		left = sum
	}
	return names, left
}

// RemoveTasks deletes the output and files of the tasks in the given znode tree for which the
// isRemoved function returns true. The tasks must have finished. In a shared directory, it also
// deletes the output that other workers wrote, because those workers may be gone.
func (s *Store) RemoveTasks(tree string, isRemoved func(task.Seq) bool) (err error) {
	dirs := []string{s.cfg.Dir}
	if s.cfg.Shared != "" {
		for dir, label := range s.otherDirs() {
			if label == s.restoreLog().Label() { // another copy of the cluster may still have the tasks
				dirs = append(dirs, dir)
			}
		}
	}
	for _, dir := range dirs {
		entries, failed := os.ReadDir(dir)
		for _, e := range entries {
			rest, inTree := strings.CutPrefix(e.Name(), tree+".")
			id, _, _ := strings.Cut(rest, ".")
			if n, ok := task.ParseSeq(id); !ok || !inTree || !isRemoved(n) {
				continue
			}
			s.sizes.Delete(e.Name())
			if err := RemoveTree(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
				failed = err
			}
		}
		if dir == s.cfg.Dir { // another worker's directory may belong to another user
			err = failed
		}
	}
	return err
}
