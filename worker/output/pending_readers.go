package output

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/task/array"
)

const (
	// readerWait is how long the store waits for a client to fetch an output. The wait starts at
	// the attempt's end, and restarts after each read of any output.
	readerWait = 15 * time.Second

	// maxReaderWait caps the wait for one output, even while other outputs are being read.
	maxReaderWait = 10 * time.Minute

	// maxUnread limits the number of tracked element ranges. The oldest are dropped first.
	maxUnread = 10_000
)

// pendingReaders tracks whether clients are reading output or are expected to read it, so that a
// draining worker can decide when to exit. It reads no clock. Its methods are safe for concurrent
// use.
type pendingReaders struct {
	mu      sync.Mutex           // protects the fields below
	ended   map[string]time.Time // by file name: when expect was called for an output that is still unread
	read    map[string]time.Time // by file name: when an output was read completely, if that preceded expect
	prune   int                  // expired entries are removed when the two maps together reach this size
	unread  []unreadRange        // unread array elements, oldest first
	reading int                  // number of requests in progress
	last    time.Time            // when the last request finished
}

// unreadRange is a range of array elements whose output a client may still fetch.
type unreadRange struct {
	file string // identifies the array
	array.Range
	since time.Time
}

// expect records a finished output that a client may still fetch.
func (d *pendingReaders) expect(file string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.read[file]; ok {
		delete(d.read, file)
		return
	}
	if d.ended == nil {
		d.ended = make(map[string]time.Time)
	}
	d.ended[file] = now
	d.boundLocked(now)
}

// begin records the start of a read. The caller must call the returned end function afterwards. Its
// whole parameter is true if the attempt has finished and the client received all of the output.
func (d *pendingReaders) begin(file string) (end func(whole bool, now time.Time)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reading++
	return func(whole bool, now time.Time) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.reading--
		d.last = now
		if !whole {
			return
		}
		if _, ok := d.ended[file]; ok {
			delete(d.ended, file)
			return
		}
		if d.read == nil {
			d.read = make(map[string]time.Time)
		}
		d.read[file] = now
		d.boundLocked(now)
	}
}

// expectElements records finished elements whose output a client may still fetch.
func (d *pendingReaders) expectElements(file string, elements []array.Range, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.unread)+len(elements) > maxUnread {
		d.expireLocked(now)
	}
	for _, r := range elements {
		d.unread = append(d.unread, unreadRange{file, r, now})
	}
	d.unread = slices.Delete(d.unread, 0, max(0, len(d.unread)-maxUnread))
}

// beginElements is like the begin method, but for a range of array elements. Elements that finish
// after the read has begun do not count as read.
func (d *pendingReaders) beginElements(file string, read array.Range, now time.Time) (end func(whole bool, now time.Time)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reading++
	return func(whole bool, ended time.Time) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.reading--
		d.last = ended
		if !whole {
			return
		}
		var left []unreadRange
		for _, u := range d.unread {
			if u.file != file || !u.since.Before(now) || u.First > read.Last || u.Last < read.First {
				left = append(left, u)
				continue
			}
			if u.First < read.First {
				left = append(left, unreadRange{file, array.Range{First: u.First, Last: read.First - 1}, u.since})
			}
			if u.Last > read.Last {
				left = append(left, unreadRange{file, array.Range{First: read.Last + 1, Last: u.Last}, u.since})
			}
		}
		d.unread = left
	}
}

// wanted reports whether a client is reading an output or is expected to read one.
func (d *pendingReaders) wanted(now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.expireLocked(now)
	return d.reading > 0 || len(d.ended)+len(d.unread) > 0
}

// boundLocked removes expired entries whenever the maps have doubled in size.
func (d *pendingReaders) boundLocked(now time.Time) {
	if len(d.ended)+len(d.read) > d.prune {
		d.expireLocked(now)
		d.prune = 2*(len(d.ended)+len(d.read)) + 100
	}
}

func (d *pendingReaders) expireLocked(now time.Time) {
	maps.DeleteFunc(d.read, func(_ string, read time.Time) bool { return now.Sub(read) >= readerWait })
	isOver := func(ended time.Time) bool {
		waits := now.Sub(ended) < readerWait || d.reading > 0 || now.Sub(d.last) < readerWait
		return !waits || now.Sub(ended) >= maxReaderWait
	}
	maps.DeleteFunc(d.ended, func(_ string, ended time.Time) bool { return isOver(ended) })
	d.unread = slices.DeleteFunc(d.unread, func(u unreadRange) bool { return isOver(u.since) })
}

// Expect records that a client may fetch a finished output, because the attempt record holds only
// its tail. See [Store.Wanted].
func (s *Store) Expect(a Attempt, stream string) { s.readers.expect(a.file(stream), time.Now()) }

// Wanted reports whether a client is reading an output or is expected to read one.
func (s *Store) Wanted() bool { return s.readers.wanted(time.Now()) }
