package limits

import "testing"

func TestLevels(t *testing.T) {
	cluster := func(tasks, bytes int64) BacklogEntry {
		return BacklogEntry{Scope{Kind: KindCluster}, BacklogUsage{DefaultBacklogTasks, 2 << 30}, BacklogUsage{tasks, bytes}}
	}
	queue := func(tasks int64) BacklogEntry {
		return BacklogEntry{Scope{KindQueue, "q"}, BacklogUsage{Tasks: 100}, BacklogUsage{Tasks: tasks}}
	}
	for _, tt := range []struct {
		entry           BacklogEntry
		low, high, full bool
	}{
		{entry: cluster(300_000, 0), low: true},
		{entry: cluster(500_000, 0)},
		{entry: cluster(854_000, 0), high: true},
		{entry: cluster(1000, 600<<20), high: true},
		{entry: cluster(1_000_000, 1_000_000<<10), high: true},
		{entry: cluster(2_000_000, 0), high: true, full: true},
		{entry: queue(50), low: true},
		{entry: queue(75)},
		{entry: queue(76), high: true},
		{entry: queue(100), high: true, full: true},
		{entry: BacklogEntry{Used: BacklogUsage{9, 9}}, low: true},
	} {
		if e := tt.entry; e.IsLow() != tt.low || e.IsHigh() != tt.high || e.IsFull() != tt.full {
			t.Errorf("%+v: got low %t, high %t, full %t; want %t, %t, %t", e, e.IsLow(), e.IsHigh(), e.IsFull(), tt.low, tt.high, tt.full)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{"next":7,"scopes":[{"scope":"queue","name":"a","limit":{"tasks":2},"used":{"tasks":1,"bytes":9}}]}`)
	f.Fuzz(func(t *testing.T, data string) {
		r := ParseBacklog([]byte(data))
		if again := ParseBacklog(r.Encode()); !again.Equal(r) {
			t.Errorf("%+v becomes %+v", r, again)
		}
		var l Ledger
		l.Update(r)
		room, refusal := l.Reserve([]BacklogTask{{Queue: "a", Bytes: 10}, {Queue: "a", Bytes: 10}}, true)
		if (room.Tasks == 0) != (refusal != nil) {
			t.Errorf("%d tasks were admitted with the refusal %v", room.Tasks, refusal)
		}
		room.Close(true, r.Next+1)
		l.Update(r)
	})
}
