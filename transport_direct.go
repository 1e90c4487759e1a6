package mw

import (
	"context"
	"iter"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A directTransport connects to the coordination servers.
type directTransport struct{ *ops.Direct }

func (d directTransport) retry(ctx context.Context, t submit.Task) (ops.Ref, error) {
	spec, err := t.Repeat()
	if err != nil {
		return ops.Ref{}, err
	}
	h, err := d.Client.Resubmit(ctx, t.Spec, spec, submit.Elements{})
	return ops.NewRef(h), err
}

func (d directTransport) resume(ctx context.Context, id task.ID) (ops.Ref, error) {
	h, err := d.Client.ResumeWorkflow(ctx, id, retries.Changes{})
	return ops.NewRef(h), err
}

func (d directTransport) read(ctx context.Context, id task.ID) (submit.Task, error) {
	t, _, err := d.Client.Task(ctx, id)
	return t, err
}

func (d directTransport) list(ctx context.Context, q submit.Query) iter.Seq2[submit.Task, error] {
	return d.Client.All(ctx, q)
}

func (d directTransport) steps(ctx context.Context, id task.ID) ([]submit.Task, error) {
	return d.Client.Steps(ctx, id)
}

func (d directTransport) loadResult(ctx context.Context, r ops.Ref, last task.Attempt) (task.Attempt, error) {
	return d.HandleOf(r).LoadResult(ctx, last)
}

func (directTransport) payload(_ context.Context, t submit.Task) ([]byte, error) {
	return t.Spec.Payload, nil
}

func (d directTransport) cancel(ctx context.Context, r ops.Ref) error {
	return d.HandleOf(r).Cancel(ctx)
}

func (d directTransport) edit(ctx context.Context, r ops.Ref, e task.Edit) error {
	return d.HandleOf(r).Edit(ctx, e)
}

func (d directTransport) findArray(ctx context.Context, id task.ID) (ops.Selection, error) {
	a, err := d.Client.Array(ctx, id)
	if err != nil {
		return ops.Selection{}, err
	}
	return ops.NewSelection(a), nil
}

func (d directTransport) rows(ctx context.Context, s ops.Selection, some array.Range, read func(submit.Row) error) error {
	s.Ranges = []array.Range{some}
	return d.ElementRows(ctx, s, read)
}

// PutSchedule writes no audit entry, because programs repeat the call at every start.
func (d directTransport) PutSchedule(ctx context.Context, name string, s task.Schedule) (*ops.Schedule, error) {
	return d.StoreSchedule(ctx, name, s)
}

func (d directTransport) deleteSchedule(ctx context.Context, name string) error {
	return d.Client.DeleteSchedule(ctx, name)
}

func (d directTransport) setSecret(ctx context.Context, name, value string) error {
	return d.Client.SetSecret(ctx, name, value)
}
