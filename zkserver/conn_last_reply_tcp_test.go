package zkserver_test

import (
	"bufio"
	"io"
	"net"
	"testing"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wire"
)

// startOnTCP starts a server on plain sockets. Package zktest wraps its sockets, which disables
// direct writes and half-closing.
func startOnTCP(t *testing.T) (dial func() net.Conn) {
	s, err := zkserver.Open(zkserver.Config{Listen: "127.0.0.1:0", Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	return func() net.Conn {
		nc, err := net.Dial("tcp", s.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		return nc
	}
}

// The last request follows a write, whose reply the apply thread may still be sending.
func TestLongLastReplyPrecedesTheClose(t *testing.T) {
	t.Parallel()
	dial := startOnTCP(t)
	for i := range 400 {
		nc := dial()
		c := &client{t: t, nc: nc, br: bufio.NewReader(nc)}
		c.handshake(wire.ConnectRequest{TimeoutMillis: 10_000})
		if i == 0 {
			c.create("/a", "", 0)
		}
		c.ping() // the apply thread sends replies itself only after the first reply
		c.set("/a", "x")
		if i%2 == 0 {
			if r := c.auth("auth", ""); r.Err != wire.AuthFailed {
				t.Fatalf("auth: %+v", r.ReplyHeader)
			}
		} else if r := c.do(wire.OpCloseSession, &wire.Empty{}, nil); r.Err != wire.OK {
			t.Fatalf("close: %+v", r.ReplyHeader)
		}
		c.closed()
		c.nc.Close()
	}
}

// Closing a socket with unread input sends a TCP reset, which can destroy the reply.
func TestExpiredSessionIsRefusedWithoutAReset(t *testing.T) {
	t.Parallel()
	nc := startOnTCP(t)()
	defer nc.Close()
	handshake := frame(&wire.ConnectRequest{TimeoutMillis: 10_000, SessionID: 1, Password: make([]byte, 16)})
	if _, err := nc.Write(append(handshake, make([]byte, 8<<10)...)); err != nil {
		t.Fatal(err)
	}
	if reply, err := io.ReadAll(nc); err != nil || len(reply) == 0 {
		t.Errorf("read %d bytes, %v; want the reply and then EOF", len(reply), err)
	}
}
