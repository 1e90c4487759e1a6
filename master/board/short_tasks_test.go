package board

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestOnlyVeryShortTasksAreBatched(t *testing.T) {
	const workers, slots = 8, 4
	handler := task.Spec{Handler: "h"}
	spread, batched := slices.Repeat([]int{1}, workers), []int{slots, slots}
	for _, tt := range []struct {
		name    string
		spec    task.Spec
		took    time.Duration
		outcome task.Outcome
		pause   time.Duration // before the last tasks
		last    int           // the number of those tasks
		want    []int         // their number per worker
	}{
		{"very short", handler, maxShortDuration, task.OutcomeDone, 0, workers, batched},
		{"one task per slot", handler, 3 * time.Millisecond, task.OutcomeDone, 0, workers * slots, slices.Repeat([]int{slots}, workers)},
		{"two tasks per slot", handler, 2 * time.Millisecond, task.OutcomeDone, 0, 4 * slots, []int{2 * slots, 2 * slots}},
		{"bounded depth", handler, 0, task.OutcomeDone, 0, 2 * maxBatchDepth * slots, []int{maxBatchDepth * slots, maxBatchDepth * slots}},
		{"next burst", handler, 0, task.OutcomeDone, 2 * time.Second, workers, batched},
		{"longer", handler, 2 * maxShortDuration, task.OutcomeDone, 0, workers, spread},
		{"failing", handler, 0, task.OutcomeFailed, 0, workers, spread},
		{"after a pause", handler, 0, task.OutcomeDone, batchMemory, workers, spread},
		{"commands", task.Spec{Shell: "true"}, 0, task.OutcomeDone, 0, workers, spread},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Unix(1_800_000_000, 0)
			b := New(Limits{Retention: time.Hour, Retain: 10_000, MaxLost: 5}, now)
			var names []string
			for n := range workers {
				names = append(names, fmt.Sprint("w", n))
			}
			b.AssignListed(names, 1)
			b.WorkersListed(names, 1)
			for _, w := range names {
				b.AssignmentsListed(w, nil, 1)
				b.WorkerRegistered(w, task.Registration{Slots: slots, Handlers: []string{"h"}}.Encode())
			}
			b.TasksListed(nil, 1)
			b.Lead(now, nil)

			// run runs n tasks, and returns how many each worker got.
			next, zxid := task.Seq(0), int64(1)
			run := func(n int) map[string]int {
				now = now.Add(5 * time.Millisecond)
				b.Tick(now)
				for range n {
					b.TasksAdded([]string{string(next.TaskID())})
					next++
				}
				for _, q := range b.Questions() {
					b.Answered(q, Answer{Spec: tt.spec})
				}
				got := make(map[string]int)
				zxid++
				for _, m := range b.Moves(1000) {
					m.Zxid = zxid
					b.MoveEnded(m, Done)
					got[m.To]++
				}
				for _, w := range names {
					b.AssignmentsListed(w, nil, zxid)
				}
				for _, q := range b.Questions() {
					a := Answer{Ended: true, Status: task.StatusDone, Since: now}
					if q.Attempt > 0 {
						a.Attempt = &task.Attempt{Outcome: tt.outcome, Started: now, Ended: now.Add(tt.took)}
					}
					b.Answered(q, a)
				}
				return got
			}
			for range 50 {
				run(workers)
			}
			now = now.Add(tt.pause)
			if got := run(tt.last); !slices.Equal(slices.Collect(maps.Values(got)), tt.want) {
				t.Errorf("tasks per worker = %v, want %v", got, tt.want)
			}
		})
	}
}

// Only an idle worker gets more very short tasks than it has slots, and only if it may prefetch.
func TestBatchExceedsSlotsOnlyOnIdleWorker(t *testing.T) {
	const slots = 4
	now := time.Unix(1_800_000_000, 0)
	short := func() *class {
		c := &class{demand: task.Demand{Handler: "h"}}
		c.durations = durationSample{isShort: true, fastAt: now, completed: rate{value: minShortRate, updated: now}}
		return c
	}
	for name, tt := range map[string]struct {
		change   func(*capacity)
		mayQueue bool
		want     int
	}{
		"idle":             {func(*capacity) {}, true, (maxBatchDepth - 1) * slots},
		"competing owners": {func(*capacity) {}, false, 0},
		"busy":             {func(c *capacity) { c.load, c.free = 1, slots-1 }, true, 0},
		"on trial":         {func(c *capacity) { c.trial = true }, true, 0},
		"reserved":         {func(c *capacity) { c.reserved = short() }, true, 0},
		"manual":           {func(c *capacity) { c.owner.manual = true }, true, 0},
		"lending":          {func(c *capacity) { c.owner.reg.Lent = 1 }, true, 0},
	} {
		c := &capacity{owner: &worker{}, free: slots}
		tt.change(c)
		if b := beginBatch(c, short(), tt.mayQueue, now); b.queued != tt.want || c.prefetch != tt.want {
			t.Errorf("%s: %d queued units and a prefetch capacity of %d, want %d", name, b.queued, c.prefetch, tt.want)
		}
	}
}
