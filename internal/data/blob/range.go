package blob

import (
	"bytes"
	"context"
	"fmt"
	"io"
)

// A RangeBackend is a [Backend] that transfers less if it is given the end of a read.
type RangeBackend interface {
	// GetRange is like Get, but the caller reads at most length bytes. The length is positive.
	GetRange(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error)
}

// A CheckingBackend is a [Backend] whose storage may verify its own objects, as S3 does with the checksums
// of the uploads.
type CheckingBackend interface {
	ChecksObjects(ctx context.Context) bool
}

// GetRange reads length bytes of an object, or the rest of the object if length is 0.
func GetRange(ctx context.Context, b Backend, key string, offset, length int64) (r io.ReadCloser, err error) {
	if ranged, ok := b.(RangeBackend); ok && length > 0 {
		r, err = ranged.GetRange(ctx, key, offset, length)
	} else {
		r, err = b.Get(ctx, key, offset)
	}
	if err != nil || length == 0 {
		return r, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.LimitReader(r, length), r}, nil
}

// smallBlob is the size up to which a whole blob costs about as much to read as a part of it.
const smallBlob = 256 << 10

// OpenRange is like [Store.Open], but returns at most length bytes from an offset. Unless the storage
// checks its own objects, the first range of a blob reads and verifies the whole blob; see [chunkIndex].
func (s Store) OpenRange(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	size := RefOf(key).Size()
	offset = min(max(offset, 0), size)
	length = min(max(length, 0), size-offset)
	switch {
	case length == size:
		return s.Open(ctx, key)
	case length == 0:
		return Bytes(nil)()
	case size <= smallBlob:
		data, err := s.ReadAll(ctx, key, size)
		if err != nil {
			return nil, err
		}
		return io.NopCloser(bytes.NewReader(data[offset : offset+length])), nil
	}
	if b, ok := s.Backend.(CheckingBackend); !ok || !b.ChecksObjects(ctx) {
		return s.openChunks(ctx, key, offset, length)
	}
	d := &download{ctx: ctx, store: s, key: key, offset: offset, end: offset + length}
	if err := s.Retry(ctx, d.connect); err != nil {
		return nil, fmt.Errorf("blob %s: %w", key, err)
	}
	return &namedReader{d, d, key}, nil
}

// openChunks downloads and verifies the chunks that hold a range.
func (s Store) openChunks(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	size := RefOf(key).Size()
	first, last := offset/chunkSize, (offset+length-1)/chunkSize
	d := &download{ctx: ctx, store: s, key: key, offset: first * chunkSize, end: min((last+1)*chunkSize, size)}
	sums, err := chunkIndexes.get(key).load(ctx, s)
	if err == nil {
		err = s.Retry(ctx, d.connect)
	}
	if err != nil {
		return nil, fmt.Errorf("blob %s: %w", key, err)
	}
	chunks := &chunkReader{from: d, sums: sums[first:], skip: offset % chunkSize}
	return &namedReader{io.LimitReader(chunks, length), d, key}, nil
}
