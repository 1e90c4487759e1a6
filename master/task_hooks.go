package master

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskmetrics"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A hook is a follow-up task that is submitted when its task ends; see [task.Spec.Hook]. If the
// master ends a task, it submits the hook in the same transaction. Few tasks are ended by the
// master, so the scheduler does not track hooks. Instead, the writer reads the specs of those
// tasks.

const (
	hookReads   = 32 // concurrent reads
	maxHookSkip = 64 // maximum task numbers to skip before each hook
)

// A hooks value holds the hook tasks that must be created together with a batch of moves.
type hooks struct {
	data map[board.Unit][]byte
	skip int // task numbers to skip before each hook

	deliveries map[board.Unit]coordinator.Op // the operations that create webhook deliveries
}

// hooksOf reads the hooks of all tasks that the given moves will end. It retries until ctx is done
// or the session ends, because a hook cannot be created after its task has ended.
func (w writer) hooksOf(ctx context.Context, moves []board.Move) (*hooks, error) {
	if !slices.ContainsFunc(moves, func(m board.Move) bool { return hookStatus(&m) != "" }) {
		return &hooks{}, nil
	}
	data, ended := make([][]byte, len(moves)), make([]endedTask, len(moves))
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(hookReads)
	router := newHookRouter(reading, w.s)
	for i, m := range moves {
		status := hookStatus(&m)
		if status == "" {
			continue
		}
		g.Go(func() (err error) {
			var pause coordinator.Backoff
			for {
				data[i], err = w.readHook(reading, router, m, status, moves[:i+1], &ended[i])
				if !errors.Is(err, coordinator.ErrNoServer) && !errors.Is(err, coordinator.ErrTryLater) {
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
		if ended[i] != (endedTask{}) {
			w.ended[m.Unit] = ended[i]
		}
	}
	return h, err
}

// hookStatus returns the final status that a move writes, or "" if the move cannot trigger a hook.
func hookStatus(m *board.Move) task.Status {
	switch m.Kind {
	case board.Refuse:
		return task.StatusFailed
	case board.EndArray, board.EndManaged:
		return m.Status
	}
	return m.Kind.Ending()
}

// readHook returns the encoded hook to submit when move m ends its task with the given status. It
// returns nil if there is no such hook. The "ending" parameter holds the batch's moves up to m.
// If the task's spec is valid, readHook also describes the task in "ended".
func (w writer) readHook(
	ctx context.Context, router hookRouter, m board.Move, status task.Status, ending []board.Move, ended *endedTask,
) ([]byte, error) {
	id := m.Unit.ID()
	data, stat, err := w.s.Get(ctx, task.Path(id))
	if err != nil {
		return nil, unlessGone(err)
	}
	spec, err := task.ParseSpec(data)
	if err != nil {
		return nil, nil
	}
	*ended = endedTask{key: taskmetrics.KeyOf(&spec), isRequest: spec.Control != ""}
	if spec.OnSuccess == nil && spec.OnFailure == nil {
		return nil, nil
	}
	if m.Kind == board.EndArray {
		if status, err = w.arrayHookStatus(ctx, m, spec, ending); err != nil {
			return nil, err
		}
		if status == "" {
			return nil, nil
		}
		if status != m.Status {
			m.Status, m.Outcome = status, task.Outcome(status)
		}
	}
	spec = router.route(ctx, m, spec)
	if m.Record != nil {
		if reported, err := wasReported(ctx, w.s, id, *m.Record); reported || err != nil {
			return nil, err
		}
		return spec.Hook(id, status, m.Attempt, *m.Record), nil
	}
	if m.Outcome != "" || m.Kind == board.Refuse { // the last attempt has no znode yet, because this move creates it
		return spec.Hook(id, status, m.Attempt, task.Attempt{Outcome: m.Outcome}), nil
	}
	var t taskstore.Snapshot
	if stat.NumChildren > 0 {
		t, err = taskstore.Load(ctx, w.s, id, taskstore.Parts{Attempts: 1})
		if err != nil || t.Place != taskstore.Live {
			return nil, unlessGone(err)
		}
	}
	return spec.Hook(id, status, t.LastNumber, t.Last().Attempt), nil
}

// unlessGone returns nil if err means that the znode is missing or cannot be accessed. Otherwise it
// returns err.
func unlessGone(err error) error {
	if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, taskstore.ErrNoTask) || isDefinite(err) {
		return nil
	}
	return err
}

// ops returns the operations that create a task's hook, if it has one.
func (h *hooks) ops(u board.Unit) []coordinator.Op {
	data := h.data[u]
	if data == nil {
		return nil
	}
	return append(coordinator.PassNumbers(task.TasksPath, h.skip), coordinator.CreateOp(task.PathPrefix, data, coordinator.Sequential))
}

// refused handles ZooKeeper's rejection of a hook. If a manually created znode has taken the next
// task number, the next try skips some task numbers. For any other error, the hook is dropped.
func (h *hooks) refused(u board.Unit, err error, log zerolog.Logger) {
	if errors.Is(err, coordinator.ErrNodeExists) && h.skip < maxHookSkip {
		h.skip = max(1, 2*h.skip)
		return
	}
	log.Error().Str("task", string(u.ID())).Err(err).Msg("cannot create the hook; the task ends without it")
	delete(h.data, u)
}

// A hookRouter chooses the queue for the hooks of expired tasks. A task often expires because its
// queue is paused or has no workers, and its hook would then wait in the same queue indefinitely.
// One hookRouter serves one batch of moves. It is safe for concurrent use.
type hookRouter struct {
	s       *coordinator.Session
	workers func() []task.Registration // the workers that accept tasks; read on first use
}

func newHookRouter(ctx context.Context, s *coordinator.Session) hookRouter {
	return hookRouter{s, sync.OnceValue(func() (workers []task.Registration) {
		names, _, _ := s.Children(ctx, task.WorkersPath) // without workers, hooks keep their queue
		for _, got := range lookup.GetEach(ctx, s, names, task.WorkerPath) {
			if w := task.ParseRegistration(got.Bytes); got.Err == nil && !w.Draining {
				workers = append(workers, w)
			}
		}
		return workers
	})}
}

// route returns the spec of the task that move m ends, with the queue of its failure hook set to
// the default queue if only that queue can run the hook. A hook that names a queue is never moved.
func (r hookRouter) route(ctx context.Context, m board.Move, spec task.Spec) task.Spec {
	expired := m.Kind == board.EndExpired || m.Kind == board.EndArray && array.ParseCounts(m.Counts).Expired > 0
	expired = expired || m.Kind == board.EndManaged && m.Status == task.StatusExpired
	if !expired || spec.OnFailure == nil || spec.OnFailure.Queue != "" || spec.QueueName() == task.DefaultQueue {
		return spec
	}
	hook := *spec.OnFailure
	if hook.Queue = spec.Queue; r.canRun(ctx, hook) {
		return spec
	}
	if hook.Queue = task.DefaultQueue; r.canRun(ctx, hook) {
		spec.OnFailure = &hook
	}
	return spec
}

// canRun reports whether the hook's queue is open and has an eligible worker.
func (r hookRouter) canRun(ctx context.Context, hook task.Spec) bool {
	needs := placement.Requirements{
		Queue: hook.Queue, Owner: hook.Owner, Demand: hook.Demand(), Capabilities: hook.WithRequires().Requires, IsSealed: hook.Seal != "",
	}
	if !slices.ContainsFunc(r.workers(), func(w task.Registration) bool { return needs.MetBy(&w) }) {
		return false
	}
	settings, _, _ := r.s.Get(ctx, task.QueuePath(hook.Queue)) // most queues have no settings
	return !task.ParseQueue(settings).Paused
}
