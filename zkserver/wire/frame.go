package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// MaxFrame is the largest frame Apache ZooKeeper accepts by default, in bytes
// after the length (jute.maxbuffer).
const MaxFrame = 1<<20 - 1

// ErrFrameSize is wrapped by [ReadFrame] when a length is negative or above the
// limit. The stream cannot be read any further.
var ErrFrameSize = errors.New("wire: frame size out of range")

// frameStep is the amount that ReadFrame initially allocates for a frame. The buffer grows only as
// data arrives, so a large declared length alone costs little memory.
const frameStep = 64 << 10

// ReadFrame reads one frame and returns its content without the length prefix. It reuses buf if the
// frame fits in its capacity, so the result is valid only until buf is passed in again. Callers
// should pass the result as the next buf.
//
// It returns io.EOF if r ends before the frame, io.ErrUnexpectedEOF if r ends inside it, and
// [ErrFrameSize] if the length is negative or exceeds limit.
func ReadFrame(r io.Reader, buf []byte, limit int) ([]byte, error) {
	buf = slices.Grow(buf[:0], 4)[:4]
	if _, err := io.ReadFull(r, buf); err != nil {
		return nil, err
	}
	size := int(int32(binary.BigEndian.Uint32(buf)))
	if size < 0 || size > limit {
		return nil, fmt.Errorf("%w: %d bytes, limit is %d", ErrFrameSize, size, limit)
	}
	buf = buf[:0]
	for len(buf) < size {
		have := len(buf)
		next := size
		if size > cap(buf) {
			next = min(size, have+max(frameStep, have))
		}
		buf = slices.Grow(buf, next-have)[:next]
		if _, err := io.ReadFull(r, buf[have:]); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
	}
	return buf, nil
}

// BeginFrame appends a placeholder for a frame's length to b. The caller appends the content and
// then calls [EndFrame] with start.
func BeginFrame(b []byte) (_ []byte, start int) {
	return append(b, 0, 0, 0, 0), len(b)
}

// EndFrame fills in the length of the frame that extends from start to the end of b.
func EndFrame(b []byte, start int) []byte {
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

// A RequestHeader starts every frame a client sends after the handshake.
type RequestHeader struct {
	Xid int32 // chosen by the client, repeated in the reply
	Op  Op
}

func (r *RequestHeader) Decode(d *Decoder) {
	r.Xid = d.Int32()
	r.Op = Op(d.Int32())
}

func (r *RequestHeader) Append(b []byte) []byte {
	b = AppendInt32(b, r.Xid)
	return AppendInt32(b, int32(r.Op))
}

// A ReplyHeader starts every frame a server sends after the handshake.
type ReplyHeader struct {
	Xid int32
	// For a write, Zxid is the write's own zxid, even if the write failed. For a read, it is the
	// last applied zxid.
	Zxid int64
	Err  Code // a body follows only if Err is OK
}

func (r *ReplyHeader) Decode(d *Decoder) {
	r.Xid = d.Int32()
	r.Zxid = d.Int64()
	r.Err = Code(d.Int32())
}

func (r *ReplyHeader) Append(b []byte) []byte {
	b = AppendInt32(b, r.Xid)
	b = AppendInt64(b, r.Zxid)
	return AppendInt32(b, int32(r.Err))
}
