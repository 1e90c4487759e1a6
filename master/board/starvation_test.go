package board

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// stream keeps n jobs like the given job unfinished. Their ends are staggered.
func (l *lab) stream(n int, spec task.Spec, runTime time.Duration) {
	mine, others := make(map[*labJob]bool), l.onEnd
	for i := range n {
		mine[l.submit(spec, runTime-runTime/time.Duration(n+1)*time.Duration(i))] = true
	}
	l.onEnd = func(j *labJob) {
		if mine[j] {
			mine[l.submit(spec, runTime)] = true
		} else if others != nil {
			others(j)
		}
	}
}

// wantStarted runs the lab for some time, and checks whether the jobs have started.
func (l *lab) wantStarted(want bool, within time.Duration, jobs ...*labJob) {
	l.t.Helper()
	l.run(within)
	for _, j := range jobs {
		if j.started.IsZero() == want {
			l.t.Fatalf("job %d: started is %v, want %v; %+v", j.Task, !want, want, l.b.Report(j.Unit))
		}
	}
}

func inQueue(queue string, s task.Spec) task.Spec {
	s.Queue = queue
	return s
}

// Endless streams of small jobs keep a random cluster with random limits full. Every job that fits must start.
func TestLongNoFittingTaskStarves(t *testing.T) {
	seeds := []uint64{53, 102} // two limits that never have room together; a quota and a low priority
	for seed := range 20 * *labSeeds {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 1))
		queues := []string{"a", "b"}
		l := newLab(t, gpuNode(8, 4), gpuNode(8, 4), gpuNode(4+r.IntN(8), r.Int64N(4), queues[r.IntN(2)]))
		l.b.QueueSet("a", task.Queue{Weight: 1 + r.IntN(5), Most: r.IntN(2) * 5, HalfLife: task.Duration(r.IntN(2)) * task.Duration(week)}, 1)
		l.b.OwnerSet("user0", limits.Owner{Quota: &map[string]int64{task.GPUs: 8}}, 1)
		l.b.OwnerSet("user1", limits.Owner{MaxRunning: new(r.IntN(5))}, 1)
		l.b.LimitSet("seat", task.Limit{Most: 4}, 1)
		randomSpec := func(size int64) task.Spec {
			s := task.Spec{Owner: fmt.Sprint("user", r.IntN(4)), Queue: queues[r.IntN(2)], Needs: task.Amounts{}}
			for _, name := range []string{task.CPUs, task.GPUs, "seat"} {
				if r.IntN(2) == 0 {
					s.Needs[name] = 1 + r.Int64N(size)
				}
			}
			if s.Needs[task.GPUs] == 0 && r.IntN(4) == 0 {
				s.Needs[task.MilliGPUs] = 100 + r.Int64N(800)
			}
			s.Timeout = task.Duration(r.IntN(3)) * task.Duration(6*time.Hour)
			return s
		}
		for range 6 {
			l.stream(8, randomSpec(2), time.Duration(180+r.IntN(180))*time.Minute)
		}
		l.run(time.Hour)
		for range 6 {
			s := randomSpec(4)
			s.Nodes, s.Exclusive, s.Priority = r.IntN(3), r.IntN(4) == 0, -r.IntN(2)
			l.submit(s, time.Hour)
		}
		deadline := l.now.Add(60 * day)
		for _, j := range l.jobs {
			for j.started.IsZero() {
				if l.run(time.Hour); l.now.After(deadline) {
					t.Fatalf("seed %d: job %d starves: %s; %+v", seed, j.Task, j.spec.Encode(), l.b.Report(j.Unit))
				}
			}
		}
	}
}

func TestWaitingJobDoesNotDisableOtherReservations(t *testing.T) {
	withLicense := gpuNode(16, 4)
	withLicense.Offers["license"] = 1
	other := withLicense
	other.Queues = []string{"cpu"}
	for name, nodes := range map[string][]task.Registration{"other worker": {gpuNode(16, 4, "gpu"), other}, "same worker": {withLicense}} {
		for _, limit := range []time.Duration{0, time.Minute} {
			t.Run(fmt.Sprint(name, limit), func(t *testing.T) {
				l := newLab(t, nodes...)
				for _, cpus := range []int64{1, 12} {
					l.submit(task.Spec{Owner: "carol", Queue: "cpu", Needs: task.Amounts{"license": 1, task.CPUs: cpus}}, week)
				}
				l.stream(8, inQueue("gpu", gpuJob("bob", 1, limit)), 8*time.Second)
				l.run(2 * time.Minute)
				l.wantStarted(true, 80*time.Second, l.submit(inQueue("gpu", gpuJob("alice", 4, 0)), time.Hour))
			})
		}
	}
}

func TestBackfillEndsBeforeReservedStart(t *testing.T) {
	l := newLab(t, gpuNode(16, 4))
	l.wantStarted(true, 0, l.submit(gpuJob("bob", 1, week), week))
	large := l.submit(gpuJob("alice", 4, day), day)
	l.run(2 * day)
	tooLong, unlimited := l.submit(gpuJob("bob", 1, 6*day), day), l.submit(gpuJob("bob", 1, 0), day)
	l.wantStarted(false, time.Hour, tooLong, unlimited)
	l.newMaster()
	l.wantStarted(true, time.Second, l.submit(gpuJob("bob", 1, 4*day), 4*day), l.submit(task.Spec{}, 2*week))
	if p := l.b.Place(tooLong.Unit); p.Reserved != "n0" || p.ReservedFor != large.ID() {
		t.Errorf("place = %+v, want n0 reserved for %s", p, large.ID())
	}
	l.wantStarted(false, 5*day, tooLong, unlimited)
	l.wantStarted(true, 0, large)
}

func TestBackfillOfClusterWideLimit(t *testing.T) {
	l := newLab(t, gpuNode(16, 0))
	l.b.LimitSet("seat", task.Limit{Most: 4}, 1)
	submit := func(seats int64, limit time.Duration) *labJob {
		return l.submit(task.Spec{Needs: task.Amounts{"seat": seats}, Timeout: task.Duration(limit)}, limit)
	}
	_, large := submit(1, day), submit(4, day)
	l.run(time.Hour)
	tooLong := submit(1, day)
	l.wantStarted(true, time.Second, submit(1, time.Hour))
	l.wantStarted(false, 23*time.Hour, tooLong)
	l.wantStarted(true, 0, large)
}

// The reserved job waits for a parent, which waits for its child.
func TestReservationAdmitsChildOfWaitingTask(t *testing.T) {
	l := newLab(t, gpuNode(4, 2))
	l.submit(gpuJob("", 1, 0), week)
	l.submit(gpuJob("", 2, 0), day)
	l.run(reserveAfter)
	child := gpuJob("", 1, 0)
	l.wantStarted(false, time.Second, l.submit(child, day))
	child.Depth, child.Parent = 1, l.jobs[0].ID()
	l.wantStarted(true, time.Second, l.submit(child, day))
}

func TestReservationLeavesWorkerWithEndlessTask(t *testing.T) {
	l := newLab(t, gpuNode(8, 2, "a"), gpuNode(8, 2, "a", "b"))
	l.stream(4, inQueue("b", gpuJob("bob", 1, time.Hour)), time.Hour)
	l.run(time.Second)
	l.submit(inQueue("a", gpuJob("bob", 1, 0)), 100*week)
	l.stream(2, inQueue("a", gpuJob("bob", 1, 0)), time.Minute)
	l.run(time.Second)
	l.wantStarted(true, 4*time.Hour, l.submit(inQueue("a", gpuJob("alice", 2, 0)), day))
}

func TestPredictedStarts(t *testing.T) {
	l := newLab(t, gpuNode(16, 4))
	began := l.now
	l.wantStarted(true, 0, l.submit(gpuJob("ann", 4, time.Hour), time.Hour))
	var jobs []*labJob
	for _, s := range []task.Spec{gpuJob("ann", 2, day), gpuJob("ann", 2, day), gpuJob("ann", 4, 0), gpuJob("ann", 1, day)} {
		jobs = append(jobs, l.submit(s, day))
	}
	l.run(time.Minute)
	l.newMaster()
	l.run(time.Second)
	for i, want := range []time.Time{began.Add(time.Hour), began.Add(time.Hour), began.Add(25 * time.Hour), {}} {
		if got := l.b.Report(jobs[i].Unit).Start; !got.Equal(want) {
			t.Errorf("job %d: predicted start = %v, want %v", i, got, want)
		}
	}
}
