package submit

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// ErrHasDependents reports that a task was not removed, because an unfinished task depends on it.
var ErrHasDependents = errors.New("submit: an unfinished task depends on it")

// RemoveMany asks the master to delete finished tasks, from /tasks and from the history. Their
// idempotency keys become free, and workers delete their output. Like [Client.CancelMany], it waits
// for a master and calls the "answered" callback for each task.
//
// The callback receives a nil error once the task is gone, even if it never existed. Otherwise the
// error wraps [ErrNotEnded] or [ErrHasDependents], unless a write failed.
func (c *Client) RemoveMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.controlMany(ctx, records.BulkRemove, ids, answered)
}

// controlMany applies a control verb to the tasks, and reports each outcome to the "answered"
// callback. It uses bulk requests for more than one task.
func (c *Client) controlMany(ctx context.Context, control string, ids []task.ID, answered func(task.ID, error)) error {
	return c.controlWithin(ctx, control, ids, 0, answered)
}

// controlWithin is like controlMany, with a limit on the wait for the master; see [confirmation].
func (c *Client) controlWithin(ctx context.Context, control string, ids []task.ID, within time.Duration, answered func(task.ID, error)) error {
	b := bulkCall{c: c, control: control, answered: answered, confirmation: confirmation{within: within}}
	return b.run(ctx, ids)
}

// run sends the requests for the given tasks, and waits for them.
func (b *bulkCall) run(ctx context.Context, ids []task.ID) error {
	c, control := b.c, b.control
	err := c.withSession(ctx, func(s *coordinator.Session) (err error) {
		b.gen, err = c.creator.currentGeneration(ctx, s)
		return err
	})
	if err != nil {
		return fmt.Errorf("submit: %s: %w", control, err)
	}
	needsBulk := control == records.BulkRemove || b.isPause
	if len(ids) == 1 && !needsBulk {
		return b.controlEach(ctx, ids)
	}
	numbers := make([]uint32, 0, len(ids))
	for _, id := range ids {
		if n, ok := task.ParseSeq(string(id)); ok {
			numbers = append(numbers, uint32(n))
		} else {
			b.unconfirmed = append(b.unconfirmed, id)
		}
	}
	parts := records.SplitBulk(records.TaskSetOf(numbers))
	specs := make([]task.Spec, len(parts))
	for i, part := range parts {
		specs[i] = task.Spec{Control: control, Payload: records.BulkPayload(part), Requires: []string{records.BulkCapability}}
		if b.isPause {
			specs[i].Requires = append(specs[i].Requires, records.PauseCapability)
		}
	}
	requests, err := c.submit(ctx, specs, submitOptions{generation: b.gen})
	for i, request := range requests {
		if request != nil {
			b.await(ctx, request, parts[i])
		}
	}
	return errors.Join(err, b.checkUnconfirmed(ctx))
}

// A bulkCall holds the state of one call of [Client.controlMany].
type bulkCall struct {
	c        *Client
	control  string
	isPause  bool // the requests require [records.PauseCapability]
	gen      *generation
	answered func(task.ID, error)

	confirmation confirmation
	unconfirmed  []task.ID // tasks for which no report has confirmed the change
}

func (b *bulkCall) fail(id task.ID, err error) {
	b.answered(id, fmt.Errorf("submit: %s %s: %w", b.control, id, err))
}

// await waits for one request, and reports the targets whose outcome the request's report states.
// It returns that report.
func (b *bulkCall) await(ctx context.Context, request *Handle, targets records.TaskSet) records.BulkReport {
	r, err := b.confirmation.wait(ctx, request)
	if errors.Is(err, ErrNoTask) && !errors.Is(err, ErrGone) {
		err = nil // the request has left the history
	}
	report, ok := records.ParseBulkReport(r.Last.Result)
	for n := range targets.All() {
		switch id := task.Seq(n).TaskID(); {
		case err != nil:
			b.fail(id, err)
		case report.Needed.Has(n) && b.control == task.ControlRelease:
			b.fail(id, ErrGate)
		case report.Needed.Has(n):
			b.fail(id, ErrHasDependents)
		case !ok || r.Status != task.StatusDone || report.Unchanged.Has(n):
			b.unconfirmed = append(b.unconfirmed, id)
		default:
			b.answered(id, nil)
		}
	}
	return report
}

// checkUnconfirmed reads the tasks that no report has confirmed, and reports their outcomes. A task
// that still needs the change gets a request of its own.
func (b *bulkCall) checkUnconfirmed(ctx context.Context) error {
	wanted := map[string]string{task.ControlCancel: string(task.StatusCancelled), task.ControlHold: StateHeld, task.ControlRelease: StateWaiting}[b.control]
	isRemoval := b.control == records.BulkRemove
	var again []task.ID
	for ids := range slices.Chunk(b.unconfirmed, maxScan) {
		tasks, err := b.c.SpecsByID(ctx, ids...)
		for _, id := range ids {
			switch t, exists := tasks[id]; {
			case err != nil:
				b.fail(id, err)
			case t.State == wanted: // both are empty for a removed task
				b.answered(id, nil)
			case !exists:
				b.fail(id, ErrNoTask)
			case isRemoval && t.Ended.IsZero():
				b.fail(id, ErrNotEnded)
			case isRemoval:
				b.fail(id, errors.New("the master did not remove the task; see the master's log"))
			case b.control == task.ControlCancel && b.failedAfterCancel(ctx, t):
				b.answered(id, nil)
			case !t.Ended.IsZero():
				b.fail(id, ErrFinal)
			case b.isPause && b.control == task.ControlRelease: // A request of its own could open a gate.
				b.fail(id, errors.New("the master has not confirmed the release; repeat it for this step"))
			default:
				again = append(again, id)
			}
		}
	}
	return b.controlEach(ctx, again)
}

// failedAfterCancel applies [workflow.FailedAfterCancel] to a task. It reads only the records of failed tasks that
// may be workflows.
func (b *bulkCall) failedAfterCancel(ctx context.Context, t Task) bool {
	if t.State != string(task.StatusFailed) || t.Spec.Workflow == nil && !t.SpecGone {
		return false
	}
	r, err := b.c.Handle(t.ID).Result(ctx)
	return err == nil && workflow.FailedAfterCancel(r.Last)
}

// Matching returns the IDs of all tasks that match q, newest first. It ignores q.Limit, and omits
// control requests. For unfinished states and a long queue, it asks the master instead of reading
// every task.
func (c *Client) Matching(ctx context.Context, q Query) (ids []task.ID, err error) {
	q.NoControl, q.Brief = true, true
	found := false
	err = c.withSession(ctx, func(s *coordinator.Session) (err error) {
		ids, found, err = c.matchOnMaster(ctx, s, q)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("submit: list tasks: %w", err)
	}
	if found {
		return ids, nil
	}
	for t, err := range c.All(ctx, q) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, t.ID)
	}
	return ids, nil
}

// matchOnMaster implements [Client.Matching] with a query to the master. ok is false if the query
// does not apply or the master gives no usable response.
func (c *Client) matchOnMaster(ctx context.Context, s *coordinator.Session, q Query) (ids []task.ID, ok bool, err error) {
	ofUnassigned := slices.Contains(q.States, StateWaiting) || slices.Contains(q.States, StateHeld)
	if q.Name+q.Handler != "" || len(q.Labels) > 0 || q.HasPeriod() || q.Parent != "" || q.Before != "" || q.matchesFinished() || !ofUnassigned {
		return nil, false, nil
	}
	if q.Owner != "" && hasPredecessors(ctx) { // The master matches owners by name.
		return nil, false, nil
	}
	next, stat, err := taskstore.Counter(ctx, s)
	if err != nil || stat.NumChildren <= 2*fewTasks {
		return nil, false, err
	}
	query := url.Values{"below": {fmt.Sprint(uint32(next))}, "queue": {q.Queue}, "owner": {q.Owner}, "state": q.States}
	var m records.BulkMatch
	err = c.master.queryWithin(ctx, s, longQueryTimeout, "/match?"+query.Encode(), &m)
	unseen := int(uint32(next) - m.Next)
	if err != nil || m.Tree != stat.Czxid || m.Owner != q.Owner || unseen > stat.NumChildren {
		c.cfg.Log.Debug().Err(err).Msg("cannot match tasks on the master")
		return nil, false, nil
	}
	unsure := idsFrom(task.Seq(m.Next), unseen)
	for n := range m.Unsure.All() {
		unsure = append(unsure, task.Seq(n).TaskID())
	}
	assignments, err := taskstore.AllAssignments(ctx, s)
	if err != nil {
		return nil, false, err
	}
	var more []uint32
	for some := range slices.Chunk(unsure, maxScan) {
		tasks, err := readSpecs(ctx, s, some, assignments)
		if err != nil {
			return nil, false, err
		}
		for _, t := range tasks {
			if n, _ := t.ID.Seq(); q.matches(t) {
				more = append(more, uint32(n))
			}
		}
	}
	numbers := slices.AppendSeq(more, m.Tasks.All())
	slices.SortFunc(numbers, func(a, b uint32) int { return task.Seq(b).Compare(task.Seq(a)) })
	ids = make([]task.ID, 0, len(numbers))
	for _, n := range slices.Compact(numbers) {
		ids = append(ids, task.Seq(n).TaskID())
	}
	return ids, true, nil
}
