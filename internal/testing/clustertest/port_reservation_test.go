package clustertest_test

import (
	"errors"
	"net"
	"runtime"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// A server can listen on a reserved address, stop, and listen again. While the server is stopped,
// no outgoing connection can take the port.
func TestAddressStaysReservedWithoutListener(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux lets a program listen on a reserved port")
	}
	a := must(clustertest.HoldAddress())(t)
	defer a.Release()
	for range 2 { // the first start and a restart
		l, err := net.Listen("tcp", a.String())
		if err != nil {
			t.Fatal(err)
		}
		nc, err := net.Dial("tcp", a.String())
		if err != nil {
			t.Fatal(err)
		}
		nc.Close()
		l.Close()
	}
	if _, err := net.Dial("tcp", a.String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dial without a listener: %v, want ECONNREFUSED", err)
	}
	_, port, _ := net.SplitHostPort(a.String())
	connect := net.Dialer{LocalAddr: must(net.ResolveTCPAddr("tcp", "127.0.0.1:"+port))(t)}
	target := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer target.Close()
	if _, err := connect.Dial("tcp", target.Addr().String()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("dial from the reserved port: %v, want EADDRINUSE", err)
	}

	a.Release()
	l, err := net.Listen("tcp", a.String())
	if err != nil {
		t.Fatalf("listen after the release: %v", err)
	}
	l.Close()
}
