package master

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

func orderReleasedPath(id task.ID) string { return task.Path(id) + "/" + records.OrderReleasedName }

// orderBlock answers a [board.OrderBlock] question, given the read of the task's spec.
func (r reader) orderBlock(ctx context.Context, id task.ID, spec coordinator.Got) (a board.Answer) {
	if parseTask(&spec, &a); a.Spec.OrderKey == "" {
		return a
	}
	if released, err := lookup.Exists(ctx, r.s, orderReleasedPath(id)); err != nil || released {
		return board.Answer{Err: err}
	}
	return a
}

const (
	deadlockInterval = 10 * time.Second

	// maxWaitGraph limits the tasks that one search reads, besides those in [board.OrderWaits].
	maxWaitGraph = 10_000
)

// reportDeadlocks searches for deadlocks on order keys until the term ends. A search is not atomic, so it reports only
// the cycles that the previous search has found too.
func (l *leader) reportDeadlocks() {
	ctx, loop := l.term.Context(), watcher{updates: l.updates}
	var previous []records.Deadlock
	for async.Sleep(ctx, deadlockInterval) == nil {
		snapshot := make(chan board.OrderWaits, 1)
		loop.send(ctx, func(b *board.Board) { snapshot <- b.OrderWaits() })
		var waits board.OrderWaits
		select {
		case waits = <-snapshot:
		case <-ctx.Done():
			return
		}
		edges, err := readWaitGraph(ctx, l.s, waits)
		if err != nil {
			l.log.Debug().Err(err).Msg("cannot search for deadlocks; retrying")
			continue
		}
		current := records.FindDeadlocks(edges)
		if len(previous) > 0 {
			lasting := commonDeadlocks(previous, current)
			loop.send(ctx, func(b *board.Board) { b.DeadlocksFound(lasting) })
		}
		previous = current
	}
}

func commonDeadlocks(previous, current []records.Deadlock) []records.Deadlock {
	byVictim := make(map[string]records.Deadlock)
	for _, d := range previous {
		byVictim[d.Victim()] = d
	}
	return slices.DeleteFunc(slices.Clone(current), func(d records.Deadlock) bool { return !slices.Equal(d, byVictim[d.Victim()]) })
}

// readWaitGraph returns the waits among the tasks that wait for order keys, their ancestors, and the tasks that any of
// these wait for.
func readWaitGraph(ctx context.Context, s *coordinator.Session, waits board.OrderWaits) ([]records.WaitEdge, error) {
	g := waitGraph{OrderWaits: waits, tasks: make(map[task.ID]*taskstore.Snapshot), awaited: make(map[task.ID]awaited)}
	for id, holder := range waits.Holders {
		g.want(id)
		g.want(holder)
	}
	for limit := len(g.tasks) + maxWaitGraph; len(g.unread) > 0 && len(g.tasks) <= limit; {
		loaded, err := taskstore.LoadEach(ctx, s, g.unread, taskstore.Parts{Attempts: 1})
		if err != nil {
			return nil, err
		}
		g.unread = nil
		for i := range loaded {
			if err := g.add(ctx, s, &loaded[i]); err != nil {
				return nil, err
			}
		}
	}
	return g.edges(), nil
}

// A waitGraph collects unfinished tasks and their relations.
type waitGraph struct {
	board.OrderWaits
	tasks   map[task.ID]*taskstore.Snapshot // nil for a task that is unread or finished
	awaited map[task.ID]awaited
	unread  []task.ID
}

// awaited lists the tasks that one task is recorded to wait for.
type awaited struct {
	tasks []task.ID
	cause records.WaitCause
}

func (g *waitGraph) want(id task.ID) {
	_, isKnown := g.tasks[id]
	if _, isTask := id.Seq(); isTask && !isKnown {
		g.tasks[id], g.unread = nil, append(g.unread, id)
	}
}

func (g *waitGraph) add(ctx context.Context, s *coordinator.Session, t *taskstore.Snapshot) error {
	if t.Place != taskstore.Live || t.Denied != nil || t.IsFinished() {
		return nil
	}
	a, err := awaitedBy(ctx, s, t)
	g.tasks[t.ID], g.awaited[t.ID] = t, a
	g.want(t.Above())
	for _, id := range a.tasks {
		g.want(id)
	}
	return err
}

func (g *waitGraph) edges() (edges []records.WaitEdge) {
	link := func(from, to task.ID, cause records.WaitCause) {
		if g.tasks[from] != nil && g.tasks[to] != nil {
			edges = append(edges, records.WaitEdge{From: from.Short(), To: to.Short(), Cause: cause})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(g.tasks)) {
		t := g.tasks[id]
		if t == nil {
			continue
		}
		link(id, g.Holders[id], records.WaitsForKey)
		for _, other := range g.awaited[id].tasks {
			link(id, other, g.awaited[id].cause)
		}
		switch parent := t.Above(); {
		case parent == t.Spec.StepOf:
			link(parent, id, records.WaitsForTask)
		case g.Lending[parent]:
			link(parent, id, records.WaitsForChild)
		}
	}
	return edges
}

// awaitedBy returns the dependencies of a task that has not started, or the tasks for which it has suspended itself. It
// returns nothing for a wait that a timer or a message can end.
func awaitedBy(ctx context.Context, s *coordinator.Session, t *taskstore.Snapshot) (a awaited, _ error) {
	if awaits := t.Last().Awaits; awaits != "" {
		wait, err := durable.ReadWait(ctx, s, t.ID, &t.Spec, awaits)
		if err != nil || wait.IsOver || wait.HasTopic || !wait.Until.IsZero() {
			return a, err
		}
		for _, n := range wait.Tasks {
			a.tasks = append(a.tasks, n.TaskID())
		}
		if len(a.tasks) > 1 { // The wait ends with the first of the tasks, which may be outside the cycle.
			return awaited{a.tasks, records.WaitsForChild}, nil
		}
	}
	if t.LastNumber == 0 && t.Spec.Array == nil {
		for _, dependency := range t.Spec.Before() {
			a.tasks = append(a.tasks, dependency.Task)
		}
	}
	return awaited{a.tasks, records.WaitsForTask}, nil
}
