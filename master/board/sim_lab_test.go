package board

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A lab simulates workers that run jobs of known length, in virtual time. It uses only the board's exported
// methods, so this file can also measure an earlier release.
type lab struct {
	t     *testing.T
	b     *Board
	now   time.Time
	zxid  int64
	nodes map[string]task.Registration

	jobs    []*labJob // by task number
	running []*labJob

	onStart, onEnd func(*labJob) // may be nil
	onRound        func()        // may be nil
}

type labJob struct {
	Unit
	spec               task.Spec
	runTime            time.Duration
	submitted, started time.Time
	nodes              []string // nil unless the job is running
	attempts           int
	isDone             bool
}

func (j *labJob) ends() time.Time { return j.started.Add(j.runTime) }

func gpuNode(slots int, gpus int64, queues ...string) task.Registration {
	return task.Registration{Slots: slots, Offers: task.Amounts{task.GPUs: gpus}, Queues: queues, Knows: task.Words(), Marks: true, Cancels: true}
}

func gpuJob(owner string, gpus int64, limit time.Duration) task.Spec {
	return task.Spec{Owner: owner, Needs: task.Amounts{task.GPUs: gpus}, Timeout: task.Duration(limit)}
}

func newLab(t *testing.T, nodes ...task.Registration) *lab {
	l := &lab{t: t, now: time.Unix(1_800_000_000, 0), zxid: 1, nodes: make(map[string]task.Registration)}
	for i, n := range nodes {
		l.nodes[fmt.Sprint("n", i)] = n
	}
	l.newMaster()
	return l
}

// newMaster replaces the board with one that has only the listings.
func (l *lab) newMaster() {
	l.b = New(Limits{Retention: time.Hour, Retain: 1000, MaxLost: 5, Knows: task.Words()}, l.now)
	var ids []string
	for _, j := range l.jobs {
		ids = append(ids, j.Name())
	}
	l.b.TasksListed(ids, l.zxid)
	names := slices.Sorted(maps.Keys(l.nodes))
	l.b.AssignListed(names, l.zxid)
	l.b.WorkersListed(names, l.zxid)
	for _, name := range names {
		l.b.WorkerRegistered(name, l.nodes[name].Encode())
	}
	l.list(names)
	l.b.Lead(l.now, nil)
}

func (l *lab) submit(spec task.Spec, runTime time.Duration) *labJob {
	j := &labJob{Unit: Unit{Task: task.Seq(len(l.jobs))}, spec: spec.WithRequires(), runTime: runTime, submitted: l.now}
	l.jobs = append(l.jobs, j)
	l.b.TasksAdded([]string{j.Name()})
	return j
}

// list reports the assignments of the nodes, and checks that no node is oversubscribed.
func (l *lab) list(nodes []string) {
	l.zxid++
	for _, node := range nodes {
		var names []string
		milliGPUs := int64(0)
		for _, j := range l.running {
			if i := slices.Index(j.nodes, node); i >= 0 {
				names = append(names, j.Name()+[]string{"", records.GangSuffix}[min(i, 1)])
				milliGPUs += 1000*j.spec.Needs[task.GPUs] + j.spec.Needs[task.MilliGPUs]
			}
		}
		if milliGPUs > 1000*l.nodes[node].Offers[task.GPUs] {
			l.t.Fatalf("%s is oversubscribed by %v", node, names)
		}
		l.b.AssignmentsListed(node, names, l.zxid)
	}
}

// stop ends a job's attempt.
func (l *lab) stop(j *labJob, isDone bool) {
	nodes := j.nodes
	j.nodes, j.isDone, j.attempts = nil, isDone, j.attempts+1
	l.running = slices.DeleteFunc(l.running, func(k *labJob) bool { return k == j })
	if l.list(nodes); isDone && l.onEnd != nil {
		l.onEnd(j)
	}
}

// round runs one scheduling round, and reports whether anything has happened.
func (l *lab) round() bool {
	l.b.Tick(l.now)
	moves := l.b.Moves(1000)
	for _, m := range moves {
		if m.Kind != Assign {
			l.t.Fatalf("unexpected move %+v", m)
		}
		j := l.jobs[m.Unit.Task]
		j.started, j.nodes, m.Zxid = l.now, append([]string{m.To}, m.Workers...), l.zxid+1
		l.running = append(l.running, j)
		l.b.MoveEnded(m, Done)
		if l.list(j.nodes); l.onStart != nil {
			l.onStart(j)
		}
	}
	if l.onRound != nil {
		l.onRound()
	}
	questions := l.b.Questions()
	for _, q := range questions {
		j := l.jobs[q.Unit.Task]
		l.b.Answered(q, Answer{
			Ended: j.isDone, Status: task.StatusDone, Since: l.now, Spec: j.spec, Submitted: j.submitted, Attempts: j.attempts,
			Assigned: slices.Index(j.nodes, q.Worker) == 0, AssignedAt: j.started,
		})
	}
	return len(moves)+len(questions) > 0
}

// run advances the time from event to event.
func (l *lab) run(d time.Duration) {
	for end := l.now.Add(d); ; {
		for l.round() {
		}
		if !l.now.Before(end) {
			return
		}
		next := end
		if alarm := l.b.Alarm(); !alarm.IsZero() && alarm.Before(next) {
			next = alarm
		}
		for _, j := range l.running {
			if j.ends().Before(next) {
				next = j.ends()
			}
		}
		l.now = l.now.Add(max(next.Sub(l.now), time.Millisecond))
		l.b.Tick(l.now)
		for _, j := range slices.Clone(l.running) {
			if !j.ends().After(l.now) {
				l.stop(j, true)
			}
		}
	}
}

// monthResult holds the measurements of [lab.replayMonth].
type monthResult struct {
	jobs        int
	use         float64 // the fraction of all GPU hours that jobs have used
	spread      float64 // by which fraction the most GPU hours of a user exceed the fewest
	longestWait time.Duration
}

func (r monthResult) String() string {
	return fmt.Sprintf("%d jobs, GPU use %.1f %%, users differ by %.1f %%, longest wait %.0f h", r.jobs, 100*r.use, 100*r.spread, r.longestWait.Hours())
}

func newGPULab(t *testing.T) *lab {
	return newLab(t, slices.Repeat([]task.Registration{gpuNode(64, 8)}, 8)...)
}

// replayMonth runs 30 days of ten users, each of whom always has ten waiting jobs. A job needs 1 to 16 GPUs, runs for
// 10 minutes to 12 hours, and overestimates that time by a factor of 1.2 to 4. The users need different numbers of
// CPUs per GPU. Each user's sequence of jobs depends only on the seed.
func (l *lab) replayMonth(seed uint64) (r monthResult) {
	const month, users, backlog = 30 * 24 * time.Hour, 10, 10
	sizes := slices.Concat(slices.Repeat([]int64{1}, 25), slices.Repeat([]int64{2}, 12), slices.Repeat([]int64{4}, 8), []int64{8, 8, 8, 8, 16})
	submitNext := make(map[string]func())
	for user := range uint64(users) {
		name, random := fmt.Sprint("user", user), rand.New(rand.NewPCG(seed, user))
		submitNext[name] = func() {
			gpus := sizes[random.IntN(len(sizes))]
			runTime := time.Duration(float64(10*time.Minute) * math.Pow(72, random.Float64()))
			limit := time.Duration(float64(runTime)*(1.2+2.8*random.Float64())).Truncate(30*time.Minute) + 30*time.Minute
			spec := gpuJob(name, min(gpus, 8), limit)
			if spec.Needs[task.CPUs] = min(gpus, 8) << (user % 4); gpus > 8 {
				spec.Nodes = 2
			}
			l.submit(spec, runTime)
		}
		for range backlog {
			submitNext[name]()
		}
	}
	end, hours := l.now.Add(month), make(map[string]float64)
	l.onStart = func(j *labJob) {
		used := min(j.runTime, end.Sub(l.now)).Hours() * float64(j.spec.Needs[task.GPUs]) * float64(len(j.nodes))
		hours[j.spec.Owner] += used
		r.use += used / (64 * month.Hours())
		r.jobs++
		submitNext[j.spec.Owner]()
	}
	l.run(month)
	for _, j := range l.jobs {
		r.longestWait = max(r.longestWait, cmp.Or(j.started, end).Sub(j.submitted))
	}
	sorted := slices.Sorted(maps.Values(hours))
	r.spread = sorted[users-1]/sorted[0] - 1
	return r
}
