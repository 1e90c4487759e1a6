package session

import (
	"testing"
	"time"
)

func TestExpiryWaitsForSilentMember(t *testing.T) {
	const limit, timeout = 10, 6
	every := func(from, to, step float64) (times []float64) {
		for at := from; at <= to; at += step {
			times = append(times, at)
		}
		return times
	}
	for _, tt := range []struct {
		name          string
		reports       []float64 // in seconds since the start of the term
		deadline, now float64
		want          bool
	}{
		{"reported past the deadline", every(0, 6, 0.5), 6, 6, false},
		{"next report is due", every(0, 6, 0.5), 6.2, 6.3, true},
		{"silent", every(0, 2, 0.5), 6, 13.9, true},
		{"silent for the limit and a third of the timeout", every(0, 2, 0.5), 6, 14, false},
		{"silent since an earlier term", nil, 6, 11.9, true},
		{"silent for too long in this term", nil, 6, 12, false},
		{"delayed reports", append(every(0, 2, 0.5), 8, 8, 8.1), 6, 8.2, true},
		{"back in contact", append(every(0, 2, 0.5), 8, 8.5, 9), 6, 9, false},
		{"keeps stalling", every(0, 16, 2), 6, 16, false},
	} {
		start := time.Unix(1000, 0)
		at := func(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }
		w := memberWatch{members: []int{2}, limit: limit * time.Second, start: start, streams: map[int]reportStream{}}
		for _, seconds := range tt.reports {
			w.record(2, at(seconds))
		}
		if got := w.delaysExpiry(at(tt.deadline), timeout*time.Second, at(tt.now)); got != tt.want {
			t.Errorf("%s: expiry delayed: %v, want %v", tt.name, got, tt.want)
		}
	}
}
