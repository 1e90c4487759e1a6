package session

import (
	"slices"
	"testing"
	"time"
)

func decoded(reports ...[]byte) (list []Heard) {
	for _, b := range reports {
		decodeReport(b, func(h Heard) { list = append(list, h) })
	}
	return list
}

func TestReportsRoundTrip(t *testing.T) {
	want := []Heard{{1, 0}, {-2, time.Second}, {3, 200 * time.Millisecond}}
	for _, limit := range []int{19, 40, 1000} {
		reports := EncodeReports(want, limit)
		if got := decoded(reports...); !slices.Equal(got, want) {
			t.Errorf("in reports of %d bytes: %v, want %v", limit, got, want)
		}
		for _, b := range reports {
			if len(b) > limit {
				t.Errorf("report of %d bytes, limit %d", len(b), limit)
			}
		}
	}
	if got := EncodeReports(nil, 100); len(got) != 1 {
		t.Errorf("got %d reports for an empty list, want 1", len(got))
	}
}

func FuzzReport(f *testing.F) {
	f.Add(EncodeReports([]Heard{{1, time.Second}, {2, 0}}, 100)[0])
	f.Fuzz(func(t *testing.T, b []byte) {
		list := decoded(b)
		if again := decoded(EncodeReports(list, len(b)+100)...); !slices.Equal(again, list) {
			t.Errorf("%v, want %v", again, list)
		}
	})
}

// A member that has not applied a session's expiry yet may still report the session.
func TestEndedSessionsStayMarkedAsExpiring(t *testing.T) {
	now := time.Unix(1000, 0)
	table, l := NewTable(nil), NewLiveness()
	table.Create(1, time.Second)
	l.Lead(7, table, now)
	nobody := func(ID) (time.Time, bool) { return time.Time{}, false }
	now = now.Add(2 * time.Second)
	if term, over := l.Expire(now, table, nobody); term != 7 || len(over) != 1 {
		t.Fatalf("expired in term %d: %v", term, over)
	}
	table.Remove(1)
	l.Remove(1)
	l.Expire(now.Add(keepExpiring), table, nobody)
	if !l.Expiring(7, 1) || l.Expiring(8, 1) {
		t.Error("forgotten too early, or known in another term")
	}
	l.Expire(now.Add(keepExpiring+time.Second), table, nobody)
	if l.Expiring(7, 1) {
		t.Error("sessions that ended long ago are remembered")
	}
}
