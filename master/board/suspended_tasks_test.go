package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestMessageDuringReadOfSuspendedTask(t *testing.T) {
	now := time.Now()
	b, u := New(Limits{MaxLost: 3}, now), Unit{}
	b.Lead(now, nil)
	b.TasksListed([]string{string(u.ID())}, 1)
	asleep := Answer{Spec: task.Spec{Shell: "true"}, Attempts: 1, Suspended: true, NotBefore: now.Add(time.Hour)}
	for i := range 2 * expiryCompactSize {
		reads := b.Questions()
		if len(reads) != 1 {
			t.Fatalf("%d reads after message %d, want 1", len(reads), i)
		}
		b.MessagesSent([]Unit{u})
		b.Answered(reads[0], asleep)
	}
	b.Answered(b.Questions()[0], asleep)
	if reads, timers := len(b.Questions()), len(b.timers.delays); reads != 0 || timers > expiryCompactSize+1 || b.Suspended() != 1 {
		t.Errorf("%d reads, %d timers and %d suspended tasks", reads, timers, b.Suspended())
	}
}

func TestBusyNewTermChecksMailboxOfSuspendedTask(t *testing.T) {
	now := time.Now()
	b, u := New(Limits{MaxLost: 3}, now), Unit{}
	names := []string{string(u.ID())}
	a := Answer{Spec: task.Spec{Shell: "true"}, Attempts: 1, Suspended: true, NotBefore: now.Add(time.Hour)}
	b.Lead(now, nil)
	b.TasksListed(names, 1)
	b.Answered(b.Questions()[0], a)
	b.StandBy()

	b.Lead(now, nil)
	for n := range task.Seq(4 * backgroundThreshold) { // Their reads stay in flight.
		names = append(names, string((n + 1).TaskID()))
	}
	b.TasksListed(names, 2)
	a.NotBefore = time.Time{} // The mailbox has a message.
	for _, q := range b.Questions() {
		if q.Unit == u {
			b.Answered(q, a)
		}
	}
	if state := b.units.get(u).state; state != waiting {
		t.Errorf("the task is %v, want waiting", state)
	}
}
