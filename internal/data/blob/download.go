package blob

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// This file serves content over HTTP so that no client or proxy can mistake a part for the whole.
//
// Every response has a Content-Length and an ETag, and supports the ranges and conditions of RFC 9110. Unlike
// [http.ServeContent], [ServeDownload] needs no seeking, and it sends the header only with the first byte of the
// body, so an earlier failure can still become an error response.

// These errors reject a request's headers.
var (
	ErrRange        = errors.New("range not satisfiable")
	ErrPrecondition = errors.New("the content does not have the ETag in If-Match")
)

// ErrChanged reports that the content does not match its announced size or tag.
var ErrChanged = errors.New("the content changed during the download; try again")

// errEnough stops a producer whose remaining bytes are not needed.
var errEnough = errors.New("the rest of the content is not needed")

// Download is a sequence of bytes with a known size.
type Download struct {
	Size int64
	ETag string // see [EntityTag]

	// Write produces the content from its start. To skip lost or unwanted bytes, it must call the method
	// SetOffset(int64) of the writer. The method Wanted() (first, end int64) returns the range that is needed.
	Write func(io.Writer) error

	verifiedAtEnd bool // the bytes are valid only if Write runs to its end and succeeds
}

// EntityTag returns a strong ETag for the content that the values identify.
func EntityTag(identity ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, identity...))
	return fmt.Sprintf(`"%x"`, sum[:16])
}

// ServeDownload responds with the content, or with the range that the request selects. If it returns an error,
// it has sent nothing. After a failure within the body, it panics with [http.ErrAbortHandler].
func ServeDownload(w http.ResponseWriter, r *http.Request, c Download) error {
	if tags := r.Header.Get("If-Match"); tags != "" && !listsTag(tags, c.ETag) {
		return ErrPrecondition
	}
	if tags := r.Header.Get("If-None-Match"); listsTag(tags, c.ETag) || listsTag(tags, "W/"+c.ETag) {
		w.Header().Set("ETag", c.ETag)
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	b := &body{w: w, content: c, end: c.Size}
	first, last, isRange := parseRange(r.Header.Get("Range"), c.Size)
	if tag := r.Header.Get("If-Range"); isRange && (tag == "" || tag == c.ETag) {
		if first > last {
			w.Header().Set("Content-Range", fmt.Sprintf("bytes */%d", c.Size))
			return fmt.Errorf("%w: the content has %d bytes", ErrRange, c.Size)
		}
		b.isRange, b.first, b.next, b.end = true, first, first, last+1
	}
	err := b.finish(c.Write(b))
	if err != nil && b.began {
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
	return err
}

func listsTag(list, tag string) bool {
	for listed := range strings.SplitSeq(list, ",") {
		if listed = strings.TrimSpace(listed); listed == tag || listed == "*" {
			return true
		}
	}
	return false
}

// A body receives a whole content, and sends the bytes from first up to end.
type body struct {
	w          http.ResponseWriter
	content    Download
	first, end int64
	isRange    bool

	at    int64  // the offset of the producer's next byte
	next  int64  // the offset of the client's next byte
	last  []byte // the response's last byte, which only finish sends
	began bool   // the header has been sent
}

// SetOffset sets the position of the next write in the content.
func (b *body) SetOffset(offset int64) { b.at = offset }

// Wanted returns the range of bytes that the client still needs.
func (b *body) Wanted() (first, end int64) { return b.next, b.end }

// CopyDownload writes a whole content to the writer that [Download].Write has received. If r has the method
// Select(offset, length int64), Copy reads only the wanted range.
func CopyDownload(w io.Writer, r io.Reader) error {
	b, isBody := w.(*body)
	if source, ok := r.(interface{ Select(offset, length int64) }); ok && isBody {
		source.Select(b.next, b.end-b.next)
		b.SetOffset(b.next)
	}
	_, err := io.Copy(w, r)
	return err
}

// LimitDownload prepares r, which holds the next part of a content, for a range that may end within that part.
// If r has the method Select, it then ends with the range. Otherwise a checksum at the end of r would never be reached.
func LimitDownload(w io.Writer, r io.Reader) {
	b, isBody := w.(*body)
	if source, ok := r.(interface{ Select(offset, length int64) }); ok && isBody {
		source.Select(0, b.end-b.at)
	}
}

// Write discards everything after a gap, so that the producer can finish and explain the loss.
func (b *body) Write(data []byte) (int, error) {
	start := b.at
	b.at += int64(len(data))
	if upTo := min(b.at, b.end); start <= b.next && b.next < upTo {
		part := data[b.next-start : upTo-start]
		if upTo == b.end {
			part, b.last = part[:len(part)-1], []byte{part[len(part)-1]}
		}
		if err := b.send(part); err != nil {
			return 0, err
		}
		b.next = upTo
	}
	if b.next == b.end && b.at > b.end && !b.content.verifiedAtEnd {
		return 0, errEnough
	}
	return len(data), nil
}

// finish completes the response, unless the producer's error affects the selected bytes.
func (b *body) finish(err error) error {
	switch {
	case b.next < b.end:
		return cmp.Or(err, ErrChanged)
	case err != nil && b.content.verifiedAtEnd:
		return err
	}
	return b.send(b.last)
}

func (b *body) send(data []byte) error {
	if !b.began {
		b.began = true
		h, status := b.w.Header(), http.StatusOK
		h.Set("Content-Length", strconv.FormatInt(b.end-b.first, 10))
		h.Set("ETag", b.content.ETag)
		h.Set("Accept-Ranges", "bytes")
		h.Set("X-Accel-Buffering", "no") // Otherwise nginx copies a large response to its disk.
		if b.isRange {
			status = http.StatusPartialContent
			h.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", b.first, b.end-1, b.content.Size))
		}
		b.w.WriteHeader(status)
	}
	_, err := b.w.Write(data)
	return err
}
