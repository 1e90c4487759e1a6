package board

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// forRandomQueues runs a test on so many random queues, side by side.
func forRandomQueues(t *testing.T, n uint64, check func(s *sim, r *rand.Rand)) {
	skipIfShort(t)
	const parts = 4
	for part := range uint64(parts) {
		t.Run(fmt.Sprint(part), func(t *testing.T) {
			t.Parallel()
			for seed := part; seed < n; seed += parts {
				s, r := randomQueue(t, seed)
				check(s, r)
			}
		})
	}
}

// randomQueue has workers, tasks of some classes in some queues, and settings of these.
func randomQueue(t *testing.T, seed uint64) (*sim, *rand.Rand) {
	s, r := newSim(seeded{t, seed}), rand.New(rand.NewPCG(seed, 1))
	names := []string{task.DefaultQueue, "gpu", "web"}
	one := func() string { return names[r.IntN(len(names))] }
	needs := []task.Amounts{nil, nil, nil, {"license": 1}, {"cpus": 2}, {"cpus": 2, "license": 2}, {"seat": 1}, {"seat": 1 + r.Int64N(3)}}
	labels := []map[string]string{nil, {"disk": "ssd"}}
	s.slots = 1 + r.IntN(3)
	s.setLimit("seat", task.Limit{Most: r.Int64N(1 + simSeats)})
	s.begin()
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
	most := 10 // which finds most; one in ten queues is longer
	if seed%10 == 0 {
		most = 60
	}
	for range r.IntN(most) {
		s.submit(simTask{queue: one(), requires: [][]string{nil, nil, {"a"}}[r.IntN(3)], priority: r.IntN(3) - 1, handler: []string{"", "", "resize"}[r.IntN(3)], on: labels[r.IntN(8)/7], needs: needs[r.IntN(len(needs))], hold: hold{held: r.IntN(8) == 0}, after: s.randomAfter(r.IntN(100))})
		s.clock = s.clock.Add(time.Duration(r.IntN(20)) * time.Hour)
	}
	return s, r
}

// seeded says in each failure which queue it was.
type seeded struct {
	*testing.T
	seed uint64
}

func (t seeded) Fatalf(format string, args ...any) {
	t.Helper()
	t.T.Fatalf("queue %d: "+format, append([]any{t.seed}, args...)...)
}

// No worker gets more than it has, and no queue more than its limit: the sim checks that. When
// everything is read and nothing is under way, no task waits that could start. So in the end, when
// all that were started have ended, none is left that any worker could run.
func TestNoTaskWaitsThatCouldRun(t *testing.T) {
	forRandomQueues(t, 8000, func(s *sim, r *rand.Rand) {
		for s.settle(); ; s.settle() {
			s.checkNoneWaitsInVain()
			if s.b.units.count[assigned] == 0 {
				return
			}
			for s.reportSome(r) == 0 {
			}
		}
	})
}

// settle steps until the board has read and done what it can.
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

// reportSome has workers report some tasks as done, and returns how many.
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

func (s *sim) checkNoneWaitsInVain() {
	s.t.Helper()
	has := make(map[string]int)
	for _, held := range s.assign {
		for id := range held {
			has[s.tasks[id].spec().QueueName()]++
		}
	}
	for id, node := range s.tasks {
		q := s.queues[node.spec().QueueName()]
		if node.status != "" || node.hold.held || s.workerWith(id) != "" || !s.isFree(id) || q.Paused || q.Most > 0 && has[node.queue] >= q.Most || !s.limitsLeave(node) {
			continue
		}
		for w := range s.assign {
			reg, spec := s.registration(w), node.spec()
			free, left, _ := s.room(w)
			if d := s.own(node); d.Slots() <= free && left.Covers(d.Needs) && (w != s.b.reservation.worker || s.b.reservation.class == nil) && reg.Serves(node.queue) && len(spec.Unknown(reg.Knows)) == 0 && d.MetBy(&reg) {
				s.t.Fatalf("%d of queue %q waits, and %s has room", id, node.queue, w)
			}
		}
	}
}

// A takeover changes nothing: a standby and a master that was started cold give the same tasks
// to the same workers.
func TestNewBoardHasTheSameOrder(t *testing.T) {
	forRandomQueues(t, 2000, func(s *sim, r *rand.Rand) {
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
			s.begin()
			b.Tick(s.clock)
			for asked := true; asked; { // reads everything, and can place nothing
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
			s.t.Fatalf("a standby does\n%v, a new master\n%v", orders[0], orders[1])
		}
	})
}

// Two queues have more to run than there are slots.
func TestQueuesShareSlotsByWeight(t *testing.T) {
	for _, test := range []struct{ slots, weight, least, most int }{
		{slots: 8, weight: 3, least: 290, most: 310},
		{slots: 2, weight: 3, least: 290, most: 310},
		{slots: 1, weight: 1, least: 195, most: 205}, // fewer slots than queues
		{slots: 1, weight: 3, least: 290, most: 310},
	} {
		s := newSim(t)
		s.slots = test.slots
		s.begin()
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
		var running []seq // in the order in which they began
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

// Urgent tasks keep coming. One that can wait runs all the same, when it has waited for the days
// that they are ahead.
func TestNothingStarves(t *testing.T) {
	s := newSim(t)
	s.slots = 1
	s.begin()
	s.register("w")
	patient := s.submit(simTask{priority: -1})
	for hour := 0; s.tasks[patient].status == ""; hour++ {
		if hour > 2*3*24+2 { // the oldest of the urgent ones waits for half of the time
			t.Fatalf("not run after %d hours", hour)
		}
		s.submit(simTask{priority: 2})
		s.submit(simTask{priority: 2})
		s.settle()
		for id := range s.assign["w"] {
			if id == patient && hour > 0 && hour < 2*24 {
				t.Errorf("run after %d hours, before what is urgent", hour)
			}
			s.report("w", id, "done", "done")
		}
		s.clock = s.clock.Add(time.Hour)
	}
}

// A master is started cold, and the only tasks that a worker can run are behind many others. It
// does not read all of those first.
func TestColdStartFindsWhatCanRun(t *testing.T) {
	t.Run("one class after the other", func(t *testing.T) { coldStart(t, func(n int) int { return n / 100 }) })
	t.Run("in turns", func(t *testing.T) { coldStart(t, func(n int) int { return n % 200 }) })
}

func coldStart(t *testing.T, kindOf func(int) int) {
	s := newSim(t)
	const kinds, ofEach = 200, 100
	for n := range kinds * ofEach {
		s.submit(simTask{on: map[string]string{"rack": fmt.Sprint(kindOf(n))}})
	}
	s.offers["w"] = offer{commands: true, labels: map[string]string{"rack": fmt.Sprint(kinds - 1)}}
	s.register("w")
	s.hear()
	s.begin()
	read := 0
	for began := s.clock; len(s.assign["w"]) == 0 || read < backlogSamples; s.clock = s.clock.Add(time.Millisecond) {
		if took := s.clock.Sub(began); took > backlogBlockTime+10*time.Millisecond {
			t.Fatalf("nothing is assigned after %v, and %d tasks were read", took, read)
		}
		s.play()
		for _, q := range s.questions[:min(len(s.questions), 8)] {
			s.b.Answered(q, s.answer(q))
			read++
		}
		s.questions = s.questions[min(len(s.questions), 8):]
		for _, m := range s.sent {
			s.b.MoveEnded(m, s.execute(m, s.term))
		}
		s.sent = nil
	}
	if got := len(s.b.classes.ids); got < kinds {
		t.Errorf("%d classes are known after %d of %d tasks were read, want %d", got, read, kinds*ofEach, kinds)
	}
}

// On a busy machine reading takes long. What is assigned first after a cold start is of the oldest
// all the same, though most of what is older has ended.
func TestColdStartOnABusyMachineBeginsWithTheOldest(t *testing.T) {
	s := newSim(t)
	const finished, waits = 5000, 20_000
	for range finished {
		s.tasks[s.submit(simTask{})].status = "done"
	}
	var tasks []seq
	for range waits {
		tasks = append(tasks, s.submit(simTask{}))
	}
	s.register("w")
	s.hear()
	s.begin()
	read := 0
	for ; len(s.sent) == 0; s.clock = s.clock.Add(time.Millisecond) {
		if read > 2*backlogSamples {
			t.Fatalf("nothing is assigned after %d tasks were read", read)
		}
		s.play()
		if len(s.questions) > 0 { // one in a millisecond
			s.b.Answered(s.questions[0], s.answer(s.questions[0]))
			s.questions = s.questions[1:]
			read++
		}
	}
	for _, m := range s.sent {
		if m.Unit.Task > tasks[readAhead] {
			t.Errorf("assigned %v, and the oldest is %v", m.Unit.Task, tasks[0])
		}
	}
}
