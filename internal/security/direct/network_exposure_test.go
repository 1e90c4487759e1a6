package direct

import (
	"net"
	"runtime"
	"testing"
)

func TestListenerOpensAndClosesFurtherAddresses(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has further loopback addresses by default")
	}
	const further = "127.0.0.2"
	l, err := Listen(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.SetInstance("instance")
	_, port, _ := net.SplitHostPort(l.Record().Addr)
	for _, ips := range [][]string{nil, {further}, {further}, nil, {further}} {
		l.expose(ips)
		for ip, want := range map[string]bool{"127.0.0.1": true, further: ips != nil} {
			c, _, err := dial(t.Context(), l.Record(), net.JoinHostPort(ip, port), protocolDeath)
			if err == nil {
				c.Close()
			}
			if (err == nil) != want {
				t.Errorf("exposed on %q: a connection to %s ends with %v", ips, ip, err)
			}
		}
	}
}
