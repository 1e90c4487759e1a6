package blob

import (
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"hash/crc32"
	"io"
	"slices"
	"sync"
)

const (
	chunkSize = 64 << 10

	// These limits bound the cache of indexes. The checksums of 512 GiB take 32 MiB.
	maxIndexes      = 4096
	maxIndexedBytes = 512 << 30
)

// A chunkIndex holds a checksum for each chunk of a blob, because the blob's hash cannot verify a range.
// It is built from content that has matched the hash, so it never becomes stale, and it detects later damage.
type chunkIndex struct {
	key string

	lock chan struct{} // protects the fields below; unlike with a mutex, a waiter can give up
	sums []uint32      // of the chunks that have been read
	hash hash.Hash     // of the same chunks; nil once the whole blob has matched
}

// An indexCache holds the most recently used indexes. It is safe for concurrent use.
type indexCache struct {
	mu      sync.Mutex
	indexes []*chunkIndex // least recently used first
	bytes   int64         // the total size of their blobs
}

// chunkIndexes is shared by all stores, because a key determines its content.
var chunkIndexes indexCache

// get returns a blob's index, which may be incomplete.
func (c *indexCache) get(key string) *chunkIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.indexes, func(x *chunkIndex) bool { return x.key == key }); i >= 0 {
		x := c.indexes[i]
		c.indexes = append(slices.Delete(c.indexes, i, i+1), x)
		return x
	}
	c.bytes += RefOf(key).Size()
	for len(c.indexes) >= maxIndexes || len(c.indexes) > 0 && c.bytes > maxIndexedBytes {
		c.bytes -= RefOf(c.indexes[0].key).Size()
		c.indexes = slices.Delete(c.indexes, 0, 1)
	}
	x := &chunkIndex{key: key, lock: make(chan struct{}, 1), hash: sha256.New()}
	c.indexes = append(c.indexes, x)
	return x
}

// load returns the checksums, and first reads the blob if necessary. The next call continues an interrupted read,
// so clients with a short timeout still make progress.
func (x *chunkIndex) load(ctx context.Context, s Store) (_ []uint32, err error) {
	select {
	case x.lock <- struct{}{}:
		defer func() { <-x.lock }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if x.hash != nil {
		err = x.scan(ctx, s)
	}
	if errors.Is(err, ErrMismatch) { // an operator may replace the blob
		x.sums, x.hash = nil, sha256.New()
	}
	return x.sums, err
}

func (x *chunkIndex) scan(ctx context.Context, s Store) error {
	ref := RefOf(x.key)
	d := &download{ctx: ctx, store: s, key: x.key, offset: int64(len(x.sums)) * chunkSize, end: ref.Size()}
	if err := s.Retry(ctx, d.connect); err != nil {
		return err
	}
	defer d.Close()
	for buffer := make([]byte, chunkSize); d.offset < d.end; {
		chunk, err := d.readChunk(buffer)
		if err != nil {
			return err
		}
		x.hash.Write(chunk)
		x.sums = append(x.sums, crc32.ChecksumIEEE(chunk))
	}
	if newRef(x.hash.Sum(nil), ref.Size()) != ref {
		return ErrMismatch
	}
	x.hash = nil
	return nil
}

// readChunk fills the buffer, or reads the rest of the range if that is shorter.
func (d *download) readChunk(buffer []byte) ([]byte, error) {
	n, err := io.ReadFull(d, buffer[:min(int64(len(buffer)), d.end-d.offset)])
	return buffer[:n], err
}

// A chunkReader verifies each chunk of a download before it returns any of that chunk's bytes.
// The caller must not read past the download's end.
type chunkReader struct {
	from *download // consists of whole chunks
	sums []uint32  // of the remaining chunks
	skip int64     // the unwanted bytes at the start of the next chunk

	buffer   [chunkSize]byte
	verified []byte // the unread part of buffer
	err      error  // returned by all further reads
}

func (r *chunkReader) Read(p []byte) (int, error) {
	if len(r.verified) == 0 && r.err == nil {
		switch chunk, err := r.from.readChunk(r.buffer[:]); {
		case err != nil:
			r.err = err
		case crc32.ChecksumIEEE(chunk) != r.sums[0]:
			r.err = ErrMismatch
		default:
			r.verified, r.sums, r.skip = chunk[r.skip:], r.sums[1:], 0
		}
	}
	n := copy(p, r.verified)
	r.verified = r.verified[n:]
	return n, r.err
}
