package submit

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

// Submit puts a task into the queue and returns when the service has it on disk. It
// keeps trying through lost connections, sessions and replies, and while the service
// takes no writes because its disk is full, until ctx ends. However often it tries, it
// creates one task. If ctx ends before it is known whether the task was created, the
// error is an [UnknownError]. Calls of several goroutines at the same time share a transaction, and cost less.
//
// A spec without a Key gets a UUID. If the caller gives a Key, Submit first looks for a
// task with that key and returns it: a repeated submit, from any process, finds the
// first task as long as the history has it. That takes no longer however many tasks there
// are, unless the key is a UUID of version 4 or 8: then Submit reads all of them. If the task
// with that key is not the same as spec, the error is a [KeyUsedError]. If the active master
// does not know what the spec requires, it is [ErrNotUnderstood].
func (c *Client) Submit(ctx context.Context, spec task.Spec) (*Handle, error) {
	return c.submitBeside(ctx, spec, nil)
}

// submitBeside is Submit for a task that makes sense only in the same tree as another. It
// returns [ErrGone] if the service has a different one now.
func (c *Client) submitBeside(ctx context.Context, spec task.Spec, other *tree) (*Handle, error) {
	batches, err := newBatches([]task.Spec{spec})
	if err != nil {
		return nil, err
	}
	cr := &creation{c: c, b: batches[0], beside: other}
	handles, err := cr.insist(ctx, cr.try)
	if err != nil {
		return nil, err
	}
	return handles[0], nil
}

// batchesInFlight is how many transactions of one SubmitMany are under way at once.
const batchesInFlight = 8

// SubmitMany puts many tasks into the queue, about a hundred in each transaction and
// several transactions at once, each with the promises of [Client.Submit]. The handles
// are in the order of specs. The tasks of one transaction are queued in that order;
// transactions that are under way at the same time may overtake each other.
//
// Give keys to all specs or to none: a repeated submit finds a transaction's tasks only
// if it has all of their keys. If only some of the keys are in use, or belong to other
// tasks, it is refused with [ErrKeyUsed].
//
// When a transaction fails, no more are begun, and those under way are completed. The
// handles of tasks that were not created, or not for certain, are nil.
func (c *Client) SubmitMany(ctx context.Context, specs []task.Spec) ([]*Handle, error) {
	return c.submitMany(ctx, specs, nil)
}

// submitMany is to SubmitMany as submitBeside is to Submit.
func (c *Client) submitMany(ctx context.Context, specs []task.Spec, other *tree) ([]*Handle, error) {
	batches, err := newBatches(specs)
	if err != nil {
		return nil, err
	}
	handles := make([]*Handle, len(specs))
	var (
		g      errgroup.Group
		failed atomic.Bool
		at     int
	)
	g.SetLimit(batchesInFlight)
	for _, b := range batches {
		if b.keyed { // batches with the caller's keys would only refuse each other
			g.SetLimit(1)
			break
		}
	}
	for _, b := range batches {
		batchHandles := handles[at : at+len(b.ops)]
		at += len(b.ops)
		g.Go(func() error {
			if failed.Load() {
				return nil // Wait returns the error of the batch that failed
			}
			cr := &creation{c: c, b: b, beside: other}
			created, err := cr.insist(ctx, cr.try)
			if err != nil {
				failed.Store(true)
			}
			copy(batchHandles, created)
			return err
		})
	}
	return handles, g.Wait()
}

// An UnknownError says that it is not known whether a task was created: ctx has ended
// before, or tasks that would have told were deleted. It wraps
// [coordinator.ErrUnknownOutcome].
type UnknownError struct {
	Key string
	Err error

	creation *creation // what is in doubt; nil in an error that this package did not make
}

// Resolve finds out whether the tasks of the transaction in doubt were created, and
// returns them, or none if they were not: then they will not be any more. For
// [Client.Submit], that is one task or none. The error is an UnknownError again when ctx
// ends first.
func (e *UnknownError) Resolve(ctx context.Context) ([]*Handle, error) {
	if e.creation == nil {
		return nil, e
	}
	return e.creation.insist(ctx, e.creation.findLost)
}

// Repeatable reports whether submitting the task again with the same Key, while ended
// tasks are kept, makes no second one. It does not when tasks were deleted before they
// could be read: ours may have run and be among them.
func (e *UnknownError) Repeatable() bool { return !errors.Is(e.Err, errDeleted) }

func (e *UnknownError) Error() string { return "submit: " + e.Err.Error() }
func (e *UnknownError) Unwrap() error { return e.Err }

// A creation puts one batch into the tree, in as many tries as it takes.
type creation struct {
	c *Client
	b *batch

	// lost is the snapshot at which a create was sent whose reply was lost. It is zero
	// when no create is in doubt.
	lost snapshot

	beside *tree // the only one to create them in; nil: any
	tree   tree  // that they were created or found in; zero: unknown

	created time.Time // when they were; zero: they were found
}

// insist calls try with a live session until it answers, and returns handles of the tasks
// that it found or created.
func (cr *creation) insist(ctx context.Context, try func(context.Context, *coordinator.Session) ([]task.ID, error)) ([]*Handle, error) {
	c, pause := cr.c, newBackoff()
	conflict := coordinator.Backoff{First: 5 * time.Millisecond, Most: 100 * time.Millisecond}
	for {
		s, err := c.sessions.Session(ctx)
		if err == nil {
			err = c.checkChroot(ctx, s)
		}
		var ids []task.ID
		if err != nil {
			err = fmt.Errorf("submit: %w", err)
		} else if ids, err = try(ctx, s); err == nil {
			c.waiting.Store(false)
			return cr.handles(ids), nil
		}
		if !retryable(err) {
			return nil, cr.orUnknown(err)
		}
		c.logRefusal(err)
		wait := &pause
		if errors.Is(err, errOutdated) { // others succeed meanwhile, one at a time
			wait = &conflict
		}
		if wait.Wait(ctx) != nil {
			return nil, cr.orUnknown(fmt.Errorf("%w: last: %w", context.Cause(ctx), err))
		}
	}
}

// handles returns handles of the batch's tasks, which have just been found or created.
func (cr *creation) handles(ids []task.ID) []*Handle {
	var in *tree
	if known := cr.tree; known != (tree{}) {
		in = &known
	}
	handles := make([]*Handle, len(ids))
	for i, id := range ids {
		handles[i] = &Handle{c: cr.c, id: id, created: cr.created, joined: cr.b.joined}
		handles[i].tree.Store(in)
	}
	return handles
}

// retryable reports whether another try may succeed after err.
func retryable(err error) bool {
	return temporary(err) || errors.Is(err, errOutdated) || errors.Is(err, errNumberTaken) ||
		errors.Is(err, coordinator.ErrUnknownOutcome) && !errors.Is(err, errDeleted)
}

// errOutdated: /tasks has changed since the snapshot at which the create was sent.
var errOutdated = errors.New("submit: /tasks has changed meanwhile")

// errNumberTaken: a znode that was made by hand has the next task's number.
var errNumberTaken = errors.New("submit: the next number is taken")

// orUnknown returns err, as an UnknownError if a create is in doubt.
func (cr *creation) orUnknown(err error) error {
	if !cr.lost.known {
		return err
	}
	if !errors.Is(err, coordinator.ErrUnknownOutcome) {
		err = fmt.Errorf("%w: %w", coordinator.ErrUnknownOutcome, err)
	}
	return &UnknownError{Key: cr.b.keys[0], Err: err, creation: cr}
}

// try finds out about a create whose reply was lost, looks for the caller's keys, and
// creates the tasks if there are none yet.
func (cr *creation) try(ctx context.Context, s *coordinator.Session) ([]task.ID, error) {
	if cr.lost.known {
		ids, err := cr.findLost(ctx, s)
		if err != nil || ids != nil {
			return ids, err
		}
		cr.lost = snapshot{}
	}
	var ids []task.ID
	var now snapshot
	var err error
	if cr.b.keyed {
		ids, now, err = cr.findKeys(ctx, s)
	} else {
		now, err = cr.c.currentSnapshot(ctx, s)
	}
	if err != nil || ids != nil {
		return ids, err
	}
	if cr.beside != nil && *cr.beside != now.tree {
		return nil, ErrGone
	}
	if err := cr.understood(ctx, s); err != nil {
		return nil, err
	}
	return cr.send(ctx, s, now)
}

// send creates the tasks if nothing has changed since the snapshot that matters to them.
func (cr *creation) send(ctx context.Context, s *coordinator.Session, at snapshot) ([]task.ID, error) {
	results, at, err := cr.transact(ctx, s, at)
	switch {
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		cr.lost, cr.b.sent = at, true
	case isAboutKey(err):
		return nil, keyChanged(ctx, s, err)
	case errors.Is(err, coordinator.ErrBadVersion), errors.Is(err, coordinator.ErrNoNode):
		if err = cr.c.index.dropSnapshot(ctx, s, at); err == nil {
			return nil, errOutdated
		}
	case errors.Is(err, coordinator.ErrNodeExists):
		if m, ok := errors.AsType[*coordinator.MultiError](err); ok && cr.b.skipNumber(m.Index) {
			return nil, errNumberTaken
		}
		err = fmt.Errorf("%w: znodes made by hand have the next tasks' numbers", err)
	}
	if err != nil {
		return nil, fmt.Errorf("submit: create a task: %w", err)
	}
	ids, err := cr.b.created(results)
	if err != nil {
		return nil, err
	}
	cr.created, cr.b.joined = time.Now(), false
	if n, ok := ids[len(ids)-1].Seq(); ok {
		cr.tree = cr.c.index.noteCreated(at, n)
	}
	return ids, nil
}
