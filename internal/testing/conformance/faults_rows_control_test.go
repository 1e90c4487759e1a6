package conformance

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	arrays "github.com/mwqueue/mw/task/array"
)

func init() {
	idle := functionSpec("succeed")
	idle.Queue = idleQueue
	for _, k := range submittedKinds {
		suffix, prepareIdle := "-"+string(k), submitting(k, idle, noOption)
		addRows(
			taskRow("cancel"+suffix, "Control", prepareIdle, controlling(ops.Cancel), submit.ErrFinal),
			taskRow("hold"+suffix, "Control", prepareIdle, controlling(ops.Hold)),
			taskRow("release"+suffix, "Control", inOrder(prepareIdle, controlling(ops.Hold)), controlling(ops.Release)),
			taskRow("remove"+suffix, "Control", inOrder(submitting(k, functionSpec("succeed"), noOption), awaitEnd), controlling(ops.Remove), submit.ErrNoTask),
			taskRow("edit"+suffix, "Edit", prepareIdle, editing(task.Edit{Priority: new(newPriority)})),
		)
	}
	oneIdle := submitting(plain, idle, noOption)
	addRows(
		taskRow("cancel-running", "RequestCancel", submitting(plain, functionSpec("block"), noOption), cancelByRequest, submit.ErrFinal),
		taskRow("cancel-unless-running", "RequestCancelUnlessRunning", oneIdle, cancelUnlessRunning, submit.ErrFinal),
		taskRow("cancel-tree", "CancelTrees", inOrder(oneIdle, submitIdleChild), cancelTree),
		taskRow("cancel-matched", "Control", inOrder(oneIdle, oneIdle), cancelWaiting),
		taskRow("cancel-elements", "CancelElements", submitting(array, idle, noOption), cancelFirstElement, submit.ErrFinal),
		sendRow("send", "").checkedFirst(),
		sendRow("send-keyed", "key"),
	)
}

func inOrder(actions ...action) action {
	return func(ctx context.Context, c *caller) error {
		for _, do := range actions {
			if err := do(ctx, c); err != nil {
				return err
			}
		}
		return nil
	}
}

func submitting(k kind, work task.Spec, apply option) action {
	return func(ctx context.Context, c *caller) error { return c.submitKind(ctx, k, work, apply) }
}

func controlling(a ops.Action) action {
	return func(ctx context.Context, c *caller) error { return ops.ControlOne(ctx, c.queue, a, c.id) }
}

func editing(e task.Edit) action {
	return func(ctx context.Context, c *caller) error { return ops.EditOne(ctx, c.queue, c.id, e) }
}

func awaitEnd(ctx context.Context, c *caller) error {
	_, err := c.direct.Wait(ctx, ops.Ref{ID: c.id})
	return err
}

func cancelByRequest(ctx context.Context, c *caller) error {
	return ops.CancelOne(ctx, c.queue, ops.Ref{ID: c.id})
}

func submitIdleChild(ctx context.Context, c *caller) error {
	child := functionSpec("succeed")
	child.Queue, child.Parent, child.Depth = idleQueue, c.id, 1
	_, err := c.queue.Submit(ctx, child)
	return err
}

func cancelUnlessRunning(ctx context.Context, c *caller) error {
	return ops.CancelUnlessRunning(ctx, c.queue, ops.Ref{ID: c.id})
}

func cancelTree(ctx context.Context, c *caller) error {
	return ops.CancelTree(ctx, c.queue, ops.Ref{ID: c.id})
}

func cancelWaiting(ctx context.Context, c *caller) (refusals error) {
	ids, err := c.queue.Matching(ctx, submit.Query{States: []string{submit.StateWaiting}})
	if err != nil || len(ids) == 0 {
		return err
	}
	err = c.queue.Control(ctx, ops.Cancel, ops.Targets{IDs: ids, Matched: true}, func(_ task.ID, err error) {
		refusals = errors.Join(refusals, err)
	})
	return errors.Join(err, refusals)
}

// selectElements selects elements of the array c.id, such as "0" or "failed".
func (c *caller) selectElements(ctx context.Context, which string) (ops.Selection, error) {
	return c.queue.Select(ctx, c.id, must(arrays.ParseSelection(string(c.id)+"."+which)))
}

func cancelFirstElement(ctx context.Context, c *caller) error {
	s, err := c.selectElements(ctx, "0")
	if err != nil {
		return err
	}
	return c.queue.CancelElements(ctx, s, func(_ string, err error) error { return err })
}

// sendRow sends a message to a task that never reads it.
func sendRow(name, key string) row {
	r := taskRow(name, "Send", submitting(plain, functionSpec("sleep"), noOption), func(ctx context.Context, c *caller) error {
		return c.queue.Send(ctx, c.id, durable.Message{Topic: "topic", Key: key, Value: []byte("1")})
	})
	r.observe = func(ctx context.Context, c *caller) string {
		return fmt.Sprint(must(c.direct.Journal(ctx, c.id)).Unread, " messages; ", observeTasks(ctx, c))
	}
	return r
}
