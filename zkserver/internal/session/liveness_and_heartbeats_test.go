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

func notConnected(ID) (time.Time, bool) { return time.Time{}, false }

func TestStallIsCreditedFromTheLastActivity(t *testing.T) {
	const timeout, stall = 20 * time.Second, 30 * time.Second // the stall lasts from 25 s to 55 s
	l := NewLiveness()
	l.Lead(1, NewTable([]byte("secret")), at(0))
	l.Start(1, timeout, at(10))
	l.Start(2, timeout, at(10))
	l.Start(3, timeout, at(10))
	l.Start(4, timeout, at(10))
	l.Start(5, timeout, at(5.25))
	l.Start(6, timeout, at(56))
	l.Report(1, EncodeReports([]Heard{{ID: 3, Age: time.Second}}, 100)[0], at(24))
	local := map[ID]time.Time{2: at(24), 4: at(54)}

	l.CreditStall(stall, at(55), func(id ID) (time.Time, bool) {
		heard, ok := local[id]
		return heard, ok
	})
	for _, tt := range []struct {
		id   ID
		what string
		want float64
	}{
		{1, "silent", 60},
		{2, "active on this member", 74},
		{3, "active on a follower", 73},
		{4, "active during the stall", 75},
		{5, "almost overdue", 55.5},
		{6, "within a new leader's grace period", 76},
	} {
		if got, _ := l.Deadline(tt.id); !got.Equal(at(tt.want)) {
			t.Errorf("%s: the deadline is at %v, want %v s", tt.what, got.Sub(epoch), tt.want)
		}
	}
}

func TestRepeatedStallsDoNotKeepASilentSessionAlive(t *testing.T) {
	table, l := NewTable([]byte("secret")), NewLiveness()
	table.Create(1, 25*time.Second)
	l.Lead(1, table, at(0))
	l.CreditStall(2*time.Second, at(12), notConnected)
	l.CreditStall(2*time.Second, at(24), notConnected)
	if got := l.Overdue(at(28.9), table, notConnected); len(got) != 0 {
		t.Errorf("overdue before the timeout plus the stalls: %v", got)
	}
	if got := l.Overdue(at(29), table, notConnected); len(got) != 1 {
		t.Errorf("overdue after the timeout plus the stalls: %v, want session 1", got)
	}
}
