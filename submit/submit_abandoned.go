package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A client that dies while it submits an array or a workflow leaves a task that never starts. If that task holds a
// unique key or is a retry, it would block the repeated command, which therefore discards it.
//
// The first client may only be slow. Its last write and the discarding client both create the task's child
// [verdictName], so the task either starts or is discarded, but never both.
const (
	verdictName      = "submitted"
	verdictAbandoned = "abandoned" // the child's data; empty after a complete submit

	// abandonAfter is how long a submit may make no progress while another client waits for it.
	abandonAfter = 10 * time.Second
)

// errAbandoned reports that another client has discarded the task that this client was submitting. It wraps
// [ErrNotEnded], like every refusal of a retry that has lost a race.
var errAbandoned = fmt.Errorf("the submit stalled for %v, so another task has replaced it: %w", abandonAfter, ErrNotEnded)

// withVerdict selects the parts of a task that [isAbandoned] needs.
var withVerdict = taskstore.Parts{Children: func(name string) bool { return name == verdictName }}

func isAbandoned(t taskstore.Snapshot) bool {
	return string(t.Children[verdictName]) == verdictAbandoned
}

func verdictOp(id task.ID, verdict string) coordinator.Op {
	return coordinator.CreateOp(task.Path(id)+"/"+verdictName, []byte(verdict), coordinator.Persistent)
}

// isDiscardable reports whether a task blocks other submits. A step is discarded only together with its workflow.
func isDiscardable(spec task.Spec) bool {
	return (spec.Unique || spec.RetryRoot != "") && spec.HeldWith == ""
}

// lastWrite returns the transaction that completes the submit of a task.
func lastWrite(id task.ID, spec task.Spec, ops ...coordinator.Op) []coordinator.Op {
	if !isDiscardable(spec) {
		return ops
	}
	return append(slices.Clip(ops), verdictOp(id, ""))
}

// isPartlySubmitted reports whether an array or a workflow lacks the last znode that its client must create.
func isPartlySubmitted(t taskstore.Snapshot) bool {
	switch shape := t.Spec.Array; {
	case t.Spec.Workflow != nil:
		// The history can drop a large manifest.
		isConclusive := t.Place == taskstore.Live || t.Status == task.StatusCancelled || t.Status == task.StatusExpired
		return isConclusive && len(t.Spec.Workflow.Plan) == 0 && len(t.Manifest) == 0
	case shape == nil || t.Place != taskstore.Live:
		return false
	case shape.Chosen:
		return !slices.Contains(t.Names, taskstore.States.Name(array.Blocks(shape.Count)-1))
	case len(shape.Values) == 0, t.Spec.Source(task.EachItem) != "": // The master stores the values of a fan-out.
		return false
	default:
		return !slices.Contains(t.Names, taskstore.Values.Name(len(shape.Values)-1))
	}
}

// discardIfAbandoned waits while another client is submitting a unique task or a retry, and cancels the task if that
// submit has stopped. It returns true if the task has ended without having been submitted completely.
func (c *Client) discardIfAbandoned(ctx context.Context, id task.ID) (bool, error) {
	t, err := fetch(ctx, c, "wait for the submit of "+string(id), func(s *coordinator.Session) (taskstore.Snapshot, error) {
		return awaitSubmit(ctx, s, id)
	})
	if err == nil && awaitsVerdict(t) {
		t, err = c.declareAbandoned(ctx, id)
	}
	switch {
	case errors.Is(err, ErrNoTask), errors.Is(err, coordinator.ErrNoAuth):
		return false, nil
	case err != nil || !isDiscardable(t.Spec) || !isPartlySubmitted(t):
		return false, err
	}
	if err := c.Handle(id).Cancel(ctx); err != nil && !errors.Is(err, ErrFinal) {
		return false, aboutOtherTask(err)
	}
	_, err = c.Handle(id).Wait(ctx)
	return true, err
}

// aboutOtherTask hides the [UnknownError] of a control request, which a caller would resolve as its own task.
func aboutOtherTask(err error) error {
	if unknown, ok := errors.AsType[*UnknownError](err); ok {
		return unknown.Err
	}
	return err
}

func awaitsVerdict(t taskstore.Snapshot) bool {
	return isDiscardable(t.Spec) && isPartlySubmitted(t) && !t.IsFinished() && !isAbandoned(t)
}

// awaitSubmit returns a task when it needs no verdict, or has received no znode and no step for [abandonAfter].
func awaitSubmit(ctx context.Context, s *coordinator.Session, id task.ID) (taskstore.Snapshot, error) {
	t, err := taskstore.Load(ctx, s, id, withVerdict)
	for isProgressing := true; err == nil && awaitsVerdict(t) && isProgressing; {
		t, isProgressing, err = watchProgress(ctx, s, t)
	}
	return t, err
}

// watchProgress polls a task for [abandonAfter], or until it needs no verdict.
func watchProgress(ctx context.Context, s *coordinator.Session, before taskstore.Snapshot) (t taskstore.Snapshot, isProgressing bool, err error) {
	first, _, err := taskstore.Counter(ctx, s)
	if err != nil {
		return t, false, err
	}
	const interval = 50 * time.Millisecond
	for range abandonAfter / interval { // Polls are counted, so that an outage of the service does not use up the time.
		if err := async.Sleep(ctx, interval); err != nil {
			return t, false, err
		}
		if t, err = taskstore.Load(ctx, s, before.ID, withVerdict); err != nil || !awaitsVerdict(t) {
			return t, false, err
		}
	}
	if t.Spec.Workflow == nil {
		return t, len(t.Names) > len(before.Names), nil
	}
	isProgressing, err = hasStepSince(ctx, s, t.ID, first)
	return t, isProgressing, err
}

// hasStepSince searches the tasks from the given number on for a step of a workflow that has no manifest.
func hasStepSince(ctx context.Context, s *coordinator.Session, workflow task.ID, first task.Seq) (bool, error) {
	next, _, err := taskstore.Counter(ctx, s)
	if err != nil {
		return false, err
	}
	for ids := range slices.Chunk(idsFrom(first, int(next-first)), maxScan) {
		tasks, err := readSpecs(ctx, s, ids, nil)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(tasks, func(t Task) bool { return t.Spec.HeldWith == workflow }) {
			return true, nil
		}
	}
	return false, nil
}

// declareAbandoned creates the verdict unless the task has one, and then reads the task.
func (c *Client) declareAbandoned(ctx context.Context, id task.ID) (t taskstore.Snapshot, err error) {
	err = c.Update(ctx, nil, func(s *coordinator.Session) error {
		_, err := s.Multi(ctx, verdictOp(id, verdictAbandoned))
		if err == nil || coordinator.IsOutdated(err) {
			t, err = taskstore.Load(ctx, s, id, withVerdict)
		}
		return err
	})
	return t, err
}

// stepKeyHolder is like [Client.keyHolder], but first removes a holder whose workflow has ended partly submitted. The
// next workflow would otherwise reuse a step that can never run.
func (c *Client) stepKeyHolder(ctx context.Context, key string) (Task, error) {
	step, err := c.keyHolder(ctx, key)
	if err != nil || step.Spec.StepOf == "" || !step.Ended.IsZero() && step.State != string(task.StatusSkipped) {
		return step, err
	}
	switch w, err := c.Handle(step.Spec.StepOf).load(ctx, taskstore.Parts{}); {
	case errors.Is(err, ErrNoTask), errors.Is(err, coordinator.ErrNoAuth):
		return step, nil
	case err != nil || !w.IsFinished() || !isPartlySubmitted(w):
		return step, err
	}
	var refusal error
	r, err := c.Handle(step.ID).Wait(ctx)
	if err == nil && r.Status == task.StatusSkipped {
		err = c.RemoveMany(ctx, []task.ID{step.ID}, func(_ task.ID, err error) { refusal = err })
	}
	if err = cmp.Or(err, refusal); err != nil && !errors.Is(err, ErrNoTask) { // Another client may have removed it.
		return step, aboutOtherTask(err)
	}
	return c.keyHolder(ctx, key)
}

// orAbandoned takes the error of a step's submit. It returns [errAbandoned] if the workflow was discarded, and its
// replacement may therefore have taken the step's key.
func (h *Handle) orAbandoned(ctx context.Context, err error) error {
	if errors.Is(err, ErrKeyUsed) {
		if t, _ := h.load(ctx, withVerdict); isAbandoned(t) {
			return errAbandoned
		}
	}
	return err
}

// discardHolder takes the results of a submit with a unique key. If an abandoned task holds the key, discardHolder
// discards that task and returns true, and the caller submits again with o. Otherwise it returns the submit's error.
func (c *Client) discardHolder(ctx context.Context, o *submitOptions, holder task.ID, err error) (bool, error) {
	if used, ok := errors.AsType[*KeyUsedError](err); ok {
		holder = used.Task
	}
	switch holder {
	case "":
		return false, err
	case o.discarded: // The task keeps its key after its end.
		return false, cmp.Or(err, fmt.Errorf("%w: %s still holds the key", ErrNotStarted, holder))
	}
	isDiscarded, failed := c.discardIfAbandoned(ctx, holder)
	if failed != nil || !isDiscarded {
		return false, cmp.Or(failed, err)
	}
	o.discarded = holder
	return true, nil
}

// mayStartOver reports whether a submit that another client has discarded is repeated. A retry is not, because the
// other client's retry does its work.
func mayStartOver(spec task.Spec, err error) bool {
	return errors.Is(err, errAbandoned) && spec.RetryRoot == ""
}
