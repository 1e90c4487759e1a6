package socket

import (
	"errors"
	"net/netip"
	"testing"
)

// Port 2181 is 0885, and port 50000 is C350. The addresses are those of a little-endian host.
const tcpTable = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:0885 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1001        0 11 1 0000000000000000 100 0 0 10 0
   1: 0100007F:0885 0100007F:C350 01 00000000:00000000 00:00000000 00000000  1001        0 12 1 0000000000000000 20 4 0 10 -1
   2: 0100007F:C350 0100007F:0885 01 00000000:00000000 00:00000000 00000000 2100000000    0 13 1 0000000000000000 20 4 0 10 -1
   3: 0100007F:C351 0100007F:0885 06 00000000:00000000 03:00001234 00000000     0        0 0 3 0000000000000000
   4: 0100007F:C352 0100007F:0885 04 00000000:00000000 00:00000000 00000000     0        0 0 1 0000000000000000 20 4 0 10 -1
   5: 0100007F:C353 0100007F:0885 01 00000000:00000000 00:00000000 00000000     0        0 14 1 0000000000000000 20 4 0 10 -1
   6: 0100007F:C353 0100007F:0885 01 00000000:00000000 00:00000000 00000000  1002        0 15 1 0000000000000000 20 4 0 10 -1
   7: 0000000000000000FFFF00000100007F:C354 0000000000000000FFFF00000100007F:0885 01 0:0 0:0 0 1003 0 16 1
   8: 00000000000000000000000001000000:C350 00000000000000000000000001000000:0885 01 0:0 0:0 0 1004 0 17 1
   9: 00000000000000000000000000000000:0886 00000000000000000000000000000000:0000 0A 0:0 0:0 0 0 0 18 1
  10: 00000000:0886 00000000:0000 0A 0:0 0:0 0 1005 0 19 1
  11: 00000000000000000000000000000000:0887 00000000000000000000000000000000:0000 0A 0:0 0:0 0 1006 0 20 1
  12: 0100007F:0888 00000000:0000 07 0:0 0:0 0 0 0 21 1
`

func TestOwnersInTCPTable(t *testing.T) {
	rows, err := parseTCPTable(tcpTable)
	if err != nil {
		t.Fatal(err)
	}
	const server, unknown = "127.0.0.1:2181", -1
	for _, tt := range []struct {
		name, source string
		destination  string // empty for a listener
		uid          int
	}{
		{"client", "127.0.0.1:50000", server, 2_100_000_000},
		{"server", server, "[::ffff:127.0.0.1]:50000", 1001},
		{"TIME_WAIT", "127.0.0.1:50001", server, unknown},
		{"closed", "127.0.0.1:50002", server, unknown},
		{"two owners", "127.0.0.1:50003", server, unknown},
		{"IPv6 socket with a mapped address", "127.0.0.1:50004", server, 1003},
		{"IPv6", "[::1]:50000", "[::1]:2181", 1004},
		{"other address", "127.0.0.2:50000", server, unknown},
		{"only a listener", server, "0.0.0.0:0", unknown},
		{"listener", server, "", 1001},
		{"listener of the other family", "[::1]:2181", "", unknown},
		{"IPv4 wildcard", "127.0.0.1:2182", "", 1005},
		{"IPv6 wildcard", "[::1]:2182", "", 0},
		{"dual-stack wildcard", "127.0.0.1:2183", "", 1006},
		{"only bound", "127.0.0.1:2184", "", unknown},
	} {
		uid, err := listenerOwner(rows, netip.MustParseAddrPort(tt.source))
		if tt.destination != "" {
			uid, err = connectionOwner(rows, netip.MustParseAddrPort(tt.source), netip.MustParseAddrPort(tt.destination))
		}
		if err != nil {
			uid = unknown
		}
		if uid != tt.uid {
			t.Errorf("%s: got %d, %v; want %d", tt.name, uid, err, tt.uid)
		}
	}
}

func TestMalformedTCPTable(t *testing.T) {
	for _, row := range []string{
		"0: 0100007F:0885 00000000:0000 0A 0:0 0:0 0 0 0",
		"0: 0100007F:0885 00000000:0000 0A 0:0 0:0 0 -1 0 1",
		"0: 0100007F:0885 00000000:0000 0A 0:0 0:0 0 0 0 x",
		"0: 00007F:0885 00000000:0000 0A 0:0 0:0 0 0 0 1",
		"0: 0100007F:0885 00000000:10000 0A 0:0 0:0 0 0 0 1",
	} {
		if _, err := parseTCPTable(tcpTable + row); !errors.Is(err, errTCPTable) {
			t.Errorf("%q: got %v, want errTCPTable", row, err)
		}
	}
}

func FuzzParseTCPTable(f *testing.F) {
	f.Add(tcpTable)
	f.Fuzz(func(t *testing.T, table string) {
		rows, _ := parseTCPTable(table)
		for _, r := range rows {
			uid, err := connectionOwner(rows, r.local, r.remote)
			if r.isListener {
				uid, err = listenerOwner(rows, r.local)
			}
			if r.uid < 0 || err == nil && uid != r.uid {
				t.Errorf("%+v is attributed to %d", r, uid)
			}
		}
	})
}
