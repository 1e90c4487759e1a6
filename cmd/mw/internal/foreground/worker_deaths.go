package foreground

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

const (
	// The polls for losses back off to maxLossInterval, or to HintDelay on a terminal. Each awaited task adds
	// lossIntervalPerTask. These values bound the load that waiting commands put on the cluster.
	maxLossInterval     = time.Minute
	lossIntervalPerTask = 10 * time.Millisecond

	// recoveryTime is how long a notice waits for the master to record the other losses of the same death.
	recoveryTime = 500 * time.Millisecond

	lossReadTimeout = 5 * time.Second
)

// A lossReporter prints one notice for each worker that dies while it runs awaited tasks. It reads only the attempts of
// those tasks. A failed read only delays or omits a notice. Its methods are safe for concurrent use.
type lossReporter struct {
	client    ops.Queue
	notef     func(format string, args ...any)
	reporting chan struct{} // a semaphore that is held while a notice is pending

	mu      sync.Mutex      // protects the fields below
	open    map[task.ID]int // the unfinished tasks, with the number of attempts that have been read
	seen    map[ops.Loss]bool
	pending []ops.Loss // the losses that have not been printed
}

func newLossReporter(client ops.Queue) *lossReporter {
	return &lossReporter{
		client: client, notef: console.Notef, reporting: make(chan struct{}, 1),
		open: make(map[task.ID]int), seen: make(map[ops.Loss]bool),
	}
}

// add starts to follow a task. If the task existed before this command, its earlier losses are not reported.
func (l *lossReporter) add(ctx context.Context, id task.ID, existed bool) {
	var earlier ops.Details
	if existed {
		earlier = l.describe(ctx, id)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[id] = earlier.Attempts
	l.unseenLocked(earlier)
}

// run polls the unfinished tasks until ctx is cancelled.
func (l *lossReporter) run(ctx context.Context) {
	longest := maxLossInterval
	if term.IsTerminal(int(os.Stderr.Fd())) {
		longest = HintDelay
	}
	for pause, tasks := HintDelay, 0; interrupt.Sleep(ctx, pause+time.Duration(tasks)*lossIntervalPerTask); pause = min(pause*5/4, longest) {
		tasks = l.poll(ctx)
		l.report(ctx)
	}
}

// check immediately reports the new losses of one task.
func (l *lossReporter) check(ctx context.Context, id task.ID) {
	l.read(ctx, id)
	l.report(ctx)
}

// end reports the remaining losses of a finished task. It reads nothing for a task that had only one attempt.
func (l *lossReporter) end(ctx context.Context, r submit.Result) {
	l.mu.Lock()
	_, isOpen := l.open[r.ID]
	l.mu.Unlock()
	if isOpen && (r.Attempts > 1 || len(r.Last.Elements) > 0) {
		l.read(ctx, r.ID) // The task stays open meanwhile, so that a concurrent notice includes it.
		defer l.report(ctx)
	}
	l.mu.Lock()
	delete(l.open, r.ID)
	l.mu.Unlock()
}

// poll reads the unfinished tasks that may have new losses, and returns the number of unfinished tasks.
func (l *lossReporter) poll(ctx context.Context) int {
	l.mu.Lock()
	open := maps.Clone(l.open)
	l.mu.Unlock()
	lookup, cancel := context.WithTimeout(ctx, lossReadTimeout)
	defer cancel()
	tasks, _ := l.client.Lookup(lookup, slices.SortedFunc(maps.Keys(open), task.CompareIDs))
	for _, t := range tasks {
		mayHaveRun := t.DisplayState != ops.StateBlocked || t.Elements != nil
		if t.Attempts > open[t.ID] || t.Spec.Array != nil && mayHaveRun {
			l.read(ctx, t.ID)
		}
	}
	return len(open)
}

// read adds a task's new losses to the pending losses.
func (l *lossReporter) read(ctx context.Context, id task.ID) {
	d := l.describe(ctx, id)
	l.mu.Lock()
	defer l.mu.Unlock()
	if attempts, isOpen := l.open[id]; isOpen {
		l.open[id] = max(attempts, d.Attempts)
	}
	l.pending = append(l.pending, l.unseenLocked(d)...)
}

// describe returns zero details after an error.
func (l *lossReporter) describe(ctx context.Context, id task.ID) ops.Details {
	ctx, cancel := context.WithTimeout(ctx, lossReadTimeout)
	defer cancel()
	d, _ := l.client.Describe(ctx, id, ops.Lookups{})
	return d
}

// unseenLocked returns the losses that no earlier call has returned.
func (l *lossReporter) unseenLocked(d ops.Details) (unseen []ops.Loss) {
	for _, loss := range d.Losses() {
		key := loss
		key.IsFinal = false // It can change when the array ends.
		if !l.seen[key] {
			l.seen[key], unseen = true, append(unseen, loss)
		}
	}
	return unseen
}

// report prints the pending losses. If another goroutine is about to print them, report waits for that goroutine.
func (l *lossReporter) report(ctx context.Context) {
	select {
	case l.reporting <- struct{}{}:
		defer func() { <-l.reporting }()
	case <-ctx.Done():
		return
	}
	l.mu.Lock()
	mayGrow := len(l.pending) > 0 && len(l.open) > 0
	l.mu.Unlock()
	if mayGrow && interrupt.Sleep(ctx, recoveryTime) {
		l.poll(ctx)
	}
	l.mu.Lock()
	losses := l.pending
	l.pending = nil
	l.mu.Unlock()
	for len(losses) > 0 {
		cause := losses[0].Cause
		l.notef("%s; %s", console.Abbreviate(cause, 200), lossText(cause, losses))
		losses = slices.DeleteFunc(losses, func(loss ops.Loss) bool { return loss.Cause == cause })
	}
}

// lossText summarizes the losses with the given cause.
func lossText(cause string, losses []ops.Loss) string {
	var tasks, elements, final int
	for _, loss := range losses {
		switch {
		case loss.Cause != cause:
		case loss.Elements == "":
			tasks++
		case loss.IsFinal:
			final += loss.Count
		default:
			elements += loss.Count
		}
	}
	var subjects, clauses []string
	if tasks > 0 {
		subjects = append(subjects, countText(tasks, "task"))
	}
	if elements > 0 {
		subjects = append(subjects, countText(elements, "element"))
	}
	switch {
	case tasks+elements == 1:
		clauses = append(clauses, subjects[0]+" runs again")
	case tasks+elements > 1:
		clauses = append(clauses, strings.Join(subjects, " and ")+" run again")
	}
	if final > 0 {
		clauses = append(clauses, countText(final, "element")+" will not run again")
	}
	return strings.Join(clauses, ", and ")
}

func countText(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
