package board

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

var (
	simWorkers   = flag.Int("sim.workers", 100, "TestLargeCluster: number of workers")
	simElements  = flag.Int("sim.elements", 20_000, "TestLargeCluster: number of waiting tasks and array elements")
	simOwners    = flag.Int("sim.owners", 20, "TestLargeCluster: number of owners, each with 10 kinds of tasks")
	simDecisions = flag.Int("sim.decisions", 500, "TestLargeCluster: number of assignments to measure in the full cluster")
)

// TestLargeCluster fills a cluster from a backlog, keeps it full, and logs the scheduler's speed and memory. A tenth
// of the backlog is single tasks, and the rest is in 1,000 arrays. The time includes the simulation of the workers.
//
//	go test ./master/board -run TestLargeCluster -v -sim.workers 100000 -sim.elements 10000000 -sim.decisions 1000000
func TestLargeCluster(t *testing.T) {
	const arrayCount = 1000
	s := newClusterSim(1, *simWorkers, *simOwners, simShapes)
	phase := func(name string, run func()) {
		began, assigned, rounds := time.Now(), s.assigned, s.rounds
		run()
		if s.err != nil {
			t.Fatal(s.err)
		}
		took, n := time.Since(began), s.assigned-assigned
		t.Logf("%-6s %8.2f s %8d decisions %7d rounds %7.0f decisions/s", name, took.Seconds(), n, s.rounds-rounds, float64(n)/took.Seconds())
	}
	phase("load", func() {
		for i := range arrayCount {
			s.submit(*simElements/10*(i+1)/arrayCount-*simElements/10*i/arrayCount, 0)
			s.submit(1, max(1, *simElements/10*9/arrayCount))
		}
		for s.round() {
		}
	})
	waiting := s.b.Counts().Waiting
	phase("join", func() {
		s.join(*simWorkers)
		s.b.workers.refresh("")
	})
	phase("fill", func() {
		for s.round() {
			s.now = s.now.Add(time.Millisecond)
		}
	})
	phase("steady", func() {
		for goal, deadline := s.assigned+*simDecisions, s.now.Add(1000*time.Hour); s.assigned < goal && s.now.Before(deadline); {
			s.step(deadline)
		}
	})
	s.runFor(10 * time.Millisecond)
	used, classes, pools := s.utilization(), len(s.b.classes.ids), len(s.b.workers.pools.all)
	if used < 0.9 {
		t.Errorf("%.0f %% of the slots are used, want at least 90 %%", 100*used)
	}
	withBoard := liveHeap()
	s.b = nil
	t.Logf("%d workers in %d pools, %d waiting in %d classes, %.1f %% of the slots used, scheduler's heap %.1f MiB",
		*simWorkers, pools, waiting, classes, 100*used, float64(withBoard-liveHeap())/(1<<20))
	runtime.KeepAlive(s)
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// BenchmarkMixedTask measures the cost of one task with mixed requirements, including the simulation of its worker.
// About 20 tasks finish per round. In a full cluster, 2,000 tasks wait. In an idle cluster, few tasks run.
func BenchmarkMixedTask(b *testing.B) {
	for _, state := range []string{"full", "idle"} {
		for _, workers := range []int{7, 1000, 10_000} {
			b.Run(fmt.Sprintf("%s,workers=%d", state, workers), func(b *testing.B) {
				s, unfinished := newClusterSim(1, workers, 20, simShapes), 40
				if state == "full" {
					unfinished = 2000 + 8*workers
				}
				s.join(workers)
				step := func() {
					s.submit(unfinished-s.unfinished, 0)
					for i := 0; i < 20 && len(s.running) > 0; i++ {
						s.finishNext()
					}
					s.round()
					s.now = s.now.Add(time.Millisecond)
				}
				for range 100 + workers {
					step()
				}
				b.ReportAllocs()
				for goal := s.assigned; b.Loop(); {
					for goal++; s.assigned < goal; {
						step()
					}
				}
				b.ReportMetric(100*s.utilization(), "%used")
			})
		}
	}
}

// BenchmarkMassEvents measures the time per worker when all workers join at once, when a new term begins, and when
// half of the workers of a full cluster die at once.
func BenchmarkMassEvents(b *testing.B) {
	for _, workers := range []int{1000, 10_000} {
		b.Run(fmt.Sprint("workers=", workers), func(b *testing.B) {
			took := make(map[string]time.Duration)
			for b.Loop() {
				s := newClusterSim(1, workers, 20, simShapes)
				measure := func(unit string, event func()) {
					began := time.Now()
					for event(); s.round(); {
					}
					took[unit] += time.Since(began)
				}
				measure("join-ns/worker", func() { s.join(workers) })
				measure("fill-ns/worker", func() { s.submit(8*workers, 0) })
				measure("term-ns/worker", s.failOver)
				measure("death-ns/worker", func() { s.kill(s.names[:workers/2]...) })
				if s.err != nil || len(s.workers) != workers-workers/2 {
					b.Fatalf("%d workers are left; error: %v", len(s.workers), s.err)
				}
			}
			for unit, d := range took {
				b.ReportMetric(float64(d)/float64(b.N*workers), unit)
			}
		})
	}
}

// Under random faults, the indexes match a recomputation in every round. When the faults end, all tasks finish.
func TestLongIndexesSurviveFaults(t *testing.T) {
	shapes := slices.Concat(simShapes, []task.Spec{
		{Needs: task.Amounts{task.MilliGPUs: 600}}, {Exclusive: true}, {Nodes: 2}, {Nodes: 3, Needs: task.Amounts{task.CPUs: 2}},
		{Depth: 1}, {Timeout: task.Duration(20 * time.Second)}, {Constraint: "node=w000000|node=w000003|zone=0"},
	})
	for seed := range uint64(*simSeeds) {
		s := newClusterSim(seed, 8, 3, shapes)
		s.checked, s.meanRunTime = true, []time.Duration{5 * time.Millisecond, time.Second, time.Minute}[seed%3]
		s.join(1 + s.rng.IntN(10))
		for range 60 {
			s.injectFault()
			s.runFor(time.Duration(s.rng.Float64() * float64(s.meanRunTime)))
		}
		s.repair()
		for deadline := s.now.Add(100 * time.Hour); s.unfinished > 0 && s.now.Before(deadline) && s.err == nil; {
			s.step(deadline)
		}
		if s.err != nil || s.unfinished > 0 {
			t.Fatalf("seed %d, round %d: %d tasks are unfinished; error: %v", seed, s.rounds, s.unfinished, s.err)
		}
	}
}

// To check that a change keeps the scheduler's decisions, compare this output before and after it. Only the order
// of the "drop" moves within a round varies between runs.
//
//	go test ./master/board -run TestLongIndexesSurviveFaults -v -sim.seeds 100 -sim.trace
var simTrace = flag.Bool("sim.trace", false, "print the moves in simulated clusters")

var simSeeds = flag.Int("sim.seeds", 12, "TestLongIndexesSurviveFaults: number of random clusters")

func (s *clusterSim) injectFault() {
	w := s.workers[s.names[s.rng.IntN(len(s.names))]]
	if w == nil || w.dead {
		s.join(1)
		return
	}
	toggle := func(reason *string) {
		if *reason == "" {
			*reason = "broken"
		} else {
			*reason = ""
		}
	}
	switch s.zxid++; s.rng.IntN(20) {
	case 0:
		s.b.WorkerDrained(w.name, !s.b.workers.byName[w.name].drained, s.zxid)
	case 1, 2:
		w.fails = !w.fails
		toggle(&w.reg.Failing)
	case 3:
		toggle([]*string{&w.reg.Unhealthy, &w.reg.Fault}[s.rng.IntN(2)])
	case 4:
		w.reg.Deadline = s.now.Add(time.Duration(s.rng.IntN(700)) * time.Second)
	case 5:
		w.reg.Lent = []int{0, min(1, len(w.units)), len(w.units), 16 * w.reg.Slots}[s.rng.IntN(4)] * count(w.reg.Lent == 0)
	case 6:
		w.reg.Stopping = 1 - w.reg.Stopping
	case 7:
		s.rejects = func(Move) Result {
			return []Result{WorkerMissing, WorkerUnfit, Outdated, Refused, Done}[min(4, s.rng.IntN(40))]
		}
	case 8:
		s.kill(w.name)
		return
	case 9:
		s.failOver()
	case 10:
		s.b.LimitSet("license", task.Limit{Most: s.rng.Int64N(4)}, s.zxid)
	case 11: // the limit replaces the workers' resource
		if s.b.limits.byName["scratch"] == nil {
			s.b.LimitSet("scratch", task.Limit{Most: 2}, s.zxid)
		} else {
			s.b.LimitsListed([]string{"license"}, s.zxid)
		}
	case 12: // a suspected poison task
		s.submit(1, 0)
		job := &s.tasks[len(s.tasks)-1]
		job.attempts, job.deaths = suspectLost, suspectLost
	case 13:
		s.submit(1, 1+s.rng.IntN(20))
	case 14:
		s.b.WorkerQuarantined(w.name)
	default:
		s.submit(s.rng.IntN(20), 0)
	}
	s.b.WorkerRegistered(w.name, w.reg.Encode())
}

// repair ends all faults, and adds enough healthy workers for every task.
func (s *clusterSim) repair() {
	s.rejects = nil
	for _, w := range s.workers {
		w.fails = false
	}
	s.zxid++
	s.b.LimitSet("license", task.Limit{Most: 4}, s.zxid)
	s.join(3 * len(simMachines))
}
