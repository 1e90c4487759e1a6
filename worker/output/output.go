// Package output keeps what attempts print, each stream in a file, and what they leave in
// their directory. It serves both over HTTP, and removes them when they are old or when there is
// too much.
//
//	s, err := output.Open(output.Config{Dir: dir, Limit: 10 << 20, Total: 1 << 30, Age: 24 * time.Hour})
//	…
//	ended := s.Begin(a)             // from now on it can be followed
//	path := s.Path(a, "stdout")     // the guard writes the stream there
//	ended()
//
// The files of attempt 1 of a task, which exist only if it printed something, or left
// something in its directory:
//
//	T.task-0000000042.1.stdout
//	T.task-0000000042.1.stderr
//	T.task-0000000042.1.files/
//
// An element of an array has its position behind the task's ID. It has files only if it printed much; what
// else is known of elements is in logs, see elements.go:
//
//	T.task-0000000042.7.1.stdout
//	T.task-0000000042.18a1b2c3d4e5f607.elements
//
// T names the tree that the task is in, so that no task is shown the output of
// another with the same ID: the worker may serve one tree after another.
//
// # Where to read
//
//	output.go   the directory, and which attempts run
//	serve.go    what HTTP requests get; follow.go while the attempt runs, files.go of its directory
//	elements.go what arrays' elements printed, and how they ended; elements_read.go for those who ask
//	leftovers.go which attempts may have files from before
//	demand.go   whether somebody may still come for an output: then a worker that drains stays
//	prune.go    what is removed
//	shared.go   the directories of other machines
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

	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"
)

// Config says how to keep outputs.
type Config struct {
	Dir   string        // holds nothing but outputs; it is made if need be
	Limit int64         // how many bytes of each stream are kept: the first ones
	Total int64         // how many bytes all outputs may take together: the oldest of ended attempts go first
	Age   time.Duration // how long an output is kept after its attempt has ended
	Log   zerolog.Logger

	// Shared is a directory that machines share, "" if there is none. It has Dir and those of
	// the other machines, whose outputs are served, too. See [ShareOf].
	Shared string

	// Private: outputs are served only to those who may also have the files, see [Store.Serve].
	Private bool

	// Whole: all outputs come by [Store.Write], so none grows while its attempt runs.
	Whole bool
}

// Attempt names the attempt that an output is of.
type Attempt struct {
	Tree   string // names the tree; may not contain a slash
	Task   task.ID
	Number int
}

// ParseTask reads the ID of a task, or of an array's element with its position: "task-0000000042.7".
func ParseTask(text string) (task.ID, error) {
	of, position, isElement := strings.Cut(text, ".")
	id, err := task.ParseID(of)
	if err != nil || !isElement {
		return id, err
	}
	n, err := strconv.Atoi(position)
	if err != nil || n < 0 || n >= task.MaxElements || strconv.Itoa(n) != position {
		return "", fmt.Errorf("output: %.40q names no element: want task-0000000042.7", text)
	}
	return id + task.ID("."+position), nil
}

// file names the file of a stream.
func (a Attempt) file(stream string) string {
	return a.Tree + "." + string(a.Task) + "." + strconv.Itoa(a.Number) + "." + stream
}

// Store is a directory of outputs. Its methods may be called from any goroutine.
type Store struct {
	cfg Config
	dir atomic.Pointer[openDir]

	tree atomic.Pointer[string] // whose outputs are served; nil: none yet

	grown atomic.Int64  // bytes added since the last prune
	full  chan struct{} // tells Prune that grown is a lot; one slot

	failing atomic.Bool // the last output could not be kept
	demand  demand

	followers followers
	leftovers leftovers
	logs      logs // of arrays' elements

	sizes sync.Map  // of directories with files, by name: int64
	swept time.Time // when sweep has looked last; Prune owns it

	mu      sync.Mutex               // protects running
	running map[string]chan struct{} // by file, without the stream; closed when the attempt ends
}

// openDir is the directory, as long as nobody removes it.
type openDir struct {
	*os.Root
	self   *os.File
	info   fs.FileInfo
	looked atomic.Int64 // when it was last where it belongs, in ns
}

// lookAgain is how often an open directory that was not removed is looked for by its name.
const lookAgain = time.Second

// isRemoved reports whether the directory is nowhere any more.
func (d *openDir) isRemoved() bool {
	var now unix.Stat_t
	return unix.Fstat(int(d.self.Fd()), &now) != nil || now.Nlink == 0
}

// Open opens the directory, and makes it if need be.
func Open(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg, full: make(chan struct{}, 1), running: make(map[string]chan struct{})}
	if err := s.Reopen(); err != nil {
		return nil, err
	}
	return s, nil
}

// Intact reports whether the directory is still the one that was opened: somebody
// may remove it while the worker runs. That it has moved is noticed within a second.
func (s *Store) Intact() bool {
	had := s.dir.Load()
	if had == nil || had.isRemoved() {
		return false
	}
	now := time.Now().UnixNano()
	if since := now - had.looked.Load(); since >= 0 && since < int64(lookAgain) {
		return true
	}
	info, err := os.Stat(s.cfg.Dir)
	if err != nil || !os.SameFile(info, had.info) {
		return false
	}
	had.looked.Store(now)
	return true
}

// Reopen opens the directory anew, and makes it if need be. The caller makes one call
// at a time.
func (s *Store) Reopen() error {
	if s.cfg.Shared != "" {
		if _, err := os.Stat(filepath.Join(s.cfg.Shared, storeFile)); err != nil {
			return err // it is not mounted, for example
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
	s.leftovers.reset()
	if had != nil {
		_ = had.close()
	}
	return nil
}

func (d *openDir) close() error { return errors.Join(d.self.Close(), d.Root.Close()) }

// Close closes the directory.
func (s *Store) Close() { _ = s.dir.Load().close() }

// Path is where a stream of the attempt is to be written.
func (s *Store) Path(a Attempt, stream string) string {
	s.leftovers.add(a.file(""))
	return filepath.Join(s.cfg.Dir, a.file(stream))
}

// Begin notes that an attempt runs, until ended is called. It removes what an earlier
// attempt with the same name has left.
func (s *Store) Begin(a Attempt) (ended func()) {
	if key := a.file(""); s.leftovers.may(key) {
		for _, stream := range []string{"stdout", "stderr"} {
			_ = s.dir.Load().Remove(key + stream)
		}
		_ = s.remove(key + filesStream)
	}
	return s.BeginElement(a)
}

// BeginElement is Begin for an element of an array. It removes nothing, which would take a good part of the
// time of a short command: what is known of the element says how long its outputs are.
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

// Running returns how many attempts run.
func (s *Store) Running() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.running)
}

// Write keeps an output that is complete.
func (s *Store) Write(a Attempt, stream string, out []byte) error {
	if len(out) == 0 {
		return nil
	}
	s.leftovers.add(a.file(""))
	return s.dir.Load().WriteFile(a.file(stream), out[:min(int64(len(out)), s.cfg.Limit)], 0o600)
}

// Added notes how long the outputs of an attempt are, before its end. fault says why one could
// not be kept, "" if all were. A full disk is logged once, not for every attempt.
func (s *Store) Added(fault string, lengths ...int64) {
	var kept int64
	for _, n := range lengths {
		kept += min(n, s.cfg.Limit)
	}
	s.grown.Add(kept)
	switch {
	case fault != "" && !s.failing.Swap(true):
		s.cfg.Log.Warn().Str("err", fault).Msg("outputs are not kept")
	case fault == "" && kept > 0 && s.failing.Swap(false):
		s.cfg.Log.Info().Msg("outputs are kept again")
	}
}
