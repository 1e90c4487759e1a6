package socket

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

func TestParseRejectsInvalidRanges(t *testing.T) {
	for _, text := range []string{"", "7200", "7200-", "0-9", "9-9", "9-8", "1-65536", "1-2-3", "a-b"} {
		if _, _, err := ParsePortRange(text); err == nil {
			t.Errorf("Parse(%q) succeeded", text)
		}
	}
}

func TestListenStaysInRange(t *testing.T) {
	taken, err := ListenInRange("127.0.0.1:0", "")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	last := taken.Addr().(*net.TCPAddr).Port
	for {
		l, err := ListenInRange("127.0.0.1:0", fmt.Sprintf("%d-%d", last-3, last))
		if err != nil {
			if !strings.Contains(err.Error(), "wider range") {
				t.Errorf("a full range: %v", err)
			}
			return
		}
		t.Cleanup(func() { l.Close() })
		if port := l.Addr().(*net.TCPAddr).Port; port < last-3 || port >= last {
			t.Fatalf("listening on %d, want one of the three ports below %d", port, last)
		}
	}
}
