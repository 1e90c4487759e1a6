package notation

import (
	"testing"
	"time"
)

func berlin(t testing.TB) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

func TestPeriod(t *testing.T) {
	zone := berlin(t)
	for _, tt := range []struct{ text, start, end string }{
		{" 2025-10-26 ", "2025-10-26T00:00:00+02:00", "2025-10-26T23:59:59+01:00"},
		{"2025-07-01t03:00", "2025-07-01T03:00:00+02:00", "2025-07-01T03:00:00+02:00"},
		{"2025-10-26 02:30:00 +02:00", "2025-10-26T02:30:00+02:00", "2025-10-26T02:30:00+02:00"},
	} {
		start, _ := PeriodStart(tt.text, zone)
		end, _ := PeriodEnd(tt.text, zone)
		if start.Format(time.RFC3339) != tt.start || end.Format(time.RFC3339) != tt.end {
			t.Errorf("%q is the period from %v to %v, want from %s to %s", tt.text, start, end, tt.start, tt.end)
		}
	}
}

func FuzzPeriod(f *testing.F) {
	zone := berlin(f)
	for _, text := range []string{"", "yesterday", "2025-02-30", "2025-03-30", "2025-03-30 02:30", "2025-03-30T02:30:00.5z"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		start, startErr := PeriodStart(text, zone)
		end, endErr := PeriodEnd(text, zone)
		if (startErr == nil) != (endErr == nil) || end.Before(start) {
			t.Errorf("%q starts at %v (%v), and ends at %v (%v)", text, start, startErr, end, endErr)
		}
	})
}
