package hostinfo

import (
	"testing"
	"time"
)

func TestFirstInstant(t *testing.T) {
	for _, c := range []struct{ zone, wall, want string }{
		{"UTC", "2024-09-08 00:00:00", "2024-09-08T00:00:00Z"},
		{"America/Santiago", "2024-09-07 00:00:00", "2024-09-07T00:00:00-04:00"},
		{"America/Santiago", "2024-09-08 00:00:00", "2024-09-08T01:00:00-03:00"}, // skipped
		{"America/Santiago", "2024-09-08 12:00:00", "2024-09-08T12:00:00-03:00"},
		{"America/Santiago", "2024-04-07 00:00:00", "2024-04-07T00:00:00-04:00"}, // after a repeated hour
		{"America/Havana", "2024-03-10 00:00:00", "2024-03-10T01:00:00-04:00"},   // skipped
		{"America/Havana", "2024-11-03 00:00:00", "2024-11-03T00:00:00-04:00"},   // repeated
		{"Africa/Cairo", "2024-04-26 00:00:00", "2024-04-26T01:00:00+03:00"},     // skipped
		{"Asia/Amman", "2021-10-29 00:00:00", "2021-10-29T00:00:00+03:00"},       // repeated
		{"Europe/Berlin", "2024-03-31 02:30:00", "2024-03-31T03:00:00+02:00"},    // skipped
		{"Europe/Berlin", "2024-10-27 02:30:00", "2024-10-27T02:30:00+02:00"},    // repeated
		{"Pacific/Apia", "2011-12-30 00:00:00", "2011-12-31T00:00:00+14:00"},     // a skipped day
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		wall, err := time.Parse(time.DateTime, c.wall)
		if err != nil {
			t.Fatal(err)
		}
		if got := FirstInstant(wall, zone).Format(time.RFC3339); got != c.want {
			t.Errorf("%s in %s is %s, want %s", c.wall, c.zone, got, c.want)
		}
	}
}

func TestDateIsTheLocalDate(t *testing.T) {
	evening := time.Date(2024, 9, 7, 23, 30, 0, 0, time.FixedZone("", -4*3600))
	if got, want := Date(evening).Format(time.RFC3339), "2024-09-07T00:00:00Z"; got != want {
		t.Errorf("Date(%v) = %s, want %s", evening, got, want)
	}
}

func TestInstantDiffersFromTimeDateOnlyAtMidnight(t *testing.T) {
	for _, c := range []struct{ zone, wall, want string }{
		{"America/Santiago", "2024-09-08 00:00:00", "2024-09-08T01:00:00-03:00"}, // skipped
		{"Europe/Berlin", "2024-10-27 02:30:00", "2024-10-27T02:30:00+01:00"},    // repeated
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		wall, err := time.Parse(time.DateTime, c.wall)
		if err != nil {
			t.Fatal(err)
		}
		if got := Instant(wall, zone).Format(time.RFC3339); got != c.want {
			t.Errorf("%s in %s is %s, want %s", c.wall, c.zone, got, c.want)
		}
	}
}
