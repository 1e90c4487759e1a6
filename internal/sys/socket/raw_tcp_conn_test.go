package socket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// pair returns a wrapped connection and its peer.
func pair(t *testing.T) (*RawTCPConn, *net.TCPConn) {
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
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = near.Close(); _ = far.Close() })
	return WrapTCP(near).(*RawTCPConn), far.(*net.TCPConn)
}

func TestLargeTransferInBothDirections(t *testing.T) {
	c, far := pair(t)
	want := bytes.Repeat([]byte("0123456789"), 1<<20) // larger than the socket's buffer
	for _, ends := range [][2]net.Conn{{c, far}, {far, c}} {
		go func() {
			if n, err := ends[0].Write(want); n != len(want) || err != nil {
				t.Errorf("Write = %d, %v", n, err)
			}
		}()
		got := make([]byte, len(want))
		if n, err := io.ReadFull(ends[1], got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("received %d bytes, %v", n, err)
		}
	}
	if n := c.TryWrite(want); n == 0 || n == len(want) {
		t.Errorf("TryWrite = %d of %d", n, len(want))
	}
}

func TestDeadlineEOFAndCloseErrors(t *testing.T) {
	c, far := pair(t)
	_ = c.SetReadDeadline(time.Now().Add(time.Millisecond))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || !strings.HasPrefix(err.Error(), "read tcp ") {
		t.Errorf("at the deadline: %v", err)
	}
	_ = c.SetReadDeadline(time.Time{})
	_ = far.CloseWrite()
	if _, err := c.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("at the end: %v", err)
	}
	_ = far.SetLinger(0)
	_ = far.Close()
	if _, err := c.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		t.Errorf("write to a closed peer: %v", err)
	}
	_ = c.Close()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestNonTCPConnIsNotWrapped(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	defer near.Close()
	if WrapTCP(near) != near {
		t.Error("a pipe was wrapped")
	}
}
