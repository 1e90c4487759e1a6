package guard

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/records/secret"
)

// tailBytes is the maximum combined size of a command's stdout and stderr tails.
const tailBytes = 16 << 10

// ShortOutput is the number of trailing bytes of each stream that an [End] is guaranteed to hold.
const ShortOutput = tailBytes / 2

// spillDelay is how long a short output stays only in memory. After that, it is also written to its
// file, from which clients can read it while the command runs.
const spillDelay = time.Second

// stream copies a command's stdout or stderr to a file. The file is created on the first write,
// because most commands print nothing.
//
// A full disk does not block the command. Data that cannot be written is discarded.
type stream struct {
	fd   int // read end of the pipe
	path string

	limit, total, share int64 // see Request
	quota               *quota

	written atomic.Int64            // bytes written to the file, or reserved for writing
	start   int64                   // bytes discarded from the start of the file; guarded by quota.mu
	noHoles bool                    // the file does not support hole punching; guarded by quota.mu
	expired atomic.Bool             // the command has exited, so the remaining data bypasses the quota
	pipe    atomic.Pointer[os.File] // wraps fd once copyOut has to wait for data

	// The fields below are owned by copyOut until it returns.
	mask    *secret.MaskStream // nil if the command has no secrets
	masked  []byte             // a reusable buffer for the masked data
	short   bool               // all data so far is in the tail buffer, and no file exists
	spilled bool               // the file only serves clients while the command runs, unless it outgrows ShortOutput
	file    *os.File
	bytes   int64
	tail    []byte // at least the last tailBytes bytes of the stream
	fault   string
}

var streamBuffers = sync.Pool{New: func() any { return new([64 << 10]byte) }}

func newStream(fd int, path string, r Request, q *quota) *stream {
	return &stream{fd: fd, path: path, limit: r.Limit, total: r.Total, share: r.Share, quota: q, short: r.Short}
}

// copyOut copies the pipe until EOF.
func (s *stream) copyOut() {
	defer s.close()
	if s.mask != nil {
		defer func() { s.keep(s.mask.Flush(nil)) }()
	}
	_ = syscall.SetNonblock(s.fd, true) // cannot fail on a pipe
	if s.copyAvailable() {
		return
	}
	pipe := os.NewFile(uintptr(s.fd), "pipe")
	if s.short {
		_ = pipe.SetReadDeadline(time.Now().Add(spillDelay))
	}
	s.pipe.Store(pipe)
	if s.expired.Load() { // stream.expire was called before the pipe was stored, so it could not set a deadline.
		return
	}
	conn, err := pipe.SyscallConn()
	if err != nil {
		s.fault = err.Error()
		return
	}
	read := func(uintptr) bool { return s.copyAvailable() }
	if !errors.Is(conn.Read(read), os.ErrDeadlineExceeded) {
		return
	}
	// The deadline is cleared first, so that a concurrent stream.expire either is seen or sets it again.
	_ = pipe.SetReadDeadline(time.Time{})
	if !s.expired.Load() {
		s.spill()
		_ = conn.Read(read)
	}
}

// spill writes a short output to its file, and makes later data follow immediately.
func (s *stream) spill() {
	if !s.short {
		return
	}
	held := s.tail
	s.short, s.spilled, s.tail, s.bytes = false, true, nil, 0
	s.keep(held)
}

// copyAvailable reads until the pipe is empty, and reports whether it reached EOF. It holds a
// buffer only during the call.
func (s *stream) copyAvailable() (ended bool) {
	buf := streamBuffers.Get().(*[64 << 10]byte)
	defer streamBuffers.Put(buf)
	for {
		n, err := syscall.Read(s.fd, buf[:])
		switch {
		case n > 0 && s.mask != nil:
			s.masked = s.mask.Append(s.masked[:0], buf[:n])
			s.keep(s.masked)
		case n > 0:
			s.keep(buf[:n])
		case err == syscall.EINTR:
		case err == syscall.EAGAIN:
			return false
		default:
			return true
		}
	}
}

// keep appends b to the tail buffer. It also writes b to the file, up to the stream's size limit.
func (s *stream) keep(b []byte) {
	if len(b) == 0 {
		return
	}
	if s.short {
		if s.bytes+int64(len(b)) <= ShortOutput {
			s.tail = append(s.tail, b...)
			s.bytes += int64(len(b))
			return
		}
		b = append(s.tail, b...)
		s.short, s.tail, s.bytes = false, nil, 0
	}
	s.tail = appendTail(s.tail, b)
	remaining := s.limit - s.bytes
	s.bytes += int64(len(b))
	if remaining <= 0 || s.fault != "" {
		return
	}
	// No truncation marker is added, because the output may be binary. Readers detect truncation
	// from the total length in the record.
	b = b[:min(int64(len(b)), remaining)]
	if !s.quota.reserve(s, int64(len(b))) {
		s.fault = errQuotaExceeded.Error()
		return
	}
	if err := s.write(b); err != nil {
		s.fault = err.Error()
	}
}

var errQuotaExceeded = errors.New("the combined output of running tasks exceeds the worker's limit (mw worker --output-total)")

func (s *stream) write(b []byte) error {
	if s.file == nil {
		f, err := os.OpenFile(s.path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY|syscall.O_NOFOLLOW, 0o600)
		if err != nil {
			return err
		}
		s.file = f
		s.quota.add(s)
	}
	_, err := s.file.Write(b)
	return err
}

// expire makes copyOut finish without waiting for EOF or for the quota.
func (s *stream) expire() {
	s.expired.Store(true)
	if pipe := s.pipe.Load(); pipe != nil {
		_ = pipe.SetReadDeadline(time.Unix(1, 0))
	}
}

func (s *stream) close() {
	if pipe := s.pipe.Load(); pipe != nil {
		_ = pipe.Close()
	} else {
		_ = syscall.Close(s.fd)
	}
	s.quota.remove(s)
	hasFile := s.file != nil
	if hasFile {
		if err := s.file.Close(); err != nil && s.fault == "" {
			s.fault = err.Error()
		}
		s.file = nil
	}
	if s.spilled && s.bytes <= ShortOutput { // The tail holds everything.
		s.fault = ""
		if hasFile {
			_ = os.Remove(s.path)
		}
	}
}

// output returns the stream's summary. It must be called after copyOut has returned.
func (s *stream) output() Output {
	return Output{Bytes: s.bytes, Tail: s.tail, Fault: s.fault, Masked: s.mask.Changed()}
}

// appendTail appends b to a tail buffer and drops old data. The buffer retains at least the last
// tailBytes bytes, and at most twice as many.
func appendTail(tail, b []byte) []byte {
	if len(b) >= tailBytes {
		return append(tail[:0], b[len(b)-tailBytes:]...)
	}
	if len(tail)+len(b) > 2*tailBytes {
		tail = tail[:copy(tail, tail[len(tail)-tailBytes:])]
	}
	return append(tail, b...)
}

// Tails returns the tails of stdout and stderr that fit in an attempt record: 16 KiB in total. Each
// stream gets half of that space, plus whatever the other stream leaves unused. UTF-8 characters
// are not split.
func Tails(stdout, stderr []byte) (tail, errTail []byte) {
	half := tailBytes / 2
	n := min(len(stdout), max(half, tailBytes-len(stderr)))
	m := min(len(stderr), max(half, tailBytes-len(stdout)))
	return lastBytes(stdout, n), lastBytes(stderr, m)
}

// lastBytes returns the last n bytes of b, without a leading partial UTF-8 character.
func lastBytes(b []byte, n int) []byte {
	if len(b) <= n {
		return b
	}
	b = b[len(b)-n:]
	for i := range min(len(b), 3) {
		if b[i]&0xC0 != 0x80 { // not a UTF-8 continuation byte
			return b[i:]
		}
	}
	return b
}

// monitorDelay is how long a new command runs before the guard monitors it. Most commands exit
// sooner.
const monitorDelay = 5 * time.Millisecond

// monitorLoop handles commands that have run for monitorDelay: it reports their PIDs to the owner
// and starts copying their output. It never returns.
func (g *guard) monitorLoop() {
	for range g.begun {
		for {
			c, wait := g.nextToMonitor()
			if c == nil {
				break
			}
			if wait > 0 {
				time.Sleep(wait)
				continue
			}
			g.copyOutputs(c)
		}
	}
}

// nextToMonitor returns the oldest unmonitored command, or nil if there is none. The wait result is
// the remainder of the command's monitorDelay. If that is 0, the command has been marked as
// monitored, and the caller must start copying its output.
func (g *guard) nextToMonitor() (c *child, wait time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.unmonitored) > 0 {
		c = g.unmonitored[0]
		wait := monitorDelay - time.Since(c.began)
		if !c.monitored && wait > 0 {
			return c, wait
		}
		g.unmonitored[0] = nil
		g.unmonitored = g.unmonitored[1:]
		if !c.monitored {
			c.monitored = true
			g.events.send(appendCommand(nil, frameStarted, c.id, c.pid))
			return c, 0
		}
	}
	return nil, 0
}

// copyOutputs starts goroutines that copy the command's stdout and stderr.
func (g *guard) copyOutputs(c *child) {
	for _, s := range c.streams {
		go func() { // exits when the pipe closes, at most drainGrace after the command's exit
			s.copyOut()
			g.partEnded(c)
		}()
	}
}

// finishOutputs drains and closes the output pipes of a dead command. The unmonitored parameter is
// true if copying has not started yet.
func (g *guard) finishOutputs(c *child, unmonitored bool) {
	if unmonitored && pipesAtEOF(c.streams) {
		for _, s := range c.streams {
			s.close()
		}
		c.parts.Add(-2)
		return
	}
	if unmonitored {
		g.copyOutputs(c)
	}
	if c.parts.Load() == 1 {
		return
	}
	time.AfterFunc(drainGrace, func() { // in case a surviving process holds a pipe open
		for _, s := range c.streams {
			s.expire()
		}
	})
}

// pipesAtEOF reports whether both pipes are empty and have no writers left.
func pipesAtEOF(streams [2]*stream) bool {
	fds := [2]unix.PollFd{{Fd: int32(streams[0].fd), Events: unix.POLLIN}, {Fd: int32(streams[1].fd), Events: unix.POLLIN}}
	_, err := unix.Poll(fds[:], 0)
	return err == nil && fds[0].Revents == unix.POLLHUP && fds[1].Revents == unix.POLLHUP
}
