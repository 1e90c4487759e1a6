package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Totals holds the numbers at the top of "mw top" and of the web UI. Each array element counts as
// one task, and a workflow counts as its steps.
type Totals struct {
	Backlog
	Running  int          `json:"running"`  // The number of running tasks and elements.
	Used     task.Amounts `json:"used"`     // The resources that running tasks have requested.
	Capacity task.Amounts `json:"capacity"` // The resources of all live workers.
}

// A WorkerLoad describes what one worker instance is running.
type WorkerLoad struct {
	Running  int          `json:"running"`  // The number of running tasks and elements.
	Used     task.Amounts `json:"used"`     // The resources that running tasks have requested.
	Capacity task.Amounts `json:"capacity"` // The worker's total resources.
}

// Totals adds up the overview.
func (o Overview) Totals() Totals {
	t := Totals{Backlog: o.Backlog, Used: task.Amounts{}, Capacity: task.Amounts{}}
	for _, load := range o.Loads() {
		t.Running += load.Running
		for name, n := range load.Capacity {
			t.Capacity[name] += n
		}
		for name, n := range load.Used {
			t.Used[name] += n
		}
	}
	return t
}

// Loads returns the load of each live worker, by instance. A worker is assumed to run its oldest
// assignments, as far as its slots allow. The remaining assignments are prefetched.
func (o Overview) Loads() map[string]WorkerLoad {
	demands := make(map[task.ID]task.Demand)
	for _, t := range o.Tasks {
		if t.Group == GroupActive {
			demands[t.ID] = t.Spec.Demand()
		}
	}
	loads := make(map[string]WorkerLoad, len(o.Workers))
	for _, w := range o.Workers {
		if w.State == WorkerGone {
			continue
		}
		load := WorkerLoad{Used: task.Amounts{}, Capacity: task.Amounts{}}
		maps.Copy(load.Capacity, w.Offers)
		load.Capacity[task.CPUs] = int64(w.Slots)
		for _, unit := range w.Tasks {
			id, _, _ := strings.Cut(string(unit), ".")
			demand := demands[task.ID(id)]
			slots := int64(demand.Slots())
			if demand.Exclusive {
				slots = int64(w.Slots)
			}
			if load.Used[task.CPUs]+slots > int64(w.Slots) {
				break
			}
			load.Running++
			load.Used[task.CPUs] += slots
			for name, n := range demand.Needs {
				if name != task.CPUs && load.Capacity[name] > 0 || name == task.MilliGPUs {
					load.Used[name] += n
				}
			}
		}
		loads[w.Instance] = load
	}
	return loads
}

var colorCodes = lazyregexp.New(`\x1b\[[0-9;]*[mK]`)

// Cause describes in one line why a task did not succeed, or why its last attempt failed. It is
// empty if there was no failure.
func Cause(last task.Attempt) string {
	switch line := LastLine(WithoutColors(string(failureTail(last)))); {
	case last.Outcome == "" || last.Outcome == task.OutcomeDone || last.Awaits != "":
		return ""
	case last.Error != "" && line != "" && len(last.Steps) > 0 && !strings.HasSuffix(last.Error, line):
		return LastLine(last.Error) + ": " + line
	case last.Error != "":
		return strings.Join(strings.Fields(last.Error), " ")
	case last.Outcome == task.OutcomeCancelled:
		return ""
	case last.Outcome == task.OutcomeFailed && line != "":
		return line
	}
	return last.How()
}

// WithoutColors removes a terminal's color codes from a command's output.
func WithoutColors(output string) string { return colorCodes().ReplaceAllString(output, "") }

// TaskCause is like [Cause] for a task's last attempt. It is empty if the task has only lost its worker and
// continues, because that is no failure of the task.
func TaskCause(last task.Attempt, hasEnded bool) string {
	if !hasEnded && (last.Outcome == task.OutcomeLost || last.Outcome == task.OutcomeInterrupted) {
		return ""
	}
	return Cause(last)
}

// Cause describes in one line why a task or its last attempt failed. It is empty if there was no failure.
func (t Task) Cause() string {
	return cmp.Or(ElementsCause(t.Elements), TaskCause(t.Last, !t.Ended.IsZero()))
}

// ElementsCause describes the failures of an array, or returns "" if there are none.
func ElementsCause(c *array.Counts) string {
	if c == nil || c.Failures() == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d elements failed", c.Failures(), c.All())
}

// failureTail returns the end of a failed attempt's stderr, which [Cause] needs.
func failureTail(a task.Attempt) task.Tail {
	if a.Outcome != task.OutcomeFailed {
		return nil
	}
	return slices.Clone(a.Stderr[max(0, len(a.Stderr)-512):])
}
