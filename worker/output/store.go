// Package output stores the stdout, stderr and files of attempts, serves them over HTTP, and prunes
// them by age and total size. This package is part of mw's implementation, and may change in any release.
//
//	s, err := output.Open(output.Config{Dir: dir, Limit: 10 << 20, Total: 1 << 30, Age: 24 * time.Hour})
//	…
//	ended := s.Begin(a)         // clients can follow the attempt from here on
//	path := s.Path(a, "stdout") // the guard writes the stream to this path
//	ended()
//
// Attempt 1 of a task has these files, each of which exists only if it is not empty:
//
//	T.task-0000000042.1.stdout
//	T.task-0000000042.1.stderr
//	T.task-0000000042.1.files/
//
// For an array element, the position follows the task ID. An element has its own files only if its
// output is long. Everything else is in the array's logs; see array_element_log.go.
//
//	T.task-0000000042.7.1.stdout
//	T.task-0000000042.18a1b2c3d4e5f607.elements
//
// T identifies the cluster's znode tree. A worker may serve several clusters over time, and their
// task IDs can collide.
//
// # Files
//
//	store.go                  the directory and the set of running attempts
//	http_server.go            the HTTP server
//	stream_running_output.go  streams the output of running attempts
//	artifact_store_serve.go   storing and serving the files that attempts leave
//	dir_copy_remove.go        copying and removing directory trees
//	array_element_log.go      outcomes of array elements
//	array_element_http.go     serves those outcomes
//	artifact_index.go         which attempts may have stale files
//	pending_readers.go        whether a draining worker must stay for readers
//	prune.go                  removal by age and size
//	free_space.go             removal when the disk is full; what is too large to store
//	shared_dir.go             a directory that several workers share
package output

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

// Config configures a Store.
type Config struct {
	Dir   string        // dedicated directory for output; created if necessary
	Limit int64         // maximum bytes stored per stream, counted from its start
	Total int64         // quota for all output; the oldest finished attempts are removed first
	Age   time.Duration // how long output is retained after its attempt has finished
	Log   zerolog.Logger

	// Shared is a directory on a shared file system, or "". It contains this store's Dir and the
	// directories of other workers. This store also serves the output of those workers. See
	// [ShareOf].
	Shared string

	// Private, if true, serves output only on authenticated listeners: those for which
	// [Store.Serve] is called with the files parameter set.
	Private bool

	// Whole is true if all output is written with [Store.Write], so that no file grows while its
	// attempt runs.
	Whole bool
}

// Attempt identifies the attempt that an output belongs to.
type Attempt struct {
	Tree   string // identifies the cluster's znode tree; must not contain a slash
	Task   task.ID
	Number int
}

// ParseTask parses a task ID, optionally followed by an array element's position, as in
// "task-0000000042.7".
func ParseTask(text string) (task.ID, error) {
	of, position, isElement := strings.Cut(text, ".")
	id, err := task.ParseID(of)
	if err != nil || !isElement {
		return id, err
	}
	n, err := strconv.Atoi(position)
	if err != nil || n < 0 || n >= task.MaxElements || strconv.Itoa(n) != position {
		return "", fmt.Errorf("output: %.40q is not a valid element ID, such as task-0000000042.7", text)
	}
	return id + task.ID("."+position), nil
}

// file returns the file name of a stream.
func (a Attempt) file(stream string) string {
	return a.Tree + "." + string(a.Task) + "." + strconv.Itoa(a.Number) + "." + stream
}

// Store is a directory of task output. Its methods are safe for concurrent use.
type Store struct {
	madePrivate atomic.Bool

	cfg Config
	dir atomic.Pointer[openDir]

	tree     atomic.Pointer[string]             // ID of the znode tree whose output is served; nil before SetTree
	restores atomic.Pointer[records.RestoreLog] // nil before SetRestores

	reserved atomic.Int64  // see Store.Reserve
	grown    atomic.Int64  // bytes added since the last prune
	full     chan struct{} // wakes Prune when the grown counter is large; capacity 1

	usageOf   func(dir string) filetree.DiskUsage // replaced in tests
	evicting  sync.Mutex                          // held while finished output is listed and removed
	exhausted atomic.Pointer[time.Time]           // when the disk was last found without usable space

	failing atomic.Bool // the last output could not be stored
	readers pendingReaders

	followers followers
	index     fileIndex
	logs      activeLogs

	sizes sync.Map  // cached disk usage (int64) of ".files" directories, by name
	swept time.Time // time of the last sweep; owned by Prune

	mu      sync.Mutex               // protects running
	running map[string]chan struct{} // by file name prefix; closed when the attempt finishes
}

// openDir is an open handle to the store's directory.
type openDir struct {
	*os.Root
	self    *os.File
	info    fs.FileInfo
	checked atomic.Int64 // when the path was last verified, in Unix nanoseconds
}

// recheckInterval is how often Intact verifies that the directory is still at its path.
const recheckInterval = time.Second

// isRemoved reports whether the directory has been deleted.
func (d *openDir) isRemoved() bool {
	var now unix.Stat_t
	return unix.Fstat(int(d.self.Fd()), &now) != nil || now.Nlink == 0
}

// Open opens the store, creating its directory if necessary.
func Open(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg, usageOf: filetree.DiskUsageOf, full: make(chan struct{}, 1), running: make(map[string]chan struct{})}
	if err := s.Reopen(); err != nil {
		return nil, err
	}
	return s, nil
}

// Intact reports whether the opened directory is still at its path. Deletion is detected
// immediately, and a move within a second.
func (s *Store) Intact() bool {
	had := s.dir.Load()
	if had == nil || had.isRemoved() {
		return false
	}
	now := time.Now().UnixNano()
	if since := now - had.checked.Load(); since >= 0 && since < int64(recheckInterval) {
		return true
	}
	info, err := os.Stat(s.cfg.Dir)
	if err != nil || !os.SameFile(info, had.info) {
		return false
	}
	had.checked.Store(now)
	return true
}

// Reopen opens the directory again, creating it if necessary. Calls must not overlap.
func (s *Store) Reopen() error {
	if s.cfg.Shared != "" {
		if _, err := os.Stat(filepath.Join(s.cfg.Shared, storeFile)); err != nil {
			return err // for example, the shared directory is not mounted
		}
	}
	if err := os.MkdirAll(s.cfg.Dir, 0o700); err != nil {
		return err
	}
	root, err := os.OpenRoot(s.cfg.Dir)
	if err != nil {
		return err
	}
	self, err := root.Open(".")
	if err != nil {
		return errors.Join(err, root.Close())
	}
	opened := &openDir{Root: root, self: self}
	if opened.info, err = self.Stat(); err != nil {
		return errors.Join(err, opened.close())
	}
	had := s.dir.Swap(opened)
	s.index.reset()
	if had != nil {
		_ = had.close()
	}
	return nil
}

func (d *openDir) close() error { return errors.Join(d.self.Close(), d.Root.Close()) }

// Close closes the directory.
func (s *Store) Close() { _ = s.dir.Load().close() }

// Path returns the path to which a stream of the attempt must be written.
func (s *Store) Path(a Attempt, stream string) string {
	s.index.add(a.file(""))
	return filepath.Join(s.cfg.Dir, a.file(stream))
}

// Begin marks an attempt as running until the returned function is called. It removes the files of
// any earlier attempt with the same name.
func (s *Store) Begin(a Attempt) (ended func()) {
	if key := a.file(""); s.index.mayHaveFiles(key) {
		for _, stream := range []string{"stdout", "stderr"} {
			_ = s.dir.Load().Remove(key + stream)
		}
		_ = s.remove(key + filesStream)
	}
	return s.BeginElement(a)
}

// BeginElement is like [Store.Begin], but for an array element. It does not remove stale files,
// because that would be a large part of a short command's cost. Stale files are harmless, because
// the element's record has the length of its output.
func (s *Store) BeginElement(a Attempt) (ended func()) {
	key := a.file("")
	done := make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[key] = done
	return func() {
		defer s.pruneIfFull()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.running[key] == done {
			delete(s.running, key)
		}
		close(done)
	}
}

// Running returns the number of running attempts.
func (s *Store) Running() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.running)
}

// Write stores a complete output stream.
func (s *Store) Write(a Attempt, stream string, out []byte) error {
	if len(out) == 0 {
		return nil
	}
	if out = out[:min(int64(len(out)), s.cfg.Limit)]; int64(len(out)) > s.cfg.Total {
		return s.checkQuota(int64(len(out)))
	}
	s.index.add(a.file(""))
	err := s.dir.Load().WriteFile(a.file(stream), out, 0o600)
	if errors.Is(err, unix.ENOSPC) {
		_ = s.dir.Load().Remove(a.file(stream))
		if s.MakeRoom(int64(len(out)), 1) == nil {
			err = s.dir.Load().WriteFile(a.file(stream), out, 0o600)
		}
	}
	return err
}

// Added counts the lengths of an attempt's streams toward the quota. Call it before the attempt
// ends. The fault parameter is the reason why a stream was not stored, or "". If consecutive calls
// report faults, only the first fault is logged.
func (s *Store) Added(fault string, lengths ...int64) {
	var kept int64
	for _, n := range lengths {
		kept += min(n, s.cfg.Limit)
	}
	s.grown.Add(kept)
	switch {
	case fault != "" && !s.failing.Swap(true):
		s.cfg.Log.Warn().Str("err", fault).Msg("cannot store task output")
	case fault == "" && kept > 0 && s.failing.Swap(false):
		s.cfg.Log.Info().Msg("task output is being stored again")
	}
}
