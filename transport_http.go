package mw

import (
	"context"
	"errors"
	"iter"

	apiclient "github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/parent"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An httpTransport uses the HTTP API.
type httpTransport struct{ api *apiclient.Client }

func (h httpTransport) submit(ctx context.Context, spec task.Spec) (taskRef, error) {
	refs, err := h.submitMany(ctx, []task.Spec{spec})
	return refs[0], err
}

func (h httpTransport) submitMany(ctx context.Context, specs []task.Spec) ([]taskRef, error) {
	created, err := h.api.SubmitMany(ctx, specs)
	if unknown, ok := errors.AsType[*submit.UnknownError](err); ok {
		h.api.ForgetSubmit(unknown)
	}
	refs := make([]taskRef, len(created))
	for i, ref := range created {
		refs[i].Ref = ref
	}
	return refs, err
}

func (h httpTransport) submitArray(ctx context.Context, spec task.Spec, e submit.Elements) (taskRef, error) {
	s, err := h.api.SubmitArray(ctx, spec, e)
	return taskRef{Ref: s.Ref, shape: &s.Shape}, err
}

func (h httpTransport) submitWorkflow(ctx context.Context, spec task.Spec) (taskRef, error) {
	w, err := h.api.SubmitWorkflow(ctx, spec)
	return taskRef{Ref: w.Ref}, err
}

func (h httpTransport) retry(ctx context.Context, t submit.Task) (taskRef, error) {
	ref, err := ops.RetryOne(ctx, h.api, t.ID)
	return taskRef{Ref: ref}, err
}

func (h httpTransport) resume(ctx context.Context, id task.ID) (r taskRef, err error) {
	reruns, err := h.api.Resume(ctx, id, retries.Changes{})
	if len(reruns) > 0 {
		r.Ref = reruns[0].As
	}
	return r, err
}

// fromView converts the fields of a task that this package reads.
func fromView(t ops.Task) submit.Task {
	return submit.Task{
		ID: t.ID, Spec: t.Spec, SpecGone: t.SpecGone, State: t.State, Worker: t.Worker, Attempts: t.Attempts,
		Submitted: t.Submitted, Ended: t.Ended, Again: t.Again, Last: t.Last, Progress: t.Progress,
	}
}

func (h httpTransport) read(ctx context.Context, id task.ID) (submit.Task, error) {
	d, err := h.api.Describe(ctx, id, ops.Lookups{})
	return fromView(d.Task), err
}

func (h httpTransport) list(ctx context.Context, q submit.Query) iter.Seq2[submit.Task, error] {
	return func(yield func(submit.Task, error) bool) {
		token, err := h.api.WhoAmI(ctx)
		if err != nil {
			yield(submit.Task{}, err)
			return
		}
		q := q
		if token.Role == auth.User {
			q.Owner = token.Owner
		}
		for t, err := range h.api.All(ctx, q) {
			if !yield(fromView(t), err) {
				return
			}
		}
	}
}

func (h httpTransport) steps(ctx context.Context, id task.ID) ([]submit.Task, error) {
	steps, err := h.api.Steps(ctx, id)
	tasks := make([]submit.Task, len(steps))
	for i, s := range steps {
		tasks[i] = fromView(s.Task)
	}
	return tasks, err
}

func (h httpTransport) hasFailed(ctx context.Context, id task.ID) (bool, error) {
	o, err := h.api.Outcome(ctx, id)
	return o.Failed(), err
}

func (h httpTransport) wait(ctx context.Context, r taskRef) (submit.Result, error) {
	defer parent.Lend(ctx)()
	return h.api.Wait(ctx, r.Ref)
}

func (h httpTransport) loadResult(ctx context.Context, r taskRef, last task.Attempt) (_ task.Attempt, err error) {
	// The result is in the blob store, or it belongs to another owner and the request fails.
	if len(last.Result) == 0 && (last.ResultBytes > 0 || last.StdoutBytes > 0 && len(last.Stdout) == 0) {
		last.Result, err = h.api.ResultValue(ctx, r.ID)
		last.ResultBytes = 0
	}
	return last, err
}

func (h httpTransport) payload(ctx context.Context, t submit.Task) ([]byte, error) {
	if len(t.Spec.Payload) > 0 {
		return t.Spec.Payload, nil
	}
	return h.api.Payload(ctx, t.ID) // The request fails if the payload is hidden.
}

func (h httpTransport) cancel(ctx context.Context, r taskRef) error {
	request, err := h.api.RequestCancel(ctx, r.Ref)
	if err != nil {
		return err
	}
	return h.api.AwaitCancel(ctx, r.Ref, request)
}

func (h httpTransport) edit(ctx context.Context, r taskRef, e task.Edit) error {
	return ops.EditOne(ctx, h.api, r.ID, e)
}

func (h httpTransport) findArray(ctx context.Context, id task.ID) (taskRef, error) {
	s, err := h.api.Select(ctx, id)
	return taskRef{Ref: s.Ref, shape: &s.Shape}, err
}

func (h httpTransport) counts(ctx context.Context, r taskRef) (array.Counts, error) {
	return h.api.ElementCounts(ctx, ops.Selection{Ref: r.Ref, Shape: *r.shape, Ranges: r.allElements()})
}

// rowBatch is the number of elements whose error messages one request reads.
const rowBatch = 500

func (h httpTransport) operations() ops.Queue { return h.api }

func (h httpTransport) rows(ctx context.Context, r taskRef, some array.Range, read func(submit.Row) error) error {
	s := ops.Selection{Ref: r.Ref, Shape: *r.shape, Ranges: []array.Range{some}}
	position, records := some.First, make(map[string]*task.Attempt)
	return h.api.ElementResults(ctx, s, func(e ops.ElementResult) error {
		row := submit.Row{Position: position, Status: task.Status(e.State), Result: e.Result}
		position++
		if _, isRead := records[e.ID]; !isRead && (row.Status != task.StatusDone || len(row.Result) == 0) {
			next := s
			next.Ranges = []array.Range{{First: row.Position, Last: min(row.Position+rowBatch, some.Last+1) - 1}}
			list, err := h.api.Elements(ctx, next)
			if err != nil {
				return err
			}
			clear(records)
			for _, element := range list.Elements {
				records[element.ID] = element.Record
			}
		}
		if !e.ResultMissing || row.Status != task.StatusDone {
			row.Record = records[e.ID]
		}
		return read(row)
	})
}

func (h httpTransport) putSchedule(ctx context.Context, name string, s task.Schedule, spec task.Spec) error {
	s.Spec = task.InlineSpec(spec.WithRequires().Encode())
	_, err := h.api.PutSchedule(ctx, name, s)
	return err
}

func (h httpTransport) deleteSchedule(ctx context.Context, name string) error {
	return h.api.DeleteSchedule(ctx, name)
}

func (h httpTransport) setSecret(ctx context.Context, name, value string) error {
	return h.api.SetSecret(ctx, name, value, false)
}
