package submit

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

// ownersAge is how old the list of who has which task may get while All goes on.
const ownersAge = time.Second

// All returns all tasks that match q, however many there are, the newest first. q.Limit does
// not count. It reads the tasks while they are taken, and holds a few hundred of them and the
// names of all. An error comes last.
func (c *Client) All(ctx context.Context, q Query) iter.Seq2[Task, error] {
	return func(yield func(Task, error) bool) {
		var (
			in     *tree
			left   *walk
			owners map[task.ID]owner
			read   time.Time // when owners was
		)
		err := c.with(ctx, func(s *coordinator.Session) (err error) {
			if in, err = c.index.treeOf(ctx, s); err != nil {
				return err
			}
			var ids []task.ID
			if ids, owners, err = c.selectable(ctx, s, q); err != nil {
				return err
			}
			read = time.Now()
			left, _, err = newWalk(ctx, s, ids, q)
			return err
		})
		retried, asker := make(retries), c.newAsker()
		for err == nil && !left.done() {
			var tasks []Task
			err = c.with(ctx, func(s *coordinator.Session) error {
				now, err := c.index.treeOf(ctx, s)
				if err != nil {
					return err
				}
				if now == nil || *now != *in {
					return ErrGone
				}
				if time.Since(read) > ownersAge {
					if owners, err = readRunning(ctx, s); err != nil {
						return err
					}
					read = time.Now()
					asker.forget()
				}
				if tasks == nil { // else the session was lost since
					if tasks, err = left.next(ctx, s, 4*readsInFlight, owners); err != nil {
						return err
					}
					tasks = slices.DeleteFunc(retried.note(tasks), func(t Task) bool { return !q.matches(t) })
				}
				if q.Brief {
					return nil
				}
				asker.hearAll(ctx, owners, tasks)
				return readLast(ctx, s, tasks)
			})
			for _, t := range tasks {
				if err == nil && !yield(t, nil) {
					return
				}
			}
		}
		if err != nil {
			yield(Task{}, fmt.Errorf("submit: list tasks: %w", err))
		}
	}
}

// selectable returns the tasks to look at for q, the newest first, and who has which: all of
// them, unless only those of workers can match, or the master knows which have the name.
func (c *Client) selectable(ctx context.Context, s *coordinator.Session, q Query) ([]task.ID, map[task.ID]owner, error) {
	ofWorkers := len(q.States) > 0 && !slices.ContainsFunc(q.States, func(state string) bool {
		return state != StateAssigned && state != StateRunning && state != StateCancelling
	})
	var names []string
	if !ofWorkers {
		ids, ok := c.master.find(ctx, s, q.Name, findTime)
		if ok {
			owners, err := readRunning(ctx, s)
			return ids, owners, err
		}
		var err error
		if names, err = children(ctx, s, task.TasksPath); err != nil {
			return nil, nil, err
		}
	}
	owners, err := readRunning(ctx, s)
	if ofWorkers {
		for id := range maps.Keys(owners) {
			names = append(names, string(id))
		}
	}
	return newestFirst(names, 0), owners, err
}

// retries has which task was retried as which. A retry is newer than its task, so who looks at
// the newest tasks first knows it in time.
type retries map[task.ID]task.ID

// note fills in RetriedAs. The newest of tasks comes first, and is older than those before.
func (r retries) note(tasks []Task) []Task {
	for i := range tasks {
		t := &tasks[i]
		if _, again := r[t.Spec.RetryOf]; t.Spec.RetryOf != "" && !again {
			r[t.Spec.RetryOf] = t.ID
		}
		t.RetriedAs = r[t.ID]
		delete(r, t.ID)
	}
	return tasks
}

// askedInFlight is how many answers of the master are awaited at a time.
const askedInFlight = 1000

// CancelMany cancels tasks as [Handle.Cancel] does, a hundred in each transaction and many at
// once. It calls answered for each with the error that Cancel would return, one call at a time.
// When it returns an error itself, not all were asked for.
func (c *Client) CancelMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.askMany(ctx, task.ControlCancel, ids, answered)
}

// HoldMany asks the master to assign the tasks to no worker until they are released. What a
// worker has goes on; should it have to run again, it is held then. Like [Client.CancelMany] it
// waits for a master, and calls answered for each task: with nil once it is held. The error wraps
// [ErrNotUnderstood] if the master is of a version that holds no tasks.
func (c *Client) HoldMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.askMany(ctx, task.ControlHold, ids, answered)
}

// ReleaseMany undoes [Client.HoldMany], and [task.Spec].Held.
func (c *Client) ReleaseMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.askMany(ctx, task.ControlRelease, ids, answered)
}

// askMany asks the master to do something about each task.
func (c *Client) askMany(ctx context.Context, control string, ids []task.ID, answered func(task.ID, error)) error {
	var in *tree
	err := c.with(ctx, func(s *coordinator.Session) (err error) {
		in, err = c.index.treeOf(ctx, s)
		return err
	})
	if err != nil {
		return fmt.Errorf("submit: %s: %w", control, err)
	}
	type answer struct {
		id  task.ID
		err error
	}
	answers := make(chan answer) // closed when all have been sent
	asking := make(chan error, 1)
	go func() { // ends when all have been answered, or ctx has ended
		var g errgroup.Group
		g.SetLimit(askedInFlight)
		var err error
		for some := range slices.Chunk(ids, batchesInFlight*batchTasks) {
			specs := make([]task.Spec, len(some))
			for i, id := range some {
				specs[i] = task.Spec{Control: control, Task: id}
			}
			var requests []*Handle
			requests, err = c.submitMany(ctx, specs, in)
			for i, request := range requests {
				if request == nil {
					continue
				}
				g.Go(func() error {
					answers <- answer{some[i], c.Handle(some[i]).awaitAnswer(ctx, control, request)}
					return nil
				})
			}
			if err != nil {
				break
			}
		}
		_ = g.Wait()
		asking <- err
		close(answers)
	}()
	for a := range answers {
		answered(a.id, a.err)
	}
	return <-asking
}

// Retry returns the newest task that repeats an earlier one, "" if there is none. It looks at
// the 5,000 that came after that.
func (c *Client) Retry(ctx context.Context, of task.ID) (task.ID, error) {
	first, ok := of.Seq()
	if !ok {
		return "", nil
	}
	var as task.ID
	err := c.with(ctx, func(s *coordinator.Session) error {
		stat, _, err := s.Exists(ctx, task.TasksPath)
		if err != nil {
			return err
		}
		next := task.NextSeq(stat.Cversion, stat.NumChildren, first)
		var ids []task.ID
		for n := min(int32(next-first)-1, maxScan); n > 0; n-- {
			ids = append(ids, (first + task.Seq(n)).TaskID())
		}
		retried := make(retries)
		for window := range slices.Chunk(ids, 4*readsInFlight) {
			tasks, err := readTasks(ctx, s, window, nil)
			if err != nil {
				return err
			}
			retried.note(tasks)
			if as = retried[of]; as != "" {
				break
			}
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("submit: look for a retry of %s: %w", of, err)
	}
	return as, nil
}
