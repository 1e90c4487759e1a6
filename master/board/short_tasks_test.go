package board

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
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
			r := newBatchRig(workers, slots, tt.spec, tt.took, tt.outcome)
			r.now = r.now.Add(tt.pause)
			if got := r.run(slices.Repeat([]task.Spec{tt.spec}, tt.last)); !slices.Equal(got, tt.want) {
				t.Errorf("tasks per worker = %v, want %v", got, tt.want)
			}
		})
	}
}

func TestBatchesObeyLimits(t *testing.T) {
	const limit, zxid = 3, 1000
	spec := task.Spec{Handler: "h", Queue: "q", Owner: "ann"}
	limited := spec
	limited.Needs = task.Amounts{"db": 1}
	for name, tt := range map[string]struct {
		spec task.Spec
		set  func(*Board)
		want []int
	}{
		"concurrency limit": {limited, func(b *Board) { b.LimitSet("db", task.Limit{Most: limit}, zxid) }, []int{1, 1, 1}}, // never batched
		"queue limit":       {spec, func(b *Board) { b.QueueSet("q", task.Queue{Most: limit}, zxid) }, []int{limit}},
		"owner limit":       {spec, func(b *Board) { b.OwnerSet("ann", limits.Owner{MaxRunning: new(limit)}, zxid) }, []int{limit}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBatchRig(8, 4, tt.spec, 0, task.OutcomeDone)
			tt.set(r.b)
			if got := r.run(slices.Repeat([]task.Spec{tt.spec}, 100)); !slices.Equal(got, tt.want) {
				t.Errorf("tasks per worker = %v, want %v", got, tt.want)
			}
		})
	}
}

func TestLongTasksDoNotExceedSlotsAfterBatch(t *testing.T) {
	const workers, slots = 8, 4
	short := task.Spec{Handler: "h"}
	r := newBatchRig(workers, slots, short, 0, task.OutcomeDone)
	for _, w := range r.names {
		r.b.workers.byName[w].rate = rate{} // no prefetch capacity from earlier completions
	}
	got := r.run(append([]task.Spec{short}, slices.Repeat([]task.Spec{{Shell: "sleep 3600"}}, 100)...))
	if want := slices.Repeat([]int{slots}, workers); !slices.Equal(got, want) {
		t.Errorf("tasks per worker = %v, want %v", got, want)
	}
}

// A batchRig is a scheduler whose workers finish every task before the next round.
type batchRig struct {
	b       *Board
	names   []string
	now     time.Time
	specs   []task.Spec // by task number
	zxid    int64
	took    time.Duration
	outcome task.Outcome
}

// newBatchRig returns a rig that has run tasks of the given kind at a high rate. It has a concurrency limit "db".
func newBatchRig(workers, slots int, spec task.Spec, took time.Duration, outcome task.Outcome) *batchRig {
	r := &batchRig{now: time.Unix(1_800_000_000, 0), zxid: 1, took: took, outcome: outcome}
	r.b = New(Limits{Retention: time.Hour, Retain: 10_000, MaxLost: 5}, r.now)
	for n := range workers {
		r.names = append(r.names, fmt.Sprint("w", n))
	}
	r.b.AssignListed(r.names, 1)
	r.b.WorkersListed(r.names, 1)
	for _, w := range r.names {
		r.b.AssignmentsListed(w, nil, 1)
		r.b.WorkerRegistered(w, task.Registration{Slots: slots, Handlers: []string{"h"}, Queues: []string{"q", task.DefaultQueue}, Knows: task.Words(), Marks: true, Cancels: true}.Encode())
	}
	r.b.TasksListed(nil, 1)
	r.b.LimitSet("db", task.Limit{Most: 1000}, 1)
	r.b.Lead(r.now, nil)
	for range 50 {
		r.run(slices.Repeat([]task.Spec{spec}, workers))
	}
	return r
}

// run submits tasks and runs one round. It returns the number of tasks of each worker that got any.
func (r *batchRig) run(specs []task.Spec) []int {
	b := r.b
	r.now = r.now.Add(5 * time.Millisecond)
	b.Tick(r.now)
	for _, spec := range specs {
		b.TasksAdded([]string{string(task.Seq(len(r.specs)).TaskID())})
		r.specs = append(r.specs, spec)
	}
	for _, q := range b.Questions() {
		b.Answered(q, Answer{Spec: r.specs[q.Unit.Task]})
	}
	got := make(map[string]int)
	r.zxid++
	for _, m := range b.Moves(1000) {
		m.Zxid = r.zxid
		b.MoveEnded(m, Done)
		got[m.To]++
	}
	for _, w := range r.names {
		b.AssignmentsListed(w, nil, r.zxid)
	}
	for _, q := range b.Questions() {
		a := Answer{Ended: true, Status: task.StatusDone, Since: r.now}
		if q.Attempt > 0 {
			a.Attempt = &task.Attempt{Outcome: r.outcome, Started: r.now, Ended: r.now.Add(r.took)}
		}
		b.Answered(q, a)
	}
	return slices.Collect(maps.Values(got))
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
		"reserved":         {func(c *capacity) { c.reserved = []*reservation{{class: short()}} }, true, 0},
		"manual":           {func(c *capacity) { c.owner.manual = true }, true, 0},
		"remote":           {func(c *capacity) { c.reg.Knows = []string{records.LeaseRemote} }, true, 0},
		"lending":          {func(c *capacity) { c.owner.reg.Lent = 1 }, true, 0},
		"no prefetching":   {func(c *capacity) { c.owner.table.noPrefetch = true }, true, 0},
	} {
		c := &capacity{owner: &worker{table: &workerTable{}}, reg: &task.Registration{}, free: slots}
		tt.change(c)
		if b := beginBatch(c, short(), tt.mayQueue, now); b.queued != tt.want {
			t.Errorf("%s: %d queued units, want %d", name, b.queued, tt.want)
		}
	}
}
