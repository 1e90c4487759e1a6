package master

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// A retryState holds what one term needs in order to count retries.
type retryState struct {
	finder lookup.Finder
	index  *lookup.Indexer
	ending chan struct{} // a lock that is held while a batch ends arrays
}

func newRetryState(s *coordinator.Session, term *coordinator.Term) *retryState {
	r := &retryState{index: lookup.NewIndexer(s, term), ending: make(chan struct{}, 1)}
	r.finder.AskMaster = func(context.Context, *coordinator.Session) lookup.Coverage { return r.index.Coverage() }
	return r
}

// indexSpecs passes the specs of new tasks, by name, to the retry index of the current term.
func (c *candidate) indexSpecs(specs map[string]coordinator.Got) {
	for name, got := range specs {
		if n, ok := task.ParseSeq(name); ok {
			c.reader.indexSpec(n, &got)
		}
	}
}

func (r reader) indexSpec(n task.Seq, spec *coordinator.Got) {
	if r.retries != nil && spec.Err == nil {
		r.retries.index.Observe(n, spec.Bytes)
	}
}

// executeInTurn is like [writer.execute], but serializes the batches that end arrays. If an array and
// its retry ended concurrently, each would leave the success hook to the other.
func (w writer) executeInTurn(ctx context.Context, moves []board.Move) ([]board.Outcome, error) {
	if slices.ContainsFunc(moves, func(m board.Move) bool { return m.Kind == board.EndArray }) {
		w.retries.ending <- struct{}{}
		defer func() { <-w.retries.ending }()
	}
	return w.execute(ctx, moves)
}

// arrayHookStatus returns the status that selects the hook of the array that m ends; see
// [retries.HookStatus]. Arrays that the moves in "ending" end count as finished.
func (w writer) arrayHookStatus(ctx context.Context, m board.Move, spec task.Spec, ending []board.Move) (task.Status, error) {
	link := retries.LinkOf(m.Unit.ID(), spec)
	// If a family cannot be read, only the run's own failure is certain.
	outcome := func(family lookup.Family, err error) (retries.Outcome, error) {
		if errors.Is(err, lookup.ErrNoTask) || errors.Is(err, lookup.ErrDamaged) {
			return retries.Outcome{}, nil
		}
		if err != nil {
			return retries.Outcome{}, unlessGone(err)
		}
		for i, run := range family {
			for _, e := range ending {
				if e.Kind == board.EndArray && e.Unit.ID() == run.ID {
					family[i].Status = e.Status
				}
			}
		}
		return family.Outcome(), nil
	}
	own, err := retries.Outcome{Status: m.Status}, error(nil)
	if !own.Succeeded() {
		own, err = outcome(w.retries.finder.Family(ctx, w.s, link.ID, lookup.Everything))
	}
	whole := own
	if err == nil && link.Partial && own.Succeeded() {
		whole, err = outcome(w.retries.finder.Whole(ctx, w.s, link))
	}
	return retries.HookStatus(m.Status, own, whole), err
}

// outcome reads the state of a dependency, counting its retries.
func (r reader) outcome(ctx context.Context, id task.ID) board.Answer {
	o, err := r.retries.finder.Outcome(ctx, r.s, id, lookup.Everything)
	switch {
	case errors.Is(err, lookup.ErrNoTask):
		return board.Answer{Deleted: true}
	case errors.Is(err, coordinator.ErrNoAuth), errors.Is(err, lookup.ErrDamaged): // only the task's own status is known
		if a := r.status(ctx, id); a.Ended || a.Err != nil {
			return a
		}
		return r.dependency(ctx, id)
	case err != nil:
		return board.Answer{Err: err}
	case o.Status == "":
		return board.Answer{Runs: []task.ID{o.Decider}}
	case o.Status.IsFailure():
		if isAllowed, err := r.allowsFailure(ctx, id); err != nil {
			return board.Answer{Err: err}
		} else if isAllowed {
			o.Status = task.StatusDone
		}
	}
	return board.Answer{Ended: true, Status: o.Status, Runs: o.Retries()}
}
