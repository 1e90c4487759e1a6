package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/internal/turns"
)

// reader reads assignment znodes in batches. Each round trip reads one znode for every pending
// assignment, so an assignment that needs several reads never delays a new one. Most assignments
// need no read at all, because their data arrives together with the list of assignments.
type reader struct {
	s        batchReader
	instance string
	tree     string // identifies the cluster's znode tree; see attempts.TreeID
	lease    uint64
	log      zerolog.Logger

	todo  *async.Inbox[*pendingRead]
	found *async.Inbox[*pendingRead] // completed reads
}

// batchReader is the part of a session that reader uses.
type batchReader interface {
	ReadEach(ctx context.Context, reads []coordinator.Read) []coordinator.Got
}

// A pendingRead tracks the reads that turn a listed assignment into an attempt. The assignment
// usually holds all the necessary data. Otherwise these steps follow, as needed:
//
//	onAssignment
//	├─► onCancelMarker   the assignment is gone: check whether the task was cancelled
//	├─► onTask           the spec, or the submit time for the expiry, is missing
//	├─► onAttemptNames   a manual assignment has no attempt number
//	└─► onLastAttempt    the task has run before: count the retries that it has used
type pendingRead struct {
	assignment *assignment
	attempt    *attempt // the attempt to run; nil if the assignment is gone

	created time.Time // creation time of the assignment, by the server's clock

	read  coordinator.Read // the next read
	then  readStep         // handles the result of the next read; nil when no read is left
	pause coordinator.Backoff
}

// A readStep handles the result of one read, and may request another read with [pendingRead.next].
// If it returns an error, the pendingRead restarts from its first read.
type readStep func(reader, *pendingRead, coordinator.Got) error

func (g *pendingRead) next(read coordinator.Read, then readStep) { g.read, g.then = read, then }

// read queues assignments for the reader. It runs on the event loop.
func (i *instance) read(list ...*assignment) { i.readWith(nil, list...) }

// readWith is like the read method, but uses the prefetched assignment data that arrived together
// with the list of assignments.
func (i *instance) readWith(prefetched map[string]coordinator.Got, list ...*assignment) {
	readings := make([]*pendingRead, 0, len(list))
	for _, a := range list {
		if a == nil {
			continue
		}
		g := &pendingRead{assignment: a, pause: coordinator.Backoff{First: minBackoff, Most: maxBackoff}}
		if got, ok := prefetched[string(a.task)]; ok && i.reader.onAssignment(g, got) == nil && g.then == nil {
			i.handleRead(g)
			continue
		}
		readings = append(readings, g)
	}
	i.toRead.Add(readings...)
}

// run processes queued reads until ctx is done.
func (r reader) run(ctx context.Context) {
	var readings []*pendingRead
	for {
		if len(readings) == 0 {
			select {
			case <-r.todo.Ready:
			case <-ctx.Done():
				return
			}
		}
		for _, g := range r.todo.Take() {
			if g.then == nil { // If g.then is set, the assignment's data was prefetched and has already been handled.
				g.attempt = nil
				g.next(coordinator.ReadData(task.AssignmentPath(r.instance, g.assignment.task)), reader.onAssignment)
			}
			readings = append(readings, g)
		}
		readings = r.advance(ctx, readings)
	}
}

// advance performs one round trip and returns the pending reads that need another round trip.
func (r reader) advance(ctx context.Context, readings []*pendingRead) (left []*pendingRead) {
	reads := make([]coordinator.Read, len(readings))
	for n, g := range readings {
		reads[n] = g.read
	}
	var found []*pendingRead
	for n, got := range r.s.ReadEach(ctx, reads) {
		g := readings[n]
		then := g.then
		g.then = nil
		err := then(r, g, got)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			r.log.Warn().Str("task", string(placement.DisplayID(g.assignment.task, nil))).Err(err).Msg("cannot read assignment; retrying")
			time.AfterFunc(g.pause.Next(), func() { r.todo.Add(g) })
		case g.then != nil:
			left = append(left, g)
		default:
			found = append(found, g)
		}
	}
	r.found.Add(found...)
	return left
}

// onAssignment handles the result of reading the assignment znode. An invalid task also becomes an
// attempt, with the attempt's fault field set, so that the reason is recorded.
func (r reader) onAssignment(g *pendingRead, got coordinator.Got) error {
	id := g.assignment.task
	_, _, isUnit := array.ParseUnit(string(id))
	switch {
	case errors.Is(got.Err, coordinator.ErrNoNode) && (isUnit || isShareName(string(id))):
		return nil
	case errors.Is(got.Err, coordinator.ErrNoNode):
		g.next(coordinator.ReadData(task.CancelPath(r.instance, id)), reader.onCancelMarker)
		return nil
	case got.Err != nil:
		return got.Err
	}
	a := r.newAttempt(id, got.Bytes, got.Stat.Czxid)
	g.attempt, g.created = a, got.Stat.Ctime
	if a.assigned.Spec != "" {
		a.spec, a.fault = parseSpec([]byte(a.assigned.Spec), isUnit, nil)
		a.spec.Timeout = placement.TimeoutOf(&a.assigned, a.spec.Timeout)
		if a.spec.Expire <= 0 {
			return r.resolveNumber(g)
		}
	}
	g.next(coordinator.ReadData(task.Path(a.task)), reader.onTask)
	return nil
}

// newAttempt returns the attempt for an assignment's name, data and creation zxid.
func (r reader) newAttempt(id task.ID, data []byte, fence int64) *attempt {
	a := &attempt{
		instance: r.instance, tree: r.tree, lease: r.lease, task: id, fence: fence, assigned: task.ParseAssignment(data), readAt: time.Now(),
	}
	if elements, _, isUnit := array.ParseUnit(string(id)); isUnit {
		a.task = elements.Task.TaskID()
		a.unit = &unit{assigned: turns.Assigned{Unit: elements, Instance: r.instance, Tree: r.tree, Record: array.ParseAssignment(data), Fence: a.fence}}
		a.unit.assigned.Data = string(data)
	}
	if of, isShare := records.CutGangShare(string(id)); isShare {
		a.task, a.isShare, a.first = task.ID(of), true, records.ParseGangShare(data).First
	}
	return a
}

// onCancelMarker handles the result of reading the cancel marker. The master renames an assignment
// to this marker when its task is cancelled.
func (r reader) onCancelMarker(g *pendingRead, got coordinator.Got) error {
	if errors.Is(got.Err, coordinator.ErrNoNode) {
		return nil
	}
	g.attempt = &attempt{instance: r.instance, task: g.assignment.task, fence: got.Stat.Czxid, cancelled: true}
	return got.Err
}

// onTask handles the task znode.
func (r reader) onTask(g *pendingRead, got coordinator.Got) error {
	if got.Err != nil && !isPermanent(got.Err) {
		return got.Err
	}
	a := g.attempt
	if a.assigned.Spec == "" {
		a.spec, a.fault = parseSpec(got.Bytes, a.unit != nil, got.Err)
		a.spec.Timeout = placement.TimeoutOf(&a.assigned, a.spec.Timeout)
	}
	// Convert the expiry from the server's clock to the local clock: compute how much time the task had
	// left when its assignment was created, and add that to the local time.
	if a.spec.Expire > 0 && got.Err == nil {
		a.expires = time.Now().Add(a.spec.Expires(got.Stat.Ctime).Sub(g.created))
	}
	return r.resolveNumber(g)
}

// resolveNumber determines the attempt number.
func (r reader) resolveNumber(g *pendingRead) error {
	a := g.attempt
	if a.unit != nil {
		a.unit.applySpec(&a.spec)
		return nil
	}
	if a.number = a.assigned.Attempt; a.number <= 0 || a.number > task.MaxAttempts { // an assignment that was created by hand
		g.next(coordinator.ReadChildren(task.Path(a.task)), reader.onAttemptNames)
		return nil
	}
	return r.resolveCharged(g)
}

// onAttemptNames derives the attempt number from the task's earlier attempts.
func (r reader) onAttemptNames(g *pendingRead, got coordinator.Got) error {
	if got.Err != nil && !isPermanent(got.Err) {
		return got.Err
	}
	g.attempt.number = 1 + task.LastAttempt(got.Names)
	return r.resolveCharged(g)
}

// resolveCharged determines how many retries the task has used, and its generation. If necessary, it requests a read of
// the previous attempt's record.
func (r reader) resolveCharged(g *pendingRead) error {
	if a := g.attempt; attempts.MayHaveRetried(&a.spec) && a.number > 1 {
		g.next(coordinator.ReadData(task.AttemptPath(a.task, a.number-1)), reader.onLastAttempt)
	}
	return nil
}

// onLastAttempt handles the record of the previous attempt.
func (r reader) onLastAttempt(g *pendingRead, got coordinator.Got) error {
	if got.Err != nil && !isPermanent(got.Err) {
		return got.Err
	}
	last := task.ParseAttempt(got.Bytes)
	g.attempt.charged, g.attempt.generation = last.Charged, last.Generation
	return nil
}

// isPermanent reports whether retrying a read would return the same error.
func isPermanent(err error) bool {
	return errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth)
}

// parseSpec parses and validates a task's spec. The err parameter is the error, if any, from
// reading the data. The returned error explains why this worker cannot run the task.
func parseSpec(data []byte, isUnit bool, err error) (task.Spec, error) {
	if err != nil {
		return task.Spec{}, fmt.Errorf("read task: %w", err)
	}
	return attempts.ParseSpec(data, isUnit, task.Words())
}
