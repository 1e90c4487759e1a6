package master

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/record/orderkey"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/orderblock"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

func orderReleasedPath(id task.ID) string { return task.Path(id) + "/" + orderkey.ReleasedName }

// orderBlock answers a [board.OrderBlock] question, given the read of the task's spec.
func (r reader) orderBlock(ctx context.Context, id task.ID, spec coordinator.Got) (a board.Answer) {
	if parseTask(&spec, &a); a.Spec.OrderKey == "" {
		return a
	}
	if r.retries == nil { // The next term reads the task again.
		return board.Answer{Err: errors.New("only the active master examines blocked order keys")}
	}
	jobs := jobRunner{s: r.s, retries: &r.retries.finder}
	checker := orderblock.Checker{Session: r.s, Retries: jobs.retries, Deadline: jobs.deadline}
	blocks, err := checker.Blocks(ctx, id)
	if errors.Is(err, coordinator.ErrNoAuth) { // The cause is unknown, and another read would not change that.
		return a
	}
	if err != nil || !blocks {
		return board.Answer{Err: err}
	}
	if a.Spec.StepOf != "" {
		a.HasJournal, a.Err = durable.HasJournal(ctx, r.s, id, &a.Spec)
	}
	return a
}

// deadline returns the time at which an unfinished workflow times out or expires, or the zero time.
func (j jobRunner) deadline(ctx context.Context, w taskstore.Snapshot) (time.Time, error) {
	expires := w.Spec.Expires(w.Submitted)
	manifest, exists, err := j.s.Exists(ctx, workflow.ManifestPath(w.ID))
	if err != nil || !exists || w.Spec.WorkflowTimeout == 0 {
		return expires, err
	}
	start, err := j.startTime(ctx, w.Spec, laterOf(manifest.Ctime, w.Spec.Starts(w.Submitted)))
	timeout := start.Add(time.Duration(w.Spec.WorkflowTimeout))
	if start.IsZero() || !expires.IsZero() && expires.Before(timeout) {
		return expires, err
	}
	return timeout, err
}
