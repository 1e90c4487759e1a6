package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/boottime"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/internal/turns"
)

const (
	// stoppingUpdateDelay is how long a revoked attempt may take to exit before the worker
	// publishes, in its registration, that the attempt still occupies a slot. Most attempts exit
	// sooner.
	stoppingUpdateDelay = 100 * time.Millisecond

	// updateRetryDelay is the delay before a failed registration update is retried.
	updateRetryDelay = time.Second

	// deregisterTimeout limits how long an instance tries to delete its registration at shutdown.
	// After the timeout it closes the session anyway, and any assignments that it has not handed
	// back count as lost.
	deregisterTimeout = 5 * time.Second

	// deregisterRetryDelay is the delay between attempts to deregister.
	deregisterRetryDelay = 50 * time.Millisecond
)

// register creates the registration and the parent znode of the assignments. It retries temporary
// errors until ctx is done.
func (i *instance) register(ctx context.Context) error {
	pause := coordinator.Backoff{First: minBackoff, Most: maxBackoff}
	for tries := 0; ; tries++ {
		err := i.tryRegister(ctx)
		if err == nil {
			i.w.registered.Store(boottime.Now())
			return nil
		}
		if ctx.Err() != nil || !attempts.IsTemporary(err) {
			return fmt.Errorf("register %s: %w", i.name, err)
		}
		if tries == 0 {
			i.log.Warn().Err(err).Msg("cannot register; retrying")
		}
		if err := pause.Wait(ctx); err != nil {
			return fmt.Errorf("register %s: %w", i.name, err)
		}
	}
}

// registration returns the encoded data of the instance's registration znode.
func (i *instance) registration(c liveState) []byte {
	host, _ := os.Hostname()
	r := task.Registration{
		Name: i.w.cfg.Name, Addr: i.w.advertised, Slots: i.w.cfg.Slots, Queues: i.w.cfg.Queues, Labels: i.w.cfg.Labels, Offers: i.w.cfg.Offers,
		Host: host, PID: os.Getpid(), Version: i.w.cfg.Version, Role: i.w.cfg.Coordinator.Role.String(), Knows: task.Words(), Marks: true, Cancels: true, Stopping: c.stopping, Draining: c.draining, Reports: c.hasProgress,
	}
	r.Deadline, r.Ticket, r.Temporary = i.w.lifetime.deadline.UTC(), i.w.cfg.Ticket, i.w.cfg.Temporary
	r.Lent, r.Offers, r.Finished = c.lent, withoutGPUs(r.Offers, c.foreignGPUs), i.claims.ordinals
	c.store.addTo(&r)
	i.w.addBinding(&r, c.boundOwner)
	r.Unhealthy, r.Fault, r.Failing = c.unhealthy, c.fault, c.failing
	r.Handlers = slices.AppendSeq(slices.AppendSeq([]string{}, maps.Keys(i.w.cfg.Handlers)), maps.Keys(i.w.cfg.Programs))
	slices.Sort(r.Handlers)
	if len(i.w.cfg.Guard) == 0 {
		r.Commands = new(bool)
	}
	if i.w.cgroups.pool != nil {
		r.Enforces = []string{task.Memory}
	}
	r.Runtime = i.w.runtimeName()
	r.Store, r.Shared = i.w.dir.store, i.w.cfg.Keep != ""
	if i.w.direct != nil {
		r.Direct = i.w.direct.Record()
	}
	return r.Encode()
}

// tryRegister creates the registration and the parent of the assignments atomically.
func (i *instance) tryRegister(ctx context.Context) error {
	if err := i.s.EnsureTree(ctx); err != nil {
		return err
	}
	if err := i.checkMasterRelease(ctx); err != nil {
		return err
	}
	tasks, exists, err := i.s.Exists(ctx, task.TasksPath)
	if err != nil {
		return err
	}
	if !exists { // the znode was deleted after the call to EnsureTree
		return coordinator.ErrTryLater
	}
	i.tree = attempts.TreeID(tasks)
	i.w.dir.outputs.SetTree(i.tree)
	if err := i.labelSharedOutput(ctx); err != nil {
		return err
	}
	now := time.Now()
	i.w.gpuLocks.tree = i.tree
	i.pollGPUs(now)
	i.claims = resultClaims{i.w.lateResults.claim(i.tree, now), now}
	i.updater.written.foreignGPUs, i.updater.written.claims = i.foreignGPUs.busy, len(i.claims.ordinals)
	data := i.registration(i.updater.written)
	if i.w.suspended != nil {
		return i.tryRejoin(ctx, data)
	}
	node, err := i.syncNode(ctx, data)
	if err != nil {
		return err
	}
	_, err = i.createRegistration(ctx, append(node.Unchanged(),
		coordinator.CreateOp(task.AssignmentsPath(i.name), i.w.origin.addTo(node.Drain(i.w.drain)), coordinator.Persistent),
		coordinator.CreateOp(task.WorkerPath(i.name), data, coordinator.Ephemeral))...)
	if failed, ok := errors.AsType[*coordinator.MultiError](err); ok && failed.Index < len(node.Unchanged()) {
		return coordinator.ErrTryLater
	}
	if !errors.Is(err, coordinator.ErrNodeExists) {
		return err
	}
	// Instance names are unique, so an earlier try probably succeeded and its reply was lost.
	stat, exists, err := i.s.Exists(ctx, task.WorkerPath(i.name))
	if err == nil && !(exists && stat.EphemeralOwner == i.s.ID()) {
		err = coordinator.ErrNodeExists
	}
	return err
}

// checkMasterRelease fails if the master is too old. A worker that has running commands, as after a reload,
// drains instead, so that the commands can finish.
func (i *instance) checkMasterRelease(ctx context.Context) error {
	err := inventory.CheckMasterRelease(ctx, i.s, i.w.cfg.Coordinator.Servers, i.log)
	if errors.Is(err, task.ErrOldRelease) && i.w.suspended != nil {
		i.log.Error().Err(err).Msg("worker exits after its running tasks")
		i.hasOldMaster = true
		return nil
	}
	return err
}

// watchRegistration ends the instance if its registration is deleted, because the master then
// considers the worker dead. It returns when ctx is done.
func (i *instance) watchRegistration(ctx context.Context, end context.CancelCauseFunc) {
	if i.s.AwaitGone(ctx, task.WorkerPath(i.name)) == nil {
		end(errDeregistered)
	}
}

// liveState is the part of the registration that changes while an instance runs.
type liveState struct {
	// stopping is the number of revoked attempts that have not exited yet. The master counts them
	// toward the worker's load.
	stopping    int
	lent        int  // see [task.Registration].Lent
	draining    bool // the worker accepts no new tasks
	hasProgress bool // some attempt has reported progress
	foreignGPUs int  // the GPUs that other workers on the host have locked
	claims      int  // the number of entries in [task.Registration].Finished
	condition
	store      storeState
	boundOwner string // see [task.Registration].BoundOwner
}

// stateUpdater decides when to write the liveState to the registration. It reads no clock, and is
// owned by the event loop.
type stateUpdater struct {
	written liveState // the state stored in the registration
	sent    liveState // the state being written, if the busy field is set
	busy    bool      // a write is in flight
	at      time.Time // time of the next write; zero if none is pending
}

// update reports whether the current state c should be written now. If not, it returns the time at
// which to call update again, or zero if no write is pending. After each write, the caller must
// call [stateUpdater.done].
func (n *stateUpdater) update(c liveState, now time.Time) (write bool, at time.Time) {
	switch {
	case n.busy:
		return false, time.Time{}
	case c == n.written:
		n.at = time.Time{}
		return false, time.Time{}
	case n.at.IsZero() && c.stopping > n.written.stopping && c.draining == n.written.draining && c.condition == n.written.condition:
		n.at = now.Add(stoppingUpdateDelay)
	case n.at.IsZero():
		n.at = now // a free slot, a drain or a change of health is published immediately
	}
	if now.Before(n.at) {
		return false, n.at
	}
	n.busy, n.sent, n.at = true, c, time.Time{}
	return true, time.Time{}
}

// done records the result of a write.
func (n *stateUpdater) done(err error, now time.Time) {
	n.busy = false
	if err != nil {
		n.at = now.Add(updateRetryDelay)
		return
	}
	n.written = n.sent
}

// updateRegistration writes the liveState in the background if a write is due. It returns the time
// of the next write, or zero. It runs on the event loop.
func (i *instance) updateRegistration(live context.Context, now time.Time) (at time.Time) {
	write, at := i.updater.update(liveState{
		stopping: i.slots.stopping, lent: i.lent, draining: i.slots.draining, hasProgress: i.hasProgress,
		foreignGPUs: i.foreignGPUs.busy, claims: len(i.claims.ordinals),
		condition: i.w.healthTracker.condition(), store: i.store.storeState, boundOwner: i.w.sole.current().owner,
	}, now)
	if !write {
		return at
	}
	data := i.registration(i.updater.sent)
	go func() {
		_, err := i.s.Set(live, task.WorkerPath(i.name), data, coordinator.AnyVersion)
		i.updates <- err
	}()
	return at
}

// registrationUpdated handles the result of updateRegistration. It runs on the event loop.
func (i *instance) registrationUpdated(err error) {
	i.updater.done(err, time.Now())
	if err != nil {
		i.log.Debug().Err(err).Msg("cannot update the registration; retrying")
	}
}

// registrationClient is the part of a session that deregister uses.
type registrationClient interface {
	Commit(ctx context.Context, ops ...coordinator.Op) (zxid int64, err error)
	Children(ctx context.Context, path string) ([]string, coordinator.Stat, error)
	Delete(ctx context.Context, path string, version int32) error
}

// deregister deletes the worker's registration and the parent znode of its assignments in one
// transaction. The transaction fails while an assignment exists, and the master cannot create
// assignments once it has committed. So no task is ever assigned to a worker that cannot hand it
// back.
//
// Remaining assignments are handed back, except for the tasks in the keep set, whose attempts are
// unfinished. If any such assignment remains, only the registration is deleted.
func deregister(ctx context.Context, s registrationClient, instance string, keep map[task.ID]bool) error {
	for {
		_, err := s.Commit(ctx,
			coordinator.DeleteOp(task.WorkerPath(instance), coordinator.AnyVersion),
			coordinator.DeleteOp(task.AssignmentsPath(instance), coordinator.AnyVersion))
		late := 0
		if errors.Is(err, coordinator.ErrNotEmpty) {
			late, err = handBackAll(ctx, s, instance, keep)
			if err == nil && late == 0 { // no remaining assignment can be handed back
				return deleteRegistration(ctx, s, instance, keep)
			}
		}
		switch {
		case late > 0: // retry immediately
		case err == nil:
			return nil
		case errors.Is(err, coordinator.ErrNoNode): // deleted manually, or by an earlier try whose reply was lost
			return deleteRegistration(ctx, s, instance, keep)
		default:
			if async.Sleep(ctx, deregisterRetryDelay) != nil {
				return err
			}
		}
	}
}

// deleteRegistration deletes only the registration, and then hands back any assignments that
// arrived in the meantime.
func deleteRegistration(ctx context.Context, s registrationClient, instance string, keep map[task.ID]bool) error {
	err := s.Delete(ctx, task.WorkerPath(instance), coordinator.AnyVersion)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	_, err = handBackAll(ctx, s, instance, keep)
	return err
}

// handBackAll deletes all assignments except for the tasks in the keep set, and returns how many it
// deleted. It also skips the assignments of cancelled tasks, which the master finalizes once the
// registration is gone.
func handBackAll(ctx context.Context, s registrationClient, instance string, keep map[task.ID]bool) (n int, err error) {
	names, _, err := s.Children(ctx, task.AssignmentsPath(instance))
	if err != nil {
		return 0, lookup.UnlessMissing(err)
	}
	ids, cancelled, _ := parseAssignmentNames(names)
	for _, id := range ids {
		if keep[id] || slices.Contains(cancelled, id) {
			continue
		}
		var err error
		if u, _, ok := array.ParseUnit(string(id)); ok {
			_, err = s.Commit(ctx, turns.HandBack(instance, u)...)
		}
		// A plain task, or a unit whose array was deleted, needs only its assignment deleted.
		if _, isTask := id.Seq(); isTask || isShareName(string(id)) || errors.Is(err, coordinator.ErrNoNode) {
			err = s.Delete(ctx, task.AssignmentPath(instance, id), coordinator.AnyVersion)
		}
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return n, err
		}
		n++
	}
	return n, nil
}

// labelSharedOutput records in Config.Keep which restored copy of the cluster the worker belongs to.
func (i *instance) labelSharedOutput(ctx context.Context) error {
	if i.w.cfg.Keep == "" {
		return nil
	}
	data, _, err := i.s.Get(ctx, records.RestoreLogPath)
	if err != nil {
		return err
	}
	if err := i.w.dir.outputs.SetRestores(records.ParseRestoreLog(data)); err != nil { // a failing disk does not stop a worker
		i.log.Warn().Err(err).Msg("cannot record the cluster's restore in the shared output directory")
	}
	return nil
}

var errTicketRevoked = errors.New("the autoscaler has revoked this worker's ticket, because the worker started too late or was replaced")

func (c *Config) checkTicket() error {
	if t, ok := records.ParseTicket(c.Ticket); c.Ticket != "" && (!ok || t.WorkerName() != c.Name) {
		return fmt.Errorf("worker: %.80q is not an autoscaler's ticket for the worker %s", c.Ticket, c.Name)
	}
	return nil
}

// createRegistration runs the operations that register the worker. If the worker has a ticket, the
// same transaction marks the ticket as used, and fails if the ticket is gone.
func (i *instance) createRegistration(ctx context.Context, ops ...coordinator.Op) ([]coordinator.OpResult, error) {
	t, hasTicket := records.ParseTicket(i.w.cfg.Ticket)
	if hasTicket {
		ops = append(ops, coordinator.SetOp(t.Path(), []byte(i.name), coordinator.AnyVersion))
	}
	results, err := i.s.Multi(ctx, ops...)
	if failed, ok := errors.AsType[*coordinator.MultiError](err); ok && hasTicket && failed.Index == len(ops)-1 && errors.Is(err, coordinator.ErrNoNode) {
		err = errTicketRevoked
	}
	return results, err
}

// watchTicket drains the worker when its ticket is deleted. It returns when ctx is done, or
// immediately if the worker has no ticket.
func (i *instance) watchTicket(ctx context.Context) {
	if t, ok := records.ParseTicket(i.w.cfg.Ticket); ok && i.s.AwaitGone(ctx, t.Path()) == nil {
		i.w.lifetime.startDrain("the autoscaler has released this worker")
	}
}
