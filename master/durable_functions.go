package master

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

const (
	journalSweepInterval = time.Minute
	journalSweepHaste    = 5 * time.Second // the interval while memory is scarce
)

// withWait returns the answer about a suspended task, with the events after which the task can continue.
func (r reader) withWait(ctx context.Context, id task.ID, awaits string, a board.Answer) board.Answer {
	if awaits == journal.NextRun.String() && r.term != nil {
		if err := durable.StartNextRun(ctx, r.s, r.term, journal.Of(id, &a.Spec)); err != nil {
			return board.Answer{Err: err}
		}
	}
	wait, err := durable.ReadWait(ctx, r.s, id, &a.Spec, awaits)
	switch {
	case err != nil:
		return board.Answer{Err: err}
	case wait.IsOver:
		a.NotBefore = time.Time{}
	case wait.IsDeclared && a.NotBefore.Before(wait.Until): // A concurrent step's backoff can end earlier.
	case !wait.Until.IsZero():
		a.NotBefore = wait.Until
	}
	if wait.IsDeclared || awaits == journal.NextRun.String() {
		requireCapability(&a.Spec, journal.DeclaredCapability)
	}
	a.JournalBytes, a.AwaitsMemory = wait.Bytes, awaits == journal.Pause.String()
	a.Suspended, a.Awaited, a.Compensates = true, wait.Tasks, a.Compensates || wait.IsDeclared
	return a
}

// compensationDeadline returns the time until which a cancelled function may compensate, and the zxid of its
// cancellation.
func (r reader) compensationDeadline(ctx context.Context, id task.ID, spec *task.Spec) (time.Time, int64, error) {
	stat, _, err := r.s.Exists(ctx, journal.CancellingPath(id))
	return stat.Ctime.Add(cmp.Or(time.Duration(spec.Grace), journal.DefaultGrace)), stat.Czxid, err
}

// requireCapability keeps a suspended or compensating task away from workers that cannot replay its journal.
func requireCapability(spec *task.Spec, capability string) {
	if !slices.Contains(spec.Requires, capability) {
		spec.Requires = append(slices.Clip(spec.Requires), capability)
	}
}

// followWakeups notifies the scheduler of new messages until the term ends. A wake-up can be deleted immediately,
// because the next master reads the mailbox of every suspended task.
func (l *leader) followWakeups() {
	ctx := l.term.Context()
	startSweeper := sync.OnceFunc(func() { l.wg.Go(l.sweepJournals) })
	for dir := range l.s.FollowChildren(ctx, journal.WakeupsPath) {
		if dir.Exists {
			startSweeper()
		}
		var pause coordinator.Backoff
		for len(dir.Names) > 0 && l.takeWakeups(ctx) != nil && pause.Wait(ctx) == nil {
		}
	}
}

// takeWakeups lists the wake-ups itself, because the watch's listing may be older than the last deletion.
func (l *leader) takeWakeups(ctx context.Context) error {
	names, _, err := l.s.Children(ctx, journal.WakeupsPath)
	if err != nil {
		return err
	}
	var units []board.Unit
	var recipients []task.ID
	paths := make([]string, len(names))
	for i, name := range names {
		id, _, _ := strings.Cut(name, "_")
		if u, ok := board.ParseUnit(id); ok {
			units, recipients = append(units, u), append(recipients, u.Task.TaskID())
		}
		paths[i] = journal.WakeupsPath + "/" + name
	}
	f := watcher{updates: l.updates}
	f.send(ctx, func(b *board.Board) { b.MessagesSent(units) })
	if err := durable.MarkRecipients(ctx, l.s, l.term, recipients); err != nil {
		return err
	}
	return durable.Delete(ctx, l.term, paths)
}

// sweepJournals deletes the journals of removed tasks until the term ends.
func (l *leader) sweepJournals() {
	defer l.m.counters.endedUnread.Store(0) // A later term must not report this term's tasks.
	sweeper := durable.Sweeper{Session: l.s, Term: l.term}
	for ctx := l.term.Context(); ctx.Err() == nil; _ = l.memory.pauseSweeps(ctx, l.memory.journals, journalSweepInterval, journalSweepHaste) {
		sweeper.MaxBytes = l.memory.usage().Share(l.m.cfg.HistoryBytes)
		n, err := sweeper.Sweep(ctx)
		if l.m.counters.journals.Store(int64(n)); err != nil && ctx.Err() == nil {
			l.m.counters.failedSweeps.Add(1)
			l.log.Warn().Err(err).Msg("cannot delete the journals of removed tasks; retrying in a minute")
		}
		if unread, err := durable.FindUnread(ctx, l.s, time.Now()); err == nil { // The next pass tries again.
			l.m.counters.endedUnread.Store(int64(len(unread)))
		}
	}
}

func (t *counters) writeJournals(p *metrics.Page) {
	p.Metric("mw_journals", metrics.Gauge, "Stored journals of durable functions, counted once a minute.")
	p.Value(float64(t.journals.Load()))
	p.Metric("mw_tasks_with_unread_messages", metrics.Gauge, "Tasks that have recently ended with unread messages, counted once a minute.")
	p.Value(float64(t.endedUnread.Load()))
	p.Metric("mw_journal_sweeps_failed_total", metrics.Counter, "Failed attempts to delete the journals of removed tasks.")
	p.Value(float64(t.failedSweeps.Load()))
}
