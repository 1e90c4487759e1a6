package socket

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

// pipe returns the ends of a pipe, and their streams.
func pipe(t *testing.T) (files [2]*os.File, r, w *RawStream) {
	t.Helper()
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = out.Close(), in.Close() })
	r, readErr := NewRawStream(out)
	w, writeErr := NewRawStream(in)
	if err := errors.Join(readErr, writeErr); err != nil {
		t.Fatal(err)
	}
	return [2]*os.File{out, in}, r, w
}

func TestTryWriteIsPartialOnFullPipe(t *testing.T) {
	files, r, w := pipe(t)
	all := bytes.Repeat([]byte("0123456789"), 1<<20)
	n := w.TryWrite(all)
	if more := w.TryWrite(all[n:]); n == 0 || n == len(all) || more != 0 {
		t.Fatalf("of %d bytes the pipe took %d, and then %d", len(all), n, more)
	}
	go func() {
		_, _ = files[1].Write(all[n:]) // ignore the error; the comparison below detects a failed write
		_ = files[1].Close()
	}()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, all) {
		t.Errorf("received %d of %d bytes, %v", len(got), len(all), err)
	}
}

func TestStreamHonorsDeadlineAndClose(t *testing.T) {
	files, r, w := pipe(t)
	_ = files[0].SetReadDeadline(time.Now().Add(time.Millisecond))
	if _, err := r.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("at the deadline: %v", err)
	}
	_ = files[0].Close()
	if n, err := r.Read(make([]byte, 1)); n != 0 || err == nil || err == io.EOF {
		t.Errorf("after Close: %d, %v", n, err)
	}
	if n := w.TryWrite([]byte("x")); n != 0 {
		t.Errorf("wrote %d bytes to a pipe without a reader", n)
	}
}

// The race detector must see that a write happens before the read that receives its data, even if
// one end of the pipe uses ordinary system calls. Otherwise it would report a race on the variable
// named shared.
func TestWriteHappensBeforeRead(t *testing.T) {
	for _, rawEnd := range []string{"writer", "reader", "both"} {
		files, r, w := pipe(t)
		read, write := r.Read, func(b []byte) { w.TryWrite(b) }
		switch rawEnd {
		case "writer":
			read = files[0].Read
		case "reader":
			write = func(b []byte) { _, _ = files[1].Write(b) }
		}
		shared := 0
		go func() {
			shared = 1
			write([]byte("x"))
		}()
		if _, err := read(make([]byte, 1)); err != nil || shared != 1 {
			t.Errorf("raw %s: got %d, %v, want 1", rawEnd, shared, err)
		}
	}
}
