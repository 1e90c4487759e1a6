package board

import (
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// A thousand tasks come at once, and are read long before a worker has room for them.
func TestAssignmentsCarryTheSpecAlsoOfTasksThatHaveWaited(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	b := New(Limits{Retention: time.Hour, Retain: 1000, MaxLost: 5}, now)
	b.TasksListed(nil, 1)
	b.Lead(now, nil)
	var names []string
	for n := range 1000 {
		names = append(names, string(task.Seq(n).TaskID()))
	}
	b.TasksAdded(names)
	for questions := b.Questions(); len(questions) > 0; questions = b.Questions() {
		for _, q := range questions {
			b.Answered(q, Answer{Inline: "true"})
		}
	}
	b.AssignListed([]string{"w"}, 2)
	b.WorkersListed([]string{"w"}, 2)
	b.AssignmentsListed("w", nil, 2)
	b.WorkerRegistered("w", task.Registration{Slots: 1000}.Encode())
	moves := b.Moves(5000)
	if len(moves) != 1000 {
		t.Fatalf("%d moves, want 1000", len(moves))
	}
	for _, m := range moves {
		if m.Spec != "true" {
			t.Fatalf("%v of %v carries the spec %q", m.Kind, m.Unit.ID(), m.Spec)
		}
	}
	if b.specs.bytes != 0 || len(b.specs.byUnit) != 0 {
		t.Errorf("%d specs of %d bytes are kept", len(b.specs.byUnit), b.specs.bytes)
	}
}

// When a worker dies there may be no other yet.
func TestAssignmentsCarryTheSpecAlsoOfTasksTakenFromDeadWorkers(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	b := New(Limits{Retention: time.Hour, Retain: 1000, MaxLost: 5}, now)
	b.TasksListed([]string{string(task.Seq(1).TaskID())}, 1)
	b.Lead(now, nil)
	register := func(zxid int64, name string) {
		b.AssignListed([]string{name}, zxid)
		b.WorkersListed([]string{name}, zxid)
		b.AssignmentsListed(name, nil, zxid)
		b.WorkerRegistered(name, task.Registration{Slots: 1}.Encode())
	}
	next := func(want Kind, zxid int64) Move {
		t.Helper()
		for questions := b.Questions(); len(questions) > 0; questions = b.Questions() {
			for _, q := range questions {
				b.Answered(q, Answer{Inline: "true", Assigned: q.Worker != "", Assignment: task.Assignment{Spec: "true"}})
			}
		}
		moves := b.Moves(10)
		if len(moves) != 1 || moves[0].Kind != want {
			t.Fatalf("moves are %v, want to %v", moves, want)
		}
		moves[0].Zxid = zxid
		b.MoveEnded(moves[0], Done)
		return moves[0]
	}
	register(2, "w1")
	next(Assign, 3)
	b.WorkersListed(nil, 4)
	next(Requeue, 5)
	register(6, "w2")
	if m := next(Assign, 7); m.Spec != "true" {
		t.Errorf("the next assignment carries the spec %q", m.Spec)
	}
}

func TestSpecsKeptAreBounded(t *testing.T) {
	var s specCache
	spec := task.Inline(strings.Repeat("x", 2000))
	for n := range task.Seq(30_000) {
		s.put(Unit{Task: n}, spec, false)
	}
	background := s.bytes
	for n := range task.Seq(30_000) {
		s.put(Unit{Task: 50_000 + n}, spec, true)
	}
	if background > specCacheBytes+3000 || s.bytes > 2*specCacheBytes+3000 || s.byUnit[Unit{Task: 79_999}] == "" {
		t.Errorf("%d bytes of what waits, %d with what is assigned soon", background, s.bytes)
	}
}
