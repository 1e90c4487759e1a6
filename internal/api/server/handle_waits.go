package server

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

const (
	// recheckInterval is the average time after which a waiter checks that its task still exists.
	recheckInterval = time.Minute

	// maxResultReads is the number of results that one request reads in one batch.
	maxResultReads = 128
)

// awaitStatus blocks until a task may have finished, or until ctx is done. The caller must then read the task, and
// must limit the wait with [nextRecheck]. Unlike [ops.Direct.Wait], it needs only a small stack.
func (s *Server) awaitStatus(ctx context.Context, id task.ID) {
	session, err := s.queue.Session(ctx) // Another session could be ahead of the caller's read.
	if err == nil {
		err = session.AwaitExists(ctx, task.StatusPath(id))
	}
	if err != nil && ctx.Err() == nil {
		_ = async.Sleep(ctx, 100*time.Millisecond) // The caller's read reports a lasting error.
	}
}

// A waitState is the part of a wait for one task that outlasts a run of its handler; see [parkRequest].
type waitState struct {
	ref      ops.Ref
	deadline time.Time // zero if the wait has no limit
}

func (w *waitState) isOver() bool { return !w.deadline.IsZero() && !time.Now().Before(w.deadline) }

func (c *call) getTask(ctx context.Context, in api.TaskQuery) (ops.Details, error) {
	if in.Wait > api.MaxWait {
		return ops.Details{}, invalidf("wait is %s, must be at most %s", in.Wait, api.MaxWait)
	}
	if in.Wait > 0 {
		if err := c.waitForOne(ctx, in.Ref(), in.Wait); err != nil {
			return ops.Details{}, err
		}
	}
	d, err := c.queue.Describe(ctx, in.ID, ops.Lookups{Retry: in.Retries, Pending: in.Pending})
	return c.redactDetails(d), err
}

// waitForOne returns nil when the task has finished or the time is over. It may park the request instead.
func (c *call) waitForOne(ctx context.Context, ref ops.Ref, wait time.Duration) error {
	if c.wait == nil {
		c.wait = &waitState{c.queue.Attach(ref), time.Now().Add(wait)}
	}
	waiting, cancel := context.WithDeadline(ctx, c.wait.deadline)
	defer cancel()
	var err error
	if c.mayPark() {
		defer c.countStarting()()
		if _, err = c.queue.Result(waiting, c.wait.ref); errors.Is(err, submit.ErrNotEnded) && !c.wait.isOver() {
			return &parkRequest{task: ref.ID, deadline: c.wait.deadline}
		}
	} else {
		_, err = c.queue.Wait(waiting, c.wait.ref)
	}
	if c.wait.isOver() {
		return nil
	}
	return err
}

// waitTasks reports each task when it finishes. A temporary error ends the whole stream, so that
// the client continues on another master.
func (c *call) waitTasks(ctx context.Context, in api.Body[api.WaitRequest], send func(api.Waited) error) (api.Unfinished, error) {
	refs := make([]ops.Ref, len(in.Body.IDs), len(in.Body.IDs)+len(in.Body.Refs))
	for i, id := range in.Body.IDs {
		refs[i].ID = id
	}
	for _, ref := range in.Body.Refs {
		id, err := task.ParseID(string(ref.ID))
		if ref.ID, ref.Joined = id, false; err != nil {
			return api.Unfinished{}, invalid(err)
		}
		refs = append(refs, ref)
	}
	if err := checkBatch(len(refs)); err != nil {
		return api.Unfinished{}, err
	}
	if err := c.reserve(int64(len(refs)-1) * costPerWait); err != nil {
		return api.Unfinished{}, err
	}
	w := &waitStream{call: c, send: send, stampsFrom: len(in.Body.IDs), unfinished: []task.ID{}}
	var deadline time.Time
	if in.Body.Wait != nil {
		deadline = time.Now().Add(time.Duration(*in.Body.Wait))
	}
	if len(refs) == 1 && !c.mayPark() {
		if outcome, ok := c.awaitRecent(ctx, refs[0], deadline); ok {
			return api.Unfinished{Unfinished: w.unfinished}, send(api.Waited{ID: refs[0].ID, Outcome: &outcome})
		}
	}
	if len(refs) == 1 && c.mayPark() {
		if err := c.catchUp(ctx); err != nil {
			return api.Unfinished{}, err
		}
		if c.wait == nil {
			c.wait = &waitState{c.queue.Attach(refs[0]), deadline}
		}
		defer c.countStarting()()
		r, err := c.queue.Result(ctx, c.wait.ref)
		again, err := w.report(ctx, &awaitedTask{waitState: c.wait, positions: []int{0}}, r, err)
		if again {
			err = &parkRequest{task: refs[0].ID, deadline: c.wait.deadline, keepAlive: frameKeepAlive}
		}
		return api.Unfinished{Unfinished: w.unfinished}, err
	}
	err := w.run(ctx, refs, deadline)
	slices.SortFunc(w.unfinished, task.CompareIDs)
	return api.Unfinished{Unfinished: w.unfinished}, err
}

// A waitStream serves one request to wait for tasks.
type waitStream struct {
	*call
	send       func(api.Waited) error
	stampsFrom int // the first position in the request that receives stamps
	unfinished []task.ID
}

// An awaitedTask is one task of a [waitStream].
type awaitedTask struct {
	*waitState
	positions []int // in the request; repetitions of a task share one wait and one copy of its result

	isOwnerKnown bool
	isReadable   bool // the caller may read the task's private data
	isNew        bool // this server has just created the task, so the wait can start without a read
}

// run waits for the tasks concurrently. The deadline may be zero.
func (w *waitStream) run(ctx context.Context, refs []ops.Ref, deadline time.Time) error {
	var open []*awaitedTask
	byRef := make(map[ops.Ref]*awaitedTask, len(refs))
	for i, ref := range refs {
		t := byRef[ref]
		if t == nil {
			var err error
			if t, err = w.newAwaitedTask(ctx, ref, deadline); err != nil {
				return err
			}
			byRef[ref] = t
			open = append(open, t)
		}
		t.positions = append(t.positions, i)
	}
	for len(open) > 0 {
		var err error
		if open, err = w.follow(ctx, open, nextRecheck(deadline)); err != nil {
			return err
		}
	}
	return nil
}

// newAwaitedTask prepares the wait for a task. The identity and the owner of a recent task need not be read.
func (w *waitStream) newAwaitedTask(ctx context.Context, ref ops.Ref, deadline time.Time) (*awaitedTask, error) {
	// A short wait syncs first, because this master's ZooKeeper server may lag.
	isShort := !deadline.IsZero() && time.Until(deadline) < time.Second
	if recent := w.recent.find(ref); recent != nil && !isShort && (w.caller.Role == auth.Admin || w.ownsRecent(recent)) {
		return &awaitedTask{waitState: &waitState{recent.ref, deadline}, isOwnerKnown: true, isReadable: true, isNew: recent.isNew()}, nil
	}
	return &awaitedTask{waitState: &waitState{w.queue.Attach(ref), deadline}}, w.catchUp(ctx)
}

// follow reads and reports tasks in batches, and returns those that are still open at the given time. Each
// unfinished task takes one goroutine with a small stack, which only waits and then queues the task for a batch.
func (w *waitStream) follow(ctx context.Context, tasks []*awaitedTask, until time.Time) (open []*awaitedTask, err error) {
	var waiters sync.WaitGroup
	defer waiters.Wait()
	waiting, cancel := context.WithDeadline(ctx, until)
	defer cancel()

	due := make(chan *awaitedTask, len(tasks))
	await := func(t *awaitedTask) {
		waiters.Go(func() {
			w.awaitStatus(waiting, t.ref.ID)
			due <- t
		})
	}
	for _, t := range tasks {
		if t.isNew {
			await(t)
		} else {
			due <- t
		}
	}
	for left := len(tasks); left > 0; {
		batch := []*awaitedTask{<-due}
		for n := -1; n < len(due) && len(due) < min(left-1, maxResultReads); { // Tasks that finish together share a read.
			n = len(due)
			runtime.Gosched()
		}
		for len(batch) < maxResultReads && len(due) > 0 {
			batch = append(batch, <-due)
		}
		unfinished, err := w.check(ctx, batch)
		if err != nil {
			return nil, err
		}
		left -= len(batch)
		if left+len(unfinished) > 0 && len(due) == 0 {
			w.stream.flush()
		}
		if waiting.Err() != nil {
			open = append(open, unfinished...)
			continue
		}
		left += len(unfinished)
		for _, t := range unfinished {
			await(t)
		}
	}
	return open, nil
}

// check reads and reports a batch of tasks. It returns the tasks whose waits continue.
func (w *waitStream) check(ctx context.Context, batch []*awaitedTask) (waiting []*awaitedTask, err error) {
	refs := make([]ops.Ref, len(batch))
	for i, t := range batch {
		refs[i] = t.ref
	}
	results, err := w.queue.ResultEach(ctx, refs, func(i int, spec *task.Spec, submitted time.Time) {
		batch[i].isOwnerKnown, batch[i].isReadable = true, w.mayReadSpec(refs[i].ID, spec, submitted)
	})
	if err != nil {
		return nil, err
	}
	for i, t := range batch {
		again, err := w.report(ctx, t, results[i].Result, results[i].Err)
		if err != nil {
			return nil, err
		}
		if again {
			waiting = append(waiting, t)
		}
	}
	return waiting, nil
}

// report sends the result or the error of a task's read. It returns true if the wait continues.
func (w *waitStream) report(ctx context.Context, t *awaitedTask, r submit.Result, readErr error) (again bool, err error) {
	switch {
	case errors.Is(readErr, submit.ErrNotEnded):
		if t.ref.Stamp == "" && t.ref.CurrentStamp() != "" {
			t.ref.Stamp = t.ref.CurrentStamp()
			_ = w.sendFrom(w.stampsFrom, t, api.Waited{Stamp: t.ref.Stamp}) // A failed write cancels ctx.
		}
		if !t.isOver() {
			return ctx.Err() == nil, context.Cause(ctx)
		}
		w.unfinished = append(w.unfinished, slices.Repeat([]task.ID{t.ref.ID}, len(t.positions))...)
		return false, nil
	case errors.Is(readErr, submit.ErrNoTask):
		return false, w.sendFrom(0, t, api.Waited{Error: api.NewProblem(readErr)})
	case readErr != nil:
		return false, readErr
	}
	var outcome api.Outcome
	switch {
	case t.isReadable:
		outcome = api.NewOutcome(r)
	case t.isOwnerKnown:
		r.Last = publicAttempt(r.Last)
		outcome = api.NewOutcome(r)
	default:
		if outcome, err = w.outcome(ctx, r); err != nil {
			return false, err
		}
	}
	return false, w.sendFrom(0, t, api.Waited{Outcome: &outcome})
}

// sendFrom sends a frame for each of a task's positions from "first" on.
func (w *waitStream) sendFrom(first int, t *awaitedTask, frame api.Waited) error {
	for _, i := range t.positions {
		if i < first {
			continue
		}
		frame.Index, frame.ID = i, t.ref.ID
		if err := w.send(frame); err != nil {
			return err
		}
	}
	return nil
}
