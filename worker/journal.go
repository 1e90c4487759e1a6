package worker

import (
	"context"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

// NewJournal implements [parent.JournalHost].
func (h parentHost) NewJournal() *journal.Run {
	a := h.attempt
	isReplay := durable.IsReplay(&a.spec, a.number)
	of := durable.Attempt{Task: a.task, Spec: &a.spec, Instance: a.instance, Fence: a.fence, Mask: a.mask, Blobs: h.w.blobs, Turns: &h.w.turnWatch}
	of.IdempotencyKey, of.IsScript = a.idempotencyKey(), h.w.cfg.Handlers[a.spec.Handler] == nil
	run := journal.NewRun(journalStore{durable.NewWriter(of, !isReplay), &h.w.current}, isReplay)
	run.Mask, run.Portable = a.mask.Bytes, a.portableCommand
	return run
}

// portableCommand replaces the task's ID and the attempt's private paths in the command of a step.
func (a *attempt) portableCommand(line string) string {
	values := [][2]string{
		{a.scratchDir, "$PWD"}, {a.afterDir, "$MW_AFTER"}, {a.stepsDir(), "$MW_STEPS"}, {a.result, "$MW_RESULT"},
		{string(a.task), "$MW_TASK_ID"},
	}
	slices.SortStableFunc(values, func(x, y [2]string) int { return len(y[0]) - len(x[0]) }) // One path can contain another.
	for _, v := range values {
		if v[0] != "" {
			line = strings.ReplaceAll(line, v[0], v[1])
		}
	}
	return line
}

// A journalStore implements [journal.Store] in the worker's current session.
type journalStore struct {
	writer   *durable.Writer
	sessions *sessionFeed
}

func (j journalStore) Open(ctx context.Context) (l journal.Listing, err error) {
	err = j.sessions.retry(ctx, func(s *coordinator.Session) error {
		l, err = j.writer.Open(ctx, s)
		return err
	})
	return l, err
}

func (j journalStore) MarkLegacy(ctx context.Context) error {
	return j.sessions.retry(ctx, func(s *coordinator.Session) error {
		_, err := j.writer.Load(ctx, s)
		return err
	})
}

func (j journalStore) Peek(ctx context.Context) (p journal.Progress, err error) {
	err = j.sessions.retry(ctx, func(s *coordinator.Session) error {
		p, err = j.writer.Peek(ctx, s)
		return err
	})
	return p, err
}

func (j journalStore) Apply(ctx context.Context, r journal.Request) (reply journal.Reply, err error) {
	err = j.sessions.retry(ctx, func(s *coordinator.Session) error {
		reply, err = j.writer.Apply(ctx, s, r)
		return err
	})
	return reply, err
}

// recordJournal overrides the outcome of an attempt that its journal has halted. The cause parameter is the reason why
// the worker has stopped the attempt, or nil.
func (a *attempt) recordJournal(cause error, r *task.Attempt) {
	state := a.parent.JournalState()
	// A script can fail before a call receives the cancellation, because that has also ended its child.
	hasFailedEarly := r.Outcome == task.OutcomeFailed && a.parent.IsCancelledScript()
	if state.Halt == nil && (state.Cancelled || hasFailedEarly) && cause == nil { // A script has finished its compensation.
		r.Outcome = task.OutcomeCancelled
	}
	if state.Halt == nil || r.Outcome == task.OutcomeCancelled || r.Outcome == task.OutcomeExpired {
		return
	}
	if state.Halt.Record(r); cause != nil && r.Awaits == "" {
		r.Outcome = outcomeOf(cause)
	}
}

// chargedBefore returns how many earlier attempts count against the task's retries. A durable function's retries count
// since its last progress.
func (a *attempt) chargedBefore(r *task.Attempt) int {
	if a.charged == 0 || journal.ResetsRetries(r.Awaits) || a.parent.JournalState().Progressed {
		return 0
	}
	return a.charged
}
