package tcp

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble"
)

const (
	chunkTimeout  = 30 * time.Second // timeout for a record or its acknowledgment
	finishTimeout = 2 * time.Minute  // timeout for the receiver's final sync
	partTimeout   = 10 * time.Second

	// resumeTimeout limits the time that the sender may take, before it resumes an interrupted
	// transfer, to verify the checksum of the part that the receiver already has.
	resumeTimeout = 10 * time.Minute

	partBytes = 8 + 8 + 8 + 4 // size of an encoded ensemble.Part, excluding the CRC

	// ack is the byte that acknowledges a record.
	ack = 0xff
)

// SendSnapshot implements ensemble.Transport.
func (t *Transport) SendSnapshot(ctx context.Context, to int, open func(ensemble.Part) (io.ReadCloser, error)) error {
	select {
	case <-t.running:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	m := t.member(to)
	if m == nil {
		return fmt.Errorf("tcp: no member %d", to)
	}
	c, err := t.dial(ctx, t.self, m.Member, streamSnapshot)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	in := bufio.NewReader(c.Conn)
	if err := c.SetReadDeadline(time.Now().Add(partTimeout)); err != nil {
		return err
	}
	have, err := readPart(in)
	if err != nil {
		return err
	}
	r, err := open(have)
	if err != nil {
		return err
	}
	defer r.Close()
	return t.sendChunks(ctx, c, in, r)
}

// sendChunks sends the snapshot data from r, one record at a time.
func (t *Transport) sendChunks(ctx context.Context, c *conn, in *bufio.Reader, r io.Reader) error {
	w := bufio.NewWriterSize(c, 64<<10)
	p := newChunker(t.cfg.SnapshotRate)
	var b []byte
	for {
		if b = b[:cap(b)]; len(b) < p.size {
			b = make([]byte, p.size)
		}
		n, err := io.ReadFull(r, b[:p.size])
		last := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !last {
			return err
		}
		began := time.Now()
		if n > 0 {
			if err = writeRecord(w, b[:n]); err == nil {
				err = w.Flush()
			}
			if err == nil {
				err = awaitAck(c, in)
			}
			if err != nil {
				return err
			}
		}
		if last {
			return finish(c, in, w)
		}
		_ = async.Sleep(ctx, p.sent(n, time.Since(began)))
	}
}

// awaitAck waits for the receiver to acknowledge a record. If the receiver refuses the snapshot,
// the error contains its reason.
func awaitAck(c *conn, in *bufio.Reader) error {
	if err := c.SetReadDeadline(time.Now().Add(chunkTimeout)); err != nil {
		return err
	}
	switch got, err := in.ReadByte(); {
	case err != nil:
		return noEOF(err)
	case got == ack:
		return nil
	}
	if err := in.UnreadByte(); err != nil {
		return err
	}
	if _, err := readAnswer(in, "", 0); err != nil {
		return err
	}
	return errMalformed // the receiver reported success before the end of the snapshot
}

// finish sends the end marker and waits until the snapshot is durable on the receiver.
func finish(c *conn, in *bufio.Reader, w *bufio.Writer) error {
	if err := writeRecord(w, nil); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := c.SetReadDeadline(time.Now().Add(finishTimeout)); err != nil {
		return err
	}
	_, err := readAnswer(in, "", 0)
	return err
}

// receiveSnapshot receives one snapshot and sends the result.
func (t *Transport) receiveSnapshot(ctx context.Context, c *conn, r ensemble.Receiver, from ensemble.Credentials) {
	if _, err := c.Write(appendPart(nil, r.Part(from))); err != nil {
		return
	}
	err := r.ReceiveSnapshot(from, &chunkReader{conn: c, in: bufio.NewReaderSize(c.Conn, 64<<10), first: true})
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		t.cfg.Log.Warn().Int("member", from.Number).Err(err).Msg("snapshot not received")
	}
	_ = writeAnswer(c, "", nil, err) // the sender retries if it gets no result
}

func appendPart(b []byte, p ensemble.Part) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint64(b, p.Index)
	b = binary.BigEndian.AppendUint64(b, p.Term)
	b = binary.BigEndian.AppendUint64(b, p.Bytes)
	b = binary.BigEndian.AppendUint32(b, p.Sum)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli()))
}

func readPart(r io.Reader) (ensemble.Part, error) {
	b := make([]byte, partBytes+4)
	if _, err := io.ReadFull(r, b); err != nil {
		return ensemble.Part{}, noEOF(err)
	}
	if crc32.Checksum(b[:partBytes], castagnoli()) != binary.BigEndian.Uint32(b[partBytes:]) {
		return ensemble.Part{}, errMalformed
	}
	return ensemble.Part{
		Index: binary.BigEndian.Uint64(b), Term: binary.BigEndian.Uint64(b[8:]),
		Bytes: binary.BigEndian.Uint64(b[16:]), Sum: binary.BigEndian.Uint32(b[24:]),
	}, nil
}

// chunkReader reads a snapshot from its records. It returns io.EOF only after the sender's end
// marker.
type chunkReader struct {
	conn  *conn
	in    io.Reader
	first bool
	left  []byte
	err   error
}

// Read implements io.Reader.
func (c *chunkReader) Read(p []byte) (int, error) {
	if len(c.left) == 0 && c.err == nil {
		if c.left, c.err = c.next(); c.err == nil && len(c.left) == 0 {
			c.err = io.EOF
		}
	}
	if len(c.left) == 0 {
		return 0, c.err
	}
	n := copy(p, c.left)
	c.left = c.left[n:]
	return n, nil
}

// next acknowledges the previous record and reads the next record.
func (c *chunkReader) next() ([]byte, error) {
	wait := chunkTimeout
	if c.first {
		c.first, wait = false, resumeTimeout
	} else if _, err := c.conn.Write([]byte{ack}); err != nil {
		return nil, err
	}
	if err := c.conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return nil, err
	}
	b, err := readRecord(c.in, func(size int64) bool { return size <= maxChunk })
	return b, noEOF(err)
}

// A chunker paces a snapshot transfer by choosing the chunk size and the delay between chunks.
// Chunks grow while their round-trip time stays close to the fastest time measured. They shrink
// when round trips get slower, which indicates a slow or busy link. The caller measures the times;
// a chunker reads no clock.
type chunker struct {
	rate    int // maximum bytes per second
	size    int // size of the next chunk
	fastest time.Duration
}

const (
	minChunk = 16 << 10
	maxChunk = 4 << 20

	// maxDelay is how long a chunk may block a shared link. It must be far below the election
	// timeout.
	maxDelay = 50 * time.Millisecond
)

func newChunker(rate int) *chunker { return &chunker{rate: rate, size: minChunk} }

// sent records the round-trip time of an n-byte chunk, and returns the delay before the next chunk.
func (c *chunker) sent(n int, took time.Duration) time.Duration {
	wait := max(0, time.Duration(float64(n)/float64(c.rate)*float64(time.Second))-took)
	if c.fastest == 0 || took < c.fastest {
		c.fastest = took
	}
	switch late := took - c.fastest; {
	case late > maxDelay:
		c.size = max(c.size/2, minChunk)
	case late < maxDelay/2:
		c.size = min(2*c.size, maxChunk)
	}
	c.fastest += c.fastest / 128 // lets the baseline drift up, in case the route has changed
	return wait
}
