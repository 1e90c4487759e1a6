package submitcmd

import (
	"strings"
	"testing"
	"time"
)

func TestReadTime(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip(err)
	}
	now := time.Date(2027, 3, 27, 14, 30, 0, 0, berlin) // Daylight saving time starts the following night.
	for _, tt := range []struct{ text, want string }{
		{"15:00", "2027-03-27T15:00:00+01:00"},
		{"3:00", "2027-03-28T03:00:00+02:00"},
		{"14:30:00", "2027-03-27T14:30:00+01:00"},
		{"today 23:59:59", "2027-03-27T23:59:59+01:00"},
		{"Tomorrow  3:00", "2027-03-28T03:00:00+02:00"},
		{"2027-04-01 03:00", "2027-04-01T03:00:00+02:00"},
		{"2027-04-01T03:00:30", "2027-04-01T03:00:30+02:00"},
		{"2027-04-01", "2027-04-01T00:00:00+02:00"},
		{"2027-04-01T03:00:00Z", "2027-04-01T05:00:00+02:00"},
		{"2027-04-01t03:00+05:30", "2027-03-31T23:30:00+02:00"},
		{"2027-04-01 03:00:00.000 +01:00", "2027-04-01T04:00:00+02:00"}, // the format of mw status
		{"2027-03-27 14:29:30", "2027-03-27T14:29:30+01:00"},

		{"2:30", "02:30 on 2027-03-28 does not exist"},
		{"2027-03-28 02:30", "02:30 on 2027-03-28 does not exist"},
		{"today 3:00", "is in the past"},
		{"2026-04-01", "is in the past"},
		{"2h", `invalid time "2h"`},
		{"25:00", "invalid time"},
		{"", "invalid time"},
	} {
		at, err := readTime(tt.text, now)
		got := at.In(berlin).Format(time.RFC3339)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%q: %s, want %s", tt.text, got, tt.want)
		}
	}
}
