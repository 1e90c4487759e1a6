package conformance

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

func init() {
	extend := taskRow("extend-timeout", "Edit", startFakeCommand, editing(task.Edit{Timeout: new(task.Duration(2 * day))}))
	extend.observe = func(ctx context.Context, c *caller) string {
		stored := must(c.direct.Specs(ctx, []task.ID{c.id}))[0].Spec.Timeout
		return fmt.Sprintf("timeout %v, extended on the worker: %t", stored, c.effects.Load() > 0)
	}

	// The worker extends the timeout before the spec records it. If the task ends in between, the edit is refused.
	extend.exceptions = []exception{{points: "/zk-late@", violation: `extended on the worker: true", want`}}

	// The API client repeats a join, which starts a second agent. The first agent receives no step, and exits.
	join := taskRow("join-job", "Join", startFakeCommand, joinJob).checkedFirst()
	join.exceptions = []exception{
		{points: "^api/", violation: `success leaves the state "task running; 2 effects"`},
		{points: "^api/http-late@", violation: `a definite error leaves the state "task done; 1 effects"`}, // The agent ends with the job.
	}
	addRows(
		taskRow("signal", "Signal", startFakeCommand, signalling(records.Action{Signal: "USR1"})).checkedFirst(),
		taskRow("requeue", "Signal", startFakeCommand, signalling(records.Action{Requeue: true})).checkedFirst(),
		join,
		extend,
	)
}

func signalling(a records.Action) action {
	return func(ctx context.Context, c *caller) error {
		_, err := c.queue.Signal(ctx, c.id, ops.SignalRequest{Action: a})
		return err
	}
}

func joinJob(ctx context.Context, c *caller) error {
	_, err := c.queue.Join(ctx, c.id, ops.JoinRequest{Key: strings.Repeat("A", 43)})
	return err
}

// fakeWorker is the instance and the queue of a worker that only answers signal requests, because a process cannot
// run in virtual time.
const fakeWorker = "fake"

// startFakeCommand submits a command, which the master assigns to the fake worker.
func startFakeCommand(ctx context.Context, c *caller) error {
	s := must(c.direct.Session(ctx))
	registration := task.Registration{Slots: 1, Queues: []string{fakeWorker}, Knows: task.Words()}
	must(s.Multi(ctx,
		coordinator.CreateOp(task.AssignmentsPath(fakeWorker), nil, coordinator.Persistent),
		coordinator.CreateOp(task.WorkerPath(fakeWorker), registration.Encode(), coordinator.Ephemeral)))
	c.start(func(ctx context.Context) error {
		c.answerSignals(ctx, s)
		return nil
	})
	return c.submitKind(ctx, plain, task.Spec{Shell: "true", Queue: fakeWorker, Timeout: task.Duration(time.Hour)}, noOption)
}

// answerSignals counts each request as one effect, until ctx is done.
func (c *cluster) answerSignals(ctx context.Context, s *coordinator.Session) {
	path, applied := task.AssignmentsPath(fakeWorker), make(map[string]bool)
	for record := range s.FollowData(ctx, path) {
		requests, isChanged := records.SignalRequests(record.Bytes), false
		for i, r := range requests {
			if !applied[r.ID] {
				applied[r.ID] = true
				c.effects.Add(1)
			}
			isChanged = isChanged || r.Answer == nil
			requests[i].Answer = &records.SignalAnswer{Commands: 1, Agent: new(records.StepAgent)}
		}
		if isChanged { // After a conflict, the loop receives the newer record.
			_, _ = s.Set(ctx, path, records.WithSignalRequests(record.Bytes, requests), record.Stat.Version)
		}
	}
}

// finishFakeCommand reports the success of the fake worker's command.
func (c *cluster) finishFakeCommand(ctx context.Context, id task.ID) {
	record := task.Attempt{Worker: fakeWorker, Outcome: task.OutcomeDone}
	must(must(c.direct.Session(ctx)).Multi(ctx,
		coordinator.DeleteOp(task.AssignmentPath(fakeWorker, id), coordinator.AnyVersion),
		coordinator.CreateOp(task.AttemptPath(id, 1), record.Encode(), coordinator.Persistent),
		coordinator.CreateOp(task.StatusPath(id), []byte(task.StatusDone), coordinator.Persistent)))
}
