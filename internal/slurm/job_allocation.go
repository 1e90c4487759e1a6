package slurm

import (
	"fmt"
	"strings"

	"github.com/mwqueue/mw/task"
)

// requested returns the resources in the job's spec, or the zero value if the history has not kept them.
func (j Job) requested() task.Allocation {
	if j.Task.SpecGone && j.Task.Spec.Needs[task.CPUs] == 0 {
		return task.Allocation{}
	}
	return j.Task.Spec.Allocation()
}

// allocated returns what the job occupies or has occupied, or else its request. Unknown values are 0.
func (j Job) allocated() task.Allocation {
	if j.State.Ended() && j.Last.Allocation != nil {
		return *j.Last.Allocation
	}
	a := j.requested()
	if j.Task.Spec.Exclusive && j.hasRun() {
		a.CPUs = j.NodeSlots
	}
	return a
}

// hasRun reports whether the job is known to have started, even if its record is not available.
func (j Job) hasRun() bool {
	return j.Node != "" || j.State == Completed || j.State == Timeout || j.State == Failed && j.Positions != nil || len(j.Last.Elements) > 0
}

// Earlier returns the row of an attempt after which the job was requeued.
func (j Job) Earlier(a task.Attempt) Job {
	row := Job{Task: j.Task, State: "REQUEUED"}
	if row.setAttempt(a); a.Outcome == task.OutcomeLost {
		row.State = NodeFail
	}
	return row
}

// tresText formats trackable resources (TRES), as in "cpu=2,mem=4G,node=1". It omits unknown values.
func tresText(a task.Allocation) string {
	var parts []string
	if a.CPUs > 0 {
		parts = append(parts, fmt.Sprint("cpu=", a.CPUs))
	}
	if a.MilliGPUs > 0 {
		parts = append(parts, fmt.Sprint("gres/gpu=", float64(a.MilliGPUs)/1000))
	}
	if a.Memory > 0 {
		parts = append(parts, "mem="+sizeText(a.Memory))
	}
	if a.Nodes > 0 {
		parts = append(parts, fmt.Sprint("node=", a.Nodes))
	}
	return strings.Join(parts, ",")
}

// ifKnown formats a value, or returns "" if the value is not known.
func ifKnown[T int | string](isKnown bool, value T) string {
	if !isKnown {
		return ""
	}
	return fmt.Sprint(value)
}
