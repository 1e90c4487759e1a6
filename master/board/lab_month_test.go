package board

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

var labSeeds = flag.Uint64("lab.seeds", 1, "the number of generated months, and a factor for the seeds of the starvation test")

func TestLongMonthOfGPULab(t *testing.T) {
	for seed := range *labSeeds {
		l := newGPULab(t)
		l.b.QueueSet(task.DefaultQueue, task.Queue{HalfLife: task.Duration(week)}, 1)
		promises := l.recordPromises()
		r := l.replayMonth(seed)
		t.Logf("seed %d: %v, %d reserved jobs", seed, r, len(promises))
		if r.use < 0.9 || r.spread > 0.1 || len(promises) == 0 {
			t.Error("want a GPU use of at least 90 %, users within 10 %, and some reserved jobs")
		}
		for j, at := range promises {
			if j.started.After(at) || j.started.IsZero() && l.now.After(at) {
				t.Errorf("job %d was reserved for %v, but started at %v", j.Task, at, j.started)
			}
		}
	}
}

// recordPromises collects the earliest start that each job's reservation has had while no older reservation
// was on its workers. From then on, only backfill could delay the job.
func (l *lab) recordPromises() map[*labJob]time.Time {
	promises := make(map[*labJob]time.Time)
	l.onRound = func() {
		for _, r := range l.b.reservations.all {
			isBehind := func(w *worker) bool { return w.capacity.reserved[0] != r || w.queued[toRefresh] }
			if !r.isActive() || slices.ContainsFunc(r.workers, isBehind) {
				continue
			}
			j, at := l.jobs[r.class.waiting.first().Task], l.b.clock.start.Add(r.start)
			if old, ok := promises[j]; !ok || at.Before(old) {
				promises[j] = at
			}
		}
	}
	return promises
}
