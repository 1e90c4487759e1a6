package ops

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An Interruption is an attempt of consecutive array elements that ended because their worker died or stopped them.
type Interruption struct {
	Elements string       `json:"elements"`         // A text such as 42.7 or 42.10-20.
	Worker   string       `json:"worker"`           // The worker instance that had the elements.
	Outcome  task.Outcome `json:"outcome"`          // Either lost, if the worker died, or interrupted.
	Started  time.Time    `json:"started,omitzero"` // The earliest time at which an element can have started.
	Ended    time.Time    `json:"ended"`            // When the elements were interrupted.
	How      string       `json:"how"`              // What happened, in words.

	// MayHaveStarted is true if the elements were assigned to a dead worker that did not record their start.
	MayHaveStarted bool `json:"may_have_started,omitempty"`

	RepeatedOn []string `json:"repeated_on,omitempty"` // The first three worker instances that have run some of the elements again.
	RunningOn  []string `json:"running_on,omitempty"`  // Other worker instances that are running some of the elements.
}

// NewInterruption returns the view of a stored interruption. The running elements are optional.
func NewInterruption(id task.ID, shape task.Array, i records.Interruption, running map[int]submit.RunningElement) Interruption {
	v := Interruption{
		Elements: submit.RangeName(id, shape, array.Range{First: i.First, Last: i.Last}), Worker: i.Worker, Outcome: task.OutcomeInterrupted,
		Ended: time.UnixMilli(i.Ended).UTC(), MayHaveStarted: i.MayHaveStarted,
		RepeatedOn: views(i.Repeats, func(r records.Repeat) string { return r.Worker }),
	}
	if i.Died {
		v.Outcome = task.OutcomeLost
	}
	if v.How = InterruptionText(v.Outcome, v.MayHaveStarted); i.Started > 0 {
		v.Started = time.UnixMilli(i.Started).UTC()
	}
	for position, r := range running {
		if i.Covers(position) && !slices.Contains(v.RepeatedOn, r.Worker) && !slices.Contains(v.RunningOn, r.Worker) {
			v.RunningOn = append(v.RunningOn, r.Worker)
		}
	}
	slices.Sort(v.RunningOn)
	return v
}

// InterruptionText describes what has happened to interrupted elements.
func InterruptionText(outcome task.Outcome, mayHaveStarted bool) string {
	switch {
	case outcome != task.OutcomeLost:
		return "stopped by the worker"
	case mayHaveStarted:
		return "worker died; may have started"
	}
	return "worker died"
}

// Repeats describes where the elements have run again. It is empty if they have not.
func (i Interruption) Repeats() string {
	var parts []string
	if len(i.RepeatedOn) > 0 {
		parts = append(parts, "repeated on "+strings.Join(i.RepeatedOn, ", "))
	}
	if len(i.RunningOn) > 0 {
		parts = append(parts, "running again on "+strings.Join(i.RunningOn, ", "))
	}
	return strings.Join(parts, "; ")
}

// addInterruptions adds an array's interruptions to its details. If askWorkers is true, it also finds the workers that
// are running the elements again.
func (d Direct) addInterruptions(ctx context.Context, v *Details, t submit.Task, askWorkers bool) {
	stored := submit.InterruptionsOf(t)
	if len(stored.List) == 0 || t.Spec.Array == nil {
		return
	}
	var running map[int]submit.RunningElement
	if askWorkers && t.ElementsRunning > 0 {
		a := submit.Array{Handle: d.handleOf(Ref{ID: t.ID}), Spec: t.Spec}
		running, _ = a.RunningElements(ctx) // Like a worker that does not respond, an error only omits a detail.
	}
	v.InterruptionsOmitted = stored.Omitted
	v.Interruptions = views(stored.List, func(i records.Interruption) Interruption { return NewInterruption(t.ID, *t.Spec.Array, i, running) })
}

// addElementInterruptions adds their interruptions to listed elements. The index maps positions to the list.
func (s Selection) addElementInterruptions(ctx context.Context, elements []Element, index map[int]int) error {
	stored, err := submit.ReadInterruptions(ctx, s.array)
	for _, i := range stored.List {
		v := NewInterruption(s.ID, s.Shape, i, nil)
		for position, k := range index {
			if i.Covers(position) {
				elements[k].Interruptions = append(elements[k].Interruptions, v)
			}
		}
	}
	return err
}
