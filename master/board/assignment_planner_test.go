package board

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// forRandomClusters calls the check function on n random clusters in parallel.
func forRandomClusters(t *testing.T, n uint64, check func(s *sim, r *rand.Rand)) {
	skipIfShort(t)
	const parts = 4
	for part := range uint64(parts) {
		t.Run(fmt.Sprint(part), func(t *testing.T) {
			t.Parallel()
			for seed := part; seed < n; seed += parts {
				s, r := randomCluster(t, seed)
				s.trustsIndexes = seed%5 != 0 // the check takes as long as the rest of a round
				check(s, r)
			}
		})
	}
}

// randomCluster returns a simulation with random workers, queue settings and tasks.
func randomCluster(t *testing.T, seed uint64) (*sim, *rand.Rand) {
	s, r := newSim(seeded{t, seed}), rand.New(rand.NewPCG(seed, 1))
	names := []string{task.DefaultQueue, "gpu", "web"}
	one := func() string { return names[r.IntN(len(names))] }
	needs := []task.Amounts{nil, nil, nil, {"license": 1}, {"cpus": 2}, {"cpus": 2, "license": 2}, {"seat": 1}, {"seat": 1 + r.Int64N(3)}}
	labels := []map[string]string{nil, {"disk": "ssd"}}
	s.slots = 1 + r.IntN(3)
	s.setLimit("seat", task.Limit{Most: r.Int64N(1 + simSeats)})
	s.startTerm()
	for n := range 1 + r.IntN(4) {
		w := fmt.Sprint("w", n)
		s.knows[w] = [][]string{{"queue"}, {"a", "queue"}}[r.IntN(2)]
		if r.IntN(2) == 0 {
			s.serves[w] = []string{one(), one()}
		}
		if r.IntN(3) == 0 {
			s.offers[w] = offer{handlers: [][]string{{}, {"resize"}}[r.IntN(2)], commands: r.IntN(2) == 0, labels: labels[r.IntN(2)], amounts: task.Amounts{"license": r.Int64N(3)}}
		}
		s.cancels[w] = true
		s.register(w)
	}
	for _, name := range names {
		s.setQueue(name, task.Queue{Weight: r.IntN(4), Most: r.IntN(5), Paused: r.IntN(6) == 0})
	}
	most := 10 // small cases find most bugs; every tenth case is larger
	if seed%10 == 0 {
		most = 60
	}
	for range r.IntN(most) {
		s.submit(simTask{queue: one(), requires: [][]string{nil, nil, {"a"}}[r.IntN(3)], priority: r.IntN(3) - 1, handler: []string{"", "", "resize"}[r.IntN(3)], on: labels[r.IntN(8)/7], needs: needs[r.IntN(len(needs))], hold: hold{held: r.IntN(8) == 0}, after: s.randomAfter(r.IntN(100))})
		s.clock = s.clock.Add(time.Duration(r.IntN(20)) * time.Hour)
	}
	return s, r
}

// A seeded value wraps a test and adds the random seed to its failure messages.
type seeded struct {
	*testing.T
	seed uint64
}

func (t seeded) Fatalf(format string, args ...any) {
	t.Helper()
	t.T.Fatalf("queue %d: "+format, append([]any{t.seed}, args...)...)
}

// The scheduler is work-conserving: once it is idle, no waiting task could start on any worker. The
// simulation also checks that no worker or queue is oversubscribed.
func TestNoTaskWaitsThatCouldRun(t *testing.T) { testNoTaskWaits(t, 400) }

func TestLongNoTaskWaitsThatCouldRun(t *testing.T) { testNoTaskWaits(t, 8000) }

func testNoTaskWaits(t *testing.T, clusters uint64) {
	forRandomClusters(t, clusters, func(s *sim, r *rand.Rand) {
		for s.settle(); ; s.settle() {
			s.checkWorkConserving()
			if s.b.units.count[assigned] == 0 {
				return
			}
			for s.reportSome(r) == 0 {
			}
		}
	})
}

// settle runs steps until the board starts no more reads or writes.
func (s *sim) settle() {
	for n, quiet := 0, 0; n < 10 && quiet < 2; n++ {
		zxid, asked := s.zxid, s.b.reads.lastID
		if s.step(); zxid == s.zxid && asked == s.b.reads.lastID {
			quiet++
		} else {
			quiet = 0
		}
	}
}

// reportSome completes a random subset of the assigned tasks, and returns their number.
func (s *sim) reportSome(r *rand.Rand) (n int) {
	for _, w := range slices.Sorted(maps.Keys(s.assign)) {
		for _, id := range slices.Sorted(maps.Keys(s.assign[w])) {
			if r.IntN(2) == 0 {
				s.report(w, id, "done", "done")
				n++
			}
		}
	}
	return n
}

func (s *sim) checkWorkConserving() {
	s.t.Helper()
	has := make(map[string]int)
	for _, held := range s.assign {
		for id := range held {
			has[s.tasks[id].spec().QueueName()]++
		}
	}
	for id, node := range s.tasks {
		q := s.queues[node.spec().QueueName()]
		if node.status != "" || node.hold.held || s.workerWith(id) != "" || !s.dependenciesMet(id) || q.Paused || q.Most > 0 && has[node.queue] >= q.Most || !s.limitsAllow(node) {
			continue
		}
		for w := range s.assign {
			reg, spec := s.registration(w), node.spec()
			free, left, _ := s.capacity(w)
			if d := s.workerDemand(node); d.Slots() <= free && left.Covers(d.Needs) && len(s.b.workers.get(w).capacity.reserved) == 0 && reg.Serves(node.queue) && len(spec.Unknown(reg.Knows)) == 0 && d.MetBy(&reg) {
				s.t.Fatalf("%d of queue %q waits, and %s has room", id, node.queue, w)
			}
		}
	}
}

// A former standby and a cold-started master plan the same assignments.
func TestNewBoardHasTheSameOrder(t *testing.T) { testNewBoardOrder(t, 100) }

func TestLongNewBoardHasTheSameOrder(t *testing.T) { testNewBoardOrder(t, 2000) }

func testNewBoardOrder(t *testing.T, clusters uint64) {
	forRandomClusters(t, clusters, func(s *sim, r *rand.Rand) {
		s.settle()
		s.reportSome(r)
		s.settle()
		cold := New(simLimits, s.clock)
		boards := []*Board{s.b, cold}
		var orders [2][]string
		for i, b := range boards {
			s.b = b
			if b == cold {
				s.list("tasks")(b)
				s.list("assign")(b)
			} else {
				b.StandBy()
			}
			s.startTerm()
			b.Tick(s.clock)
			for asked := true; asked; { // complete all reads before planning any move
				asked = false
				for _, q := range b.Questions() {
					b.Answered(q, s.answer(q))
					asked = true
				}
			}
			b.WorkersListed(append(slices.Collect(maps.Keys(s.workers)), "new"), s.zxid+1)
			b.AssignListed(append(slices.Collect(maps.Keys(s.assign)), "new"), s.zxid+1)
			for w := range s.workers {
				reg := s.registration(w)
				b.WorkerRegistered(w, reg.Encode())
			}
			b.WorkerRegistered("new", task.Registration{Slots: 12, Knows: []string{"a", "queue"}}.Encode())
			for _, m := range b.Moves(batchCost) {
				orders[i] = append(orders[i], fmt.Sprint(m.Kind, m.Unit, m.To))
			}
		}
		if !slices.Equal(orders[0], orders[1]) {
			s.t.Fatalf("a former standby plans\n%v, a new master\n%v", orders[0], orders[1])
		}
	})
}

// Two queues compete for too few slots.
func TestQueuesShareSlotsByWeight(t *testing.T) {
	for _, test := range []struct{ slots, weight, least, most int }{
		{slots: 8, weight: 3, least: 290, most: 310},
		{slots: 2, weight: 3, least: 290, most: 310},
		{slots: 1, weight: 1, least: 195, most: 205}, // fewer slots than queues
		{slots: 1, weight: 3, least: 290, most: 310},
	} {
		s := newSim(t)
		s.slots = test.slots
		s.startTerm()
		for range 450 {
			s.submit(simTask{})
		}
		s.setQueue("web", task.Queue{Weight: test.weight})
		for range 450 {
			s.submit(simTask{queue: "web"})
		}
		s.settle()
		s.register("w")
		ran := make(map[string]int)
		var running []seq // in start order
		for range 400 {
			s.settle()
			for _, id := range slices.Sorted(maps.Keys(s.assign["w"])) {
				if !slices.Contains(running, id) {
					running = append(running, id)
				}
			}
			ran[s.tasks[running[0]].queue]++
			s.report("w", running[0], "done", "done")
			running = running[1:]
			s.clock = s.clock.Add(time.Second)
		}
		if got := ran["web"]; got < test.least || got > test.most {
			t.Errorf("%+v: %d tasks of the queue ran, and %d others", test, got, ran[""])
		}
	}
}

// High-priority tasks keep arriving. A low-priority task must run eventually, after waiting one day
// for each level by which its priority is lower.
func TestNothingStarves(t *testing.T) {
	s := newSim(t)
	s.slots = 1
	s.startTerm()
	s.register("w")
	patient := s.submit(simTask{priority: -1})
	for hour := 0; s.tasks[patient].status == ""; hour++ {
		if hour > 2*3*24+2 { // the high-priority backlog grows, which doubles the wait
			t.Fatalf("not run after %d hours", hour)
		}
		s.submit(simTask{priority: 2})
		s.submit(simTask{priority: 2})
		s.settle()
		for id := range s.assign["w"] {
			if id == patient && hour > 0 && hour < 2*24 {
				t.Errorf("the task ran after %d hours, before high-priority tasks", hour)
			}
			s.report("w", id, "done", "done")
		}
		s.clock = s.clock.Add(time.Hour)
	}
}

// A thousand tasks arrive together, and are read long before a worker has capacity for them.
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

// No other worker is available when the worker dies, so the task is requeued first.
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

func TestSpecCacheIsBounded(t *testing.T) {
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
		t.Errorf("the cache holds %d bytes after background reads, and %d after read-ahead", background, s.bytes)
	}
}
