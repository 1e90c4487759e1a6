package zkconn

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A write to a pipe blocks until the data is read. The test uses this to observe which frames are
// written together.
func TestRequestsAreCoalescedDuringWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, far, _ := connected(t)
		buf := make([]byte, 0, 12) // the buffer is reused for each frame, as in the client library
		for xid := range int32(4) {
			_, _ = g.Write(append(buf, frame(xid, 4)...))
			synctest.Wait()
		}
		b := make([]byte, 1000)
		for _, want := range [][]byte{frame(0, 4), bytes.Join([][]byte{frame(1, 4), frame(2, 4), frame(3, 4)}, nil)} {
			if n, err := far.Read(b); err != nil || !bytes.Equal(b[:n], want) {
				t.Errorf("read %x, %v, want %x", b[:n], err, want)
			}
		}
	})
}

// awaitWrites sends 100 awaits with GOMAXPROCS=1 and returns the number of writes to the
// connection. For each await, another goroutine sends an ordinary request after yielding twice.
// That goroutine calls the turn function before each yield.
func awaitWrites(t *testing.T, turn func()) int64 {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	c, far, results := connected(t)
	completeHandshake(t, c, far, results)
	if err := c.dispatch(c.extensionCheck.xid, Answer{}); err != nil {
		t.Fatal(err)
	}
	c.out.maxWait = func() time.Duration { return time.Hour }
	var writes atomic.Int64
	arrived := make(chan struct{})
	go func() { // exits when the pipe is closed
		for b := make([]byte, 1000); ; {
			n, err := far.Read(b)
			if err != nil {
				return
			}
			writes.Add(1)
			if bytes.Contains(b[:n], frame(7, 4)) {
				arrived <- struct{}{}
			}
		}
	}()
	for range 100 {
		go func() {
			for range 2 {
				turn()
				runtime.Gosched()
			}
			_, _ = c.Write(frame(7, 4))
		}()
		if !c.call(await()) {
			t.Fatal("the await was not sent")
		}
		<-arrived
		runtime.Gosched() // Let the writer goroutine exit. If it kept running, it would write the next await immediately.
	}
	return writes.Load()
}

// An await should share one write with the request that follows it. The Go scheduler guarantees no
// order, so the test tolerates some exceptions.
func TestAwaitSharesWriteWithNextRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if n := awaitWrites(t, func() {}); n > 150 {
			t.Errorf("100 pairs took %d writes", n)
		}
	})
}

// This test uses real time, because virtual time stands still while a goroutine computes. A slow
// machine cannot make it fail.
func TestAwaitDoesNotWaitForBusyGoroutines(t *testing.T) {
	compute := func() {
		for began := time.Now(); time.Since(began) < 2*yieldTime; {
			continue
		}
	}
	if n := awaitWrites(t, compute); n < 150 {
		t.Errorf("100 pairs took only %d writes", n)
	}
}

// If a server stops reading, its connection is closed, and senders never block.
func TestWritesToAServerThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, far, _ := connected(t)
		began := time.Now()
		for range 4 {
			_, _ = g.Write(make([]byte, 100<<10))
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("the writes took %v", took)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if _, err := far.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the server reads %v, want the end of the connection", err)
		}
	})
}

// overTCP returns a conn on a real TCP socket, and the server's end.
func overTCP(t *testing.T) (*conn, net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = near.Close() })
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = far.Close() })
	return newConn(near, 10*time.Second, func(Handshake, error) {}), far
}

// Data that the socket does not accept immediately is written later, in order.
func TestLargeRequestsOverASocket(t *testing.T) {
	t.Parallel()
	c, far := overTCP(t)
	var want []byte
	for n := range 40 {
		part := bytes.Repeat([]byte{byte(n)}, 400<<10)
		want = append(want, part...)
		_, _ = c.Write(part)
	}
	_ = far.SetReadDeadline(time.Now().Add(20 * time.Second))
	got := make([]byte, len(want))
	if n, err := io.ReadFull(far, got); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes of %d, %v", n, len(want), err)
	}
}

// One socket read returns many replies, and the next read still has a deadline.
func TestRepliesAreBuffered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		g := newConn(near, 2*time.Second, func(Handshake, error) {})
		g.done = true
		go func() { _, _ = far.Write(bytes.Repeat(answer(1, -101, nil), 5)) }()
		for range 5 {
			if _, err := io.ReadFull(g, make([]byte, 20)); err != nil {
				t.Fatal(err)
			}
		}
		_ = g.SetReadDeadline(time.Time{})
		if _, err := g.Read(make([]byte, 20)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read ended with %v, want a timeout", err)
		}
	})
}
