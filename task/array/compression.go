package array

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"sync"
)

// minCompressSize is the smallest data size that is compressed. Shorter data stays readable in a
// ZooKeeper client.
const minCompressSize = 512

// Compressors are pooled, because allocating one dominates the cost for small inputs. Element
// states ([Letters]) use Huffman coding only. They are already run-length encoded, so a search for
// repetitions would gain nothing and take a hundred times as long.
var (
	letterCompressors = sync.Pool{New: func() any { return newCompressor(gzip.HuffmanOnly) }}
	textCompressors   = sync.Pool{New: func() any { return newCompressor(gzip.DefaultCompression) }}
)

func newCompressor(level int) *gzip.Writer {
	w, _ := gzip.NewWriterLevel(nil, level) // cannot fail: callers pass valid levels
	return w
}

// compressIfLarge returns text in its stored form: gzipped, unless it is shorter than
// minCompressSize.
func compressIfLarge(pool *sync.Pool, text []byte) []byte {
	if len(text) < minCompressSize {
		return text
	}
	return compress(pool, text)
}

func compress(pool *sync.Pool, text []byte) []byte {
	w := pool.Get().(*gzip.Writer)
	defer pool.Put(w)
	var out bytes.Buffer
	w.Reset(&out)
	w.Write(text) // writing to a bytes.Buffer cannot fail
	w.Close()
	return out.Bytes()
}

// decompress is the inverse of compressIfLarge. It returns an error if the result exceeds limit
// bytes.
func decompress(data []byte, limit int) ([]byte, error) {
	if bytes.HasPrefix(data, []byte{0x1f, 0x8b}) {
		packed, err := gzip.NewReader(bytes.NewReader(data))
		if err != nil {
			return nil, fmt.Errorf("array: decompress: %w", err)
		}
		if data, err = io.ReadAll(io.LimitReader(packed, int64(limit)+1)); err != nil {
			return nil, fmt.Errorf("array: decompress: %w", err)
		}
	}
	if len(data) > limit {
		return nil, fmt.Errorf("array: the record exceeds %d bytes", limit)
	}
	return data, nil
}
