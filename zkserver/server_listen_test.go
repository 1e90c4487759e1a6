package zkserver_test

import (
	"net"
	"testing"

	"github.com/mwqueue/mw/zkserver/certs/certstest"
)

func TestIPv4OnlyAppliesToEveryPort(t *testing.T) {
	t.Parallel()
	cfg := tlsConfig(t, certstest.NewIssuer(t, "ca"))
	cfg.IPv4Only = true
	for _, addr := range []*string{&cfg.Listen, &cfg.TLS.Listen, &cfg.Operators.Admin, &cfg.Operators.Metrics} {
		*addr = ":0"
	}
	s := run(t, cfg)
	for _, addr := range []net.Addr{s.Addr(), s.TLSAddr(), s.AdminAddr(), s.MetricsAddr()} {
		if addr.(*net.TCPAddr).IP.To4() == nil {
			t.Errorf("the server listens on %v", addr)
		}
	}
}
