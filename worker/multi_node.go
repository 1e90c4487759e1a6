package worker

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// This file runs multi-node tasks. internal/records/gang.go describes the protocol between the workers.

// farewellTime is how long a worker that is stopping waits for a task's other workers.
const farewellTime = 2 * time.Second

// A nodeError is the reason why a further worker has ended an attempt.
type nodeError struct {
	outcome task.Outcome
	text    string
}

func (e *nodeError) Error() string { return e.text }

// A member is the first worker's view of a further worker. Its watch method owns the fields until the
// corresponding channel is closed.
type member struct {
	instance, path string

	ready    chan struct{} // closed when the endpoint field is set
	endpoint step.Endpoint

	ended chan struct{} // closed when the member's processes are dead
	last  records.GangShare
	err   *nodeError
}

// runOnNodes is like runCommand for the first worker of a multi-node task. It starts the command once
// all agents are listening, stops it if any worker fails, and then waits for the agents to stop.
func (w *Worker) runOnNodes(live, ctx context.Context, a *attempt, deadline time.Time) (task.Attempt, error) {
	others := strings.Fields(a.assigned.Nodes)
	if len(others) != a.spec.Nodes-1 {
		return startFailure(&startError{exitNotExecutable, fmt.Errorf("the task needs %d nodes, but its assignment has %d", a.spec.Nodes, len(others)+1)})
	}
	running, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	watching, stopWatching := withFarewell(cmp.Or(a.abandoned, live), w.grace(a))
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer stopWatching()
	a.job.Key = step.NewKey()
	var members []*member
	for _, instance := range others {
		m := &member{instance: instance, path: sharePath(instance, a.task), ready: make(chan struct{}), ended: make(chan struct{})}
		members = append(members, m)
		watchers.Go(func() {
			if m.watch(watching, a); m.err != nil {
				abort(m.err)
			}
		})
	}

	a.releaseNodes = sync.OnceFunc(func() {
		for _, m := range members {
			watchers.Go(func() { _ = updateShare(watching, a, m.path, func(s *records.GangShare) { s.Stop = true }) })
		}
	})

	var r task.Attempt
	err := a.gatherNodes(running, members)
	switch {
	case err == nil:
		r, err = w.runCommand(live, running, a, deadline)
	case errors.Is(err, ErrTimedOut): // This worker is not at fault.
		r, err = task.Attempt{Outcome: task.OutcomeTimedOut, Error: "the other nodes were not ready in time"}, nil
	default:
		r, err = launchFailure(context.Cause(running), err)
	}
	cause := context.Cause(ctx)

	a.releaseNodes()
	var failure *nodeError
	for _, m := range members {
		<-m.ended
		r.CPUMillis, r.PeakMemory, failure = r.CPUMillis+m.last.CPUMillis, max(r.PeakMemory, m.last.PeakMemory), cmp.Or(failure, m.err)
	}
	// Ranks may fail before the death of their worker is detected, so that death overrides the exit code.
	if failure == nil || cause != nil || err != nil && failure.outcome != task.OutcomeFailed {
		failIfFilesDiscarded(members, &r)
		return r, err
	}
	warning.Clear(&r)
	r.Outcome, r.Declined, r.Error = failure.outcome, false, strings.TrimSuffix(failure.text+"; "+r.Error, "; ")
	if r.Exit == 0 && r.Outcome == task.OutcomeFailed {
		r.Exit = exitNotExecutable
	}
	return r, nil
}

// failIfFilesDiscarded fails a success if ranks have left files on further workers that the task would have kept on
// its first worker. The members must have ended.
func failIfFilesDiscarded(members []*member, r *task.Attempt) {
	var names []string
	for _, m := range members {
		if m.last.LeftFiles {
			names = append(names, task.InstanceName(m.instance))
		}
	}
	if len(names) == 0 || r.Outcome != task.OutcomeDone {
		return
	}
	const format = "the files that ranks left on %.100s were discarded, because only the first node's scratch directory is kept: " +
		"use --here or --dir with a shared directory, or select the first node's files with --outputs"
	failSuccess(r, fmt.Sprintf(format, strings.Join(names, ", ")))
}

// outlastCancellation makes the first worker of a multi-node task with a tolerance wait for all other workers after a
// cancellation. The task must not end while it may be running on a disconnected worker. It returns the function that
// stops the attempt.
func (a *attempt) outlastCancellation(stop context.CancelCauseFunc) context.CancelCauseFunc {
	if a.assigned.Nodes == "" || a.assigned.LostAfter <= 0 {
		return stop
	}
	var abandon context.CancelCauseFunc
	a.abandoned, abandon = context.WithCancelCause(context.Background())
	var isCancelled atomic.Bool
	return func(cause error) {
		stop(cause)
		switch {
		case errors.Is(cause, ErrMoved) && !a.moved.Load():
			isCancelled.Store(true)
		case errors.Is(cause, ErrStopped) && isCancelled.Load(): // If the worker exits, the master completes the cancellation.
		default:
			abandon(cause)
		}
	}
}

// withFarewell returns a context that ends the grace period and farewellTime after the live context.
// It ends immediately if the session is lost.
func withFarewell(live context.Context, grace time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(live))
	stop := context.AfterFunc(live, func() {
		defer cancel()
		if !errors.Is(context.Cause(live), coordinator.ErrSessionLost) {
			_ = async.Sleep(ctx, grace+farewellTime)
		}
	})
	return ctx, func() { stop(); cancel() }
}

// gatherNodes waits until all members are ready, and sets a.job.Nodes.
func (a *attempt) gatherNodes(ctx context.Context, members []*member) error {
	if a.adopted != nil {
		return nil
	}
	reads := []coordinator.Read{coordinator.ReadData(task.WorkerPath(a.instance))}
	for _, m := range members {
		select {
		case <-m.ready:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		reads = append(reads, coordinator.ReadData(task.WorkerPath(m.instance)))
	}
	for i, got := range a.session.ReadEach(ctx, reads) {
		if got.Err != nil {
			return errNeverRan
		}
		a.job.Nodes = appendNode(a.job.Nodes, new(task.ParseRegistration(got.Bytes)), &a.spec)
		a.assignment.nodeSlots.Add(int64(a.job.Nodes[i].CPUs))
		if i > 0 {
			a.job.Nodes[i].Endpoint = members[i-1].endpoint
		}
	}
	return nil
}

// watch sends the launcher's key to the member, and follows its share until it has ended or ctx is done.
func (m *member) watch(ctx context.Context, a *attempt) {
	defer close(m.ended)
	var err error
	if a.adopted == nil {
		err = updateShare(ctx, a, m.path, func(s *records.GangShare) { s.LauncherKey = a.job.Key.Public() })
	}
	if err == nil {
		err = followUntil(ctx, a, m.path, func(data []byte) bool {
			if m.last = records.ParseGangShare(data); m.last.AgentKey != "" && m.endpoint.Key == "" {
				m.endpoint = step.Endpoint{Addrs: m.last.Addrs, Key: m.last.AgentKey, Supervised: true}
				close(m.ready)
			}
			return m.last.End != ""
		})
	}
	switch {
	case ctx.Err() != nil, m.last.End == records.GangStopped:
	case m.last.End == records.GangFailed:
		m.err = &nodeError{task.OutcomeFailed, "on worker " + m.instance + ": " + m.last.Error}
	case err == nil:
		m.err = &nodeError{task.OutcomeInterrupted, "worker " + m.instance + " stopped"}
	case !isGone(ctx, a, task.AssignmentPath(a.instance, a.task)): // After a cancellation, members leave by themselves.
		m.err = &nodeError{task.OutcomeLost, "worker " + m.instance + " died"}
	}
}

func sharePath(instance string, id task.ID) string {
	return task.AssignmentPath(instance, id+records.GangSuffix)
}

// followUntil watches one of the attempt's znodes until the done function accepts its data. It returns
// ErrMoved if the znode is gone.
func followUntil(ctx context.Context, a *attempt, path string, done func(data []byte) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return a.sessions.retry(ctx, func(s *coordinator.Session) error {
		for d := range s.FollowData(ctx, path) {
			if !d.Exists || d.Stat.Czxid != a.fence {
				if isGone(ctx, a, path) { // A shared watch may first deliver the state of an earlier attempt.
					return ErrMoved
				}
			} else if done(d.Bytes) {
				return nil
			}
		}
		return cmp.Or(context.Cause(ctx), coordinator.ErrSessionLost)
	})
}

// isGone reports whether one of the attempt's znodes has been deleted. A lasting error counts as a deletion.
func isGone(ctx context.Context, a *attempt, path string) bool {
	return a.sessions.retry(ctx, func(s *coordinator.Session) error {
		stat, exists, err := s.Exists(ctx, path)
		if err == nil && (!exists || stat.Czxid != a.fence) {
			return ErrMoved
		}
		return err
	}) != nil
}

// updateShare changes the record of a share. It returns ErrMoved if the share is gone.
func updateShare(ctx context.Context, a *attempt, path string, change func(*records.GangShare)) error {
	return a.sessions.retry(ctx, func(session *coordinator.Session) error {
		data, stat, err := session.Get(ctx, path)
		if errors.Is(err, coordinator.ErrNoNode) || err == nil && stat.Czxid != a.fence {
			return ErrMoved
		}
		if err == nil {
			s := records.ParseGangShare(data)
			change(&s)
			_, err = session.Set(ctx, path, jsonfields.KeepUnknown[records.GangShare](data, s.Encode()), stat.Version)
		}
		return err
	})
}

// errShareEnded is the cause with which a further worker stops its agent when the attempt is over.
var errShareEnded = errors.New("worker: the task's command has ended")

// runShare does a further worker's part in a multi-node task. It returns an error if a problem on this
// worker prevented the start. The caller must then, and in any other case, delete the share.
func (w *Worker) runShare(ctx context.Context, a *attempt) (fault error) {
	path := sharePath(a.instance, a.task)
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	watching, stopWatching := withFarewell(ctx, w.grace(a))
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer stopWatching()
	launcherKey, firstGone := make(chan string, 1), make(chan struct{})
	watchers.Go(func() {
		defer stop(errShareEnded)
		_ = followUntil(watching, a, path, func(data []byte) bool {
			s := records.ParseGangShare(data)
			if s.LauncherKey != "" && len(launcherKey) == 0 {
				launcherKey <- s.LauncherKey
			}
			return s.Stop
		})
	})
	watchers.Go(func() {
		defer close(firstGone)
		defer stop(errShareEnded)
		_ = followUntil(watching, a, task.AssignmentPath(a.first, a.task), func([]byte) bool { return false })
	})

	var r task.Attempt
	if a.adopted != nil {
		r, fault = w.runCommand(running, running, a, time.Time{})
		w.dir.removeResults(a)
		a.progress.End()
	} else {
		select {
		case key := <-launcherKey:
			r, fault = w.runAgent(running, a, key)
		case <-running.Done():
		}
	}
	if w.noteOutage(fault) {
		fault = nil
	}
	defer w.parkDuringUpload(a, 0)() // the first worker may wait for the blob store
	end := records.GangShare{End: records.GangLeft}
	switch cause := context.Cause(running); {
	case r.Outcome == task.OutcomeFailed, r.Outcome == task.OutcomeDone:
		r.Declined = false // A share cannot move to another worker.
		end.End, end.Error = records.GangFailed, a.mask.Excerpt(failureText(&r))
	case endedByShutdown(&r), warning.Has(r, warning.Disconnected): // The command may have ended only because its ranks were stopped.
	case cause == errShareEnded:
		end.End = records.GangStopped
	case r.Outcome == task.OutcomeLost: // The first worker treats a share that disappears as a death.
		return nil
	}
	_ = updateShare(watching, a, path, func(s *records.GangShare) {
		s.End, s.Error, s.CPUMillis, s.PeakMemory = end.End, end.Error, r.CPUMillis, r.PeakMemory
		s.LeftFiles = r.Files > 0
	})
	select { // The first worker must be able to read the record.
	case <-firstGone:
	case <-ctx.Done():
		select {
		case <-firstGone:
		case <-time.After(farewellTime):
		}
	}
	if errors.Is(fault, errNeverRan) {
		return nil
	}
	return fault
}

// runAgent runs the agent of a share until ctx is done, and publishes the agent's address.
func (w *Worker) runAgent(ctx context.Context, a *attempt, launcherKey string) (task.Attempt, error) {
	if err := w.dir.restore(); err != nil {
		return task.Attempt{}, err
	}
	if err := w.authorize(ctx, a); err != nil {
		return launchFailure(context.Cause(ctx), err)
	}
	if a.fault != nil {
		return startFailure(&startError{exitNotExecutable, a.fault})
	}
	w.beginProgress(a)
	defer a.progress.End()
	return w.withResults(ctx, a, func() (task.Attempt, error) {
		fifo, err := createFIFO(a, filepath.Join(a.results.path, "agent"))
		if err != nil {
			return task.Attempt{}, err
		}
		var publisher sync.WaitGroup
		defer publisher.Wait()
		defer fifo.Close()
		a.assignment.announcing.Store(true)
		publisher.Go(func() {
			defer a.assignment.announcing.Store(false)
			line, _, _ := bufio.NewReader(fifo).ReadLine()
			if e, err := step.ParseEndpoint(line); err == nil {
				_ = updateShare(ctx, a, sharePath(a.instance, a.task), func(s *records.GangShare) { s.Addrs, s.AgentKey = e.Addrs, e.Key })
			}
		})
		a.job.Agent = &step.AgentConfig{LauncherKey: launcherKey, Announce: fifo.Name()}
		return w.runCommand(ctx, ctx, a, time.Time{})
	})
}

// createFIFO creates a FIFO as the attempt's account. Reading it blocks until data arrives.
func createFIFO(a *attempt, path string) (fifo *os.File, err error) {
	err = a.runAs().Do(func() error {
		if err := syscall.Mkfifo(path, 0o600); err != nil {
			return err
		}
		fifo, err = os.OpenFile(path, os.O_RDWR|syscall.O_NOFOLLOW, 0)
		return err
	})
	return fifo, err
}

// assignmentName returns the name of the attempt's znode below /assign/INSTANCE.
func (a *attempt) assignmentName() task.ID {
	if a.isShare {
		return a.task + records.GangSuffix
	}
	return a.task
}

// isShareName reports whether a child of /assign/INSTANCE is a share in a multi-node task.
func isShareName(name string) bool {
	id, isShare := records.CutGangShare(name)
	_, isTask := task.ID(id).Seq()
	return isShare && isTask
}
