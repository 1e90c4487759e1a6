package client

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/socket"
	"github.com/mwqueue/mw/zkserver/wire"
)

// replying returns a link over TCP whose loops do not run, after a reply whose Done has queued a request. The
// function closes it, and returns what the server has got.
func replying(t *testing.T) (*link, func() []byte) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	check(err)
	t.Cleanup(func() { _ = near.Close() })
	far, err := listener.Accept()
	check(err)
	t.Cleanup(func() { _ = far.Close() })
	c, err := New(Config{Servers: []string{"a:1"}})
	check(err)
	l := newLink(c, socket.Quick(near))
	l.timeout = time.Minute
	c.link.Store(l)

	call := &Call{Op: wire.OpSync, Request: &wire.PathRequest{Path: "/"}, Done: func(call *Call) { c.TrySend(call) }}
	check(c.Send(t.Context(), call))
	<-l.wake
	l.beginWrite(nil, false)
	l.endWrite()
	l.beginWrite(nil, true) // a tick: nothing was written since
	reply := wire.ReplyHeader{Xid: call.xid}
	check(l.receive(reply.Append(nil)))
	if len(l.out) == 0 || len(l.wake) > 0 {
		t.Fatalf("%d bytes are queued, with %d wake-ups", len(l.out), len(l.wake))
	}
	return l, func() []byte {
		check(near.Close())
		got, err := io.ReadAll(far)
		check(err)
		return got
	}
}

func TestReadLoopWritesBeforeItReadsAgain(t *testing.T) {
	l, arrived := replying(t)
	want := bytes.Clone(l.out)
	_, _ = deadlineReader{l}.Read(nil)
	if got := arrived(); !bytes.Equal(got, want) || len(l.wake) > 0 {
		t.Errorf("the server has %x, with %d wake-ups; want %x and none", got, len(l.wake), want)
	}
	if out := l.beginWrite(nil, true); len(out) > 0 {
		t.Errorf("the next tick writes %x, want no ping", out)
	}
	if out := l.beginWrite(nil, true); len(out) == 0 {
		t.Error("no ping after two ticks without a write")
	}
}

func TestReadLoopDoesNotOvertakeTheWriteLoop(t *testing.T) {
	l, arrived := replying(t)
	l.writing = true
	l.flush()
	if got := arrived(); len(got) > 0 || len(l.out) == 0 || len(l.wake) == 0 {
		t.Errorf("the server has %x, %d bytes wait, with %d wake-ups", got, len(l.out), len(l.wake))
	}
}

func TestSilenceIsCountedFromTheLastRead(t *testing.T) {
	const timeout = 30 * time.Second
	for _, pause := range []time.Duration{0, time.Microsecond, time.Millisecond, timeout / 100, timeout / 50, timeout / 2} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			l := &link{nc: near, timeout: timeout}
			r := deadlineReader{l}
			first := time.Now().Add(timeout * 2 / 3)
			go func() {
				for range 500 {
					time.Sleep(pause)
					_, _ = far.Write([]byte{0}) // the reader counts them
				}
			}()
			if _, err := io.ReadFull(r, make([]byte, 500)); err != nil {
				t.Fatalf("with pauses of %v: %v", pause, err)
			}
			if moved, want := !l.readDeadline.Equal(first), 499*pause > timeout/100; moved != want {
				t.Errorf("with pauses of %v the deadline has moved: %t, want %t", pause, moved, want)
			}
			began := time.Now()
			_, err := r.Read(make([]byte, 1))
			early := timeout*2/3 - time.Since(began)
			if !errors.Is(err, os.ErrDeadlineExceeded) || early < 0 || early > timeout/100 {
				t.Errorf("after pauses of %v: %v, %v early", pause, err, early)
			}
		})
	}
}
