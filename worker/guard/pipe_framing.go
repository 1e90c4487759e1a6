package guard

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// Frame kinds; see the table in the package documentation. An owner and its guard may run different
// versions of mw. So the only allowed change to a payload is to append optional fields. Any other
// change needs a new frame kind.
const (
	frameExtend = 'L'
	frameStart  = 'S'
	frameSignal = 'K'
	frameRevoke = 'F'
	frameWarn   = 'T'

	frameTolerate = 'O'
	framePause    = 'P'
	framePaused   = 'p'

	frameSentinel = 'W'
	frameClean    = 'N'

	frameReady    = 'r'
	frameExtended = 'l'
	frameStarted  = 's'
	frameEnded    = 'e'
	frameRevoked  = 'f'

	frameInterrupted = 'i'
)

// maxFrame is the maximum frame size. It is large enough for any task, because a task's znode holds
// less than 1 MiB.
const maxFrame = 4 << 20

var errFrame = errors.New("guard: malformed frame")

// appendFrame appends a frame to b. It calls the body function to append the payload.
func appendFrame(b []byte, kind byte, body func([]byte) []byte) []byte {
	start := len(b)
	b = append(b, 0, 0, 0, 0, kind)
	b = body(b)
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

// appendLease appends an "extend" or "extended" frame.
func appendLease(b []byte, kind byte, lease uint64, deadline int64) []byte {
	return appendFrame(b, kind, func(b []byte) []byte {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, lease), uint64(deadline))
	})
}

// appendCommand appends a "signal" or "started" frame. n is the signal number or the PID,
// respectively.
func appendCommand(b []byte, kind byte, id uint64, n int) []byte {
	return appendFrame(b, kind, func(b []byte) []byte {
		return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, id), uint32(n))
	})
}

// appendNumber appends a "revoke", "revoked" or "warn" frame.
func appendNumber(b []byte, kind byte, n uint64) []byte {
	return appendFrame(b, kind, func(b []byte) []byte { return binary.BigEndian.AppendUint64(b, n) })
}

func appendReady(b []byte) []byte {
	return appendFrame(b, frameReady, func(b []byte) []byte { return b })
}

func decodeLease(b []byte) (lease uint64, deadline int64, err error) {
	if len(b) != 16 {
		return 0, 0, errFrame
	}
	return binary.BigEndian.Uint64(b), int64(binary.BigEndian.Uint64(b[8:])), nil
}

func decodeCommand(b []byte) (id uint64, n int, err error) {
	if len(b) != 12 {
		return 0, 0, errFrame
	}
	return binary.BigEndian.Uint64(b), int(binary.BigEndian.Uint32(b[8:])), nil
}

func decodeNumber(b []byte) (uint64, error) {
	if len(b) != 8 {
		return 0, errFrame
	}
	return binary.BigEndian.Uint64(b), nil
}

// frameReader reads frames from a pipe.
type frameReader struct {
	r   *bufio.Reader
	buf []byte
}

func newFrameReader(r io.Reader) *frameReader {
	return &frameReader{r: bufio.NewReaderSize(r, 64<<10)}
}

// nextIs blocks until the next frame arrives and reports whether it has the given kind. It returns
// false if the pipe is closed.
func (f *frameReader) nextIs(kind byte) bool {
	head, err := f.r.Peek(5)
	return err == nil && head[4] == kind
}

// next returns the next frame. The payload is valid until the next call. The error is io.EOF if the
// pipe was closed between frames.
func (f *frameReader) next() (kind byte, payload []byte, err error) {
	var head [4]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size < 1 || size > maxFrame {
		return 0, nil, fmt.Errorf("%w: size %d", errFrame, size)
	}
	f.buf = slices.Grow(f.buf[:0], int(size))[:size]
	if _, err := io.ReadFull(f.r, f.buf); err != nil {
		return 0, nil, fmt.Errorf("%w: truncated: %w", errFrame, err)
	}
	return f.buf[0], f.buf[1:], nil
}

// outbox writes frames to the owner. Its send method never blocks: data that does not fit in the
// pipe is buffered for writeLoop. The size of the buffer is bounded by the number of requests that
// the owner has sent.
type outbox struct {
	file *os.File // kept so that its finalizer does not close the descriptor
	pipe int      // the descriptor of the file field

	mu       sync.Mutex // protects the fields below
	nonEmpty sync.Cond  // signaled when the waiting buffer becomes non-empty
	waiting  []byte
	paused   bool
	withheld []byte // the frames that were sent during the pause
}

func (o *outbox) init(out io.Writer) error {
	pipe, ok := out.(*os.File)
	if !ok {
		r, w, err := os.Pipe()
		if err != nil {
			return err
		}
		go io.Copy(out, r) // runs until the process exits
		pipe = w
	}
	o.file, o.pipe = pipe, int(pipe.Fd())
	o.nonEmpty.L = &o.mu
	return unix.SetNonblock(o.pipe, true)
}

func (o *outbox) send(frame []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.paused {
		o.withheld = append(o.withheld, frame...)
	} else {
		o.sendLocked(frame)
	}
}

func (o *outbox) sendLocked(frame []byte) {
	if len(o.waiting) == 0 {
		frame = o.write(frame)
	}
	if len(frame) > 0 {
		o.waiting = append(o.waiting, frame...)
		o.nonEmpty.Signal()
	}
}

// write writes as much of b as fits in the pipe and returns the rest. If the owner is dead, the
// data is discarded.
func (o *outbox) write(b []byte) (rest []byte) {
	for len(b) > 0 {
		n, err := unix.Write(o.pipe, b)
		switch err {
		case nil:
			b = b[n:]
		case unix.EINTR:
		case unix.EAGAIN:
			return b
		default:
			return nil
		}
	}
	return nil
}

// writeLoop flushes buffered data whenever the pipe is writable. It never returns.
func (o *outbox) writeLoop() {
	o.mu.Lock()
	for {
		for len(o.waiting) == 0 {
			o.nonEmpty.Wait()
		}
		o.mu.Unlock()
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(o.pipe), Events: unix.POLLOUT}}, -1)
		o.mu.Lock()
		o.waiting = o.write(o.waiting)
	}
}
