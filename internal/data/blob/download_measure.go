package blob

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"hash"
	"io"
)

// DownloadOf returns content that is in memory.
func DownloadOf(data []byte) Download {
	sum := sha256.Sum256(data)
	return Download{Size: int64(len(data)), ETag: EntityTag(sum[:]), Write: func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}}
}

// MeasureDownload calls the write function to find the size and the hash of its content. It keeps the content in
// memory as long as mayKeep accepts the size. Otherwise the result calls write again, and fails unless
// the new content starts with the measured bytes. The content may grow, like a running task's output.
func MeasureDownload(write func(io.Writer) error, mayKeep func(size int64) bool) (Download, error) {
	m := &meter{sum: sha256.New(), mayKeep: mayKeep}
	if err := write(m); err != nil {
		return Download{}, err
	}
	if !m.dropped {
		return DownloadOf(m.kept), nil
	}
	want := m.sum.Sum(nil)
	return Download{Size: m.size, ETag: EntityTag(want), verifiedAtEnd: true, Write: func(w io.Writer) error {
		sum := sha256.New()
		err := write(&prefixWriter{io.MultiWriter(w, sum), m.size})
		switch {
		case bytes.Equal(sum.Sum(nil), want):
			return nil
		case err == nil || errors.Is(err, errEnough):
			return ErrChanged
		}
		return err
	}}, nil
}

// A meter counts and hashes the bytes that it receives.
type meter struct {
	size    int64
	sum     hash.Hash
	mayKeep func(size int64) bool
	kept    []byte
	dropped bool // mayKeep has refused
}

func (m *meter) Write(data []byte) (int, error) {
	if m.size += int64(len(data)); m.dropped || !m.mayKeep(m.size) {
		m.kept, m.dropped = nil, true
	} else {
		m.kept = append(m.kept, data...)
	}
	return m.sum.Write(data)
}

// A prefixWriter forwards a limited number of bytes, and then returns errEnough.
type prefixWriter struct {
	w    io.Writer
	left int64
}

func (p *prefixWriter) Write(data []byte) (int, error) {
	n, err := p.w.Write(data[:min(int64(len(data)), p.left)])
	if p.left -= int64(n); err == nil && n < len(data) {
		err = errEnough
	}
	return n, err
}
