package worker

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/worker/output"
	"golang.org/x/sys/unix"
)

// maxSpare bounds how many scratch directories are kept for later commands.
const maxSpare = 200

// scratch is a directory for a command, to run in or to write its result to, and then for others as long as they leave
// it as it was made: to make and to remove one for each would take a good part of the time of a short command.
type scratch struct {
	path   string
	fd     int         // it is open, so that a look at it costs little
	made   unix.Stat_t // when it was last found to be as it was made
	looked time.Time   // that was then
	since  time.Time   // when made.Ctim was seen first
	old    bool        // each change after looked shows in Ctim
}

const (
	// clockTick is longer than the steps of the clock by which most file systems date changes.
	clockTick = 50 * time.Millisecond

	// lookAgain is how often a directory that has not changed is looked for by its name: one above it may have moved.
	lookAgain = time.Second
)

// datesTell reports whether a change from now on gets another date than the last one, which was seen so long ago.
func datesTell(last unix.Timespec, ago time.Duration) bool {
	return ago > clockTick && last.Nsec != 0 // else the file system may date by whole seconds
}

// isThere reports whether the directory is where it was made, and nobody has changed who may use it.
func (s *scratch) isThere() bool {
	var now unix.Stat_t
	return unix.Lstat(s.path, &now) == nil && now.Ino == s.made.Ino &&
		now.Mode == s.made.Mode && now.Uid == s.made.Uid && now.Gid == s.made.Gid
}

// isAsMade reports whether the directory is there and empty.
func (s *scratch) isAsMade() bool {
	var now unix.Stat_t
	err := unix.Fstat(s.fd, &now)
	if err == nil && s.old && now.Ctim == s.made.Ctim && now.Nlink == s.made.Nlink && time.Since(s.looked) < lookAgain {
		return true // nothing has changed in or about it
	}
	if err != nil || !s.isThere() || !s.isEmpty() {
		return false
	}
	s.looked = time.Now()
	if now.Ctim != s.made.Ctim {
		s.since = s.looked
	}
	s.made, s.old = now, datesTell(now.Ctim, s.looked.Sub(s.since))
	return true
}

func (s *scratch) isEmpty() bool {
	var entries [1024]byte
	if _, err := syscall.Seek(s.fd, 0, io.SeekStart); err != nil {
		return false
	}
	for {
		n, err := syscall.ReadDirent(s.fd, entries[:])
		if err != nil || n <= 0 {
			return err == nil
		}
		if _, names, _ := syscall.ParseDirent(entries[:n], 1, nil); names > 0 { // besides . and ..
			return false
		}
	}
}

// scratches are those of a worker.
type scratches struct {
	mu    sync.Mutex // protects the fields below
	made  int        // so far
	spare []*scratch // that nobody has
}

// take returns a spare one, or else the number for a new one.
func (s *scratches) take() (spare *scratch, number int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.spare); n > 0 {
		spare, s.spare = s.spare[n-1], s.spare[:n-1]
		return spare, 0
	}
	s.made++
	return nil, s.made
}

// add keeps one that is as it was made, unless there are enough.
func (s *scratches) add(one *scratch) (kept bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.spare) >= maxSpare {
		return false
	}
	s.spare = append(s.spare, one)
	return true
}

// takeScratch returns an empty directory for a command. No other worker has one with its name.
func (d *directory) takeScratch() (*scratch, error) {
	for {
		s, number := d.scratches.take()
		if s == nil {
			return d.makeScratch(number)
		}
		if s.isAsMade() {
			return s, nil
		}
		d.removeScratch(s) // somebody has tidied up
	}
}

// returnScratch keeps a directory for other commands if it is as it was made, and else removes it.
func (d *directory) returnScratch(s *scratch) {
	if !s.isAsMade() || !d.scratches.add(s) {
		d.removeScratch(s)
	}
}

func (d *directory) makeScratch(number int) (*scratch, error) {
	s := &scratch{path: filepath.Join(d.path, "scratch", d.scratchPrefix()+strconv.Itoa(number))}
	err := d.makeOwn(s.path)
	if err == nil {
		s.fd, err = syscall.Open(s.path, syscall.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
	}
	if err != nil {
		return nil, fmt.Errorf("scratch directory: %w", err)
	}
	if err := unix.Fstat(s.fd, &s.made); err != nil {
		d.removeScratch(s)
		return nil, fmt.Errorf("scratch directory: %w", err)
	}
	s.since = time.Now()
	return s, nil
}

func (d *directory) scratchPrefix() string { return d.id + "-" }

// removeScratch removes a directory with what a command has left in it.
func (d *directory) removeScratch(s *scratch) {
	_ = syscall.Close(s.fd)
	d.removeTree(s.path)
}

// removeSpare removes the directories that nobody has.
func (d *directory) removeSpare() {
	for s, _ := d.scratches.take(); s != nil; s, _ = d.scratches.take() {
		d.removeScratch(s)
	}
}

// makeOwn makes a directory for the commands of one attempt. What another one has left there is removed.
func (d *directory) makeOwn(dir string) error {
	err := os.Mkdir(dir, 0o700)
	if err != nil {
		d.removeTree(dir) // of an attempt in another tree
		_ = d.makeScratchRoot()
		err = os.Mkdir(dir, 0o700)
	}
	if err == nil {
		err = d.runAs.Own(dir)
	}
	return err
}

// removeTree removes a directory below scratch with what is in it, or a file.
func (d *directory) removeTree(dir string) {
	if err := output.RemoveTree(dir); err != nil {
		d.log.Warn().Str("path", dir).Err(err).Msg("scratch directory not removed")
	}
}

// clearScratch removes the scratch directories and what is beside them that a killed worker has left,
// and nothing that has another name.
func (d *directory) clearScratch() {
	root := filepath.Join(d.path, "scratch")
	entries, _ := os.ReadDir(root)
	for _, e := range entries {
		number, isScratch := strings.CutPrefix(e.Name(), d.scratchPrefix())
		if !isScratch {
			name := cutBeside(e.Name())
			dot := strings.LastIndexByte(name, '.')
			if dot < 0 {
				continue
			}
			if _, err := output.ParseTask(name[:dot]); err != nil {
				continue
			}
			number = name[dot+1:]
		}
		if _, err := strconv.Atoi(number); err == nil {
			d.removeTree(filepath.Join(root, e.Name()))
		}
	}
}
