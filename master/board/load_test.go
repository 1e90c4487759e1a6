package board

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/task"
)

// loaded returns a board that leads, where tasks wait with these specs, submitted a minute ago.
func loaded(n int, spec func(int) task.Spec) *Board {
	now := time.Unix(1_800_000_000, 5e8)
	b := New(Limits{Retention: time.Hour, Retain: 1000, MaxLost: 5, Knows: task.Words()}, now)
	names := make([]string, n)
	for i := range names {
		names[i] = string(task.Seq(i).TaskID())
	}
	b.TasksListed(names, 1)
	b.Lead(now, nil)
	for b.classes.all[unread].pending > 0 {
		now = now.Add(time.Microsecond)
		b.Tick(now)
		for _, q := range b.Questions() {
			b.Answered(q, Answer{Spec: spec(int(q.Unit.Task)), Submitted: b.clock.serviceStart.Add(-time.Minute)})
		}
	}
	return b
}

func TestLoadsCountWhatCouldStart(t *testing.T) {
	b := loaded(4, func(i int) task.Spec {
		return []task.Spec{
			{Shell: "true"}, {Shell: "true", Priority: 5},
			{Shell: "true", Queue: "night", Array: &task.Array{Count: 1000}},
			{Shell: "true", Queue: "night", After: []task.After{{Task: task.Seq(0).TaskID()}}},
		}[i]
	})
	want := []Load{{Queue: "default", Waiting: 2, Oldest: time.Minute}, {Queue: "night", Waiting: 1000, Oldest: time.Minute}}
	if diff := cmp.Diff(want, b.Loads()); diff != "" {
		t.Error(diff)
	}
}

func BenchmarkLoads(b *testing.B) {
	for name, spec := range map[string]task.Spec{"tasks": {Shell: "true"}, "arrays": {Shell: "true", Array: &task.Array{Count: 10}}} {
		b.Run(fmt.Sprintf("%s=100000", name), func(b *testing.B) {
			board := loaded(100_000, func(i int) task.Spec { s := spec; s.Queue = fmt.Sprint("q", i%20); return s })
			for b.Loop() {
				board.Loads()
			}
		})
	}
}
