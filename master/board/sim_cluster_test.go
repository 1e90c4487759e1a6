package board

import (
	"container/heap"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/master/internal/arrays"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A clusterSim runs a board in virtual time, with mixed workers and tasks. Unlike [sim], it does only a constant
// amount of work per event, so it scales to large clusters. Reads and writes complete within their round.
type clusterSim struct {
	b    *Board
	rng  *rand.Rand
	now  time.Time
	zxid int64

	workers map[string]*simWorker
	names   []string     // of all workers that have ever joined
	relist  []*simWorker // workers whose assignments have changed
	kinds   []task.Spec
	tasks   []simJob // by task number
	arrays  map[task.Seq]*simArray
	running simRuns

	meanRunTime  time.Duration
	capabilities []string          // of the workers, besides arrays
	rejects      func(Move) Result // if set, it decides the result of each assignment
	checked      bool              // every round is checked against a recomputation

	rounds, assigned, unfinished int
	err                          error // the first violation
}

type simWorker struct {
	name            string
	reg             task.Registration
	units           map[Unit]*simRun
	dead, isChanged bool
	fails           bool // every attempt fails
	lostAt          time.Time
	version         int32 // of its assignments
}

type simJob struct {
	submitted                 uint32 // in Unix seconds
	kind                      uint16
	attempts, deaths, failure uint8
	done                      bool
}

type simArray struct {
	spec  task.Spec
	saved arrays.Found
	parts int
}

// A simRun is an assigned unit.
type simRun struct {
	unit    Unit
	ends    time.Time
	workers []*simWorker // the first has the assignment, and the others have shares
	owed    array.Owed
	lost    int

	lostAfter task.Duration
}

type simRuns []*simRun

func (h simRuns) Len() int           { return len(h) }
func (h simRuns) Less(i, j int) bool { return h[i].ends.Before(h[j].ends) }
func (h simRuns) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *simRuns) Push(r any)        { *h = append(*h, r.(*simRun)) }
func (h *simRuns) Pop() any {
	r := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return r
}

const gib = 1 << 30

// simMachines lists the types of workers, which join in turn.
var simMachines = []task.Registration{
	{Slots: 8, Offers: task.Amounts{task.Memory: 64 * gib, task.GPUs: 4, "scratch": 4}, Labels: map[string]string{"disk": "ssd"}},
	{Slots: 8, Offers: task.Amounts{task.Memory: 16 * gib}},
	{Slots: 4, Offers: task.Amounts{task.Memory: 8 * gib}, Queues: []string{task.DefaultQueue, "web"}},
	{Slots: 16, Offers: task.Amounts{task.Memory: 32 * gib, "scratch": 2}, Labels: map[string]string{"disk": "ssd"}},
	{Slots: 8, Offers: task.Amounts{task.Memory: 128 * gib}},
	{Slots: 4, Offers: task.Amounts{task.Memory: 8 * gib}, Owners: []string{"user0", "user1"}},
	{Slots: 8, Offers: task.Amounts{task.Memory: 16 * gib}, Labels: map[string]string{"disk": "hdd"}},
}

// simShapes lists the requirements of tasks. The first machine can run all of them.
var simShapes = []task.Spec{
	{},
	{Queue: "web", Priority: 1},
	{Needs: task.Amounts{task.Memory: 2 * gib}},
	{Needs: task.Amounts{task.CPUs: 4, task.Memory: 12 * gib}, Queue: "batch"},
	{Needs: task.Amounts{task.GPUs: 1, task.Memory: 8 * gib}, Queue: "batch"},
	{Needs: task.Amounts{task.MilliGPUs: 250}},
	{Needs: task.Amounts{"scratch": 1}, On: map[string]string{"disk": "ssd"}},
	{Needs: task.Amounts{"license": 1}},
	{On: map[string]string{"zone": "0"}, Timeout: task.Duration(10 * time.Minute)},
	{Constraint: "disk=ssd|zone=1", Queue: "batch"},
}

// newClusterSim returns a leading board without workers. Each owner has one kind of task per shape. The limits
// are sized for the given number of workers.
func newClusterSim(seed uint64, workers, ownerCount int, shapes []task.Spec) *clusterSim {
	s := &clusterSim{
		rng: rand.New(rand.NewPCG(seed, 2)), now: time.Unix(1_800_000_000, 0), zxid: 1, meanRunTime: time.Minute,
		workers: make(map[string]*simWorker), arrays: make(map[task.Seq]*simArray),
	}
	for owner := range ownerCount {
		for _, spec := range shapes {
			spec.Owner = fmt.Sprint("user", owner)
			s.kinds = append(s.kinds, spec)
		}
	}
	s.b = New(Limits{Retention: time.Hour, Retain: 10_000, MaxLost: 100}, s.now)
	s.b.TasksListed(nil, 1)
	s.b.LimitSet("license", task.Limit{Most: int64(max(1, workers/4))}, 1)
	s.b.QueueSet("batch", task.Queue{Weight: 2}, 1)
	s.b.QueueSet("web", task.Queue{Most: 2 * workers}, 1)
	s.b.OwnerSet("user2", limits.Owner{MaxRunning: new(max(1, workers/8))}, 1)
	s.b.Lead(s.now, nil)
	return s
}

// join adds n workers. Each has a unique label, and a slightly different amount of memory.
func (s *clusterSim) join(n int) {
	for range n {
		i := len(s.names)
		w := &simWorker{name: fmt.Sprintf("w%06d", i), reg: simMachines[i%len(simMachines)], units: make(map[Unit]*simRun)}
		labels := map[string]string{"host": w.name, "rack": fmt.Sprint(i / 40), "zone": fmt.Sprint(i % 3)}
		maps.Copy(labels, w.reg.Labels)
		w.reg.Name, w.reg.Labels, w.reg.Offers = w.name, labels, maps.Clone(w.reg.Offers)
		w.reg.Offers[task.Memory] += s.rng.Int64N(1 << 20)
		w.reg.Knows, w.reg.Marks, w.reg.Cancels = []string{task.WordArray}, true, true
		w.reg.Knows = append(w.reg.Knows, s.capabilities...)
		s.workers[w.name], s.names = w, append(s.names, w.name)
	}
	s.listWorkers()
	for _, name := range s.names[len(s.names)-n:] {
		s.b.AssignmentsListed(name, nil, s.zxid)
		s.b.WorkerRegistered(name, s.workers[name].reg.Encode())
	}
}

func (s *clusterSim) listWorkers() {
	var withList, alive []string
	for _, name := range s.names {
		if w := s.workers[name]; w != nil {
			if withList = append(withList, name); !w.dead {
				alive = append(alive, name)
			}
		}
	}
	s.zxid++
	s.b.AssignListed(withList, s.zxid)
	s.b.WorkersListed(alive, s.zxid)
}

// kill ends the sessions of workers.
func (s *clusterSim) kill(names ...string) {
	for _, name := range names {
		s.workers[name].dead, s.workers[name].lostAt = true, s.now
	}
	s.listWorkers()
}

// failOver starts a new term.
func (s *clusterSim) failOver() {
	s.listAssignments()
	s.b.StandBy()
	s.b.Tick(s.now)
	s.b.Lead(s.now, nil)
}

// submit adds n tasks of random kinds. If elements is positive, each task is an array of that size.
func (s *clusterSim) submit(n, elements int) {
	names := make([]string, n)
	for i := range names {
		seq, kind := task.Seq(len(s.tasks)), s.rng.IntN(len(s.kinds))
		s.tasks, names[i] = append(s.tasks, simJob{kind: uint16(kind), submitted: uint32(s.now.Unix())}), string(seq.TaskID())
		if elements > 0 {
			a := &simArray{spec: s.kinds[kind], saved: arrays.Found{Blocks: make(map[int][]byte), ResultsLast: -1}}
			a.spec.Array, a.spec.Nodes, s.arrays[seq] = &task.Array{Count: elements}, 0, a
		}
	}
	s.unfinished += n
	s.b.TasksAdded(names)
}

func (s *clusterSim) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// round calls the board as the master's loop does, and reports whether the board has requested anything.
func (s *clusterSim) round() (busy bool) {
	s.rounds++
	s.b.Tick(s.now)
	for len(s.running) > 0 && !s.running[0].ends.After(s.now) {
		s.finishNext()
	}
	s.listAssignments()
	if s.checked {
		s.fail(checkIndexes(s.b))
	}
	const budget = 8 * batchCost
	moves, questions := s.b.Moves(budget), s.b.Questions()
	if s.checked {
		s.fail(checkNothingLeft(s.b, moves, budget))
		if len(moves)+len(questions) == 0 && !s.b.clock.alarm.Equal(s.now) {
			s.fail(checkCauses(s.b))
		}
	}
	if *simTrace {
		for _, m := range moves {
			fmt.Println(s.rounds, m.Kind, m.Unit.Name(), m.From, m.To, m.Workers)
		}
	}
	for _, q := range questions {
		s.b.Answered(q, s.answer(q))
	}
	for _, m := range append(moves, s.b.Outgoing()...) {
		s.zxid++
		m.Zxid = s.zxid
		if m.Disconnected && s.deferShare(&m) {
			s.b.MoveEnded(m, Kept)
			continue
		}
		s.checkTolerance(m)
		s.b.MoveEnded(m, s.execute(m))
	}
	s.b.DueBacklog()
	s.b.SickWorkers()
	s.b.TakeNews()
	return len(moves)+len(questions) > 0
}

// step runs a round, and advances the time to the next event, but at least by a millisecond and at most to the given time.
func (s *clusterSim) step(until time.Time) {
	if !s.round() {
		if alarm := s.b.Alarm(); !alarm.IsZero() && alarm.Before(until) {
			until = alarm
		}
		if len(s.running) > 0 && s.running[0].ends.Before(until) {
			until = s.running[0].ends
		}
		s.now = s.now.Add(max(0, until.Sub(s.now)-time.Millisecond))
	}
	s.now = s.now.Add(time.Millisecond)
}

func (s *clusterSim) runFor(d time.Duration) {
	for until := s.now.Add(d); s.now.Before(until) && s.err == nil; {
		s.step(until)
	}
}

func (s *clusterSim) changed(w *simWorker) {
	if !w.isChanged {
		w.isChanged, s.relist = true, append(s.relist, w)
	}
}

func (s *clusterSim) listAssignments() {
	for _, w := range s.relist {
		if w.isChanged = false; s.workers[w.name] == nil {
			continue
		}
		names := make([]string, 0, len(w.units))
		for u, r := range w.units {
			if r.workers[0] == w {
				names = append(names, u.Name())
			} else {
				names = append(names, u.Name()+records.GangSuffix)
			}
		}
		s.b.AssignmentsListed(w.name, names, s.zxid)
	}
	s.relist = s.relist[:0]
}

// finishNext ends the earliest run, as its worker would.
func (s *clusterSim) finishNext() {
	r := heap.Pop(&s.running).(*simRun)
	w, job := r.workers[0], &s.tasks[r.unit.Task]
	if w.dead || w.units[r.unit] != r {
		return
	}
	switch a := s.arrays[r.unit.Task]; {
	case a != nil:
		n := r.unit.Elements().Len()
		a.parts++
		part := arrays.Part{Name: fmt.Sprintf("part-%010d", a.parts), Created: s.now, Part: array.Part{
			Worker: w.name, Took: task.Duration(time.Duration(n) * s.meanRunTime),
			Spans: []array.Span{{First: int(r.unit.From), Letters: array.Letters(nil).Add(array.Done, n)}},
		}}
		a.saved.Parts = append(a.saved.Parts, part)
		if active := s.b.arrays.byTask[r.unit.Task]; active != nil {
			s.b.PartsRead(r.unit.whole(), active.generation, []arrays.Part{part}, 0)
		}
	case w.fails:
		job.attempts++
		job.failure = job.attempts
	default:
		job.done = true
		s.unfinished--
	}
	s.unassign(r)
}

func (s *clusterSim) unassign(r *simRun) {
	s.zxid++
	for _, w := range r.workers {
		delete(w.units, r.unit)
		s.changed(w)
	}
}

func (s *clusterSim) answer(q Question) Answer {
	job := &s.tasks[q.Unit.Task]
	if job.done {
		return Answer{Ended: true, Status: task.StatusDone, Since: s.now}
	}
	a := Answer{
		Spec: s.kinds[job.kind], Submitted: time.Unix(int64(job.submitted), 0),
		Attempts: int(job.attempts), Deaths: int(job.deaths), Failed: job.attempts > 0 && job.failure == job.attempts,
	}
	if w := s.workers[q.Worker]; w != nil && w.units[q.Unit] != nil && w.units[q.Unit].workers[0] == w {
		r := w.units[q.Unit]
		a.Assigned, a.Owed, a.Assignment = true, r.owed, task.Assignment{Lost: r.lost, LostAfter: r.lostAfter}
		a.Version = w.version
	}
	if known := s.arrays[q.Unit.Task]; known != nil {
		a.Spec, a.Begun = known.spec, known.parts > 0
		if q.Read == Elements {
			a.Elements = known.saved
			a.Elements.Parts = slices.Clone(known.saved.Parts)
			for _, o := range q.Owing {
				if s.workers[o.Worker].units[o.Unit] != nil {
					a.Elements.Owed = append(a.Elements.Owed, o.Unit.Elements())
				}
			}
		}
	}
	return a
}

func (s *clusterSim) execute(m Move) Result {
	if s.rejects != nil && m.To != "" {
		if result := s.rejects(m); result != Done {
			return result
		}
	}
	from := s.workers[m.From]
	switch m.Kind {
	case Assign:
		s.start(m)
	case Reassign, Requeue:
		if s.unassign(from.units[m.Unit]); m.Outcome != "" {
			s.tasks[m.Unit.Task].attempts++
			s.tasks[m.Unit.Task].deaths = uint8(m.Deaths)
		}
		if m.Kind == Reassign {
			s.start(m)
		}
	case Unassign:
		if r := from.units[m.Unit]; r != nil {
			s.unassign(r)
		}
	case RemoveList:
		delete(s.workers, m.From)
	case SaveElements:
		saved := &s.arrays[m.Unit.Task].saved
		saved.Parts, saved.Counts = saved.Parts[len(m.Saving.Parts):], m.Saving.Counts.Data
		for _, block := range m.Saving.Blocks {
			saved.Blocks[block.K] = block.Data
		}
	case EndArray:
		s.tasks[m.Unit.Task].done = true
		s.unfinished--
	case Deregister, Retire, TrimHistory:
	default:
		s.fail(fmt.Errorf("unexpected move %+v", m))
	}
	return Done
}

// start executes an assignment.
func (s *clusterSim) start(m Move) {
	took := time.Duration((0.5 + s.rng.Float64()) * float64(s.meanRunTime) * float64(m.Unit.starts()))
	r := &simRun{unit: m.Unit, ends: s.now.Add(took), owed: array.Owed{Letters: m.Letters}, lost: m.Lost, lostAfter: m.LostAfter}
	for _, name := range append([]string{m.To}, m.Workers...) {
		w := s.workers[name]
		if spec := &s.kinds[s.tasks[m.Unit.Task].kind]; s.checked && !s.b.units.classOf(m.Unit).isEligible(&w.reg) || w.dead || !w.reg.Serves(spec.QueueName()) {
			s.fail(fmt.Errorf("%+v: %s cannot run %+v", m, name, *spec))
		}
		r.workers, w.units[m.Unit] = append(r.workers, w), r
		s.changed(w)
	}
	s.assigned++
	heap.Push(&s.running, r)
}

// utilization returns the share of the live workers' slots that are occupied.
func (s *clusterSim) utilization() float64 {
	used, slots := 0, 0
	for _, w := range s.workers {
		if !w.dead {
			n := 0
			for u := range w.units {
				n += s.kinds[s.tasks[u.Task].kind].Demand().Slots()
			}
			used, slots = used+min(n, w.reg.Slots), slots+w.reg.Slots
		}
	}
	return float64(used) / float64(slots)
}
