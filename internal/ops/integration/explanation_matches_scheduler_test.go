package integration

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// The client and the scheduler must agree in random clusters: the client reports a pending reason
// for a task if and only if the scheduler does not assign the task.
func TestExplanationAgreesWithScheduler(t *testing.T) { compareWithScheduler(t, 0, 300) }

func TestLongExplanationAgreesWithScheduler(t *testing.T) { compareWithScheduler(t, 300, 3000) }

func compareWithScheduler(t *testing.T, firstSeed, endSeed uint64) {
	now := time.Unix(1_800_000_000, 0)
	for seed := firstSeed; seed < endSeed; seed++ {
		o := randomOutlook(rand.New(rand.NewPCG(seed, 0)))
		worker, reasons := assignedWorker(o, now), o.Reasons(now)
		if (worker != "") != (len(reasons) == 0) {
			t.Fatalf("seed %d: the scheduler chose %q, but the client reports %+v\n%+v", seed, worker, reasons, o)
		}
		for _, w := range o.Workers {
			if why := o.WhyNot(w); w.Instance == worker && why != "" {
				t.Fatalf("seed %d: the scheduler chose %s, but the client rejects it: %s", seed, worker, why)
			}
		}
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// randomOutlook returns one waiting task and up to four workers with their tasks.
func randomOutlook(r *rand.Rand) *submit.Outlook {
	o := &submit.Outlook{Leads: true, Others: make(map[task.ID]submit.Task)}
	newTask := func() submit.Task {
		needs := pick(r, nil, nil, task.Amounts{"gpu": 1}, task.Amounts{"cpus": 2}, task.Amounts{"cpus": 2, "gpu": 2})
		spec := task.Spec{Needs: needs, Queue: pick(r, "", "", "web"), Requires: pick(r, nil, nil, []string{"x"})}
		return submit.Task{ID: task.Seq(len(o.Others)).TaskID(), Spec: spec, Last: task.Attempt{Deaths: pick(r, 0, 0, 1, 2)}}
	}
	for i := range 1 + r.IntN(4) {
		w := submit.Worker{Instance: fmt.Sprint("w", i), Alive: true, Registration: task.Registration{
			Slots: 1 + r.IntN(4), Offers: task.Amounts{"gpu": r.Int64N(4)}, Stopping: pick(r, 0, 0, 0, 1),
			Queues: pick(r, nil, nil, []string{"web"}), Knows: pick(r, nil, []string{"x"}), Draining: r.IntN(8) == 0,
		}}
		for range r.IntN(3) {
			other := newTask()
			o.Others[other.ID], w.Assigned = other, append(w.Assigned, other.ID)
		}
		o.Workers = append(o.Workers, w)
	}
	o.Task = newTask()
	o.Task.State = submit.StateWaiting
	return o
}

// assignedWorker returns the worker to which a new scheduler assigns the waiting task, or "".
func assignedWorker(o *submit.Outlook, now time.Time) string {
	b := board.New(board.Limits{MaxLost: 5, Knows: []string{"x"}}, now)
	workers, tasks := []string{}, []string{string(o.Task.ID)}
	for _, w := range o.Workers {
		var ids []string
		for _, id := range w.Assigned {
			ids = append(ids, string(id))
		}
		workers, tasks = append(workers, w.Instance), append(tasks, ids...)
		b.WorkerRegistered(w.Instance, w.Registration.Encode())
		b.WorkersListed(workers, 1)
		b.AssignListed(workers, 1)
		b.AssignmentsListed(w.Instance, ids, 1)
	}
	b.TasksListed(tasks, 1)
	b.Lead(now, nil)
	for range 3 {
		for _, q := range b.Questions() {
			t, assigned := o.Others[q.Unit.ID()]
			if !assigned {
				t = o.Task
			}
			b.Answered(q, board.Answer{Spec: t.Spec, Submitted: now, Deaths: t.Last.Deaths, Assigned: assigned})
		}
	}
	moves := b.Moves(100)
	if i := slices.IndexFunc(moves, func(m board.Move) bool { return m.Kind == board.Assign }); i >= 0 {
		return moves[i].To
	}
	return ""
}
