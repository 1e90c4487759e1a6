package clustertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// A Record holds the status and the attempts that ZooKeeper stores for one task.
type Record struct {
	ID       task.ID
	Status   task.Status    // the final state; "" when none is recorded
	Attempts []task.Attempt // oldest first
	Rewrites int            // how many times the status znode was overwritten
}

// Recorded returns the number of attempts that gave the task a final result. For a task that ran to
// completion, the correct value is 1. Attempts that were lost, interrupted or followed by a retry
// are not counted.
func (r Record) Recorded() (n int) {
	for _, a := range r.Attempts {
		if !endedWithWorker(a) && a.Again == 0 {
			n++
		}
	}
	return n
}

// Lost returns the number of attempts that ended because their worker died or shut down.
func (r Record) Lost() (n int) {
	for _, a := range r.Attempts {
		if endedWithWorker(a) {
			n++
		}
	}
	return n
}

func endedWithWorker(a task.Attempt) bool {
	return a.Outcome == task.OutcomeLost || a.Outcome == task.OutcomeInterrupted
}

// String formats the record with one line per attempt.
func (r Record) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %q", r.ID, r.Status)
	if r.Rewrites > 0 {
		fmt.Fprintf(&b, " written %d times", 1+r.Rewrites)
	}
	const clock = "15:04:05.000"
	for i, a := range r.Attempts {
		fmt.Fprintf(&b, "\n   %d %s on %s, %s to %s, exit %d %s", i+1, a.Outcome, a.Worker, a.Started.Format(clock), a.Ended.Format(clock), a.Exit, a.Error)
	}
	return b.String()
}

// An Audit summarizes a list of records.
type Audit struct {
	Tasks    int
	Attempts int
	Moved    int       // attempts that were reassigned because their worker died or shut down
	Lost     []task.ID // tasks without a final state
	Twice    []task.ID // tasks whose outcome was recorded more than once
	Dead     []task.ID // poison tasks: abandoned because their workers kept dying
}

// NewAudit summarizes records.
func NewAudit(records []Record) Audit {
	a := Audit{Tasks: len(records)}
	for _, r := range records {
		a.Attempts += len(r.Attempts)
		a.Moved += r.Lost()
		if r.Status == "" {
			a.Lost = append(a.Lost, r.ID)
		}
		if r.Status == task.StatusDead {
			a.Dead = append(a.Dead, r.ID)
		}
		if r.Recorded() > 1 || r.Rewrites > 0 {
			a.Twice = append(a.Twice, r.ID)
		}
	}
	return a
}

// ReadRecords reads the record of each task, in the order of ids.
func ReadRecords(ctx context.Context, s *coordinator.Session, ids []task.ID) ([]Record, error) {
	return async.Map(ctx, 32, ids, func(ctx context.Context, id task.ID) (Record, error) {
		return readRecord(ctx, s, id)
	})
}

func readRecord(ctx context.Context, s *coordinator.Session, id task.ID) (Record, error) {
	r := Record{ID: id}
	names, _, err := s.Children(ctx, task.Path(id))
	if errors.Is(err, coordinator.ErrNoNode) {
		return r, nil // NewAudit reports the task as lost
	}
	if err != nil {
		return r, fmt.Errorf("clustertest: read %s: %w", id, err)
	}
	var attempts []int
	for _, name := range names {
		if n, ok := task.AttemptNumber(name); ok {
			attempts = append(attempts, n)
		}
	}
	slices.Sort(attempts)
	for _, n := range attempts {
		data, _, err := s.Get(ctx, task.AttemptPath(id, n))
		if err != nil {
			return r, fmt.Errorf("clustertest: read attempt %d of %s: %w", n, id, err)
		}
		r.Attempts = append(r.Attempts, task.ParseAttempt(data))
	}
	if slices.Contains(names, "status") {
		data, stat, err := s.Get(ctx, task.StatusPath(id))
		if err != nil {
			return r, fmt.Errorf("clustertest: read status of %s: %w", id, err)
		}
		r.Status, r.Rewrites = task.ParseStatus(data), int(stat.Version)
	}
	return r, nil
}
