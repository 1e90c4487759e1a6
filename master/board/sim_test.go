package board

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// sim is a board with its surroundings: what was asked and not answered yet,
// what was sent and not carried out yet, what was listed and not told yet.
type sim struct {
	*simTree
	b         *Board
	questions []Question
	answers   []readAnswer
	came      []fact // what was read of tasks as they came
	sent      []Move
	outcomes  []outcome
	told      map[string]fact  // the newest reading of each list
	read      map[string]int64 // the zxid as of which each list was read last
	knew      []string
	stopping  map[string]int  // what each worker says
	drained   map[string]bool // by people
}

type (
	seq        = task.Seq
	fact       = func(*Board)
	readAnswer struct {
		question Question
		answer   Answer
	}
	outcome struct {
		move   Move
		result Result
	}
)

// batchCost is how many operations the sim asks for at a time.
const batchCost = 96

const suspectLost = task.SuspectLost

var simLimits = Limits{Retention: time.Hour, Retain: 1000, MaxLost: 3, Knows: []string{"a", "b", "c", "queue"}}

func newSim(t interface {
	Helper()
	Fatalf(string, ...any)
}) *sim {
	tr := newSimTree()
	tr.t, tr.slots = t, 2
	return &sim{
		simTree: tr, b: New(simLimits, tr.clock),
		drained: make(map[string]bool), told: make(map[string]fact), read: make(map[string]int64),
	}
}

// follow reads a list if it has changed since it was read last, as a follower
// does whose watch has fired.
func (s *sim) follow(which string) {
	if s.read[which] < s.changed[which] {
		s.read[which] = s.changed[which]
		s.told[which] = s.list(which)
	}
}

// tell tells what was read. Registrations are told with the list of workers.
func (s *sim) tell(which string) {
	if name, ok := strings.CutPrefix(which, "assign/"); ok && !s.b.workers.get(name).hasList {
		return // the follower of /assign has not told of it yet
	}
	if is := s.told[which]; is != nil {
		is(s.b)
		delete(s.told, which)
	}
	if which == "workers" {
		for name := range s.b.workers.byName {
			reg := s.registration(name)
			reg.Marks, reg.Stopping = true, s.stopping[name]
			s.b.WorkerRegistered(name, reg.Encode())
			s.b.WorkerDrained(name, s.drained[name], s.zxid)
		}
	}
}

// begin is a new term, after which no write of an earlier one is executed.
func (s *sim) begin() {
	s.term++
	s.sent, s.outcomes = nil, nil
	for _, which := range s.lists() {
		if which != "tasks" && which != "workers" {
			s.list(which)(s.b)
		}
	}
	s.list("workers")(s.b)
	s.b.Tick(s.clock)
	s.b.Lead(s.clock, s.knew)
	s.b.StartsRead(s.limited.started, s.limited.written)
}

// play has the board make its moves, if it leads, and ask its questions.
func (s *sim) play() {
	s.t.Helper()
	s.b.Tick(s.clock)
	if s.b.leading {
		moves := s.b.Moves(batchCost)
		s.check(moves)
		s.sent = append(s.sent, moves...)
		s.sent = append(s.sent, s.b.Outgoing()...)
	}
	s.questions = append(s.questions, s.b.Questions()...)
}

// check is what must hold of the moves of one call.
func (s *sim) check(moves []Move) {
	s.t.Helper()
	newest := make(map[classID]seq)
	youngest := seq(0)
	for _, m := range moves {
		if m.To != "" {
			w := s.b.workers.byName[m.To]
			if w == nil || !w.alive || !w.hasList || !w.registered {
				s.t.Fatalf("%+v: the worker is not there", m)
			}
			if w.drained {
				s.t.Fatalf("%+v: the worker is drained", m)
			}
			most := w.reg.Slots + w.rate.prefetch(s.b.clock.now)
			load := len(s.assign[m.To])
			for _, o := range slices.Concat(s.sent, moves) {
				if o.To == m.To {
					load++
				}
			}
			if load > most {
				s.t.Fatalf("%+v: it has %d then, at most %d", m, load, most)
			}
		}
		if r := s.b.units.get(m.Unit); m.Kind == Assign && !r.isSuspect() {
			if m.Unit.Task < newest[r.class] {
				s.t.Fatalf("%+v: after the younger %d", m, newest[r.class])
			}
			newest[r.class] = m.Unit.Task
			if s.tasks[m.Unit.Task].priority <= 0 {
				youngest = max(youngest, m.Unit.Task)
			}
		}
	}
	s.checkQueues(moves)
	s.checkBlocked()
	s.checkClaims(moves)
	isBacklog := func(u Unit) bool {
		return u.compare(s.b.reads.backlog.last) <= 0 && s.b.reads.backlog.isOver(s.b.clock.elapsed())
	}
	for u, r := range s.b.units.all() {
		if r.state == waiting && !r.isSuspect() && (u.Task < newest[r.class] || r.class == unread && u.Task < youngest && !isBacklog(u)) {
			s.t.Fatalf("%v waits although a younger one was assigned: %v", u, newest)
		}
	}
	if s.b.reads.inFlight > MaxQuestions {
		s.t.Fatalf("%d questions under way", s.b.reads.inFlight)
	}
}

// checkQueues is what must hold of the moves as far as the board knows the settings: nothing
// of a paused queue starts, and no queue has more than its limit, wherever.
func (s *sim) checkQueues(moves []Move) {
	s.t.Helper()
	has := make(map[string]int)
	for _, held := range s.assign {
		for id := range held {
			has[s.tasks[id].spec().QueueName()]++
		}
	}
	for _, m := range s.sent {
		if m.To != "" && m.Kind == Assign {
			has[s.tasks[m.Unit.Task].spec().QueueName()]++
		}
	}
	for _, m := range moves {
		if m.To == "" {
			continue
		}
		q := s.b.queues.get(s.tasks[m.Unit.Task].spec().QueueName())
		if m.Kind == Assign {
			has[q.name]++
		}
		if q.Paused || q.Most > 0 && has[q.name] > q.Most {
			s.t.Fatalf("%+v: %d of queue %+v", m, has[q.name], *q)
		}
	}
}

// die ends a worker's process. The board hears of that before its session ends.
func (s *sim) die(w string) {
	s.dead[w], s.limited.died[w] = true, s.clock
	s.b.WorkerDied(w)
}

// step carries out everything that is under way, once.
func (s *sim) step() {
	s.endSessions()
	s.play()
	for _, q := range s.questions {
		s.b.Answered(q, s.answer(q))
	}
	for _, a := range s.answers {
		s.b.Answered(a.question, a.answer)
	}
	for _, m := range s.sent {
		result := s.execute(m, s.term)
		m.Zxid = s.zxid
		s.b.MoveEnded(m, result)
	}
	for _, o := range s.outcomes {
		s.b.MoveEnded(o.move, o.result)
	}
	s.questions, s.answers, s.sent, s.outcomes = nil, nil, nil, nil
	s.hear()
}

// hear tells all lists that have changed.
func (s *sim) hear() {
	for _, which := range s.lists() {
		s.follow(which)
		s.tell(which)
	}
}

// untilIdle steps until the board has nothing to do.
func (s *sim) untilIdle() {
	s.t.Helper()
	for range 200 {
		s.step()
		s.clock = s.clock.Add(time.Second) // pauses end
	}
}

// finishAll has the workers report everything they have as done, until nothing is to do.
func (s *sim) finishAll() {
	s.t.Helper()
	for range 200 {
		s.step()
		for w, held := range s.assign {
			for _, id := range slices.Sorted(maps.Keys(held)) {
				if s.workers[w] {
					s.report(w, id, string(task.OutcomeDone), "done")
				}
			}
		}
		s.clock = s.clock.Add(time.Second)
	}
	s.untilIdle()
}

func (s *sim) wantStatus(t testing.TB, id seq, want string) {
	t.Helper()
	if got := s.tasks[id].status; got != want {
		t.Errorf("status of %d = %q, want %q (attempts %q)", id, got, want, s.tasks[id].attempts)
	}
}

// checkBlocked is what must hold of the classes that get no turn: no worker has room for one.
func (s *sim) checkBlocked() {
	s.t.Helper()
	rooms := s.b.workers.capacities(s.b.quarantine.emptying)
	for _, c := range s.b.classes.all[plain:] {
		if !c.blocked || !c.mayStart() {
			continue
		}
		for _, w := range s.b.workers.byName {
			if w.lastCapacity == nil {
				continue
			}
			i := slices.IndexFunc(rooms, func(r capacity) bool { return r.worker == w.name })
			if i >= 0 && !rooms[i].hasMoreThan(w.lastCapacity) && rooms[i].reserved == nil && rooms[i].hasRoom(c) && rooms[i].canRun(c) {
				s.t.Fatalf("class %+v is blocked, and %+v has room, which had %+v", c.classKey, rooms[i], *w.lastCapacity)
			}
		}
	}
}
