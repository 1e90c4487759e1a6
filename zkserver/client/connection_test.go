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

	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/wire"
)

// connWithQueuedRequest returns a TCP connection whose loops are not running. It has just delivered
// a reply whose Done callback queued another request. The returned function closes the connection
// and returns the bytes that the server side received.
func connWithQueuedRequest(t *testing.T) (*connection, func() []byte) {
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
	cn := newConnection(c, socket.WrapTCP(near))
	cn.timeout = time.Minute
	c.conn.Store(cn)

	call := &Call{Op: wire.OpSync, Request: &wire.PathRequest{Path: "/"}, Done: func(call *Call) { c.TrySend(call) }}
	check(c.Send(t.Context(), call))
	<-cn.wake
	cn.beginWrite(nil, false)
	cn.endWrite()
	cn.beginWrite(nil, true) // simulate a tick, which resets the wrote flag
	reply := wire.ReplyHeader{Xid: call.xid}
	check(cn.receive(reply.Append(nil)))
	if len(cn.out) == 0 || len(cn.wake) > 0 {
		t.Fatalf("%d bytes are queued, with %d wake-ups", len(cn.out), len(cn.wake))
	}
	return cn, func() []byte {
		check(near.Close())
		got, err := io.ReadAll(far)
		check(err)
		return got
	}
}

func TestReadLoopWritesBeforeItReadsAgain(t *testing.T) {
	t.Parallel()
	cn, arrived := connWithQueuedRequest(t)
	want := bytes.Clone(cn.out)
	_, _ = deadlineReader{cn}.Read(nil)
	if got := arrived(); !bytes.Equal(got, want) || len(cn.wake) > 0 {
		t.Errorf("server received %x with %d wake-ups, want %x and none", got, len(cn.wake), want)
	}
	if out := cn.beginWrite(nil, true); len(out) > 0 {
		t.Errorf("the next tick writes %x, want no ping", out)
	}
	if out := cn.beginWrite(nil, true); len(out) == 0 {
		t.Error("no ping after two ticks without a write")
	}
}

func TestReadLoopDoesNotOvertakeTheWriteLoop(t *testing.T) {
	t.Parallel()
	cn, arrived := connWithQueuedRequest(t)
	cn.writing = true
	cn.flush()
	if got := arrived(); len(got) > 0 || len(cn.out) == 0 || len(cn.wake) == 0 {
		t.Errorf("server received %x with %d bytes queued and %d wake-ups, want the write left to writeLoop", got, len(cn.out), len(cn.wake))
	}
}

func TestReadDeadlineFollowsLastRead(t *testing.T) {
	const timeout = 30 * time.Second
	for _, pause := range []time.Duration{0, time.Microsecond, time.Millisecond, timeout / 100, timeout / 50, timeout / 2} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			cn := &connection{nc: near, timeout: timeout}
			r := deadlineReader{cn}
			first := time.Now().Add(timeout * 2 / 3)
			go func() {
				for range 500 {
					time.Sleep(pause)
					_, _ = far.Write([]byte{0}) // if this write fails, the read below fails too
				}
			}()
			if _, err := io.ReadFull(r, make([]byte, 500)); err != nil {
				t.Fatalf("with pauses of %v: %v", pause, err)
			}
			if moved, want := !cn.readDeadline.Equal(first), 499*pause > timeout/100; moved != want {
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
