package mw

import (
	"context"
	"iter"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A directTransport connects to the coordination servers.
type directTransport struct{ tasks *submit.Client }

// directRef returns the zero taskRef if h is nil.
func directRef(h *submit.Handle) taskRef {
	if h == nil {
		return taskRef{}
	}
	return taskRef{Ref: ops.Ref{ID: h.ID(), Joined: h.Joined()}, handle: h}
}

func directArrayRef(a *submit.Array, err error) (taskRef, error) {
	if err != nil {
		return taskRef{}, err
	}
	r := directRef(a.Handle)
	r.array, r.shape = a, a.Spec.Array
	return r, nil
}

func (d directTransport) handleOf(r taskRef) *submit.Handle {
	if r.handle != nil {
		return r.handle
	}
	return d.tasks.Handle(r.ID)
}

func (d directTransport) arrayOf(ctx context.Context, r taskRef) (*submit.Array, error) {
	if r.array != nil {
		return r.array, nil
	}
	return d.tasks.Array(ctx, r.ID)
}

func (d directTransport) submit(ctx context.Context, spec task.Spec) (taskRef, error) {
	h, err := d.tasks.Submit(ctx, spec)
	if err != nil || !h.Joined() {
		return directRef(h), err
	}
	handles := []*submit.Handle{h}
	err = d.tasks.FollowRetries(ctx, handles)
	return directRef(handles[0]), err
}

func (d directTransport) submitMany(ctx context.Context, specs []task.Spec) ([]taskRef, error) {
	handles, err := d.tasks.SubmitMany(ctx, specs)
	if err == nil {
		err = d.tasks.FollowRetries(ctx, handles)
	}
	refs := make([]taskRef, len(handles))
	for i, h := range handles {
		refs[i] = directRef(h)
	}
	return refs, err
}

func (d directTransport) submitArray(ctx context.Context, spec task.Spec, e submit.Elements) (taskRef, error) {
	return directArrayRef(d.tasks.SubmitArray(ctx, spec, e))
}

func (d directTransport) submitWorkflow(ctx context.Context, spec task.Spec) (taskRef, error) {
	h, _, err := d.tasks.SubmitWorkflow(ctx, spec)
	return directRef(h), err
}

func (d directTransport) retry(ctx context.Context, t submit.Task) (taskRef, error) {
	spec, err := t.Repeat()
	if err != nil {
		return taskRef{}, err
	}
	h, err := d.tasks.Resubmit(ctx, t.Spec, spec, submit.Elements{})
	return directRef(h), err
}

func (d directTransport) resume(ctx context.Context, id task.ID) (taskRef, error) {
	h, err := d.tasks.ResumeWorkflow(ctx, id, retries.Changes{})
	return directRef(h), err
}

func (d directTransport) read(ctx context.Context, id task.ID) (submit.Task, error) {
	t, _, err := d.tasks.Task(ctx, id)
	return t, err
}

func (d directTransport) list(ctx context.Context, q submit.Query) iter.Seq2[submit.Task, error] {
	return d.tasks.All(ctx, q)
}

func (d directTransport) steps(ctx context.Context, id task.ID) ([]submit.Task, error) {
	return d.tasks.Steps(ctx, id)
}

func (d directTransport) hasFailed(ctx context.Context, id task.ID) (bool, error) {
	o, err := d.tasks.Retries().Outcome(ctx, id, lookup.Everything)
	return o.Failed(), err
}

func (d directTransport) wait(ctx context.Context, r taskRef) (submit.Result, error) {
	return d.handleOf(r).Wait(ctx)
}

func (d directTransport) loadResult(ctx context.Context, r taskRef, last task.Attempt) (task.Attempt, error) {
	return d.handleOf(r).LoadResult(ctx, last)
}

func (directTransport) payload(_ context.Context, t submit.Task) ([]byte, error) {
	return t.Spec.Payload, nil
}

func (d directTransport) cancel(ctx context.Context, r taskRef) error {
	return d.handleOf(r).Cancel(ctx)
}

func (d directTransport) edit(ctx context.Context, r taskRef, e task.Edit) error {
	return d.handleOf(r).Edit(ctx, e)
}

func (d directTransport) findArray(ctx context.Context, id task.ID) (taskRef, error) {
	return directArrayRef(d.tasks.Array(ctx, id))
}

func (d directTransport) counts(ctx context.Context, r taskRef) (array.Counts, error) {
	a, err := d.arrayOf(ctx, r)
	if err != nil {
		return array.Counts{}, err
	}
	return a.Counts(ctx)
}

func (d directTransport) operations() ops.Queue { return ops.Direct{Client: d.tasks} }

func (d directTransport) rows(ctx context.Context, r taskRef, some array.Range, read func(submit.Row) error) error {
	a, err := d.arrayOf(ctx, r)
	if err != nil {
		return err
	}
	progress, err := a.Progress(ctx)
	if err != nil {
		return err
	}
	return a.Rows(ctx, progress, []array.Range{some}, read)
}

func (d directTransport) putSchedule(ctx context.Context, name string, schedule task.Schedule, spec task.Spec) error {
	spec.Owner = d.tasks.Caller(ctx).Owner(spec.Owner)
	schedule.Spec = task.InlineSpec(spec.WithRequires().Encode())
	_, _, err := d.tasks.SetSchedule(ctx, name, func(s *task.Schedule, _ bool) error {
		updated := schedule
		if s.Cron == updated.Cron && s.Zone == updated.Zone {
			updated.Last = s.Last
		}
		updated.Paused, updated.Task = s.Paused, s.Task
		*s = updated
		return nil
	})
	return err
}

func (d directTransport) deleteSchedule(ctx context.Context, name string) error {
	return d.tasks.DeleteSchedule(ctx, name)
}

func (d directTransport) setSecret(ctx context.Context, name, value string) error {
	return d.tasks.SetSecret(ctx, name, value)
}
