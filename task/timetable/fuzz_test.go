package timetable

import (
	"testing"
	"time"
)

// FuzzTable checks that Next terminates without panicking, moves forward, and agrees with Last.
func FuzzTable(f *testing.F) {
	for _, seed := range [][2]string{
		{"0 3 * * *", "Europe/Berlin"}, {"*/7 * * * * *", ""}, {"30 2 29 2 MON#1", "America/Havana"}, {"@every 90s", "Asia/Kathmandu"},
		{"0 0 L * *", "Australia/Lord_Howe"}, {"0 0 31 2 *", ""}, {"@yearly", "Antarctica/Troll"},
	} {
		f.Add(seed[0], seed[1], int64(1_800_000_000))
	}
	f.Fuzz(func(t *testing.T, text, zone string, unix int64) {
		table, err := Parse(text, zone)
		if err != nil {
			return
		}
		after := time.Unix(unix%1e10, 0)
		next := table.Next(after)
		if next.IsZero() {
			return
		}
		if !next.After(after) {
			t.Errorf("%q in %q: the next time after %v is %v", text, zone, after, next)
		}
		if last := table.Last(after, next); !last.Equal(next) {
			t.Errorf("%q in %q: the last time after %v until %v is %v", text, zone, after, next, last)
		}
	})
}
