package master

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"
)

// Where a master ends a task, it submits the task's hook in the same transaction; see
// [task.Spec.Hook]. The board knows nothing of hooks, as few tasks end in this way: so the specs
// are read here.

const (
	hookReads = 32 // tasks read at a time
	maxPass   = 64 // numbers that are passed over before each hook
)

// hooks is what is created with the moves of a multi.
type hooks struct {
	data map[board.Unit][]byte
	pass int // numbers to pass over before each
}

// hooksOf reads the hooks of the tasks that the moves end. It insists until ctx or the session
// ends, because a task that has ended gets none.
func (w writer) hooksOf(ctx context.Context, moves []board.Move) (*hooks, error) {
	if !slices.ContainsFunc(moves, func(m board.Move) bool { return hookedEnding(&m) != "" }) {
		return &hooks{}, nil
	}
	data := make([][]byte, len(moves))
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(hookReads)
	for i, m := range moves {
		status := hookedEnding(&m)
		if status == "" {
			continue
		}
		g.Go(func() (err error) {
			var pause coordinator.Backoff
			for {
				if data[i], err = w.readHook(reading, m, status); !errors.Is(err, coordinator.ErrNoServer) && !errors.Is(err, coordinator.ErrTryLater) {
					return err
				}
				if err := pause.Wait(reading); err != nil {
					return err
				}
			}
		})
	}
	h := &hooks{data: make(map[board.Unit][]byte)}
	err := g.Wait()
	for i, m := range moves {
		if data[i] != nil {
			h.data[m.Unit] = data[i]
		}
	}
	return h, err
}

// hookedEnding returns the final state that a move gives its task, if a hook may follow it.
func hookedEnding(m *board.Move) task.Status {
	switch m.Kind {
	case board.Refuse:
		return task.StatusFailed
	case board.EndArray:
		return m.Status
	}
	return m.Kind.Ending()
}

// readHook returns the data of the hook of a task that a move ends with that status.
func (w writer) readHook(ctx context.Context, m board.Move, status task.Status) ([]byte, error) {
	id := m.Unit.ID()
	data, stat, err := w.s.Get(ctx, task.Path(id))
	if err != nil {
		return nil, unlessGone(err)
	}
	spec, err := task.ParseSpec(data)
	if err != nil || spec.OnSuccess == nil && spec.OnFailure == nil {
		return nil, nil
	}
	if m.Outcome != "" || m.Kind == board.Refuse { // an attempt is recorded with the end
		return spec.Hook(id, status, m.Attempt, task.Attempt{Outcome: m.Outcome}), nil
	}
	var last task.Attempt
	n := 0
	if stat.NumChildren > 0 {
		names, _, err := w.s.Children(ctx, task.Path(id))
		if err != nil {
			return nil, unlessGone(err)
		}
		if n = task.LastAttempt(names); n > 0 {
			data, _, err := w.s.Get(ctx, task.AttemptPath(id, n))
			if err != nil {
				return nil, unlessGone(err)
			}
			last = task.ParseAttempt(data)
		}
	}
	return spec.Hook(id, status, n, last), nil
}

// unlessGone returns err unless it says that what was to be read is not there, or is refused.
func unlessGone(err error) error {
	if errors.Is(err, coordinator.ErrNoNode) || isDefinite(err) {
		return nil
	}
	return err
}

// ops returns the operations that create the hook of a task, none if it has none.
func (h *hooks) ops(u board.Unit) []coordinator.Op {
	data := h.data[u]
	if data == nil {
		return nil
	}
	return append(coordinator.PassNumbers(task.TasksPath, h.pass), coordinator.CreateOp(task.PathPrefix, data, coordinator.Sequential))
}

// refused takes in that the service has refused to create the hook of a task: a znode made by
// hand has its number, or we may not create tasks.
func (h *hooks) refused(u board.Unit, err error, log zerolog.Logger) {
	if errors.Is(err, coordinator.ErrNodeExists) && h.pass < maxPass {
		h.pass = max(1, 2*h.pass)
		return
	}
	log.Error().Str("task", string(u.ID())).Err(err).Msg("hook refused, the task ends without it")
	delete(h.data, u)
}
