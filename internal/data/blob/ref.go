// Package blob stores and transfers immutable, content-addressed data. It has no knowledge of tasks
// or ZooKeeper; package blobstore connects it to a cluster.
//
//	ref, err := blob.Hash(file)
//	key := blob.Key("inputs/shared", ref)
//	store := blob.Store{Backend: backend, Patience: time.Minute}
//	err = store.Put(ctx, key, open)
//	r, err := store.Open(ctx, key)
//
// A [Backend] holds objects under slash-separated keys. The back ends are a directory ([Dir]),
// another process ([Remote], served by [Handler]), and package s3. A [Store] adds verification,
// retries and resumption to any back end. A [Manifest] is a blob that describes a directory tree.
//
// # Guarantees
//
// Every key ends with the [Ref] of its content. A transfer in either direction withholds the last
// bytes until the hash has matched, so a receiver never has complete data that is wrong.
// [Store.OpenRange] verifies a part of a blob with checksums that it derives from the verified whole,
// or relies on a [CheckingBackend].
package blob

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/records"
)

// A Ref identifies content by its SHA-256 in hex and its size, as in "2cf24d…9824-5".
type Ref string

// Sum returns the Ref of data.
func Sum(data []byte) Ref {
	sum := sha256.Sum256(data)
	return newRef(sum[:], int64(len(data)))
}

// Hash reads r to its end and returns the Ref of its content.
func Hash(r io.Reader) (Ref, error) {
	h := sha256.New()
	n, err := io.Copy(h, r)
	return newRef(h.Sum(nil), n), err
}

func newRef(sum []byte, size int64) Ref {
	return Ref(hex.EncodeToString(sum) + "-" + strconv.FormatInt(size, 10))
}

// Size returns the size of the content, or -1 if r is malformed.
func (r Ref) Size() int64 { return records.BlobSize(string(r)) }

// Valid reports whether r is well formed.
func (r Ref) Valid() bool { return r.Size() >= 0 }

// Key returns the key of a blob in a namespace, such as "inputs/shared".
func Key(namespace string, r Ref) string { return namespace + "/" + string(r) }

// RefOf returns the Ref with which a key ends. A slash or a dot precedes the Ref.
func RefOf(key string) Ref { return Ref(key[strings.LastIndexAny(key, "/.")+1:]) }

// ValidPath reports whether path is safe as a namespace or key.
func ValidPath(path string) bool { return records.ValidBlobPath(path) }

func checkKey(key string) error {
	if !ValidPath(key) || !RefOf(key).Valid() {
		return fmt.Errorf("%.120q is not the key of a blob", key)
	}
	return nil
}

// ErrMismatch reports that data does not have the expected hash or size.
var ErrMismatch = errors.New("the content does not match its hash")

// Verify returns a reader of r's first want.Size() bytes. If they do not match want, the reader
// returns [ErrMismatch] in place of the last bytes.
func Verify(r io.Reader, want Ref) io.Reader {
	return &verifier{r: r, want: want, left: want.Size(), sum: sha256.New()}
}

type verifier struct {
	r    io.Reader
	want Ref
	left int64
	sum  hash.Hash
	err  error // returned by all further reads
}

func (v *verifier) Read(p []byte) (n int, err error) {
	if v.err != nil {
		return 0, v.err
	}
	if v.left > 0 {
		n, err = v.r.Read(p[:min(int64(len(p)), v.left)])
		v.sum.Write(p[:n])
		v.left -= int64(n)
	}
	switch {
	case v.left <= 0 && newRef(v.sum.Sum(nil), v.want.Size()) == v.want:
		v.err = io.EOF
	case v.left <= 0 || err == io.EOF:
		n, v.err = 0, ErrMismatch
	default:
		v.err = err
	}
	return n, v.err
}

// A Source opens content from its start. A transfer calls it again for each retry.
type Source func() (io.ReadCloser, error)

// Bytes returns a Source of data.
func Bytes(data []byte) Source {
	return func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
}

// A CountingReader reports the size of each read, and stops when its context is done.
type CountingReader struct {
	Context context.Context
	Reader  io.Reader
	Count   func(n int) // optional
}

func (r *CountingReader) Read(p []byte) (int, error) {
	if r.Context.Err() != nil {
		return 0, context.Cause(r.Context)
	}
	n, err := r.Reader.Read(p)
	if r.Count != nil {
		r.Count(n)
	}
	return n, err
}
