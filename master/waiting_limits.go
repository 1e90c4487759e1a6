package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/task"
)

// A backlogPublisher writes the usage of the limits on waiting tasks to /backlog during one term,
// and logs the scopes that fill up.
type backlogPublisher struct {
	s    *coordinator.Session
	term *coordinator.Term
	log  zerolog.Logger

	latest chan limits.Backlog       // holds the newest record that has not been written
	memory chan memoryRecord         // like latest; bypasses the scans of the scheduler, which would delay a refusal
	logged map[limits.Scope]fullness // the highest level logged since the scope last had room
}

type fullness uint8

const (
	hasRoom fullness = iota
	highUsage
	full
)

// publishRetry is the delay after a failed write of /backlog.
const publishRetry = 5 * time.Second

func newBacklogPublisher(s *coordinator.Session, term *coordinator.Term, log zerolog.Logger) *backlogPublisher {
	return &backlogPublisher{
		s: s, term: term, log: log,
		latest: make(chan limits.Backlog, 1), memory: make(chan memoryRecord, 1), logged: make(map[limits.Scope]fullness),
	}
}

// run writes the offered records until the term ends.
func (p *backlogPublisher) run() {
	ctx := p.term.Context()
	var scanned *limits.Backlog
	var memory memoryRecord
	select {
	case memory = <-p.memory:
	case <-ctx.Done():
		return
	}
	var retry <-chan time.Time
	for {
		err := p.write(ctx, scanned, memory)
		if err != nil && ctx.Err() == nil {
			if retry == nil && !errors.Is(err, coordinator.ErrSessionLost) && !errors.Is(err, coordinator.ErrTermEnded) {
				p.log.Warn().Err(err).Msg("cannot publish the limits on waiting tasks; retrying")
			}
			retry = time.After(publishRetry)
		} else {
			retry = nil
		}
		select {
		case r := <-p.latest:
			scanned = &r
		case memory = <-p.memory:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// withMemory returns a record with the current entries of the memory budget.
func withMemory(r limits.Backlog, m memoryRecord) limits.Backlog {
	r.Scopes, r.ServerMemory = slices.DeleteFunc(slices.Clone(r.Scopes), limits.BacklogEntry.IsMemory), m.ensembleLimit
	if m.IsWithinReach() {
		for _, e := range m.Entries() {
			if e.Kind == limits.KindChildren {
				e.Limit.Bytes += m.excess
			}
			r.Scopes = append(r.Scopes, e)
		}
	}
	if r.Turns = m.turns; m.hasTurns {
		e := m.TurnsEntry()
		e.Limit.Bytes += m.excess
		r.Scopes = append(r.Scopes, e)
	}
	return r
}

// write stores a record unless the stored record has the same effect. Before the first scan, it keeps the previous
// master's entries. If the record restricts clients further, write
// also increments the version of /keys. Every submit checks that version or reads the record,
// so each client reads the new record before it creates another task.
func (p *backlogPublisher) write(ctx context.Context, scanned *limits.Backlog, memory memoryRecord) error {
	data, stat, err := p.s.Get(ctx, limits.BacklogPath)
	old := limits.ParseBacklog(data)
	r := withMemory(*cmp.Or(scanned, &old), memory)
	if r.Next == 0 { // this master has seen no task yet
		r.Next = old.Next
	}
	op := coordinator.SetOp(limits.BacklogPath, r.Encode(), stat.Version)
	if errors.Is(err, coordinator.ErrNoNode) {
		op = createOp(limits.BacklogPath, r.Encode())
	} else if err != nil {
		return err
	}
	p.logChanges(r)
	switch {
	case r.Equal(old):
		return nil
	case r.Restricts(old):
		return p.term.Write(ctx, op, coordinator.SetOp(task.KeysPath, nil, coordinator.AnyVersion))
	}
	return p.term.Write(ctx, op)
}

// logChanges logs each scope once as it fills, and once more when it has room again. A scope that
// hovers at its limit is therefore not logged repeatedly.
func (p *backlogPublisher) logChanges(r limits.Backlog) {
	for scope := range p.logged {
		if e, _ := r.Find(scope); e.IsLow() {
			delete(p.logged, scope)
			p.log.Info().Stringer("scope", scope).Msg("the usage is back to normal")
		}
	}
	for _, e := range r.Scopes {
		level, text := hasRoom, ""
		switch {
		case e.Kind == limits.KindChildren && !e.IsFull():
		case e.Kind == limits.KindTurns:
			level, text = full, "memory budget exceeded; durable functions take turns"
		case e.IsMemory() && e.IsFull():
			level, text = full, "memory budget reached; submits are rejected"
		case e.IsMemory() && e.IsHigh():
			level, text = highUsage, "the servers hold much data; submits will be rejected at the memory budget"
		case e.IsReservation() && e.IsFull():
			level, text = full, "budget for idempotency keys reached; new keys are rejected"
		case e.IsReservation() && e.IsHigh():
			level, text = highUsage, "many idempotency keys are in use; new keys will be rejected at the budget"
		case e.IsFull():
			level, text = full, "limit on waiting tasks reached; submits are rejected"
		case e.IsHigh():
			level, text = highUsage, "many tasks are waiting; submits will be rejected at the limit"
		}
		if level > p.logged[e.Scope] {
			p.logged[e.Scope] = level
			p.log.Warn().Stringer("scope", e.Scope).Int64("tasks", e.Used.Tasks).Int64("max_tasks", e.Limit.Tasks).
				Int64("bytes", e.Used.Bytes).Int64("max_bytes", e.Limit.Bytes).Msg(text)
		}
	}
}

// writeBacklog writes the metrics of the limits on waiting tasks.
func writeBacklog(p *metrics.Page, r limits.Backlog) {
	each := func(name, help string, value func(limits.BacklogEntry) int64) {
		p.Metric(name, metrics.Gauge, help)
		for _, e := range r.Scopes {
			p.Value(float64(value(e)), "scope", e.Kind, "name", e.Name)
		}
	}
	each("mw_backlog_tasks", "Tasks that count against the limit on waiting tasks.", func(e limits.BacklogEntry) int64 { return e.Used.Tasks })
	each("mw_backlog_bytes", "Size of the tasks that count against the limit on waiting tasks.", func(e limits.BacklogEntry) int64 { return e.Used.Bytes })
	each("mw_backlog_max_tasks", "Limit on the number of waiting tasks, or 0 if there is none.", func(e limits.BacklogEntry) int64 { return e.Limit.Tasks })
	each("mw_backlog_max_bytes", "Limit on the size of waiting tasks, or 0 if there is none.", func(e limits.BacklogEntry) int64 { return e.Limit.Bytes })
	flag := func(name, help string, isSet func(limits.BacklogEntry) bool) {
		each(name, help, func(e limits.BacklogEntry) int64 {
			if isSet(e) {
				return 1
			}
			return 0
		})
	}
	flag("mw_backlog_high", "1 if the waiting tasks are above 25% of the cluster's limit, or 75% of any other limit, else 0.", limits.BacklogEntry.IsHigh)
	flag("mw_backlog_full", "1 if submits are rejected because of a limit on waiting tasks, else 0.", limits.BacklogEntry.IsFull)
}

// errNoRoom reports that the master does not create tasks, because of a limit on waiting tasks.
var errNoRoom = errors.New("too many waiting tasks")

// checkRoom applies the limits on waiting tasks to the tasks that the master is about to create for a
// sealed spec. Otherwise a token's user could bypass every limit with a schedule or a workflow's plan.
// It counts the spec's steps if it has a plan, and else the spec itself. Accepted work may exceed the memory budget.
func checkRoom(ctx context.Context, s *coordinator.Session, spec task.Spec, isAccepted bool) error {
	if spec.Seal == "" && isAccepted {
		return nil
	}
	data, _, err := s.Get(ctx, limits.BacklogPath)
	if err != nil {
		return lookup.UnlessMissing(err)
	}
	record := limits.ParseBacklog(data)
	if spec.Seal == "" { // The schedule of a direct client is exempt from all limits but the ceiling.
		record.Scopes = slices.DeleteFunc(record.Scopes, func(e limits.BacklogEntry) bool { return e.Kind != limits.KindChildren })
		isAccepted = true
	}
	plan, params := []task.Step{{Spec: spec}}, map[string]string(nil)
	if w := spec.Workflow; w != nil {
		plan, params = w.Plan, w.Params
	}
	tasks := make([]limits.BacklogTask, len(plan))
	for i, step := range plan {
		size := len(step.Spec.WithParams(params).Encode())
		tasks[i] = limits.BacklogTask{Queue: step.Spec.QueueName(), Owner: spec.Owner, Bytes: limits.BacklogSize(size, len(step.Values)), IsChild: isAccepted}
	}
	var ledger limits.Ledger
	ledger.Update(record)
	if _, refusal := ledger.Reserve(tasks, false); refusal != nil {
		return fmt.Errorf("%w: %s has no room for %d more", errNoRoom, refusal.Scope, refusal.Wanted.Tasks)
	}
	return nil
}
