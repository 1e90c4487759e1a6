package blob

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// A countingBackend reports the size of each read.
type countingBackend struct {
	Backend
	count func(int)
}

func (b countingBackend) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	r, err := b.Backend.Get(ctx, key, offset)
	return &namedReader{&CountingReader{ctx, r, b.count}, r, key}, err
}

func readRange(ctx context.Context, s Store, key string, offset, length int) (string, error) {
	r, err := s.OpenRange(ctx, key, int64(offset), int64(length))
	if err != nil {
		return "", err
	}
	defer r.Close()
	data, err := io.ReadAll(r)
	return string(data), err
}

func TestRangesAreVerified(t *testing.T) {
	d, text := newDir(t), strings.Repeat(rand.Text(), 20_000)
	s := Store{Backend: d}
	key := put(t, s, text)
	damaged := text[:100_000] + "!" + text[100_001:]
	for i, stored := range []string{damaged, text[:100_000], text, damaged, text[:100_000], text} {
		if err := d.write(key, strings.NewReader(stored)); err != nil {
			t.Fatal(err)
		}
		got, err := readRange(t.Context(), s, key, 99_990, 20)
		if stored == text && (err != nil || got != text[99_990:][:20]) || stored != text && (got != "" || !errors.Is(err, ErrMismatch)) {
			t.Errorf("version %d: got %q and %v", i, got, err)
		}
	}
}

func TestBlobIsScannedOnce(t *testing.T) {
	interrupted, cancel := context.WithCancel(t.Context())
	defer cancel()
	read, text := 0, strings.Repeat(rand.Text(), 20_000)
	s := Store{Backend: countingBackend{newDir(t), func(n int) {
		if read += n; read >= 3*chunkSize {
			cancel()
		}
	}}}
	key := put(t, s, text)
	if _, err := readRange(interrupted, s, key, 0, 1); !errors.Is(err, context.Canceled) {
		t.Fatalf("the interrupted read returned %v", err)
	}
	if _, err := readRange(t.Context(), s, key, 0, 1); err != nil || read > len(text)+2*chunkSize {
		t.Fatalf("got %v after %d bytes", err, read)
	}
	edges := []int{0, 1, chunkSize - 1, chunkSize, chunkSize + 1, 3 * chunkSize, len(text) - 1, len(text)}
	for i, first := range edges {
		for _, end := range edges[i:] {
			read = 0
			got, err := readRange(t.Context(), s, key, first, end-first)
			if err != nil || got != text[first:end] || read > len(got)+2*chunkSize {
				t.Errorf("%d to %d: got %d bytes and %v after reading %d", first, end, len(got), err, read)
			}
		}
	}
}

func TestIndexCacheEvictsLeastRecentlyUsed(t *testing.T) {
	var c indexCache
	get := func(n int) *chunkIndex { return c.get(fmt.Sprintf("a/%064d-%d", n, int64(maxIndexedBytes/2))) }
	first, second := get(1), get(2)
	get(1)
	get(3)
	if get(1) != first || get(2) == second || len(c.indexes) != 2 {
		t.Errorf("the cache holds %v", c.indexes)
	}
}
