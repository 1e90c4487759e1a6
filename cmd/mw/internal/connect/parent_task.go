package connect

import (
	"context"
	"errors"
	"os"
	"strconv"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A parentQueue is the queue of a command that runs as part of a task. The task lends its slot during every
// wait, and its submits are repeatable; see package parent.
type parentQueue struct {
	ops.Queue
	parent *parent.Conn
}

// withinTask returns a queue that acts on behalf of the enclosing task. It returns q if there is no such
// task, or if the task's worker is unreachable.
func withinTask(q ops.Queue) ops.Queue {
	socket := os.Getenv("MW_REPORT")
	if socket == "" || os.Getenv("MW_NO_PARENT") != "" {
		return q
	}
	conn, err := parent.Dial(socket)
	if err != nil {
		return q
	}
	return parentQueue{q, conn}
}

func (q parentQueue) Close() error { return errors.Join(q.parent.Close(), q.Queue.Close()) }

// childrenOf returns the submitter for one type of result. The refOf function extracts the result's task.
func childrenOf[R any](q parentQueue, refOf func(R) ops.Ref) ops.ChildSubmitter[R] {
	step, failures := os.Getenv(parent.StepVariable), 0
	if step != "" {
		failures, _ = strconv.Atoi(os.Getenv(parent.StepFailuresVariable))
	}
	_, isDirect := q.Queue.(ops.Direct)
	return ops.ChildSubmitter[R]{
		Parent:  parent.InStep(q.parent, step),
		Durable: step != "", StepFailures: failures, Direct: isDirect,
		NoReuse: os.Getenv("MW_NO_REUSE") != "",
		Joined:  func(r R) (task.ID, bool) { return refOf(r).ID, refOf(r).Joined },
		Find:    q.TaskWithKey,
		Failed: func(ctx context.Context, id task.ID) (bool, error) {
			o, err := q.Outcome(ctx, id)
			return o.Failed(), err
		},
	}
}

func sameRef(r ops.Ref) ops.Ref { return r }

func (q parentQueue) Submit(ctx context.Context, spec task.Spec) (ops.Ref, error) {
	return childrenOf(q, sameRef).Submit(ctx, spec, submit.Elements{}, func(s task.Spec) (ops.Ref, error) { return q.Queue.Submit(ctx, s) })
}

func (q parentQueue) SubmitMany(ctx context.Context, specs []task.Spec) ([]ops.Ref, error) {
	return childrenOf(q, sameRef).SubmitMany(ctx, specs,
		func(all []task.Spec) ([]ops.Ref, error) { return q.Queue.SubmitMany(ctx, all) },
		func(s task.Spec) (ops.Ref, error) { return q.Queue.Submit(ctx, s) })
}

func (q parentQueue) SubmitArray(ctx context.Context, spec task.Spec, e submit.Elements) (ops.Selection, error) {
	return childrenOf(q, func(s ops.Selection) ops.Ref { return s.Ref }).
		Submit(ctx, spec, e, func(s task.Spec) (ops.Selection, error) { return q.Queue.SubmitArray(ctx, s, e) })
}

func (q parentQueue) SubmitWorkflow(ctx context.Context, spec task.Spec) (ops.WorkflowRef, error) {
	return childrenOf(q, func(w ops.WorkflowRef) ops.Ref { return w.Ref }).
		Submit(ctx, spec, submit.Elements{}, func(s task.Spec) (ops.WorkflowRef, error) { return q.Queue.SubmitWorkflow(ctx, s) })
}

func (q parentQueue) Send(ctx context.Context, id task.ID, m durable.Message) error {
	return childrenOf(q, sameRef).Send(ctx, q.Queue, id, m)
}

func (q parentQueue) Wait(ctx context.Context, ref ops.Ref) (submit.Result, error) {
	if err := ops.CheckWait(ctx, q.parent, q.Queue, ref.ID); err != nil {
		return submit.Result{}, err
	}
	defer q.parent.Lend()()
	r, err := q.Queue.Wait(ctx, ref)
	q.noteOutcome(ref.ID, r)
	return r, err
}

func (q parentQueue) WaitWithRetries(ctx context.Context, ref ops.Ref) (submit.Result, error) {
	if err := ops.CheckWait(ctx, q.parent, q.Queue, ref.ID); err != nil {
		return submit.Result{}, err
	}
	defer q.parent.Lend()()
	r, err := q.Queue.WaitWithRetries(ctx, ref)
	q.noteOutcome(ref.ID, r)
	return r, err
}

func (q parentQueue) Follow(ctx context.Context, ref ops.Ref, f submit.Follower) (submit.Result, error) {
	if err := ops.CheckWait(ctx, q.parent, q.Queue, ref.ID); err != nil {
		return submit.Result{}, err
	}
	defer q.parent.Lend()()
	r, err := q.Queue.Follow(ctx, ref, f)
	q.noteOutcome(ref.ID, r)
	return r, err
}

// noteOutcome lets the enclosing step of a script record that it has waited for an unsuccessful task.
func (q parentQueue) noteOutcome(id task.ID, r submit.Result) {
	if step := os.Getenv(parent.StepVariable); step != "" && r.Status != "" && r.Status != task.StatusDone {
		q.parent.NoteFailedTask(step, id)
	}
}

func (q parentQueue) FollowElements(ctx context.Context, s ops.Selection, ordered bool, finished func(ops.Selection) error) (submit.Result, error) {
	defer q.parent.Lend()()
	return q.Queue.FollowElements(ctx, s, ordered, finished)
}

func (q parentQueue) WaitElements(ctx context.Context, s ops.Selection, finished func([]ops.Span) error) error {
	defer q.parent.Lend()()
	return q.Queue.WaitElements(ctx, s, finished)
}
