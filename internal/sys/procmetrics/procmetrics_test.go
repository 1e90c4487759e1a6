package procmetrics

import "testing"

func TestParseNetstat(t *testing.T) {
	received, sent := parseNetstat("TcpExt: A InOctets\nTcpExt: 1 2\nIpExt: InNoRoutes InOctets OutOctets InMcastOctets\nIpExt: 0 300 400 5\nMPTcpExt: OutOctets\nMPTcpExt: 6\n")
	if received != 300 || sent != 400 {
		t.Errorf("received %v, sent %v, want 300 and 400", received, sent)
	}
}
