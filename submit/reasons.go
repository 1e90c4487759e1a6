package submit

import (
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/placement"
	"github.com/mwqueue/mw/task"
)

// An Obstacle is what keeps a task waiting.
type Obstacle uint8

// The obstacles. [Outlook.Reasons] has them in the order in which they count.
const (
	NoObstacle  Obstacle = iota
	NoMaster             // nobody assigns tasks or carries out cancels
	NoWorker             // no worker is registered, or all that could run the task drain
	NoRoom               // every slot of every worker for the task has one
	NotServed            // no worker serves the task's queue
	QueuePaused          // nothing of the queue starts
	QueueFull            // as many of its tasks run as its limit allows
	NotMet               // no worker has what the task needs
	Held                 // until somebody releases the task
	BacksOff             // it failed, and is tried again at a time
	NotYet               // it was submitted for a later time
	InUse                // other tasks have what the task needs of its worker
	RunsAlone            // its workers died, so it waits for one that has nothing else
	Behind               // others have to end before it: [Outlook].After
	Limited              // a limit of the whole cluster leaves too little
	Reserved             // the room that a worker has is reserved for another task
)

// A Reason is an obstacle, and what there is to say about it.
type Reason struct {
	Obstacle
	Text   string  // in words: what is missing, who has it, and until when, as far as that is known
	Task   task.ID // that is held, or waits itself while this one waits for it
	Worker string  // that is drained, or keeps its room for Task
	Queue  string  // that is paused, or that no worker serves
}

func (o *Outlook) waits() bool { return o.Task.State == StateWaiting || o.Task.State == StateHeld }

// Reasons says why a waiting task does not run now, what counts most first. There are none if it
// does not wait, or will be assigned in a moment.
func (o *Outlook) Reasons(now time.Time) (reasons []Reason) {
	if !o.waits() {
		return nil
	}
	add := func(is bool, why Obstacle, text string) {
		if is {
			reasons = append(reasons, Reason{Obstacle: why, Text: text})
		}
	}
	if o.Task.State == StateHeld && o.Task.Spec.Control == task.ControlStart {
		reasons = append(reasons, Reason{Obstacle: Held, Text: notAllThere(o.Task.ID)})
	} else if o.Task.State == StateHeld {
		reasons = append(reasons, Reason{Obstacle: Held, Text: "the task is held until somebody releases it", Task: o.Task.ID})
	}
	if len(o.After) > 0 {
		reasons = append(reasons, o.behind())
	}
	add(o.Task.Again.After(now), BacksOff, o.Task.backsOffText(now))
	at := o.Task.Starts()
	add(at.After(now), NotYet, "the task waits until "+at.Local().Format("2006-01-02 15:04:05 -07:00"))
	add(!o.Leads, NoMaster, "no master leads: the task waits until one does")
	unfit, full := o.workerReasons()
	reasons = append(reasons, unfit...)
	if queue := o.Task.Spec.QueueName(); o.Queue.Paused {
		reasons = append(reasons, Reason{Obstacle: QueuePaused, Text: "queue " + queue + " is paused", Queue: queue})
	}
	add(o.isQueueFull(), QueueFull, o.queueFullText())
	for _, l := range o.Limits {
		text := limitText(l, o.Task.ID, o.Task.Spec.Needs[l.Name], now)
		add(text != "", Limited, text)
	}
	return append(reasons, full...) // the others keep it waiting when there is room, too
}

// workerReasons says why no worker takes the task now: none could, or those that could are full.
func (o *Outlook) workerReasons() (unfit, full []Reason) {
	one := func(why Obstacle, text string) []Reason { return []Reason{{Obstacle: why, Text: text}} }
	workers := o.open()
	if len(workers) == 0 {
		return []Reason{o.noWorker()}, nil
	}
	if drained := o.drainedFor(); len(drained) > 0 && !slices.ContainsFunc(workers, o.canRun) {
		text := "the only worker that could run it is drained"
		if len(drained) > 1 {
			text = fmt.Sprintf("the %d workers that could run it are drained", len(drained))
		}
		return []Reason{{Obstacle: NoWorker, Text: text, Worker: drained[0].Instance}}, nil
	}
	spec, demand := o.Task.Spec, o.demand()
	workers = slices.DeleteFunc(workers, func(w Worker) bool { return !w.Serves(spec.QueueName()) })
	if len(workers) == 0 {
		queue := spec.QueueName()
		return []Reason{{Obstacle: NotServed, Text: "no worker serves queue " + queue, Queue: queue}}, nil
	}
	var all []task.Registration
	for _, w := range workers {
		all = append(all, w.Registration)
	}
	if missing := demand.Missing(all); missing != "" {
		return one(NotMet, missing), nil
	}
	workers = slices.DeleteFunc(workers, func(w Worker) bool { return !demand.MetBy(&w.Registration) })
	if text := o.unknownText(workers); text != "" {
		return one(NotMet, text), nil
	}
	workers = slices.DeleteFunc(workers, func(w Worker) bool { return !o.canRun(w) })
	if o.Task.isSuspect() {
		if text := o.aloneText(workers); text != "" {
			return nil, one(RunsAlone, text)
		}
		return nil, nil
	}
	if full = o.fullReasons(workers); len(full) == 0 && o.Reserved != "" {
		text := fmt.Sprintf("%s has room, but keeps it for %s", o.Reserved, o.ReservedFor.Short())
		full = []Reason{{Obstacle: Reserved, Text: text, Task: o.ReservedFor, Worker: o.Reserved}}
	}
	return nil, full
}

// open returns the workers that take new tasks.
func (o *Outlook) open() []Worker {
	return slices.DeleteFunc(slices.Clone(o.Workers), func(w Worker) bool { return !w.isOpen() })
}

// drainedFor returns the drained workers that could run the task if somebody undrained them.
func (o *Outlook) drainedFor() []Worker {
	return slices.DeleteFunc(slices.Clone(o.Workers), func(w Worker) bool {
		return !w.Alive || w.Draining || !w.Drained || !o.canRun(w)
	})
}

// canRun reports whether the worker can run the task, when it has room.
func (o *Outlook) canRun(w Worker) bool {
	spec := o.Task.Spec
	r := placement.Requirements{
		Queue: spec.QueueName(), Demand: o.demand(), Capabilities: spec.Requires, IsArray: spec.Array != nil,
		HoldsLimit: slices.ContainsFunc(o.Limits, func(l task.LimitState) bool { return l.Starts == 0 }),
	}
	return r.MetBy(&w.Registration)
}

// unsupported returns the capabilities that the task needs and the worker lacks.
func (o *Outlook) unsupported(w Worker) []string {
	spec := o.Task.Spec
	if spec.Array != nil { // a hand-written spec may not list it
		spec.Requires = append(slices.Clip(spec.Requires), task.WordArray)
	}
	return spec.Unknown(w.Understands())
}

// noWorker says that no worker takes new tasks.
func (o *Outlook) noWorker() Reason {
	r, drained, leaving := Reason{Obstacle: NoWorker}, 0, 0
	for _, w := range o.Workers {
		switch {
		case !w.Alive:
		case w.Draining:
			leaving++
		default:
			if drained++; r.Worker == "" {
				r.Worker = w.Instance
			}
		}
	}
	switch {
	case drained+leaving == 0:
		r.Text = "no worker is registered: the task waits until one is"
	case leaving == 0:
		r.Text = fmt.Sprintf("no worker takes new tasks: %s drained", areMany(drained))
	case drained == 0:
		r.Text = fmt.Sprintf("no worker takes new tasks: %s leaving", areMany(leaving))
	default:
		r.Text = fmt.Sprintf("no worker takes new tasks: %s leaving, %s drained", areMany(leaving), areMany(drained))
	}
	return r
}

func areMany(n int) string {
	if n == 1 {
		return "1 is"
	}
	return fmt.Sprint(n, " are")
}

// unknownText says what none of the workers knows that the task requires, "" if one knows all.
func (o *Outlook) unknownText(workers []Worker) string {
	var unknown []string
	for _, w := range workers {
		if o.canRun(w) {
			return ""
		}
		unknown = append(unknown, o.unsupported(w)...)
	}
	if len(unknown) == 0 {
		return "no worker follows limits: upgrade one for the task"
	}
	return fmt.Sprintf("no worker knows %.40q: upgrade one for the task", unknown[0])
}

// behind says for which tasks this one waits, and what the first of them does.
func (o *Outlook) behind() Reason {
	first := o.After[0]
	if first.Spec.Control == task.ControlStart {
		return Reason{Obstacle: Behind, Text: notAllThere(first.ID)}
	}
	r := Reason{Obstacle: Behind, Text: "waits for " + first.ID.Short() + ", which " + first.doing()}
	if first.State == StateWaiting || first.State == StateHeld {
		r.Task = first.ID
	}
	if len(o.After) > 1 {
		var others []task.ID
		for _, t := range o.After[1:] {
			others = append(others, t.ID)
		}
		r.Text += ", and for " + numbers(others)
	}
	return r
}

// notAllThere says why the request to start several tasks is held.
func notAllThere(start task.ID) string {
	return fmt.Sprintf("not all tasks are there that start together: the same submit, repeated with its key, adds them; \"mw cancel %s\" ends them", start.Short())
}

// backsOffText says of a task that failed when it runs again.
func (t Task) backsOffText(now time.Time) string {
	next := t.Attempts + 1
	return fmt.Sprintf("%s: backs off until %s, attempt %d of %d", t.Last.How(), clockText(t.Again, now), next, next+max(0, t.Spec.Retries-t.Last.Charged))
}

func (o *Outlook) isQueueFull() bool { return o.Queue.Most > 0 && o.Running >= o.Queue.Most }

func (o *Outlook) queueFullText() string {
	queue := o.Task.Spec.QueueName()
	by := o.users(o.Workers, func(t Task) bool { return t.ID != "" && t.Spec.QueueName() == queue })
	return inUseText("queue "+queue, "", int64(o.Running), int64(o.Queue.Most), by)
}
