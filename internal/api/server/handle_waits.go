package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

const (
	// recheckInterval is the average time after which a waiter checks that its task still exists.
	recheckInterval = time.Minute

	// maxResultReads is the number of results that one request reads concurrently.
	maxResultReads = 128
)

// awaitStatus blocks until a task may have finished, or until the deadline unless it is zero. The caller must
// then read the task. Unlike [ops.Direct.Wait], it needs only a small stack.
func (s *Server) awaitStatus(ctx context.Context, id task.ID, deadline time.Time) {
	ctx, cancel := context.WithDeadline(ctx, nextRecheck(deadline))
	defer cancel()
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
	w := &waitStream{call: c, send: send, stampsFrom: len(in.Body.IDs), unfinished: []task.ID{}, reads: make(chan struct{}, maxResultReads)}
	var deadline time.Time
	if in.Body.Wait != nil {
		deadline = time.Now().Add(time.Duration(*in.Body.Wait))
	}
	if len(refs) == 1 && !c.mayPark() {
		if outcome, ok := c.awaitRecent(ctx, refs[0], deadline); ok {
			return api.Unfinished{Unfinished: w.unfinished}, send(api.Waited{ID: refs[0].ID, Outcome: &outcome})
		}
	}
	if err := c.catchUp(ctx); err != nil {
		return api.Unfinished{}, err
	}
	if len(refs) == 1 && c.mayPark() {
		if c.wait == nil {
			c.wait = &waitState{c.queue.Attach(refs[0]), deadline}
		}
		defer c.countStarting()()
		again, err := w.check(ctx, c.wait, []int{0})
		if again {
			err = &parkRequest{task: refs[0].ID, deadline: c.wait.deadline, isStream: true}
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
	stampsFrom int              // the first position in the request that receives stamps
	readable   map[task.ID]bool // the tasks whose private data the caller may read; other tasks are checked later
	reads      chan struct{}    // a semaphore

	mu         sync.Mutex // protects unfinished
	unfinished []task.ID
}

// run waits for the tasks concurrently. Each waiting task takes one goroutine with a small stack.
func (w *waitStream) run(ctx context.Context, refs []ops.Ref, deadline time.Time) error {
	positions := make(map[ops.Ref][]int, len(refs)) // Repetitions of a task share one wait and one copy of its result.
	ids := make([]task.ID, len(refs))
	for i, ref := range refs {
		positions[ref], ids[i] = append(positions[ref], i), ref.ID
	}
	if w.caller.Role == auth.User { // One batch of reads now saves a read after each task.
		own, err := w.ownTasks(ctx, ids, func(task.ID, error) {})
		if err != nil {
			return err
		}
		w.readable = make(map[task.ID]bool, len(own))
		for _, id := range own {
			w.readable[id] = true
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	var check func(*waitState, []int)
	check = func(state *waitState, at []int) {
		w.reads <- struct{}{}
		g.Go(func() error {
			defer func() { <-w.reads }()
			again, err := w.check(ctx, state, at)
			if again {
				g.Go(func() error {
					w.awaitStatus(ctx, state.ref.ID, deadline)
					check(state, at)
					return nil
				})
			}
			return err
		})
	}
	for i, ref := range refs {
		if at := positions[ref]; at[0] == i {
			check(&waitState{w.queue.Attach(ref), deadline}, at)
		}
	}
	return g.Wait()
}

// check reads a task and reports it at the given positions of the request. It returns true if the wait continues.
func (w *waitStream) check(ctx context.Context, state *waitState, at []int) (again bool, err error) {
	ref := state.ref
	// report sends a frame for each of the task's positions from "first" on.
	report := func(first int, frame api.Waited) (err error) {
		for _, i := range at {
			if frame.Index, frame.ID = i, ref.ID; i >= first && err == nil {
				err = w.send(frame)
			}
		}
		return err
	}
	r, err := w.queue.Result(ctx, ref)
	switch {
	case errors.Is(err, submit.ErrNotEnded):
		if stamp := ref.CurrentStamp(); ref.Stamp == "" && stamp != "" {
			state.ref.Stamp = stamp
			_ = report(w.stampsFrom, api.Waited{Stamp: stamp}) // A failed write cancels ctx.
		}
		if !state.isOver() {
			return ctx.Err() == nil, context.Cause(ctx)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.unfinished = append(w.unfinished, slices.Repeat([]task.ID{ref.ID}, len(at))...)
		return false, nil
	case errors.Is(err, submit.ErrNoTask):
		return false, report(0, api.Waited{Error: api.NewProblem(err)})
	case err != nil:
		return false, err
	}
	outcome := api.NewOutcome(r)
	if !w.readable[ref.ID] {
		if outcome, err = w.outcome(ctx, r); err != nil {
			return false, err
		}
	}
	return false, report(0, api.Waited{Outcome: &outcome})
}
