package direct

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
)

// dialPair returns both ends of an authenticated loopback connection for the given protocol.
func dialPair(t *testing.T, protocol string) (client net.Conn, server *tls.Conn) {
	t.Helper()
	loopback := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	l, err := Listen(loopback, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.SetInstance("w1")
	ln, err := net.ListenTCP("tcp", loopback) // a Listener does not expose the connections on its own port
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	var serverErr error
	wg.Go(func() {
		var nc net.Conn
		if nc, serverErr = ln.Accept(); serverErr == nil {
			t.Cleanup(func() { nc.Close() })
			server, serverErr = l.authenticate(nc)
		}
	})
	client, _, err = dial(t.Context(), l.Record(), ln.Addr().String(), protocol)
	ln.Close()
	wg.Wait()
	if err := errors.Join(err, serverErr); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client, server
}

// An HTTP connection closes normally, because a reset would discard unsent data.
func TestOnlyMonitoringConnectionsCloseWithReset(t *testing.T) {
	t.Parallel()
	for protocol, want := range map[string]error{protocolDeath: syscall.ECONNRESET, protocolHTTP: nil} {
		client, server := dialPair(t, protocol)
		client.Close()
		if _, err := io.Copy(io.Discard, server.NetConn()); !errors.Is(err, want) {
			t.Errorf("%s: reading until the end = %v, want %v", protocol, err, want)
		}
	}
}

// An HTTP connection carries task output, so it keeps the post-quantum key exchange.
func TestOnlyMonitoringConnectionsUseCheaperKeyExchange(t *testing.T) {
	t.Parallel()
	for protocol, want := range map[string]tls.CurveID{protocolDeath: tls.X25519, protocolHTTP: tls.X25519MLKEM768} {
		_, server := dialPair(t, protocol)
		if got := server.ConnectionState().CurveID; got != want {
			t.Errorf("%s: key exchange = %v, want %v", protocol, got, want)
		}
	}
}
