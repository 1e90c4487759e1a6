package board

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// sim drives a board against a simTree. It holds the reads, moves and listings that are in flight.
type sim struct {
	*simTree
	b            *Board
	questions    []Question
	answers      []readAnswer
	newTaskReads []update // pending TasksRead calls
	sent         []Move
	outcomes     []outcome
	undelivered  map[string]update // the latest undelivered listing of each path
	read         map[string]int64  // the zxid at which each path was last listed
	knew         []string
	stopping     map[string]int  // the Stopping count that each worker registers
	blocked      map[string]bool // workers that register a block
	drained      map[string]bool // workers that an operator has drained

	trustsIndexes bool // rounds skip checkIndexes
}

type (
	seq        = task.Seq
	update     = func(*Board)
	readAnswer struct {
		question Question
		answer   Answer
	}
	outcome struct {
		move   Move
		result Result
	}
)

// batchCost is the cost budget of each simulated round.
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
		drained: make(map[string]bool), undelivered: make(map[string]update), read: make(map[string]int64),
	}
}

// relist lists a path again if it has changed, as if its watch had fired.
func (s *sim) relist(which string) {
	if s.read[which] < s.changed[which] {
		s.read[which] = s.changed[which]
		s.undelivered[which] = s.list(which)
	}
}

// deliver reports a pending listing to the board. The listing of workers includes their
// registrations.
func (s *sim) deliver(which string) {
	if name, ok := strings.CutPrefix(which, "assign/"); ok && !s.b.workers.get(name).hasList {
		return // the listing of /assign has not contained the worker yet
	}
	if is := s.undelivered[which]; is != nil {
		is(s.b)
		delete(s.undelivered, which)
	}
	if which == "workers" {
		for name := range s.b.workers.byName {
			reg := s.registration(name)
			reg.Marks, reg.Stopping, reg.Blocked = true, s.stopping[name], s.blocked[name]
			s.b.WorkerRegistered(name, reg.Encode())
			s.b.WorkerDrained(name, s.drained[name], s.zxid)
		}
	}
}

// startTerm starts a new term, which discards all pending moves.
func (s *sim) startTerm() {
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

// runRound runs one round: it collects the board's moves, if it leads, and its questions.
func (s *sim) runRound() {
	s.t.Helper()
	s.b.Tick(s.clock)
	if !s.b.leading {
		s.questions = append(s.questions, s.b.Questions()...)
		return
	}
	if !s.trustsIndexes {
		if err := checkIndexes(s.b); err != nil {
			s.t.Fatalf("%v", err)
		}
	}
	moves := s.b.Moves(batchCost)
	s.check(moves)
	s.sent = append(s.sent, moves...)
	s.sent = append(s.sent, s.b.Outgoing()...)
	s.questions = append(s.questions, s.b.Questions()...)
	if err := checkNothingLeft(s.b, moves, batchCost); err != nil {
		s.t.Fatalf("%v", err)
	}
}

// check verifies the moves of one round.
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
				s.t.Fatalf("%+v: the worker would hold %d units, want at most %d", m, load, most)
			}
		}
		if r := s.b.units.get(m.Unit); m.Kind == Assign && !r.isSuspect() {
			if m.Unit.Task < newest[r.class] {
				s.t.Fatalf("%+v: assigned after the younger task %d", m, newest[r.class])
			}
			newest[r.class] = m.Unit.Task
			if s.tasks[m.Unit.Task].priority <= 0 {
				youngest = max(youngest, m.Unit.Task)
			}
		}
	}
	s.checkQueues(moves)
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
		s.t.Fatalf("%d questions are in flight", s.b.reads.inFlight)
	}
}

// checkQueues checks the planned moves against the queue settings that the board has received: a
// paused queue starts nothing, and no queue exceeds its concurrency limit.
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

// die kills a worker's process, and reports the death to the board before the session expires.
func (s *sim) die(w string) {
	s.dead[w], s.limited.died[w] = true, s.clock
	s.b.WorkerDied(w)
}

// step runs one round and completes all pending reads, moves and listings.
func (s *sim) step() {
	s.endSessions()
	s.runRound()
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
	s.deliverListings()
}

// deliverListings reports all changed listings to the board.
func (s *sim) deliverListings() {
	for _, which := range s.lists() {
		s.relist(which)
		s.deliver(which)
	}
}

// untilIdle runs 200 steps of one second each, which is enough for the board to become idle.
func (s *sim) untilIdle() {
	s.t.Helper()
	for range 200 {
		s.step()
		s.clock = s.clock.Add(time.Second) // lets pauses expire
	}
}

// finishAll completes every assigned task until the board is idle.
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
