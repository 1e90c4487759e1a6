package master

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/sys/ctxtime"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/metrics"
	"github.com/mwqueue/mw/task"
)

const journalSweepInterval = time.Minute

// withWait returns the answer about a suspended task, with the time at which the task can continue.
func (r reader) withWait(ctx context.Context, id task.ID, awaits string, a board.Answer) board.Answer {
	switch wait, err := durable.ReadWait(ctx, r.s, journal.Of(id, &a.Spec), awaits); {
	case err != nil:
		return board.Answer{Err: err}
	case wait.IsOver:
		a.NotBefore = time.Time{}
	case !wait.Until.IsZero():
		a.NotBefore = wait.Until
	}
	a.Suspended = true
	return a
}

// requireJournal keeps a task that has been suspended away from workers that cannot replay its steps.
func requireJournal(spec *task.Spec) {
	if !slices.Contains(spec.Requires, journal.Capability) {
		spec.Requires = append(slices.Clip(spec.Requires), journal.Capability)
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
	paths := make([]string, len(names))
	for i, name := range names {
		id, _, _ := strings.Cut(name, "_")
		if u, ok := board.ParseUnit(id); ok {
			units = append(units, u)
		}
		paths[i] = journal.WakeupsPath + "/" + name
	}
	f := watcher{updates: l.updates}
	f.send(ctx, func(b *board.Board) { b.MessagesSent(units) })
	return durable.Delete(ctx, l.term, paths)
}

// sweepJournals deletes the journals of removed tasks until the term ends.
func (l *leader) sweepJournals() {
	sweeper := durable.Sweeper{Session: l.s, Term: l.term, MaxBytes: l.m.cfg.HistoryBytes}
	for ctx := l.term.Context(); ctx.Err() == nil; _ = ctxtime.Sleep(ctx, journalSweepInterval) {
		n, err := sweeper.Sweep(ctx)
		if l.m.counters.journals.Store(int64(n)); err != nil && ctx.Err() == nil {
			l.m.counters.failedSweeps.Add(1)
			l.log.Warn().Err(err).Msg("cannot delete the journals of removed tasks; retrying in a minute")
		}
	}
}

func (t *counters) writeJournals(p *metrics.Page) {
	p.Metric("mw_journals", metrics.Gauge, "Stored journals of durable functions, counted once a minute.")
	p.Value(float64(t.journals.Load()))
	p.Metric("mw_journal_sweeps_failed_total", metrics.Counter, "Failed attempts to delete the journals of removed tasks.")
	p.Value(float64(t.failedSweeps.Load()))
}
