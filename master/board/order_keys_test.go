package board

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// An orderSim runs a leader and a standby against a model of the stored tasks, and checks each assignment.
type orderSim struct {
	t       *testing.T
	rng     *rand.Rand
	now     time.Time
	zxid    int64
	masters [2]*orderMaster // the first leads
	tasks   []*orderJob
	byKey   map[orderKey][]*orderJob // nil disables the checks, which are quadratic
	running map[Unit]bool
	worker  string
	dead    bool // the worker's session has expired
	faulty  bool // reads are slow and can fail

	reads, assigned int
}

type orderMaster struct {
	*Board
	questions []Question
}

type orderJob struct {
	unit            Unit
	position        task.Seq
	spec            task.Spec
	status          task.Status
	attempts        int
	notBefore       time.Time
	released, gone  bool
	isRetried, seen bool // seen is set once the leader must take a retry into account
}

func (j *orderJob) blocks() bool {
	return j.status.IsFailure() && j.spec.OrderKey != "" && !j.spec.OrderContinue && !j.released && !j.gone
}

func newOrderSim(t *testing.T, seed uint64) *orderSim {
	s := &orderSim{t: t, rng: rand.New(rand.NewPCG(seed, 3)), now: time.Unix(1_800_000_000, 0), zxid: 1, worker: "w", running: map[Unit]bool{}}
	s.masters = [2]*orderMaster{s.newMaster(), s.newMaster()}
	s.failOver()
	return s
}

func (s *orderSim) newMaster() *orderMaster {
	return &orderMaster{Board: New(Limits{Retention: time.Second, Retain: 1, MaxLost: 100, Knows: task.Words()}, s.now)}
}

func (s *orderSim) failOver() {
	s.masters[0].StandBy()
	s.masters[0], s.masters[1] = s.masters[1], s.masters[0]
	m := s.masters[0]
	m.Tick(s.now)
	s.listWorkers(m)
	m.Lead(s.now, task.Words())
	m.TaskCounterRead(task.Seq(len(s.tasks)), s.zxid)
	for _, j := range s.tasks {
		j.seen = true
	}
}

func (s *orderSim) listWorkers(m *orderMaster) {
	s.zxid++
	var names []string
	for _, u := range s.runningUnits() {
		names = append(names, u.Name())
	}
	m.AssignListed([]string{s.worker}, s.zxid)
	m.AssignmentsListed(s.worker, names, s.zxid)
	if s.dead {
		m.WorkersListed(nil, s.zxid)
		return
	}
	m.WorkersListed([]string{s.worker}, s.zxid)
	m.WorkerRegistered(s.worker, task.Registration{Slots: 64, Knows: task.Words(), Marks: true, Cancels: true}.Encode())
}

func (s *orderSim) runningUnits() []Unit {
	return slices.SortedFunc(maps.Keys(s.running), Unit.compare)
}

func (s *orderSim) listTasks(m *orderMaster) {
	var names []string
	for _, j := range s.tasks {
		if !j.gone {
			names = append(names, j.unit.Name())
		}
	}
	m.TasksListed(names, s.zxid)
}

func (s *orderSim) submit(spec task.Spec) *orderJob {
	n := task.Seq(len(s.tasks))
	j := &orderJob{unit: Unit{Task: n}, position: n, spec: spec.WithRequires(), notBefore: s.now.Add(time.Duration(spec.Delay))}
	if s.tasks = append(s.tasks, j); s.byKey != nil && spec.OrderKey != "" {
		key := orderKey{spec.Owner, spec.OrderKey}
		s.byKey[key] = append(s.byKey[key], j)
	}
	return j
}

func (s *orderSim) retry(j *orderJob) {
	j.isRetried = true
	s.submit(j.spec.Again(j.unit.ID())).position = j.position
}

// finish ends an attempt. Without a status, the task backs off.
func (s *orderSim) finish(u Unit, status task.Status) {
	j := s.tasks[u.Task]
	j.attempts, j.status, j.notBefore = j.attempts+1, status, s.now.Add(5*time.Second)
	delete(s.running, u)
}

func (s *orderSim) answer(q Question) Answer {
	s.reads++
	switch j := s.tasks[q.Unit.Task]; {
	case s.faulty && s.rng.IntN(200) == 0:
		return Answer{Err: errors.New("connection lost")}
	case j.gone:
		return Answer{Deleted: true}
	case q.Read == OrderBlock && j.released:
		return Answer{}
	case q.Read != OrderBlock && j.status != "":
		return Answer{Ended: true, Status: j.status, Since: s.now}
	default:
		isAssigned := q.Worker == s.worker && s.running[q.Unit]
		return Answer{Spec: j.spec, Submitted: s.now, Attempts: j.attempts, NotBefore: j.notBefore, Assigned: isAssigned}
	}
}

func (s *orderSim) round(m *orderMaster) {
	m.Tick(s.now)
	s.listWorkers(m)
	if m.leading {
		for _, move := range append(m.Moves(1000), m.Outgoing()...) {
			s.execute(move)
			move.Zxid = s.zxid
			m.MoveEnded(move, Done)
		}
	}
	m.questions = slices.DeleteFunc(append(m.questions, m.Questions()...), func(q Question) bool {
		isDue := !s.faulty || s.rng.IntN(2) == 0
		if isDue {
			m.Answered(q, s.answer(q))
		}
		return isDue
	})
	if m.TakeNews(); s.dead && len(s.running) == 0 {
		s.worker, s.dead = fmt.Sprint("w", s.zxid), false
	}
}

func (s *orderSim) execute(m Move) {
	if !m.Kind.HasUnit() {
		return
	}
	switch j := s.tasks[m.Unit.Task]; m.Kind {
	case Assign:
		s.checkStart(j)
		s.running[m.Unit] = true
		s.assigned++
	case Requeue:
		if delete(s.running, m.Unit); m.Outcome != "" {
			j.attempts++
		}
	case ReleaseOrder:
		if j.released = true; !slices.ContainsFunc(s.tasks[m.Unit.Task+1:], func(o *orderJob) bool { return o.position == j.position }) {
			s.t.Fatalf("%d was released without a retry", m.Unit.Task)
		}
	case Retire:
		if j.blocks() {
			s.t.Fatalf("retention deleted the blocker %d", m.Unit.Task)
		}
		j.gone = true
	}
}

func (s *orderSim) checkStart(j *orderJob) {
	if j.spec.OrderKey != "" && (j.status != "" || s.now.Before(j.notBefore)) {
		s.t.Fatalf("%+v started at %v", *j, s.now)
	}
	for _, o := range s.byKey[orderKey{j.spec.Owner, j.spec.OrderKey}] {
		isEarlier := cmp.Or(o.position.Compare(j.position), o.unit.compare(j.unit)) < 0
		isKnown := o.seen || o.unit.Task < j.unit.Task || s.tasks[o.position].released && !s.tasks[o.position].gone && o.spec.RetryOf == o.position.TaskID()
		switch {
		case o == j:
		case o.status == "" && (s.running[o.unit] || o.attempts > 0):
			s.t.Fatalf("%d started while %d had the key", j.unit.Task, o.unit.Task)
		case isEarlier && j.attempts == 0 && (o.blocks() || o.status == "" && isKnown):
			s.t.Fatalf("%d overtook %d", j.unit.Task, o.unit.Task)
		}
	}
}

func (s *orderSim) randomEvent() {
	pick := s.rng.IntN
	switch n := pick(100); {
	case n < 15 || len(s.tasks) == 0:
		s.submit(task.Spec{
			Shell: "true", OrderKey: []string{"", "a", "a", "b"}[pick(4)], Owner: []string{"ann", "bob"}[pick(2)],
			Queue: []string{"", "night"}[pick(2)], Priority: pick(3), OrderContinue: pick(5) == 0,
			Delay: task.Duration(pick(2)) * task.Duration(3*time.Second),
		})
	case n < 55 && len(s.running) > 0 && !s.dead:
		statuses := []task.Status{task.StatusDone, task.StatusDone, task.StatusFailed, task.StatusCancelled, ""}
		s.finish(s.runningUnits()[pick(len(s.running))], statuses[pick(len(statuses))])
	case n < 94:
		if j := s.tasks[pick(len(s.tasks))]; j.blocks() && pick(5) == 0 {
			j.gone = true
		} else if j.status != "" && !j.isRetried && (j.blocks() || pick(4) == 0) {
			s.retry(j)
		}
	case n < 95:
		s.dead = true
	case n < 97:
		s.masters[1] = s.newMaster()
		s.failOver()
	default:
		s.failOver()
	}
}

// settle lets every attempt succeed for some rounds.
func (s *orderSim) settle(rounds int, step time.Duration) {
	s.listTasks(s.masters[0])
	for range rounds {
		s.now = s.now.Add(step)
		s.round(s.masters[0])
		for u := range s.running {
			s.finish(u, task.StatusDone)
		}
	}
}

func TestOrderKeysHoldUnderRandomFaults(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newOrderSim(t, seed)
			s.byKey, s.faulty = map[orderKey][]*orderJob{}, true
			for range 300 {
				s.now = s.now.Add(time.Second)
				s.randomEvent()
				for i, m := range s.masters {
					if s.rng.IntN(3+3*i) == 0 {
						s.listTasks(m)
					}
					if i == 0 || s.rng.IntN(3) == 0 {
						s.round(m)
					}
				}
			}
			s.faulty = false
			for _, j := range s.tasks {
				if j.blocks() && !j.isRetried {
					s.retry(j)
				}
			}
			s.settle(200, time.Second)
			for _, j := range s.tasks {
				if !j.gone {
					t.Fatalf("the task did not finish or move to the history: %+v", *j)
				}
			}
			if o := &s.masters[0].order; len(o.tasks)+len(o.groups)+len(o.failures.pinned)+len(o.barrier.queue) > 0 {
				t.Errorf("state is left: %+v", *o)
			}
		})
	}
}

func TestBlockedOrderKeyDelaysNothingElse(t *testing.T) {
	s := newOrderSim(t, 1)
	spec := task.Spec{Shell: "true", OrderKey: "k", Owner: "ann"}
	s.submit(spec).status = task.StatusFailed
	for range 1000 {
		s.submit(spec)
	}
	s.submit(task.Spec{Shell: "true", OrderKey: "k", Owner: "bob"})
	s.submit(task.Spec{Shell: "true", OrderKey: "other", Owner: "ann"})
	s.settle(20, time.Second)
	b := s.masters[0]
	if wanted := b.SlotsWanted(); s.assigned != 2 || len(wanted) > 0 {
		t.Errorf("%d tasks ran, and %v slots are wanted; want 2 and none", s.assigned, wanted)
	}
	if got := fmt.Sprint(b.BlockedOrderKeys(), b.Report(Unit{Task: 500}).Order); got != "{1 [{0 1000 false}] []} &{task-0000000000 failed false }" {
		t.Errorf("reports: %s", got)
	}
}

func TestOrderedTaskOfDeadWorkerWaitsForItsSession(t *testing.T) {
	s := newOrderSim(t, 1)
	m, j := s.masters[0], s.submit(task.Spec{Shell: "true", OrderKey: "k"})
	s.listTasks(m)
	for _, event := range []func(){func() {}, func() { m.WorkerDied(s.worker) }, func() { s.dead = true }} {
		if event(); j.attempts > 0 || s.assigned > len(s.running) {
			t.Fatal("the task was recovered before the session expired")
		}
		for range 5 {
			s.round(m)
		}
	}
	if s.assigned != 2 {
		t.Errorf("%d assignments, want 2", s.assigned)
	}
}

func TestLongOrderKeysScaleLinearly(t *testing.T) {
	if testing.Short() {
		t.Skip("runs 200,000 tasks; not tested: the cost of many order keys, and of many tasks per key")
	}
	const n = 100_000
	for keys, rounds := range map[int]int{1: 2*n + 1000, n: n / 20} {
		s, began := newOrderSim(t, 1), time.Now()
		for i := range n {
			s.submit(task.Spec{Shell: "true", OrderKey: fmt.Sprint(i % keys)})
		}
		if s.settle(rounds, time.Microsecond); s.assigned != n || s.reads > 3*n {
			t.Errorf("%d keys: %d assignments and %d reads for %d tasks", keys, s.assigned, s.reads, n)
		}
		t.Logf("%d keys: %s", keys, time.Since(began))
	}
}
