package zkconn

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

// connected returns a conn, the server's end of its pipe, and a channel that receives the result of
// the handshake.
func connected(t *testing.T) (*conn, net.Conn, <-chan error) {
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close(); _ = far.Close() })
	results := make(chan error, 1)
	return newConn(near, 2*time.Second, func(_ Handshake, err error) { results <- err }), far, results
}

// frame encodes a request without a body.
func frame(xid, op int32) []byte {
	b := binary.BigEndian.AppendUint32(nil, 8)
	b = binary.BigEndian.AppendUint32(b, uint32(xid))
	return binary.BigEndian.AppendUint32(b, uint32(op))
}

// The library would interpret the first bytes of an HTTP reply as a length of 1.1 GB.
func TestHandshakeLengthIsValidated(t *testing.T) {
	for _, greeting := range []string{"HTTP/1.1 400 Bad Request\r\n", "\x00\x00\x00\x05hello", "\xff\xff\xff\xff"} {
		t.Run(greeting[:4], func(t *testing.T) {
			g, far, results := connected(t)
			go func() { _, _ = io.WriteString(far, greeting) }()
			n, err := io.ReadFull(g, make([]byte, 4))
			if n == 4 || !errors.Is(err, errNotZooKeeper) {
				t.Errorf("read %d bytes of the length, err = %v", n, err)
			}
			if err := <-results; !errors.Is(err, errNotZooKeeper) {
				t.Errorf("handshake ended with %v", err)
			}
		})
	}
}

// The library sets no deadline for the handshake's body and for some other reads. Its deadline for
// the handshake's length is ten times too long.
func TestEveryReadHasADeadline(t *testing.T) {
	for _, deadline := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			g, far, results := connected(t)
			go func() { _, _ = far.Write([]byte{0, 0, 0, 37}) }() // the body never follows
			at := time.Time{}
			if deadline > 0 {
				at = time.Now().Add(deadline)
			}
			began := time.Now()
			_ = g.SetReadDeadline(at)
			if _, err := io.ReadFull(g, make([]byte, 4)); err != nil {
				t.Fatal(err)
			}
			_ = g.SetReadDeadline(at)
			_, err := io.ReadFull(g, make([]byte, 37))
			if took := time.Since(began); err == nil || took != 2*time.Second {
				t.Errorf("read ended after %v with %v, want a timeout after 2s", took, err)
			}
			<-results
		})
	}
}

func TestHandshakeIsReported(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	var got Handshake
	g := newConn(near, 2*time.Second, func(h Handshake, err error) { got = h })
	reply := binary.BigEndian.AppendUint32(nil, 37)
	reply = binary.BigEndian.AppendUint32(reply, 0)
	reply = binary.BigEndian.AppendUint32(reply, 4500)
	reply = binary.BigEndian.AppendUint64(reply, 0x1234)
	reply = append(reply, make([]byte, 21)...)
	go func() {
		_, _ = far.Read(make([]byte, 100))
		for _, b := range reply { // one byte at a time
			_, _ = far.Write([]byte{b})
		}
	}()
	_, _ = g.Write([]byte("connect request"))
	b := make([]byte, len(reply))
	if _, err := io.ReadFull(g, b); err != nil || string(b) != string(reply) {
		t.Fatalf("read %q, %v", b, err)
	}
	if got.Session != 0x1234 || got.Timeout != 4500*time.Millisecond || got.Sent.IsZero() {
		t.Errorf("handshake = %+v", got)
	}
}

// The library blocks forever if a write fails while it resends credentials. Write must therefore
// succeed, and the reader detects the broken connection.
func TestWriteNeverFails(t *testing.T) {
	g, far, _ := connected(t)
	_ = far.Close()
	for range 3 {
		if n, err := g.Write(frame(1, 4)); n != 12 || err != nil {
			t.Errorf("Write = %d, %v", n, err)
		}
	}
	if _, err := g.Read(make([]byte, 1)); err == nil {
		t.Error("Read succeeded on a broken connection")
	}
}

// grant encodes a successful connect response.
func grant() []byte {
	return append([]byte{0, 0, 0, 37, 0, 0, 0, 0, 0, 0, 39, 16, 0, 0, 0, 0, 0, 0, 0, 9}, make([]byte, 21)...)
}

// completeHandshake makes the server grant the session.
func completeHandshake(t *testing.T, c *conn, far net.Conn, results <-chan error) {
	t.Helper()
	go func() { _, _ = far.Write(grant()) }()
	if _, err := io.ReadFull(c, make([]byte, 41)); err != nil {
		t.Fatal(err)
	}
	if err := <-results; err != nil {
		t.Fatal(err)
	}
}

// A connection first sends the credentials, without waiting for the reply. It then restores the
// watches, because other replies would advance the last seen zxid and events would be skipped. The
// extension check comes third.
func TestOrderOfFirstRequests(t *testing.T) {
	c, far, results := connected(t)
	c.auth = authRequest("digest", "worker:secret")
	c.watches.set(childWatch, "/tasks")
	c.seen.Store(9)
	if c.call(NewCall(1)) {
		t.Error("a call was sent before the handshake")
	}
	connect := make([]byte, 44)
	connect[27] = 1 // a nonzero session ID, so that the last seen zxid is patched
	go func() { _, _ = c.Write(connect) }()
	sent := make([]byte, len(connect))
	if _, err := io.ReadFull(far, sent); err != nil || sent[15] != 9 {
		t.Errorf("connect request: %v, last seen zxid = %x", err, sent[8:16])
	}
	completeHandshake(t, c, far, results)
	go func() { _, _ = c.Write(frame(7, 1)) }()
	const (
		proof = "\x00\x00\x00\x27\xff\xff\xff\xfc\x00\x00\x00\x64\x00\x00\x00\x00\x00\x00\x00\x06digest\x00\x00\x00\x0dworker:secret"
		renew = "\x00\x00\x00\x26\xff\xff\xff\xf8\x00\x00\x00\x65\x00\x00\x00\x00\x00\x00\x00\x09" +
			"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x06/tasks"
		check = "\x00\x00\x00\x1a\x40\x00\x00\x01\x00\x00\x00\x03\x00\x00\x00\x0d/zookeeper/mw\x00"
	)
	want := proof + renew + check + string(frame(7, 1))
	got := make([]byte, len(want))
	if _, err := io.ReadFull(far, got); err != nil || string(got) != want {
		t.Errorf("%v, the server got\n%q, want\n%q", err, got, want)
	}
}

func TestRejectedCredentials(t *testing.T) {
	c, far, results := connected(t)
	completeHandshake(t, c, far, results)
	go func() { _, _ = far.Write(answer(wire.XidAuth, -115, nil)) }()
	_, err := c.Read(make([]byte, 4))
	if noted := <-results; !errors.Is(err, errAuthRejected) || noted != err {
		t.Errorf("Read = %v, handshake callback got %v", err, noted)
	}
}

// Leave must stop dialing before it sends the close request. The server responds by closing the
// connection, and the client library would otherwise start to reconnect.
func TestLeaveStopsDialingFirst(t *testing.T) {
	t.Parallel()
	c, far := overTCP(t)
	c.ready = true
	unsent := 0
	if !c.leave(func() { unsent = len(c.out.queued) }) {
		t.Fatal("the request was not sent")
	}
	got := make([]byte, 12)
	_ = far.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.ReadFull(far, got); err != nil || !bytes.HasSuffix(got, []byte{0xff, 0xff, 0xff, 0xf5}) {
		t.Errorf("the server got %x, %v", got, err)
	}
	if unsent != len(got) {
		t.Errorf("when dialing ended, %d bytes of the request were still to be sent, want %d", unsent, len(got))
	}
}
