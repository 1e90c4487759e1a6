package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// ErrStarted reports that a task was not edited, because it had been assigned to a worker.
var ErrStarted = errors.New("the task has already started")

// EditMany asks the master to change the settings of waiting or held tasks, which keep their IDs. Like
// [Client.CancelMany], it waits for a master and calls the "answered" callback for each task.
//
// The callback receives a nil error only if the task's next attempt uses the new settings. Otherwise
// the error wraps [ErrStarted], [ErrFinal] or [ErrNoTask], or explains why the edit does not fit the
// task. An array with running elements accepts only a new priority. A workflow accepts only a new start
// time. EditMany returns an error that wraps [ErrFull] if the new queue has no room for the tasks.
func (c *Client) EditMany(ctx context.Context, ids []task.ID, e task.Edit, answered func(task.ID, error)) error {
	if err := cmp.Or(e.Validate(), checkSizes(&e)); err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	b := bulkCall{c: c, control: task.ControlEdit, answered: answered}
	err := c.withSession(ctx, func(s *coordinator.Session) (err error) {
		if b.gen, err = c.creator.currentGeneration(ctx, s); err != nil || e.Queue == "" {
			return err
		}
		return c.creator.checkRoomIn(ctx, s, e.Queue, ids)
	})
	if err != nil {
		return fmt.Errorf("submit: edit: %w", err)
	}
	numbers := make([]uint32, 0, len(ids))
	for _, id := range ids {
		if n, ok := task.ParseSeq(string(id)); ok {
			numbers = append(numbers, uint32(n))
		} else {
			b.fail(id, ErrNoTask)
		}
	}
	parts := records.SplitBulk(records.TaskSetOf(numbers))
	specs := make([]task.Spec, len(parts))
	// The master must also support the settings that the edit adds.
	requires := e.Settings(task.Spec{Requires: []string{records.BulkCapability, task.ControlEdit}}).WithRequires().Requires
	if e.Extended {
		requires = append(requires, placement.ToleranceCapability)
	}
	for i, part := range parts {
		specs[i] = task.Spec{Control: task.ControlEdit, Payload: records.BulkEditPayload(part, e), Requires: requires}
	}
	requests, err := c.submit(ctx, specs, submitOptions{generation: b.gen})
	for i, request := range requests {
		if request != nil {
			b.awaitEdit(ctx, request, parts[i], e)
		}
	}
	return err
}

// awaitEdit waits for one edit request, and reports the outcome for each of its targets. It reads the
// targets that the request's report does not confirm, because an earlier master may have edited them.
func (b *bulkCall) awaitEdit(ctx context.Context, request *Handle, targets records.TaskSet, e task.Edit) {
	report := b.await(ctx, request, targets)
	for ids := range slices.Chunk(b.unconfirmed, maxScan) {
		tasks, err := b.c.SpecsByID(ctx, append(slices.Clone(ids), request.id)...)
		resolved := e.Resolve(cmp.Or(tasks[request.id].Submitted, time.Now()))
		for _, id := range ids {
			if why := cmp.Or(err, whyUnedited(tasks[id], request.id, resolved, report)); why != nil {
				b.fail(id, why)
			} else {
				b.answered(id, nil)
			}
		}
	}
	b.unconfirmed = nil
}

// whyUnedited returns nil if the request has edited the task, and otherwise the reason why it has not.
// The zero Task stands for a missing task.
func whyUnedited(t Task, request task.ID, e task.Edit, report records.BulkReport) error {
	switch {
	case t.ID == "":
		return ErrNoTask
	case t.Spec.Edited != nil && t.Spec.Edited.Request == request:
		return nil
	case !t.Ended.IsZero():
		return ErrFinal
	}
	if _, err := e.Apply(t.Spec.Encode(), t.Submitted, 0, request); err != nil {
		return err
	}
	switch n, _ := t.ID.Seq(); {
	case report.Started.Has(uint32(n)) && t.Spec.Array != nil:
		return fmt.Errorf("%w: while elements are running, only the priority can change; hold the array, and edit it when they have finished", ErrStarted)
	case report.Started.Has(uint32(n)):
		return ErrStarted
	case report.Denied:
		return errors.New(`its ACL does not let masters change it: run "mw access enforce" again`)
	}
	return fmt.Errorf("the master did not change the task; see the request %s and the master's log", request)
}

// Edit is like [Client.EditMany] for one task.
func (h *Handle) Edit(ctx context.Context, e task.Edit) error {
	if _, err := h.Result(ctx); !errors.Is(err, ErrNotEnded) {
		return cmp.Or(err, fmt.Errorf("submit: edit %s: %w", h.id, ErrFinal))
	}
	var answer error
	err := h.c.EditMany(ctx, []task.ID{h.id}, e, func(_ task.ID, err error) { answer = err })
	return cmp.Or(err, answer)
}

// EditWorkflow edits a workflow. A new start time applies to the workflow, which must not have started.
// All other changes apply to its waiting steps, of which there must be at least one.
func (c *Client) EditWorkflow(ctx context.Context, id task.ID, e task.Edit) error {
	start, rest := task.Edit{At: e.At, Delay: e.Delay}, e
	rest.At, rest.Delay = time.Time{}, nil
	var steps []task.ID
	if rest.Priority != nil || rest.ChangesPlacement() {
		all, err := c.Steps(ctx, id)
		if err != nil {
			return err
		}
		for _, s := range all {
			if s.Spec.StepOf == id && s.Ended.IsZero() {
				steps = append(steps, s.ID)
			}
		}
		if len(steps) == 0 {
			return fmt.Errorf("submit: edit %s: the workflow has no waiting steps; a scheduled workflow gets its steps when it starts", id)
		}
	}
	if start.ChangesStart() {
		if err := c.Handle(id).Edit(ctx, start); err != nil || len(steps) == 0 {
			return err
		}
	}
	edited, failed := 0, error(nil)
	err := c.EditMany(ctx, steps, rest, func(_ task.ID, err error) {
		if err == nil {
			edited++
		} else if !errors.Is(err, ErrStarted) && !errors.Is(err, ErrFinal) {
			failed = cmp.Or(failed, err)
		}
	})
	if err = cmp.Or(err, failed); err == nil && edited == 0 {
		return fmt.Errorf("submit: edit %s: no step is waiting: %w", id, ErrStarted)
	}
	return err
}
