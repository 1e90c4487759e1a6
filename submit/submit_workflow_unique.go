package submit

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

type joinKey struct{}

// WithJoin returns a context in which the submit of a workflow accepts the unfinished holder of a unique key, even if
// that holder does other work. It applies to the keys of the workflow and of its steps. The submits of tasks and arrays in
// mw's other packages follow the same rule.
func WithJoin(ctx context.Context) context.Context { return context.WithValue(ctx, joinKey{}, true) }

// Joins reports whether ctx comes from [WithJoin].
func Joins(ctx context.Context) bool { return ctx.Value(joinKey{}) != nil }

// submitUnique is like submitStart for a workflow with a unique key. If an unfinished workflow holds the key,
// submitUnique returns that workflow if it does the same work, or if the caller accepts other work.
func (t *workflowSubmit) submitUnique(ctx context.Context, spec task.Spec) (*Handle, error) {
	var finished task.ID
	for {
		h, refusal := t.submitStart(ctx, spec)
		used, isUsed := errors.AsType[*KeyUsedError](refusal)
		if !isUsed || used.Task == finished { // a finished task keeps a key that is not unique
			return h, refusal
		}
		holder := t.c.joinedHandle(used.Task)
		_, err := holder.Result(ctx)
		if errors.Is(err, ErrNotEnded) {
			if accepts, err := t.acceptsHolder(ctx, spec, holder.id); !accepts {
				return nil, cmp.Or(err, refusal)
			}
			return holder, nil
		}
		if err != nil && !errors.Is(err, ErrNoTask) {
			return nil, err
		}
		finished = used.Task // the holder may have finished after the lookup, and freed the key
	}
}

// checkJoinedTime refuses a joined workflow that runs for another time than the one inherited from the parent, as in
// a backfill. The inherited time is zero if the workflow has only the time of its submit, which names no work.
func (t *workflowSubmit) checkJoinedTime(ctx context.Context, inherited time.Time) error {
	if !t.start.joined || inherited.IsZero() || Joins(ctx) {
		return nil
	}
	held, err := t.c.timeOf(ctx, t.start.id)
	if err == nil && !held.Equal(inherited) {
		return &KeyUsedError{Key: caller.UnscopedKey(t.workflow.Key), Task: t.start.id}
	}
	return err
}

// acceptsHolder reports whether the submit returns the unfinished task that has the workflow's unique key.
func (t *workflowSubmit) acceptsHolder(ctx context.Context, spec task.Spec, id task.ID) (bool, error) {
	if spec.RetryRoot != "" { // A repair reports any holder as a conflict.
		return true, nil
	}
	found, err := t.c.SpecsByID(ctx, id)
	holder := found[id].Spec
	return holder.Workflow != nil && (Joins(ctx) || isSameWorkflow(holder, t.c.owned(ctx, spec))), err
}

// isSameWorkflow compares two workflows in their stored form. Unlike the digest of an idempotency key, it ignores the
// capabilities, which depend on the client. Release 1.6.0 has stored no digest of the steps, so only the parameters
// and settings of such a holder are compared.
func isSameWorkflow(holder, spec task.Spec) bool {
	digest := func(s task.Spec) string {
		w := *s.Workflow
		if holder.Workflow.Digest == "" {
			w.Digest = ""
		}
		s.Workflow, s.Requires, s.Labels = &w, nil, records.WithoutTrace(s.Labels)
		return task.DigestSpec(s.Encode())
	}
	return digest(holder) == digest(spec)
}
