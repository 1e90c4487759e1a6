package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/mwqueue/mw/boottime"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/turns"
)

const (
	// noticeAfter is how long an attempt that was taken away may take to end before the registration
	// says that it still takes a slot. Most take less.
	noticeAfter = 100 * time.Millisecond

	// noticeRetry is the pause after a notice that was not written.
	noticeRetry = time.Second

	// deregisterTime bounds how long an instance whose work is done tries to delete its
	// registration. Then it closes its session all the same, and what it was assigned
	// meanwhile counts as lost.
	deregisterTime = 5 * time.Second

	// deregisterPause is between two tries.
	deregisterPause = 50 * time.Millisecond
)

// register creates the registration and the parent of the assignments, over as many tries
// as it takes.
func (i *instance) register(ctx context.Context) error {
	data := i.registration(condition{})
	pause := coordinator.Backoff{First: firstPause, Most: lastPause}
	for tries := 0; ; tries++ {
		err := i.tryRegister(ctx, data)
		if err == nil {
			i.w.registered.Store(boottime.Now())
			return nil
		}
		if ctx.Err() != nil || !isTemporary(err) {
			return fmt.Errorf("register %s: %w", i.name, err)
		}
		if tries == 0 {
			i.log.Warn().Err(err).Msg("not registered yet, will be tried again")
		}
		if err := pause.Wait(ctx); err != nil {
			return fmt.Errorf("register %s: %w", i.name, err)
		}
	}
}

// registration is what the instance says about itself.
func (i *instance) registration(c condition) []byte {
	host, _ := os.Hostname()
	r := task.Registration{
		Name: i.w.cfg.Name, Addr: i.w.advertised, Slots: i.w.cfg.Slots, Queues: i.w.cfg.Queues, Labels: i.w.cfg.Labels, Offers: i.w.cfg.Offers,
		Host: host, PID: os.Getpid(), Version: i.w.cfg.Version, Role: i.w.cfg.Coordinator.Role.String(), Knows: task.Words(), Marks: true, Cancels: true, Stopping: c.stopping, Draining: c.draining, Reports: c.heard,
	}
	r.Handlers = slices.AppendSeq(slices.AppendSeq([]string{}, maps.Keys(i.w.cfg.Handlers)), maps.Keys(i.w.cfg.Programs))
	slices.Sort(r.Handlers)
	if len(i.w.cfg.Guard) == 0 {
		r.Commands = new(bool)
	}
	if i.w.cgroups != nil {
		r.Enforces = []string{task.Memory}
	}
	r.Store, r.Shared = i.w.dir.store, i.w.cfg.Keep != ""
	if i.w.direct != nil {
		r.Direct = i.w.direct.Record()
	}
	return r.Encode()
}

// tryRegister creates both znodes in one transaction, so that nobody sees one without the
// other.
func (i *instance) tryRegister(ctx context.Context, data []byte) error {
	if err := i.s.EnsureTree(ctx); err != nil {
		return err
	}
	tasks, exists, err := i.s.Exists(ctx, task.TasksPath)
	if err != nil {
		return err
	}
	if !exists { // deleted since
		return coordinator.ErrTryLater
	}
	i.tree = treeName(tasks)
	i.w.dir.outputs.SetTree(i.tree)
	_, err = i.s.Multi(ctx,
		coordinator.CreateOp(task.AssignmentsPath(i.name), i.w.drain, coordinator.Persistent),
		coordinator.CreateOp(task.WorkerPath(i.name), data, coordinator.Ephemeral))
	if !errors.Is(err, coordinator.ErrNodeExists) {
		return err
	}
	// By an earlier try whose answer was lost: no other worker has the name.
	stat, exists, err := i.s.Exists(ctx, task.WorkerPath(i.name))
	if err == nil && !(exists && stat.EphemeralOwner == i.s.ID()) {
		err = coordinator.ErrNodeExists
	}
	return err
}

// treeName names a tree, by its /tasks, which is created once in the life of a tree.
func treeName(tasks coordinator.Stat) string {
	return fmt.Sprintf("%x-%x", tasks.Czxid, tasks.Ctime.UnixMilli())
}

// watchRegistration ends the session when somebody deletes the registration: the master
// takes the worker for dead then. serve starts it; it ends with the session.
func (i *instance) watchRegistration(ctx context.Context, end context.CancelCauseFunc) {
	if i.s.AwaitGone(ctx, task.WorkerPath(i.name)) == nil {
		end(errDeregistered)
	}
}

// condition is the part of the registration that changes.
type condition struct {
	// stopping is how many attempts were taken away from this worker and have not ended:
	// the master counts them as its load.
	stopping int
	draining bool // it takes no more tasks
	heard    bool // an attempt has said how far it is
}

// notice says when to write the condition into the registration. It holds no clock; the
// instance's loop owns it.
type notice struct {
	written condition // what the registration says
	sent    condition // what is being written, while busy
	busy    bool      // a write is under way
	at      time.Time // when to write; zero: nothing is to be written
}

// update takes the present condition. It returns whether to write it now, and else when,
// zero for never. After the write call done.
func (n *notice) update(c condition, now time.Time) (write bool, at time.Time) {
	switch {
	case n.busy:
		return false, time.Time{}
	case c == n.written:
		n.at = time.Time{}
		return false, time.Time{}
	case n.at.IsZero() && c.stopping > n.written.stopping && c.draining == n.written.draining:
		n.at = now.Add(noticeAfter)
	case n.at.IsZero():
		n.at = now // the master can use a slot that is free, or must know that there are none
	}
	if now.Before(n.at) {
		return false, n.at
	}
	n.busy, n.sent, n.at = true, c, time.Time{}
	return true, time.Time{}
}

// done takes the outcome of the write.
func (n *notice) done(err error, now time.Time) {
	n.busy = false
	if err != nil {
		n.at = now.Add(noticeRetry)
		return
	}
	n.written = n.sent
}

// updateRegistration writes the condition if that is due, and returns when it will be. Its
// goroutine ends with the write, or the session. The loop calls it.
func (i *instance) updateRegistration(live context.Context, now time.Time) (at time.Time) {
	write, at := i.notice.update(condition{i.slots.stopping, i.slots.draining, i.heard}, now)
	if !write {
		return at
	}
	data := i.registration(i.notice.sent)
	go func() {
		_, err := i.s.Set(live, task.WorkerPath(i.name), data, coordinator.AnyVersion)
		i.updates <- err
	}()
	return at
}

// registrationUpdated takes the outcome of updateRegistration. The loop calls it.
func (i *instance) registrationUpdated(err error) {
	i.notice.done(err, time.Now())
	if err != nil {
		i.log.Debug().Err(err).Msg("registration not updated, will be tried again")
	}
}

// registrationTree is what deregister needs of a session.
type registrationTree interface {
	Commit(ctx context.Context, ops ...coordinator.Op) (zxid int64, err error)
	Children(ctx context.Context, path string) ([]string, coordinator.Stat, error)
	Delete(ctx context.Context, path string, version int32) error
}

// deregister deletes the registration and the parent of the assignments in one
// transaction. The service refuses that while something is assigned, and refuses the
// master's next assignment after it: so nothing is ever assigned to a worker that cannot
// hand it back.
//
// Assignments that came late are handed back, except those in keep: their attempts have
// not ended, and the registration is deleted all the same.
func deregister(ctx context.Context, s registrationTree, instance string, keep map[task.ID]bool) error {
	for {
		_, err := s.Commit(ctx,
			coordinator.DeleteOp(task.WorkerPath(instance), coordinator.AnyVersion),
			coordinator.DeleteOp(task.AssignmentsPath(instance), coordinator.AnyVersion))
		late := 0
		if errors.Is(err, coordinator.ErrNotEmpty) {
			late, err = handBackAll(ctx, s, instance, keep)
			if err == nil && late == 0 { // the rest is not ours to delete
				return deleteRegistration(ctx, s, instance, keep)
			}
		}
		switch {
		case late > 0: // try again at once
		case err == nil:
			return nil
		case errors.Is(err, coordinator.ErrNoNode): // by a try whose answer was lost, or by hand
			return deleteRegistration(ctx, s, instance, keep)
		default:
			select {
			case <-time.After(deregisterPause):
			case <-ctx.Done():
				return err
			}
		}
	}
}

// deleteRegistration deletes the registration alone, and hands back what was assigned
// before that.
func deleteRegistration(ctx context.Context, s registrationTree, instance string, keep map[task.ID]bool) error {
	err := s.Delete(ctx, task.WorkerPath(instance), coordinator.AnyVersion)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	_, err = handBackAll(ctx, s, instance, keep)
	return err
}

// handBackAll deletes the assignments except those in keep, and returns how many. Those of
// cancelled tasks stay, too: the master ends them when the registration is gone.
func handBackAll(ctx context.Context, s registrationTree, instance string, keep map[task.ID]bool) (n int, err error) {
	names, _, err := s.Children(ctx, task.AssignmentsPath(instance))
	if errors.Is(err, coordinator.ErrNoNode) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	ids, cancelled, _ := taskIDs(names)
	for _, id := range ids {
		if keep[id] || slices.Contains(cancelled, id) {
			continue
		}
		var err error
		if u, _, ok := array.ParseUnit(string(id)); ok {
			_, err = s.Commit(ctx, turns.HandBack(instance, u)...)
		}
		if _, isTask := id.Seq(); isTask || errors.Is(err, coordinator.ErrNoNode) { // the array may be gone
			err = s.Delete(ctx, task.AssignmentPath(instance, id), coordinator.AnyVersion)
		}
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return n, err
		}
		n++
	}
	return n, nil
}
