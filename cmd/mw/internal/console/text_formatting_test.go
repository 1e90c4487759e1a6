package console

import (
	"testing"
	"time"
)

func TestTableIsCutAtTheTerminalsEdge(t *testing.T) {
	const table = "ID  COMMAND\n1   echo äöü and more\n2   true\n"
	if got, want := TruncateLines(table, 12), "ID  COMMAND\n1   echo äö…\n2   true\n"; got != want {
		t.Errorf("12 columns show\n%swant\n%s", got, want)
	}
	for _, tt := range []struct{ line, want string }{
		{"12345678", "12345678"}, {"123456789", "1234567…"}, {"東京東京", "東京東京"}, {"東京東京x", "東京東…"}, {"x東京東京", "x東京東…"},
		{"e\u0301e\u0301345678", "e\u0301e\u0301345678"},
	} {
		if got := TruncateLine(tt.line, 8); got != tt.want {
			t.Errorf("8 columns show %q of %q, want %q", got, tt.line, tt.want)
		}
	}
	if got, want := TruncateMiddle("build-server.example.org-1a2b3c4d", 20), "build-serv…-1a2b3c4d"; got != want {
		t.Errorf("20 characters show %q, want %q", got, want)
	}
	if got := TruncateLines(table, 0); got != table {
		t.Errorf("without a terminal it is\n%swant all of it", got)
	}
}

func TestDurationsAreShownInOneUnit(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0ms", 20 * time.Millisecond: "20ms", 1500 * time.Millisecond: "1.5s", 90 * time.Second: "1m",
		3 * time.Hour: "3h", 72 * time.Hour: "3d",
	} {
		if got := FormatDuration(d); got != want {
			t.Errorf("FormatDuration(%v) = %q, want %q", d, got, want)
		}
	}
}

func TestFormatUntilRounds(t *testing.T) {
	now := time.Now()
	for d, want := range map[time.Duration]string{
		-time.Second: "0ms", 300 * time.Millisecond: "300ms", 20 * time.Second: "20.0s", 59*time.Second + 900*time.Millisecond: "1m",
		45 * time.Minute: "45m", 2*time.Hour - 1: "2h", 2*time.Hour + 29*time.Minute: "2h", 30 * time.Hour: "30h", 49 * time.Hour: "2d", 7*24*time.Hour - 1: "7d",
	} {
		if got := FormatUntil(now.Add(d), now); got != want {
			t.Errorf("until in %v is %q, want %q", d, got, want)
		}
	}
}
