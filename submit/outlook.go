package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// An Outlook is a task and all that decides whether it runs now. [Outlook.Reasons] says what
// follows.
type Outlook struct {
	Task    Task
	Leads   bool       // there is an active master
	Workers []Worker   // all there are
	Queue   task.Queue // the settings of the task's queue
	After   []Task     // some that have to end before it, and have not; the first with its Last attempt

	// Others are tasks that workers have: those that decide whether there is room for this one.
	Others map[task.ID]Task

	// Limits are those from which the task takes something.
	Limits []task.LimitState

	// The master counts these; they are -1 if it does not say.
	Running int // tasks of the queue that workers have
	Before  int // tasks of the queue that wait and go first

	Next []task.ID // the first few of those before it

	// A worker that has room is reserved for another task, see [task.Place]. Empty: none is.
	Reserved    string
	ReservedFor task.ID
}

// Outlook returns the outlook of a task. The error wraps [ErrNoTask] when there is none.
func (c *Client) Outlook(ctx context.Context, id task.ID) (Outlook, error) {
	t, _, err := c.Task(ctx, id)
	if err != nil {
		return Outlook{}, err
	}
	o := Outlook{Task: t, Running: -1, Before: -1}
	err = c.with(ctx, func(s *coordinator.Session) error {
		if err := o.readCluster(ctx, s); err != nil || !o.waits() {
			return err
		}
		if err := cmp.Or(c.master.readQueue(ctx, s, &o), c.master.readLimitsOf(ctx, s, &o), o.readAfter(ctx, s)); err != nil {
			return err
		}
		var others []task.ID
		for _, w := range o.Workers {
			if o.depends(w) {
				others = append(others, w.Assigned...)
			}
		}
		c.master.readPlace(ctx, s, &o)
		return o.readOthers(ctx, s, others)
	})
	if err != nil {
		return Outlook{}, fmt.Errorf("submit: look what %s waits for: %w", id, err)
	}
	return o, nil
}

// readPlace asks the master what only it knows of a waiting task. Without an answer, nothing is.
func (m *masterClient) readPlace(ctx context.Context, s *coordinator.Session, o *Outlook) {
	n, ok := o.Task.ID.Seq()
	if !ok || !o.Leads {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, findSoon)
	defer cancel()
	var place task.Place
	if err := m.askMaster(ctx, s, fmt.Sprintf("/place?task=%d", n), &place); err == nil {
		o.Before, o.Next, o.Reserved, o.ReservedFor = place.Before, place.Next, place.Reserved, place.ReservedFor
	}
}

func (o *Outlook) readCluster(ctx context.Context, s *coordinator.Session) (err error) {
	o.Others = make(map[task.ID]Task)
	if _, o.Leads, err = s.Exists(ctx, task.MasterPath); err == nil {
		o.Workers, err = readWorkers(ctx, s)
	}
	return err
}

// readQueue reads the settings of the task's queue, and has it counted if it has a limit.
func (m *masterClient) readQueue(ctx context.Context, s *coordinator.Session, o *Outlook) error {
	name := o.Task.Spec.QueueName()
	data, _, err := s.Get(ctx, task.QueuePath(name))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	o.Queue, o.Running = task.ParseQueue(data), -1
	if o.Queue.Most > 0 {
		for _, q := range m.countQueues(ctx, s) {
			if q.Name == name {
				o.Running = q.Assigned
			}
		}
	}
	return nil
}

// depends reports whether it depends on what the worker's tasks are why this one waits.
func (o *Outlook) depends(w Worker) bool {
	if o.isQueueFull() || o.Task.isSuspect() && len(w.Assigned) == 1 {
		return true
	}
	isFull := len(w.Assigned) >= w.Slots
	return w.isOpen() && o.canRun(w) && (!isFull || len(o.demand().Needs) > 0)
}

// readOthers reads tasks that workers have, and how often workers died with them.
func (o *Outlook) readOthers(ctx context.Context, s *coordinator.Session, ids []task.ID) error {
	tasks, err := readTasks(ctx, s, ids, nil)
	if err == nil {
		err = readLast(ctx, s, tasks)
	}
	for _, t := range tasks {
		o.Others[t.ID] = t
	}
	return err
}

// findRoom reads others for who only wants to know what counts most. It reads no more than left of
// them, and returns how many are left. Tasks that it has not come to count as needing a slot.
func (o *Outlook) findRoom(ctx context.Context, s *coordinator.Session, left int) (int, error) {
	for _, w := range o.Workers {
		if !o.depends(w) {
			continue
		}
		unread := slices.DeleteFunc(slices.Clone(w.Assigned), func(id task.ID) bool { return o.Others[id].ID != "" })
		if len(unread) > left {
			break
		}
		if err := o.readOthers(ctx, s, unread); err != nil {
			return left, err
		}
		left -= len(unread)
		if o.WhyNot(w) == "" && !o.isQueueFull() && !o.Task.isSuspect() {
			break
		}
	}
	return left, nil
}

// [Client.WaitsFor] looks at maxAsked tasks, and reads the specs of up to maxOthers that workers
// have: hundreds of clients may ask at the same time.
const (
	maxAsked  = 100
	maxOthers = 100
)

// WaitsFor returns what counts most of what keeps the first hundred of the tasks waiting. It is
// zero if all of them are assigned or have ended, or if the next one will be assigned in a moment.
func (c *Client) WaitsFor(ctx context.Context, ids ...task.ID) (Reason, error) {
	var found Reason
	err := c.with(ctx, func(s *coordinator.Session) error {
		found = Reason{}
		owners, err := readOwners(ctx, s)
		if err != nil {
			return err
		}
		o, others := Outlook{Before: -1}, maxOthers
		for _, id := range ids[:min(len(ids), maxAsked)] {
			if owners[id].instance != "" {
				continue
			}
			t, err := readTask(ctx, s, id, owner{})
			if errors.Is(err, ErrNoTask) {
				continue
			}
			if err != nil {
				return err
			}
			one := []Task{t}
			if err := readLast(ctx, s, one); err != nil {
				return err
			}
			if o.Task, o.Reserved = one[0], ""; !o.waits() {
				continue
			}
			if o.Workers == nil {
				if err := o.readCluster(ctx, s); err != nil {
					return err
				}
			}
			if err := cmp.Or(c.master.readQueue(ctx, s, &o), c.master.readLimitsOf(ctx, s, &o), o.readAfter(ctx, s)); err != nil {
				return err
			}
			if others, err = o.findRoom(ctx, s, others); err != nil {
				return err
			}
			if len(o.Reasons(time.Now())) == 0 {
				c.master.readPlace(ctx, s, &o)
			}
			if reasons := o.Reasons(time.Now()); len(reasons) > 0 {
				found = reasons[0]
				return nil
			}
		}
		return nil
	})
	if err != nil {
		return Reason{}, fmt.Errorf("submit: look what tasks wait for: %w", err)
	}
	return found, nil
}

// Obstacle is [Client.WaitsFor] without the particulars.
func (c *Client) Obstacle(ctx context.Context, ids ...task.ID) (Obstacle, error) {
	r, err := c.WaitsFor(ctx, ids...)
	return r.Obstacle, err
}
