package output

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/filetree"
)

// MakeRoom deletes the oldest output of finished attempts until the store's disk has the given
// number of bytes and inodes free, in addition to its reserve. If deleting all of that output would
// not be enough, MakeRoom deletes nothing and returns an error.
func (s *Store) MakeRoom(bytes, inodes int64) error {
	extra := filetree.DiskAmount{Bytes: bytes, Inodes: inodes}
	if s.diskUsage().Check(s.cfg.Dir, extra) == nil {
		return nil
	}
	s.evicting.Lock()
	defer s.evicting.Unlock()
	usage := s.diskUsage() // a concurrent call may have made room
	full, short := usage.Check(s.cfg.Dir, extra), usage.Shortfall(extra)
	if full == nil {
		return nil
	}
	files, err := s.finished()
	if err != nil {
		return err
	}
	// Free a little more than necessary, so that the next task does not list the directory again.
	reserve, target := usage.Reserve(), short
	if short.Bytes > 0 {
		target.Bytes += reserve.Bytes / 4
	}
	if short.Inodes > 0 {
		target.Inodes += reserve.Inodes / 4
	}
	slices.SortFunc(files, func(a, b file) int { return a.ended.Compare(b.ended) })
	var freed filetree.DiskAmount
	var names []string
	for _, f := range files {
		if freed.Covers(target) {
			break
		}
		one := filetree.DiskAmount{Bytes: max(f.size, block), Inodes: 1}
		if short.Inodes > 0 && filepath.Ext(f.name) == "."+filesStream {
			n, _, _ := measure(filepath.Join(s.cfg.Dir, f.name))
			one.Inodes += int64(n)
		}
		freed, names = freed.Plus(one), append(names, f.name)
	}
	if !freed.Covers(short) {
		return full
	}
	if n := s.removeAll(names); n > 0 {
		s.cfg.Log.Warn().AnErr("cause", full).Int("count", n).Int64("bytes", freed.Bytes).Msg("deleted the oldest task output to free disk space")
	}
	return s.diskUsage().Check(s.cfg.Dir, extra)
}

// diskUsage measures the store's disk, and records the time if the disk is exhausted.
func (s *Store) diskUsage() filetree.DiskUsage {
	u := s.usageOf(s.cfg.Dir)
	if u.Exhausted() {
		s.exhausted.Store(new(time.Now()))
	}
	return u
}

// ExhaustedSince reports whether the store has found its disk without any usable space since t.
func (s *Store) ExhaustedSince(t time.Time) bool {
	last := s.exhausted.Load()
	return last != nil && last.After(t)
}

// checkQuota returns an error if the next prune would delete new output of the given size.
func (s *Store) checkQuota(bytes int64) error {
	if bytes > s.cfg.Total {
		return fmt.Errorf("%d bytes exceed the worker's limit of %d (mw worker --output-total)", bytes, s.cfg.Total)
	}
	if left := s.quota() - s.runningBytes(); bytes > left {
		return fmt.Errorf("%d bytes exceed the %d that running tasks leave of the worker's limit (mw worker --output-total)", bytes, max(0, left))
	}
	return nil
}

// admit makes room for the files that an attempt left in dir. It returns an error if the files
// would have to be deleted again immediately.
func (s *Store) admit(dir string, size filetree.DiskAmount) error {
	if err := s.checkQuota(size.Bytes); err != nil {
		return err
	}
	var extra filetree.DiskAmount
	if !s.holds(dir) {
		extra = size
	}
	err := s.MakeRoom(extra.Bytes, extra.Inodes)
	if err != nil && size.Covers(s.diskUsage().Shortfall(extra)) {
		return err
	}
	return nil // the files fit, or dropping them would not help
}

// holds reports whether dir is on the store's file system.
func (s *Store) holds(dir string) bool {
	info, err := os.Stat(dir)
	return err == nil && info.Sys().(*syscall.Stat_t).Dev == s.dir.Load().info.Sys().(*syscall.Stat_t).Dev
}
