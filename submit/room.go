package submit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/placement"
	"github.com/mwqueue/mw/task"
)

// isSuspect reports whether so many workers died with the task that it has to run alone.
func (t Task) isSuspect() bool { return placement.IsSuspect(t.Last.Deaths) }

// loner returns the suspect that the worker runs, and beside which it gets nothing, or "".
func (o *Outlook) loner(w Worker) task.ID {
	if len(w.Assigned) == 1 && o.Others[w.Assigned[0]].isSuspect() {
		return w.Assigned[0]
	}
	return ""
}

// usage returns the capacity that the worker's tasks occupy. A task whose spec has not been read
// counts as one slot.
func (o *Outlook) usage(w Worker) placement.Usage {
	u := placement.NewUsage(&w.Registration, len(w.Assigned))
	for _, id := range w.Assigned {
		u.AddNeeds(o.Others[id].Spec.Demand())
	}
	u.AddStopping(w.Stopping)
	return u
}

// left returns the worker's free resources, with its free slots listed as [task.CPUs].
func (o *Outlook) left(w Worker) task.Amounts {
	u, left := o.usage(w), make(task.Amounts)
	for name := range w.Offers {
		left[name] = u.Left[name]
	}
	left[task.CPUs] = int64(u.FreeSlots(&w.Registration))
	if o.loner(w) != "" {
		left[task.CPUs] = 0
	}
	return left
}

// lacks returns the task's needs that exceed the worker's free capacity.
func (o *Outlook) lacks(w Worker) task.Amounts {
	left := o.left(w)
	return placement.Shortfall(o.demand(), int(left[task.CPUs]), left)
}

// fullReasons says what is in use of which the task needs some, on all workers that could run it.
// There is nothing to say if one of them has room.
func (o *Outlook) fullReasons(workers []Worker) (reasons []Reason) {
	some, everywhere := make(task.Amounts), o.lacks(workers[0])
	for _, w := range workers {
		lacking := o.lacks(w)
		if len(lacking) == 0 {
			return nil
		}
		maps.Copy(some, lacking)
		maps.DeleteFunc(everywhere, func(name string, _ int64) bool { return lacking[name] == 0 })
	}
	for _, name := range slices.Sorted(maps.Keys(everywhere)) {
		if name != task.CPUs {
			reasons = append(reasons, Reason{Obstacle: InUse, Text: o.inUse(workers, name, everywhere[name])})
		}
	}
	if slots := everywhere[task.CPUs]; slots > 0 {
		r := Reason{Obstacle: NoRoom, Text: o.inUse(workers, task.CPUs, slots)}
		if slots > 1 {
			r.Obstacle = InUse
		}
		if len(workers) == 1 && o.loner(workers[0]) != "" {
			r.Text += ", which must run alone"
		}
		reasons = append(reasons, r)
	}
	if len(reasons) == 0 { // one worker lacks this, another that
		by := o.users(workers, func(t Task) bool { return some[task.CPUs] > 0 || len(shared(t.Spec.Needs, some)) > 0 })
		reasons = []Reason{{Obstacle: InUse, Text: fmt.Sprintf("waits for %s on one worker: parts are in use by %s", some, numbers(by))}}
	}
	return reasons
}

// shared returns those of the needs that are among the others, too.
func shared(needs, others task.Amounts) task.Amounts {
	both := maps.Clone(needs)
	maps.DeleteFunc(both, func(name string, _ int64) bool { return others[name] == 0 })
	return both
}

// inUse says who has what the task needs of one name, of which each worker has too little left.
func (o *Outlook) inUse(workers []Worker, name string, n int64) string {
	var all, free int64
	for _, w := range workers {
		have := w.Offers[name]
		if name == task.CPUs {
			have = int64(w.Slots)
		}
		all, free = all+have, free+max(0, o.left(w)[name])
	}
	what := amountText(name, n)
	if free >= n {
		what += " on one worker"
	}
	by := o.users(workers, func(t Task) bool { return name == task.CPUs || t.Spec.Needs[name] > 0 })
	return inUseText(what, name, all-free, all, by)
}

// users returns those of the workers' tasks that match, the oldest first.
func (o *Outlook) users(workers []Worker, match func(Task) bool) (ids []task.ID) {
	for _, w := range workers {
		for _, id := range w.Assigned {
			if match(o.Others[id]) {
				ids = append(ids, id)
			}
		}
	}
	slices.SortFunc(ids, task.CompareIDs)
	return ids
}

// amountText names what a task waits for: "license", "license=2", "a slot".
func amountText(name string, n int64) string {
	switch {
	case name == task.CPUs && n == 1:
		return "a slot"
	case name == task.CPUs:
		return fmt.Sprintf("%d slots", n)
	case n == 1:
		return name
	}
	return task.Amounts{name: n}.String()
}

// inUseText says who has what a task waits for: "waits for license: 3 of 3 in use by 41, 44, 57".
func inUseText(what, name string, used, all int64, by []task.ID) string {
	number := func(n int64) string {
		if name == task.Memory {
			return task.SizeText(n)
		}
		return fmt.Sprint(n)
	}
	text := fmt.Sprintf("waits for %s: %s of %s in use", what, number(used), number(all))
	if len(by) > 0 {
		text += " by " + numbers(by)
	}
	return text
}

// numbersRoom is how many characters a list of tasks takes before the rest is left out.
const numbersRoom = 20

// numbers names tasks as people type them: "41, 44, 57".
func numbers(ids []task.ID) string {
	var text strings.Builder
	for i, id := range ids {
		if i > 0 {
			text.WriteString(", ")
		}
		if text.Len() > numbersRoom {
			text.WriteString("…")
			break
		}
		text.WriteString(id.Short())
	}
	return text.String()
}

// aloneText says why a suspect does not run now, "" if it does in a moment: a worker that has
// nothing else has to take it, and half of the workers are for other tasks.
func (o *Outlook) aloneText(workers []Worker) string {
	why := fmt.Sprintf("must run alone, as %d workers died with it: ", o.Task.Last.Deaths)
	if !slices.ContainsFunc(workers, func(w Worker) bool { return placement.CanIsolate(o.usage(w).Slots) }) {
		return why + "none is idle"
	}
	var loners []task.ID
	open := o.open()
	for _, w := range open {
		if id := o.loner(w); id != "" {
			loners = append(loners, id)
		}
	}
	if len(loners) >= placement.MaxIsolated(len(open)) {
		return why + numbers(loners[:1]) + " goes first"
	}
	return ""
}

// WhyNot says why a worker does not take the task now, as "it is drained"; "" if it could.
func (o *Outlook) WhyNot(w Worker) string {
	spec, demand := o.Task.Spec, o.demand()
	switch missing := demand.Missing([]task.Registration{w.Registration}); {
	case !w.Alive:
		return "it is gone"
	case w.Draining:
		return "it is leaving"
	case w.Drained:
		return "it is drained"
	case !w.Serves(spec.QueueName()):
		return "it serves only " + strings.Join(w.Queues, ", ")
	case missing != "":
		return strings.NewReplacer("no worker has ", "it lacks ", "no worker offers ", "it does not offer ", "no worker runs ", "it runs no ").Replace(missing)
	case !o.canRun(w):
		if unknown := o.unsupported(w); len(unknown) > 0 {
			return fmt.Sprintf("it does not know %.40q, which the task requires", unknown[0])
		}
		return "it does not follow limits"
	case o.Task.isSuspect() && len(w.Assigned) > 0:
		return "it runs " + numbers(w.Assigned)
	case o.Task.isSuspect() && !placement.CanIsolate(o.usage(w).Slots):
		return "it is still stopping a command"
	case o.loner(w) != "":
		return "it runs " + o.loner(w).Short() + ", which must run alone"
	}
	if lacking := o.lacks(w); len(lacking) > 0 {
		left := shared(o.left(w), lacking)
		if len(left) == 1 && lacking[task.CPUs] > 0 && left[task.CPUs] == 0 {
			return "it has no free slot"
		}
		return "its tasks leave " + left.String()
	}
	if w.Instance == o.Reserved {
		return "it keeps its room for " + o.ReservedFor.Short()
	}
	return ""
}
