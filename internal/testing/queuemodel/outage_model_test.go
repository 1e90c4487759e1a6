package queuemodel

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// TestLongOutageModel runs a real server, master and client against simulated machines, whose processes continue
// during partitions. The checks look at those processes, and not at what the queue believes about them.
func TestLongOutageModel(t *testing.T) {
	for seed := range max(1, *seeds/10) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, seed)
				for step := 0; step < 40 && !t.Failed(); step++ {
					l.step()
				}
				l.checkEverythingEnds()
			})
		})
	}
}

const (
	labTick     = 2 * time.Second
	labLicenses = 2
	scavenger   = "scavenger" // a preemptible queue
)

// A lab is a cluster of simulated machines. Only the test's goroutine uses it.
type lab struct {
	*cluster
	rng      *rand.Rand
	session  *coordinator.Session // writes on behalf of all machines
	machines []*machine
	jobs     []*labJob
	began    time.Time
	history  []string

	answers chan cancellation // from the goroutines that wait for cancellations
	pending int               // cancellations without an answer
}

// A labJob is a task or an array. A task has one element.
type labJob struct {
	id        task.ID
	spec      task.Spec
	takes     time.Duration
	completed []bool // a process of the element has run to its end
	cancelled []bool // a cancellation of the element was acknowledged
}

type cancellation struct {
	job      *labJob
	elements array.Range
	err      error
}

func newLab(t *testing.T, seed int) *lab {
	l := &lab{cluster: startService(t, 24*time.Hour), rng: rand.New(rand.NewPCG(uint64(seed), 3)), began: time.Now(), answers: make(chan cancellation, 100)}
	l.session = must(coordinator.Connect(t.Context(), l.service))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("history:\n" + strings.Join(l.history, "\n"))
		}
		for _, m := range l.machines {
			m.closeSession()
		}
		_ = l.session.Close()
	})
	l.check(l.queue.SetLimit(t.Context(), "license", task.Limit{Most: labLicenses}))
	must(l.queue.UpdateQueue(t.Context(), scavenger, ops.QueueUpdate{Preemptible: new(true)}))
	for i := range 4 {
		m := &machine{lab: l, name: fmt.Sprint("m", i), runs: make(map[string]*run)}
		m.register()
		l.machines = append(l.machines, m)
	}
	return l
}

func (l *lab) notef(format string, args ...any) {
	l.history = append(l.history, fmt.Sprintf("%8v ", time.Since(l.began))+fmt.Sprintf(format, args...))
}

func (l *lab) failf(format string, args ...any) {
	l.t.Helper()
	l.t.Fatalf("after %v: %s", time.Since(l.began), fmt.Sprintf(format, args...))
}

func (l *lab) check(err error) {
	l.t.Helper()
	if err != nil {
		l.failf("%v", err)
	}
}

// step applies a random fault and a random operation, and lets some time pass.
func (l *lab) step() {
	l.submit()
	l.injectFault(l.machines[l.rng.IntN(len(l.machines))])
	var running []*labJob
	for _, p := range l.processes() {
		if !p.machine.isConnected() || l.rng.IntN(4) == 0 {
			running = append(running, p.job)
		}
	}
	if len(running) == 0 {
		running = l.jobs
	}
	switch j := running[l.rng.IntN(len(running))]; l.rng.IntN(8) {
	case 0, 1, 2:
		l.cancel(j)
	case 3:
		l.signal(j, records.Action{Requeue: true})
	case 4:
		l.signal(j, records.Action{Signal: "USR1"})
	}
	for range 1 + l.rng.IntN(12) {
		l.tick()
	}
	l.checkListing()
}

func (l *lab) submit() {
	j := &labJob{spec: task.Spec{Shell: "work"}, takes: time.Duration(10+l.rng.IntN(60)) * time.Second}
	spec, elements := &j.spec, 1
	if l.rng.IntN(5) > 0 {
		spec.LostAfter = task.Duration(time.Duration(1+l.rng.IntN(2)) * time.Minute)
	}
	if l.rng.IntN(2) == 0 {
		spec.Needs = task.Amounts{"license": 1}
	}
	if l.rng.IntN(4) == 0 {
		spec.Timeout = task.Duration(30 * time.Second)
	}
	if l.rng.IntN(4) == 0 {
		spec.Queue = scavenger
	}
	switch l.rng.IntN(3) {
	case 0:
		elements = 3
		spec.Array = &task.Array{Count: elements}
		j.id = must(l.queue.SubmitArray(l.t.Context(), *spec, submit.Elements{})).ID
	case 1:
		spec.Nodes = 2
		fallthrough
	default:
		j.id = must(l.queue.Submit(l.t.Context(), *spec)).ID
	}
	j.completed, j.cancelled = make([]bool, elements), make([]bool, elements)
	l.jobs = append(l.jobs, j)
	l.notef("submit %s for %v: %s", j.id.Short(), j.takes, spec.Encode())
}

func (l *lab) injectFault(m *machine) {
	length := time.Duration(5+l.rng.IntN(150)) * time.Second
	switch fault := l.rng.IntN(12); {
	case m.fault == poweredOff && m.session == nil:
		l.notef("declare %s dead", m.instance)
		if _, err := l.queue.DeclareDead(l.t.Context(), m.instance, ops.Death{}); !errors.Is(err, submit.ErrNoWorker) {
			l.check(err)
		}
		l.checkReleased(m)
	case m.fault != "":
	case fault < 3:
		m.suffer(partitioned, length)
	case fault == 3:
		m.suffer(paused, length)
	case fault == 4:
		m.suffer(poweredOff, labSession+length)
	case fault == 5:
		l.notef("reload %s", m.name)
		m.rejoin()
	case fault == 6:
		l.notef("evict the tasks of %s", m.name)
		m.evict()
	case fault == 7:
		l.notef("fail over")
		l.stopMaster()
		l.startMaster()
	}
}

// cancel cancels a job, or one of its elements, in the background.
func (l *lab) cancel(j *labJob) {
	c := cancellation{job: j, elements: array.Range{Last: len(j.completed) - 1}}
	isWhole := j.spec.Array == nil || l.rng.IntN(2) == 0
	if !isWhole {
		c.elements.First = l.rng.IntN(len(j.completed))
		c.elements.Last = c.elements.First
	}
	l.notef("cancel %s %v", j.id.Short(), c.elements)
	l.pending++
	go func() {
		ctx := l.t.Context()
		if isWhole {
			c.err = ops.ControlOne(ctx, l.queue, ops.Cancel, j.id)
		} else {
			s := ops.Selection{Ref: ops.Ref{ID: j.id}, Ranges: []array.Range{c.elements}}
			c.err = l.queue.CancelElements(ctx, s, func(_ string, err error) error { return err })
		}
		l.answers <- c
	}()
}

// signal sends a request in the background. It may be refused.
func (l *lab) signal(j *labJob, action records.Action) {
	l.notef("signal %s: %+v", j.id.Short(), action)
	go func() { _, _ = l.queue.Signal(l.t.Context(), j.id, ops.SignalRequest{Action: action}) }()
}

// tick lets every machine act once, and checks the processes after each.
func (l *lab) tick() {
	advance(labTick)
	for _, m := range l.machines {
		m.runProcesses()
	}
	for _, m := range l.machines {
		m.runWorker()
		synctest.Wait()
		l.checkProcesses()
	}
}

// processes returns the runs that have a live process.
func (l *lab) processes() (live []*run) {
	for _, m := range l.machines {
		live = append(live, slices.DeleteFunc(m.sortedRuns(), func(r *run) bool { return !r.isAlive })...)
	}
	return live
}

func (l *lab) checkProcesses() {
	for len(l.answers) > 0 {
		c := <-l.answers
		l.pending--
		l.notef("cancel %s %v returned %v", c.job.id.Short(), c.elements, c.err)
		for i := c.elements.First; i <= c.elements.Last && c.err == nil; i++ {
			c.job.cancelled[i] = true
		}
		if !errors.Is(c.err, submit.ErrFinal) && !errors.Is(c.err, submit.ErrNoTask) {
			l.check(c.err)
		}
	}
	type element struct {
		job      *labJob
		position int
	}
	fences, licenses := make(map[element]int64), 0
	for _, p := range l.processes() {
		e := element{p.job, p.position}
		fence, isKnown := fences[e]
		switch {
		case p.job.cancelled[p.position] && p.mustBeStopped():
			l.failf("%v is running, although its cancellation was acknowledged", p)
		case isKnown && fence != p.fence:
			l.failf("%v overlaps another attempt", p)
		case !isKnown:
			fences[e] = p.fence
			licenses += int(p.job.spec.Needs["license"])
		}
	}
	if licenses > labLicenses {
		l.failf("%d licenses are in use: %v", licenses, l.processes())
	}
}

// checkListing checks that a task whose command is alive is listed as active, and as disconnected if it is.
func (l *lab) checkListing() {
	for _, p := range l.processes() {
		if p.isShare {
			continue
		}
		d := must(l.queue.Describe(l.t.Context(), p.job.id, ops.Lookups{}))
		isRunning := d.Phase == submit.StateRunning || d.Phase == submit.StateCancelling
		if d.Group != ops.GroupActive || p.machine.session == nil && !(isRunning && d.Disconnected) {
			l.failf("%v is listed as %s (disconnected: %t)", p, d.Phase, d.Disconnected)
		}
	}
}

// checkReleased checks that a machine that was declared dead keeps only the tasks that wait for other machines.
func (l *lab) checkReleased(m *machine) {
	l.tick()
	names, _, _ := l.session.Children(l.t.Context(), task.AssignmentsPath(m.instance))
	for _, name := range names {
		if j := l.jobOf(name); m.fault == poweredOff && (j.spec.Nodes == 0 || strings.HasSuffix(name, ".node")) {
			l.failf("%s still has %s", m.instance, name)
		}
	}
}

func (l *lab) jobOf(name string) *labJob {
	return l.jobs[slices.IndexFunc(l.jobs, func(j *labJob) bool { return strings.HasPrefix(name, string(j.id)) })]
}

// checkEverythingEnds lets the faults pass, and checks that every job and every cancellation ends truthfully.
func (l *lab) checkEverythingEnds() {
	ctx, cancel := context.WithCancel(l.t.Context())
	defer cancel()
	deadline := time.Now().Add(2 * time.Hour)
	for _, j := range l.jobs {
		r, err := l.queue.Result(ctx, ops.Ref{ID: j.id})
		for errors.Is(err, submit.ErrNotEnded) && time.Now().Before(deadline) {
			for range 5 {
				l.tick()
			}
			r, err = l.queue.Result(ctx, ops.Ref{ID: j.id})
		}
		if err != nil {
			l.failf("%s: %v: %+v; the workers are %+v", j.id, err, must(l.queue.Explain(ctx, j.id)), must(l.queue.Workers(ctx)))
		}
		if r.Status == task.StatusDone && slices.Contains(j.completed, false) {
			l.failf("%s is done, but its completed elements are %v", j.id, j.completed)
		}
	}
	for range 5 {
		l.tick()
	}
	if l.pending > 0 || len(l.processes()) > 0 {
		l.failf("%d cancellations have no answer, and these processes are left: %v", l.pending, l.processes())
	}
}

func TestUnstartedTasksDoNotWaitForTheirTolerance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 0)
		for _, m := range l.machines {
			m.suffer(partitioned, time.Hour)
		}
		spec := task.Spec{Shell: "work", LostAfter: task.Duration(time.Hour)}
		kept, cancelled := must(l.queue.Submit(t.Context(), spec)), must(l.queue.Submit(t.Context(), spec))
		l.tick()
		targets := ops.Targets{IDs: []task.ID{cancelled.ID}, ConfirmWithin: task.Duration(time.Second)}
		l.check(l.queue.Control(t.Context(), ops.Cancel, targets, func(_ task.ID, err error) {
			if !errors.Is(err, ops.ErrUnconfirmed) {
				t.Errorf("cancel on a silent worker: %v, want ErrUnconfirmed", err)
			}
		}))
		for range labSession / labTick {
			l.tick()
		}
		if d := must(l.queue.Describe(t.Context(), kept.ID, ops.Lookups{})); d.State != submit.StateWaiting || d.Attempts != 0 {
			t.Errorf("the task is %s after %d attempts, want waiting after 0", d.State, d.Attempts)
		}
		if d := must(l.queue.Describe(t.Context(), cancelled.ID, ops.Lookups{})); d.State != string(task.StatusCancelled) {
			t.Errorf("the cancelled task is %s", d.State)
		}
	})
}
