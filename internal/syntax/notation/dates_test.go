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

func TestFilterTime(t *testing.T) {
	now := time.Date(2027, 1, 5, 14, 30, 0, 0, berlin(t))
	for text, want := range map[string]string{
		"2h":                        "2027-01-05T11:30:00Z",
		"1d12h":                     "2027-01-04T01:30:00Z",
		"600":                       "2027-01-05T13:20:00Z",
		"14:30":                     "2027-01-05T13:30:00Z",
		"14:31":                     "2027-01-04T13:31:00Z",
		"2027-01-05":                "2027-01-04T23:00:00Z",
		"2026-07-01 12:00":          "2026-07-01T10:00:00Z",
		"2027-01-05T03:00:00.25Z":   "2027-01-05T03:00:00.25Z",
		"2027-01-05 03:00:00 +0900": "2027-01-04T18:00:00Z",
	} {
		if got, err := FilterTime(text, now); err != nil || got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("FilterTime(%q) = %v, %v, want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", " ", "-1h", "yesterday", "1799000000", "20270105", "2027-13-01", "0001-01-01T00:00:00Z"} {
		if got, err := FilterTime(text, now); err == nil {
			t.Errorf("FilterTime(%q) = %v, want an error", text, got)
		}
	}
}
