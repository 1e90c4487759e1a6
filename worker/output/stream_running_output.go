package output

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/worker/guard"
)

const (
	// followInterval is how often the output file is polled for a follower (a client that streams
	// output live).
	followInterval = 100 * time.Millisecond

	// markEvery is how many bytes a follower reads between updates of the file's read mark; see
	// [guard.MarkRead].
	markEvery = 1 << 20

	// reconnectGrace is how long the guard's quota must not discard output that a disconnected
	// follower has not read yet.
	reconnectGrace = 10 * time.Second
)

// errGone means that the requested bytes were discarded to free space.
var errGone = errors.New("output: discarded to free space")

// keptFile reads an output file whose start may be discarded concurrently.
type keptFile struct {
	file *os.File
	at   int64
	err  error // set to errGone once Read has returned it
}

func (f *keptFile) Read(b []byte) (int, error) {
	n, err := f.file.Read(b)
	if n > 0 && guard.Start(f.file) > f.at {
		f.err = errGone
		return 0, errGone
	}
	f.at += int64(n)
	return n, err
}

func (f *keptFile) Seek(offset int64, whence int) (at int64, err error) {
	f.at, err = f.file.Seek(offset, whence)
	return f.at, err
}

// follow streams an output, starting at the given offset, until the attempt has finished or ctx is
// done. The whole result is true if the entire output was sent. An error means that the response is
// incomplete.
func (s *Store) follow(ctx context.Context, rw http.ResponseWriter, a Attempt, stream string, from int64, ended <-chan struct{}) (whole bool, err error) {
	if from > 0 {
		rw.WriteHeader(http.StatusPartialContent) // no Content-Range, because the length is unknown
	}
	flush := http.NewResponseController(rw)
	_ = flush.Flush() // send the header immediately
	tick := time.NewTicker(followInterval)
	defer tick.Stop()
	var f *follower // nil until the file exists
	for last := false; ; {
		if f == nil {
			file, err := s.open(a.Task, a.Number, stream)
			if err == nil {
				f = s.followers.add(file, from)
				defer func() { s.followers.leave(f, whole) }()
			} else if !errors.Is(err, fs.ErrNotExist) {
				return false, err
			}
		}
		if f != nil {
			n, err := io.Copy(rw, f)
			if err != nil {
				return false, err
			}
			if n > 0 {
				_ = flush.Flush()
			}
		}
		if last {
			return true, nil
		}
		select {
		case <-tick.C:
		case <-ended:
			last = true
		case <-ctx.Done():
			return false, nil
		}
	}
}

// A follower reads a growing output file for one client, and publishes how far it has read.
type follower struct {
	keptFile
	all    *followers
	marked int64
	left   bool // the client disconnected and may reconnect; guarded by all.mu
}

func (f *follower) Read(b []byte) (int, error) {
	n, err := f.keptFile.Read(b)
	if f.at-f.marked >= markEvery {
		f.all.mark(f)
	}
	return n, err
}

// followers records the slowest follower's offset on each output file. When the quota is exhausted,
// the guard discards only data before that offset. See [guard.MarkRead].
type followers struct {
	mu   sync.Mutex // guards the read field, and serializes updates of the files' read marks
	read map[string]map[*follower]int64
}

// add starts following a file at the given offset. The new follower replaces any disconnected
// followers of that file.
func (a *followers) add(file *os.File, from int64) *follower {
	f := &follower{keptFile: keptFile{file: file}, all: a}
	_, _ = f.Seek(from, io.SeekStart)
	a.mark(f)
	a.mu.Lock()
	defer a.mu.Unlock()
	for other := range a.read[file.Name()] {
		if other.left {
			a.removeLocked(other)
		}
	}
	return f
}

func (a *followers) mark(f *follower) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f.marked = f.at
	of := a.read[f.file.Name()]
	if of == nil {
		if a.read == nil {
			a.read = make(map[string]map[*follower]int64)
		}
		of = make(map[*follower]int64)
		a.read[f.file.Name()] = of
	}
	of[f] = f.at
	a.markLocked(f.file)
}

// leave ends a follower. If it has not read the whole output, its offset is retained for
// reconnectGrace.
func (a *followers) leave(f *follower, whole bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if whole {
		a.removeLocked(f)
		return
	}
	f.left = true
	time.AfterFunc(reconnectGrace, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.removeLocked(f)
	})
}

// removeLocked removes a follower and closes its file. It is idempotent.
func (a *followers) removeLocked(f *follower) {
	if _, ok := a.read[f.file.Name()][f]; !ok {
		return
	}
	delete(a.read[f.file.Name()], f)
	a.markLocked(f.file)
	_ = f.file.Close()
}

// markLocked sets the file's read mark to the offset of its slowest follower.
func (a *followers) markLocked(file *os.File) {
	of := a.read[file.Name()]
	if len(of) == 0 {
		delete(a.read, file.Name())
		guard.UnmarkRead(file)
		return
	}
	guard.MarkRead(file, slices.Min(slices.Collect(maps.Values(of))))
}
