package guard

import (
	"encoding/binary"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// slowReaderTimeout is how long a command stays blocked when the quota is exhausted and a
	// follower (a client that streams the output) has stopped reading.
	slowReaderTimeout = 30 * time.Second

	// quotaPollInterval is how often a blocked stream rechecks the quota.
	quotaPollInterval = 10 * time.Millisecond

	// maxInFlight is how many bytes are retained even though they were already read from the file
	// for a follower. These bytes may still be in transit, and are read again if the follower's
	// connection breaks.
	maxInFlight = 16 << 20
)

// quota limits the disk space used by the output of all running commands. When the quota is
// exhausted, the oldest bytes of the longest stream are discarded. If that stream has a follower (a
// client that streams it live), only bytes that the follower has read are discarded, and the
// command blocks until the follower has read enough. A client can therefore follow output of any
// length.
type quota struct {
	used atomic.Int64 // bytes on disk of all unfinished streams

	mu      sync.Mutex // guards the streams map and each stream's start field
	streams map[*stream]bool
}

// add registers a stream that has created its file.
func (r *quota) add(s *stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.streams == nil {
		r.streams = make(map[*stream]bool)
	}
	r.streams[s] = true
}

// remove unregisters a finished stream and releases its share of the quota.
func (r *quota) remove(s *stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.streams, s)
	r.used.Add(s.start - s.written.Load())
}

// reserve charges n more bytes of a stream to the quota. If the quota is exhausted, it discards old
// output to make room. It blocks while followers are still reading that output, unless they stall.
// It returns false if no space can be freed.
func (r *quota) reserve(s *stream, n int64) bool {
	var read int64
	for began := time.Now(); ; time.Sleep(quotaPollInterval) {
		taken := r.used.Add(n)
		if s.total <= 0 || taken <= s.total || s.written.Load()+n <= s.share || s.expired.Load() {
			s.written.Add(n)
			return true
		}
		r.used.Add(-n)
		now, err := r.evict(time.Since(began) > slowReaderTimeout)
		if err != nil {
			return false
		}
		if now != read {
			read, began = now, time.Now()
		}
	}
}

// evict discards the oldest bytes of the longest eligible stream. If force is true, it also
// discards bytes that followers have not read. The read result is a progress indicator: it changes
// whenever bytes are discarded or read. An error means that waiting cannot free any space.
func (r *quota) evict(force bool) (read int64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var longest *stream
	var most int64 // number of bytes to discard from the longest stream
	err = errQuotaExceeded
	for s := range r.streams {
		length := s.written.Load() - s.start
		part := length / 4
		if s.noHoles || part < block {
			continue
		}
		err = nil
		if mark, followed := mark(s.file, readMark); followed && !force {
			read += mark
			spare := mark - min(maxInFlight, s.total/4) - s.start
			if spare < min(part, 1<<20) {
				continue
			}
			part = min(part, spare)
		}
		if longest == nil || length > longest.written.Load()-longest.start {
			longest, most = s, part/block*block
		}
	}
	if longest == nil {
		return read, err
	}
	if discard(longest.file, longest.start, most) != nil {
		longest.noHoles = true
		return read, nil
	}
	longest.start += most
	r.used.Add(-most)
	return read + longest.start, nil
}

// block is the granularity in which disk space is freed.
const block = 4096

// discard frees n bytes of f at the offset start, and advances the file's user.mw.start attribute
// past them.
func discard(f *os.File, start, n int64) error {
	err := setMark(f, startMark, start+n)
	if err == nil {
		if err = punchHole(f, start, n); err != nil {
			_ = setMark(f, startMark, start)
		}
	}
	return err
}

// An output file has two extended attributes, each holding a byte offset:
//
//	user.mw.start  data before this offset has been discarded; the guard sets it
//	               before it frees the space
//	user.mw.read   every follower has read up to this offset; the worker sets it,
//	               and removes it when there are no followers
const (
	startMark = "user.mw.start"
	readMark  = "user.mw.read"
)

// Start returns the number of bytes that have been discarded from the start of an output file. A
// reader must call it after each read, because a read that began below this offset may have
// returned zeros.
func Start(f *os.File) int64 {
	n, _ := mark(f, startMark)
	return n
}

// MarkRead records that all clients that follow an output file have read its first n bytes.
func MarkRead(f *os.File, n int64) { _ = setMark(f, readMark, n) }

// UnmarkRead records that no client follows an output file.
func UnmarkRead(f *os.File) { _ = unix.Fremovexattr(int(f.Fd()), readMark) }

func mark(f *os.File, name string) (n int64, ok bool) {
	var b [8]byte
	size, err := unix.Fgetxattr(int(f.Fd()), name, b[:])
	return int64(binary.BigEndian.Uint64(b[:])), err == nil && size == len(b)
}

func setMark(f *os.File, name string, n int64) error {
	return unix.Fsetxattr(int(f.Fd()), name, binary.BigEndian.AppendUint64(nil, uint64(n)), 0)
}
