package board

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/master/internal/arrays"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// arraySim simulates one array and workers that report, hand back elements and die. Read results,
// move results and listings arrive late and in any order.
type arraySim struct {
	t       *testing.T
	rng     *rand.Rand
	b       *Board
	now     time.Time
	zxid    int64
	spec    task.Spec
	workers map[string]bool // false if the worker has died
	next    int             // counter for worker names
	lists   map[string]map[Unit]*simRange
	changed map[string]int64
	told    map[string]int64
	parts   []arrays.Part
	part    int
	blocks  map[int][]byte
	counts  []byte
	missing int                  // znodes that the client has not created
	final   map[int]array.Letter // final states that workers have reported
	ran     map[int]int
	killed  map[int]int // how often a worker died while holding each element
	status  task.Status
	orders  map[string]map[Unit]bool // orders to end elements, by worker

	moves     []Move
	outcomes  []Outcome // not yet reported to the board
	questions []Question
	owed      map[uint32][]array.Range // for each question ID, the ranges that were unreported when the question was asked
}

type simRange struct {
	turn    *array.Turn
	owed    array.Owed
	lost    int
	version int32
}

func newArraySim(t *testing.T, seed uint64) *arraySim {
	s := &arraySim{
		t: t, rng: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1_800_000_000, 0),
		workers: make(map[string]bool), lists: make(map[string]map[Unit]*simRange), changed: make(map[string]int64), told: make(map[string]int64),
		blocks: make(map[int][]byte), final: make(map[int]array.Letter), ran: make(map[int]int), killed: make(map[int]int), orders: make(map[string]map[Unit]bool), owed: make(map[uint32][]array.Range),
	}
	s.spec = task.Spec{Shell: "true", Retries: 2, Array: &task.Array{Count: 1 + s.rng.IntN(60), Together: s.rng.IntN(4)}}
	if seed%3 == 0 {
		s.spec.Retries, s.spec.AtMostOnce = 0, true
	}
	s.b = New(Limits{Retention: time.Hour, Retain: 1000, MaxLost: 3}, s.now)
	s.b.TasksListed([]string{string(task.Seq(1).TaskID())}, 1)
	s.register()
	s.lead()
	return s
}

func (s *arraySim) change(list string) { s.zxid++; s.changed[list] = s.zxid }

func (s *arraySim) register() {
	s.next++
	name := fmt.Sprint("w", s.next)
	s.workers[name], s.lists[name] = true, make(map[Unit]*simRange)
	s.change("")
	s.change(name)
}

// lead starts a new term, which discards all pending moves.
func (s *arraySim) lead() {
	for _, q := range s.questions {
		s.b.Answered(q, Answer{Err: fmt.Errorf("the term has ended")})
	}
	s.moves, s.outcomes, s.questions = nil, nil, nil
	s.b.StandBy()
	clear(s.told) // a new leader lists everything again
	s.deliverListings()
	s.b.Tick(s.now)
	s.b.Lead(s.now, nil)
}

// deliverListings reports all changed listings to the board.
func (s *arraySim) deliverListings() {
	for _, list := range slices.Sorted(maps.Keys(s.changed)) {
		if s.told[list] == s.changed[list] {
			continue
		}
		s.told[list] = s.changed[list]
		if list != "" {
			if s.lists[list] != nil {
				var names []string
				for u := range s.lists[list] {
					names = append(names, u.Name())
				}
				for u := range s.orders[list] {
					names = append(names, u.Name()+task.CancelSuffix)
				}
				s.b.AssignmentsListed(list, names, s.changed[list])
			}
			continue
		}
		var alive []string
		for w, is := range s.workers {
			if is {
				alive = append(alive, w)
			}
		}
		s.b.AssignListed(slices.Collect(maps.Keys(s.lists)), s.zxid)
		s.b.WorkersListed(alive, s.zxid)
		for _, w := range alive {
			s.b.WorkerRegistered(w, task.Registration{Slots: 2, Marks: true, Cancels: true, Knows: []string{"array"}}.Encode())
		}
	}
}

// runRound runs one scheduling round. For each question, it reads the assigned ranges immediately,
// and leaves the other reads for later.
func (s *arraySim) runRound() {
	s.b.Tick(s.now)
	if err := checkIndexes(s.b); err != nil {
		s.t.Fatal(err)
	}
	s.moves = append(s.moves, s.b.Moves(96)...)
	for _, q := range s.b.Questions() {
		for _, o := range q.Owing {
			if r := s.lists[o.Worker][o.Unit]; r != nil {
				s.owed[q.id] = append(s.owed[q.id], r.owed.Left(array.Unit{Range: o.Unit.Elements()}))
			}
		}
		s.questions = append(s.questions, q)
	}
}

func (s *arraySim) answer(q Question) Answer {
	a := Answer{Spec: s.spec, Begun: s.counts != nil || len(s.parts) > 0}
	if s.status != "" {
		return Answer{Ended: true, Status: s.status, Since: s.now}
	}
	if r := s.lists[q.Worker][q.Unit]; r != nil {
		a.Assigned, a.Owed, a.Version, a.Assignment = true, r.owed, r.version, task.Assignment{Lost: r.lost}
	}
	if q.Read == Elements {
		a.Elements = arrays.Found{Owed: s.owed[q.id], Parts: slices.Clone(s.parts), Blocks: maps.Clone(s.blocks), Counts: s.counts, ResultsLast: -1}
		a.Elements.Missing = s.missing
	}
	return a
}

// execute applies a move as ZooKeeper would.
func (s *arraySim) execute(m Move) Result {
	s.t.Helper()
	switch m.Kind {
	case Assign:
		if !s.workers[m.To] {
			return WorkerMissing
		}
		s.checkFree(m)
		marks := m.Lost > 0 || s.spec.AtMostOnce
		o := array.Owed{Letters: m.Letters}
		s.lists[m.To][m.Unit] = &simRange{array.NewTurn(array.Unit{Range: m.Unit.Elements()}, o, marks), o, m.Lost, 0}
		s.change(m.To)
	case Requeue:
		if r := s.lists[m.From][m.Unit]; r == nil || r.version != m.Version {
			return Outdated
		}
		delete(s.lists[m.From], m.Unit)
		s.change(m.From)
	case SaveElements:
		for _, p := range m.Saving.Parts {
			i := slices.IndexFunc(s.parts, func(q arrays.Part) bool { return q.Name == p.Name })
			if i < 0 {
				s.t.Fatalf("%s is merged twice", p.Name)
			}
			s.parts = slices.Delete(s.parts, i, i+1)
		}
		for _, b := range m.Saving.Blocks {
			if b.IsNew != (s.blocks[b.K] == nil) {
				s.t.Fatalf("block %d is new: %v", b.K, b.IsNew)
			}
			s.blocks[b.K] = b.Data
		}
		s.counts = m.Saving.Counts.Data
	case EndArray:
		for w, list := range s.lists {
			if len(list) > 0 {
				s.t.Fatalf("the array ends while %s has %v", w, list)
			}
		}
		if len(s.parts) > 0 {
			s.t.Fatalf("the array ends with the parts %v", s.parts)
		}
		s.status = m.Status
	case Cancel:
		s.status = task.StatusCancelled
	case EndElements:
		for _, w := range m.Workers {
			if s.lists[w] == nil {
				return WorkerMissing
			}
			if s.orders[w] == nil {
				s.orders[w] = make(map[Unit]bool)
			}
			s.orders[w][m.Unit] = true
			s.change(w)
		}
	case Unassign:
		if !s.orders[m.From][m.Unit] || !m.Renamed {
			return Outdated
		}
		delete(s.orders[m.From], m.Unit)
		s.change(m.From)
	case RemoveList:
		if len(s.lists[m.From])+len(s.orders[m.From]) > 0 {
			return Refused
		}
		delete(s.lists, m.From)
		s.change("")
	default:
		s.t.Fatalf("unexpected: %+v", m)
	}
	return Done
}

// checkFree checks the main invariant: a newly assigned element is unfinished, and no other worker
// holds it.
func (s *arraySim) checkFree(m Move) {
	s.t.Helper()
	p := array.NewProgress(s.spec.Array.Count)
	for k, data := range s.blocks {
		if err := p.Load(k, data); err != nil {
			s.t.Fatal(err)
		}
	}
	stood := m.Letters
	if len(stood) == 0 {
		stood = stood.Add(array.Waiting, m.Unit.Elements().Len())
	}
	position := m.Unit.Elements().First
	for l, n := range stood.All() {
		for ; n > 0; n, position = n-1, position+1 {
			if l.Ended() {
				continue
			}
			// A cancelled element is allowed, because the worker will be ordered to end it.
			if now := p.At(position); now != l && now != array.Cancelled {
				s.t.Fatalf("%s goes to %s with element %d as %c, which is %c", m.Unit.Name(), m.To, position, l, now)
			}
			for w, list := range s.lists {
				for u, r := range list {
					if left := r.owed.Left(array.Unit{Range: u.Elements()}); left.First <= position && position <= left.Last {
						s.t.Fatalf("%s goes to %s, and %s has element %d of %s", m.Unit.Name(), m.To, w, position, u.Name())
					}
				}
			}
		}
	}
}

// work makes one worker run some elements of a range and report them.
func (s *arraySim) work() {
	for _, w := range slices.Sorted(maps.Keys(s.lists)) {
		for _, u := range slices.SortedFunc(maps.Keys(s.lists[w]), Unit.compare) {
			r := s.lists[w][u]
			if !s.workers[w] || s.rng.IntN(2) == 0 {
				continue
			}
			for range s.rng.IntN(4) {
				position, charged, ok := r.turn.Begin()
				if !ok {
					break
				}
				s.ran[position]++
				l, again := array.Done, task.Duration(0)
				if s.rng.IntN(5) == 0 {
					if l = array.Failed; charged < s.spec.Retries {
						l, again = array.Again(charged+1), task.Duration(time.Second)
					}
				}
				if s.rng.IntN(40) == 0 { // the worker dies while the element runs
					s.die(w)
					return
				}
				r.turn.End(l, again)
			}
			if s.rng.IntN(10) == 0 {
				r.turn.GiveBack()
			}
			r.turn.Mark(1)
			s.report(w, u, r)
			return
		}
	}
}

// executeOrders simulates how workers handle an [endOrder]: they cancel its elements, and delete
// the order when it is complete.
func (s *arraySim) executeOrders() {
	for w, orders := range s.orders {
		for o := range orders {
			overlaps := false
			for u, r := range s.lists[w] {
				r.turn.Cancel(o.Elements())
				overlaps = overlaps || u.From < o.To && o.From < u.To
			}
			if !overlaps && s.workers[w] {
				delete(orders, o)
				s.change(w)
			}
		}
	}
}

func (s *arraySim) report(w string, u Unit, r *simRange) {
	spans, owed, over := r.turn.Report()
	if len(spans) > 0 {
		s.part++
		p := arrays.Part{Name: fmt.Sprintf("part-%010d", s.part), Created: s.now, Part: array.Part{Spans: spans, Took: task.Duration(time.Millisecond)}}
		s.parts = append(s.parts, p)
		for _, span := range spans {
			position := span.First
			for l, n := range span.Letters.All() {
				for ; n > 0; n, position = n-1, position+1 {
					if l.Ended() {
						if _, twice := s.final[position]; twice {
							s.t.Fatalf("element %d has ended twice", position)
						}
						s.final[position] = l
					}
				}
			}
		}
	}
	r.turn.Written(owed)
	r.owed, r.version = owed, r.version+1
	if over {
		delete(s.lists[w], u)
	}
	s.change(w)
}

func (s *arraySim) die(w string) {
	for u, r := range s.lists[w] {
		left := r.owed.Left(array.Unit{Range: u.Elements()})
		for i := left.First; i <= left.Last; i++ {
			s.killed[i]++
		}
	}
	s.workers[w] = false
	s.change("")
	s.register()
}

// deliverReports passes the workers' reports to the board.
func (s *arraySim) deliverReports() {
	for u, reading := range s.b.Arrays() {
		s.b.PartsRead(u, reading, slices.Clone(s.parts), 0)
	}
}

func take[T any](rng *rand.Rand, from *[]T) (x T, ok bool) {
	if len(*from) == 0 {
		return x, false
	}
	i := rng.IntN(len(*from))
	x = (*from)[i]
	*from = slices.Delete(*from, i, i+1)
	return x, true
}

func (s *arraySim) step() {
	switch s.rng.IntN(8) {
	case 0:
		s.deliverListings()
	case 1, 2:
		s.runRound()
	case 3:
		if q, ok := take(s.rng, &s.questions); ok {
			s.b.Answered(q, s.answer(q))
		}
	case 4:
		if m, ok := take(s.rng, &s.moves); ok {
			s.outcomes = append(s.outcomes, Outcome{m, s.execute(m)})
		}
		if o, ok := take(s.rng, &s.outcomes); ok && s.rng.IntN(3) > 0 {
			s.b.MoveEnded(o.Move, o.Result)
		} else if ok {
			s.outcomes = append(s.outcomes, o)
		}
	case 5:
		s.executeOrders()
		s.work()
		if s.rng.IntN(300) == 0 {
			from := uint32(s.rng.IntN(s.spec.Array.Count))
			s.b.arrays.markDirty(Unit{Task: 1}).addEndRequest(endRequest{unit: Unit{1, from, from + 10}, letter: array.Cancelled})
		}
	case 6:
		s.deliverReports()
	case 7:
		s.now = s.now.Add(time.Duration(s.rng.IntN(300)) * time.Millisecond)
		if s.rng.IntN(100) == 0 {
			s.lead()
		}
	}
}

// Each element is recorded exactly once, and is never held by two workers at a time.
func TestElementsAreNeverLostOrDuplicated(t *testing.T) { simulateArrays(t, 0, 50) }

func TestLongElementsAreNeverLostOrDuplicated(t *testing.T) { simulateArrays(t, 50, 300) }

func simulateArrays(t *testing.T, firstSeed, endSeed uint64) {
	for seed := firstSeed; seed < endSeed; seed++ {
		s := newArraySim(t, seed)
		for n := 0; s.status == ""; n++ {
			if s.step(); n == 100_000 {
				t.Fatalf("seed %d: the array never ends: %+v", seed, s.b.arrays.byTask[1])
			}
		}
		c := array.ParseCounts(s.counts)
		if all := c.Done + c.Failed + c.Dead + c.Cancelled + c.Lost; c.Left > 0 || all != s.spec.Array.Count || len(s.final) < c.Done+c.Failed {
			t.Fatalf("seed %d: of %d elements %d were reported, and the counts are %+v", seed, s.spec.Array.Count, len(s.final), c)
		}
		for position, n := range s.ran {
			most := 1 + s.spec.Retries + s.killed[position]
			if s.spec.AtMostOnce {
				most = 1
			}
			if n > most {
				t.Fatalf("seed %d: element %d ran %d times, at most %d", seed, position, n, most)
			}
		}
	}
}

// The client creates the remaining znodes of an array after the master's read, but before the
// master starts watching.
func TestArrayThatWasCompletedMeanwhileIsReadAtOnce(t *testing.T) {
	parked := time.Now().Add(parkTime)
	for _, tt := range []struct {
		name   string
		others int // children of the task in the first listing
		waits  bool
	}{{"nothing new", 1, true}, {"one more", 2, false}} {
		a := &activeArray{generation: 1, missing: 1, others: 1, parkedUntil: parked}
		b := &Board{arrays: arrayTable{byTask: map[task.Seq]*activeArray{7: a}}}
		b.PartsRead(Unit{Task: 7}, 1, nil, tt.others)
		if a.parkedUntil.IsZero() == tt.waits || a.dirty == tt.waits {
			t.Errorf("%s: parked until %v, dirty %v", tt.name, a.parkedUntil, a.dirty)
		}
	}
}

// settle completes all reads, moves and listings for ten simulated seconds. Workers run nothing.
func (s *arraySim) settle() {
	for range 100 {
		s.deliverListings()
		s.deliverReports()
		s.runRound()
		for _, q := range s.questions {
			s.b.Answered(q, s.answer(q))
		}
		for _, m := range s.moves {
			s.b.MoveEnded(m, s.execute(m))
		}
		s.questions, s.moves = nil, nil
		s.now = s.now.Add(100 * time.Millisecond)
	}
}

// An array whose only worker has died finishes as soon as its elements are cancelled or expire. It
// does not wait for another worker.
func TestArrayEndsEarlyAfterItsWorkerDied(t *testing.T) {
	for _, tt := range []struct {
		name      string
		recovered bool // the dead worker's ranges are requeued before the elements end
		units     []Unit
		letter    array.Letter
		want      task.Status
	}{
		{"cancel", true, []Unit{{1, 0, 4}}, array.Cancelled, task.StatusCancelled},
		{"cancel during recovery", false, []Unit{{1, 0, 4}}, array.Cancelled, task.StatusCancelled},
		{"cancel elements", true, []Unit{{1, 0, 1}, {1, 1, 4}}, array.Cancelled, task.StatusCancelled},
		{"expire", true, []Unit{{1, 0, 4}}, array.Expired, task.StatusFailed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newArraySim(t, 1)
			s.spec.Array = &task.Array{Count: 4}
			if s.settle(); len(s.lists["w1"]) == 0 {
				t.Fatal("the worker has no elements")
			}
			s.workers["w1"] = false
			s.change("")
			if s.deliverListings(); tt.recovered {
				s.settle()
			}
			for _, u := range tt.units {
				s.b.arrays.markDirty(u).addEndRequest(endRequest{unit: u, letter: tt.letter})
				s.settle()
			}
			if s.status != tt.want {
				t.Errorf("status = %q, want %q", s.status, tt.want)
			}
		})
	}
}

// After a takeover, the master reads an array while a range runs. The range's assignment then disappears before
// any report arrives, which must not delay the next read by parkTime.
func TestArrayIsReadAgainWhenInheritedRangeEnds(t *testing.T) {
	s := newArraySim(t, 1)
	s.spec = task.Spec{Shell: "true", Array: &task.Array{Count: 1}}
	s.settle()
	s.b.arrays.markDirty(Unit{Task: 1}).invalidate()
	s.settle()
	clear(s.lists["w1"])
	s.change("w1")
	if s.settle(); len(s.lists["w1"]) != 1 {
		t.Errorf("the unreported element was not assigned again: %v", s.lists)
	}
}

func TestCancelIncompleteArray(t *testing.T) {
	for elements, want := range map[Unit]task.Status{allElements(Unit{Task: 1}): task.StatusCancelled, {1, 0, 1}: ""} {
		s := newArraySim(t, 1)
		s.spec.Array, s.missing = &task.Array{Count: 4}, 1
		s.settle()
		s.b.arrays.cancelElements(endRequest{unit: elements})
		s.settle()
		if s.status != want || len(s.blocks) > 0 {
			t.Errorf("after cancelling %v: status %q with %d saved blocks, want %q with none", elements, s.status, len(s.blocks), want)
		}
	}
}
