package guard

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Each script step is an event at a time in seconds. A check step expects the delay until the next
// check, or "kill". The slack is 3 s.
func TestWatchdog(t *testing.T) {
	tests := []struct{ name, script string }{
		{"no lease", "check@1=never"},
		{"answers", "extend@0 1 10; answer@1 1 10; check@5=5s; extend@6 1 16; answer@7 1 16; check@10=6s"},
		{"is stopped", "extend@0 1 10; answer@1 1 10; extend@6 1 16; check@10=3s; check@13=kill"},
		{"never answers", "extend@0 1 10; extend@6 1 16; check@10=3s; check@13=kill"},
		{"reports the kill in time", "extend@0 1 10; answer@1 1 10; check@10=3s; revoked@11 1; check@13=never"},
		{"acknowledges late", "extend@0 1 10; answer@1 1 10; extend@6 1 16; check@10=3s; answer@12 1 16; check@13=3s"},
		{"gets the slack after a suspend", "extend@0 1 10; answer@1 1 10; check@9999=3s; check@10002=kill"},
		{"stale revoked frame is ignored", "extend@0 1 10; revoked@1 1; extend@2 2 12; revoked@3 1; check@12=3s"},
		{"stale acknowledgment is ignored", "extend@0 1 10; revoked@1 1; extend@2 2 12; answer@3 1 99; check@12=3s"},
	}
	for _, tt := range tests {
		var w watchdog
		for step := range strings.SplitSeq(tt.script, "; ") {
			what, want, _ := strings.Cut(step, "=")
			var verb string
			var at, lease, deadline int64
			_, _ = fmt.Sscan(strings.Replace(what, "@", " ", 1), &verb, &at, &lease, &deadline)
			switch verb {
			case "extend":
				w.extended(uint64(lease), deadline*1e9, 3*time.Second)
			case "answer":
				w.answered(uint64(lease), deadline*1e9)
			case "revoked":
				w.revoked(uint64(lease))
			case "check":
				again, kill := w.check(at * 1e9)
				got := again.String()
				switch {
				case kill:
					got = "kill"
				case again == 0:
					got = "never"
				}
				if got != want {
					t.Errorf("%s: %s = %s, want %s", tt.name, what, got, want)
				}
			}
		}
	}
}
