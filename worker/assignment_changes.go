package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// handleListing applies a new listing of the instance's assignments. It runs on the event loop.
func (i *instance) handleListing(c coordinator.Children) {
	ids, cancelled, foreign := parseAssignmentNames(c.Names)
	if foreign > 0 {
		i.log.Debug().Int("count", foreign).Msg("ignoring assignments whose names are not task IDs")
	}
	for _, u := range cancelledElements(c.Names) {
		i.w.turns.Cancel(i.name, u, ErrMoved)
	}
	changes := i.slots.list(ids, cancelled, c.Stat.Pzxid, c.Zxid)
	i.readWith(c.Read, changes.read...)
	for _, a := range changes.stop {
		i.logStop(a, "assignment revoked")
		a.attempt.moved.Store(true)
		i.runs[a](ErrMoved)
	}
	for _, a := range changes.cancel {
		i.logStop(a, "task cancelled")
		i.runs[a](ErrMoved)
	}
	i.handBack(changes.unstarted)
}

// logStop logs why the worker stops a command. A Go handler gets its only entry when it returns.
func (i *instance) logStop(a *assignment, message string) {
	if !a.attempt.isFunction {
		i.log.Info().Str("task", string(a.displayID())).Msg(message)
	}
}

// parseAssignmentNames parses the names of assignment znodes. It returns the IDs of all assigned
// tasks and array units, the IDs among them that are cancelled, and the number of invalid names.
func parseAssignmentNames(names []string) (ids, cancelled []task.ID, foreign int) {
	for _, name := range names {
		if isShareName(name) {
			ids = append(ids, task.ID(name))
			continue
		}
		if _, someElements, isUnit := array.ParseUnit(name); isUnit {
			if !someElements { // cancelledElements handles the markers of cancelled element ranges
				ids = append(ids, task.ID(name))
			}
			continue
		}
		name, isCancelled := task.CutCancel(name)
		id, err := task.ParseID(name)
		if err != nil || string(id) != name {
			foreign++
			continue
		}
		ids = append(ids, id)
		if isCancelled {
			cancelled = append(cancelled, id)
		}
	}
	return ids, cancelled, foreign
}

// handleRead applies the result of reading an assignment. It runs on the event loop.
func (i *instance) handleRead(g *pendingRead) {
	if g.attempt == nil {
		i.read(i.slots.gone(g.assignment))
		return
	}
	g.attempt.late = i.w.lateResults.match(g.attempt)
	if i.slots.found(g.assignment, g.attempt, time.Now()) {
		i.handBack([]*assignment{g.assignment})
	}
}

// assignmentClient is the part of a session that markStarted uses.
type assignmentClient interface {
	Get(ctx context.Context, path string) ([]byte, coordinator.Stat, error)
	Set(ctx context.Context, path string, data []byte, version int32) (coordinator.Stat, error)
}

// markStarted writes the attempt's start time to the assignment znode. It does so only for a task
// that runs at most once, has a tolerance or was lost in an earlier worker crash. See
// [task.Assignment] for how the master uses this mark. markStarted blocks until the write succeeds. If it returns an error, the
// attempt must not start.
func markStarted(ctx context.Context, s assignmentClient, a *attempt) error {
	if !a.assigned.Marked() && !a.spec.AtMostOnce || a.adopted != nil || a.late != nil {
		return nil
	}
	started := a.assigned
	started.Started = time.Now().UnixMilli()
	started.Alone = started.Suspect() // slots.start runs a suspected poison task in isolation
	path := task.AssignmentPath(a.instance, a.task)
	err := attempts.RetryTemporary(ctx, func() error { return tryMarkStarted(ctx, s, path, started, a.fence) })
	if err != nil {
		return fmt.Errorf("mark %s as started: %w", path, err)
	}
	a.assigned = started
	return nil
}

// tryMarkStarted writes the start mark to the assignment, provided that the assignment's creation
// zxid equals the fence parameter. An assignment that was recreated under the same name belongs to
// another attempt. ZooKeeper can make a write conditional only on the version, so an assignment
// that is recreated between the read and the write is overwritten. In both cases, tryMarkStarted
// returns ErrMoved.
//
// If the reply to an earlier try was lost, the mark may already be stored. A retry eventually reads
// it, because a session's reads are never older than the session's last rejected write.
func tryMarkStarted(ctx context.Context, s assignmentClient, path string, started task.Assignment, fence int64) error {
	data, stat, err := s.Get(ctx, path)
	if err == nil && stat.Czxid == fence {
		if task.ParseAssignment(data) == started {
			return nil
		}
		stat, err = s.Set(ctx, path, jsonfields.KeepUnknown[task.Assignment](data, started.Encode()), stat.Version)
	}
	if errors.Is(err, coordinator.ErrNoNode) || err == nil && stat.Czxid != fence {
		return ErrMoved
	}
	return err
}

// handleDrain applies a drain request from "mw drain". Masters stop assigning to a drained worker,
// so the worker only has to enforce the deadline. It stays registered and can be resumed.
//
// handleDrain returns a channel that fires at the deadline, or nil if there is no deadline. It runs
// on the event loop.
func (i *instance) handleDrain(data []byte) (deadline <-chan time.Time) {
	i.w.drain = data
	i.slots.evicted = false
	d := task.ParseDrain(data)
	if d.Draining {
		i.w.turns.GiveBack(i.name)
	}
	if !d.Draining || d.HandBack <= 0 {
		return nil
	}
	return time.After(time.Duration(d.HandBack))
}

// evictTasks interrupts all running tasks and hands back queued tasks, so that the master reassigns
// them. It runs on the event loop when the drain deadline passes.
func (i *instance) evictTasks() {
	i.log.Info().Int("tasks", len(i.runs)).Msg("drain deadline passed; handing tasks over to other workers")
	i.slots.evicted = true
	i.handBack(i.slots.unqueue(func(*assignment) bool { return true }))
	for _, end := range i.runs {
		end(ErrStopped)
	}
}
