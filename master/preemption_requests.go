package master

import (
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// preempt asks the workers to stop the given units, in the background. The scheduler repeats a request that
// has no effect.
func (l *leader) preempt(ctx context.Context, victims []board.Owing) {
	if len(victims) == 0 {
		return
	}
	byWorker := make(map[string][]records.SignalRequest)
	for _, v := range victims {
		r := l.b.PreemptionRequest(v.Unit)
		r.ID = records.PreemptionPrefix + uuid.NewString()
		byWorker[v.Worker] = append(byWorker[v.Worker], r)
		l.log.Info().Str("task", string(l.b.DisplayID(v.Unit))).Str("worker", truncate(v.Worker)).Msg("preemption requested")
	}
	for worker, requests := range byWorker {
		l.start(func() {
			err := l.addRequests(ctx, worker, requests)
			for errors.Is(err, coordinator.ErrBadVersion) {
				err = l.addRequests(ctx, worker, requests)
			}
			if isDefinite(err) {
				l.log.Warn().Str("worker", truncate(worker)).Err(err).Msg("cannot request a preemption; retrying later")
			}
		})
	}
}

// addRequests adds preemption requests to a worker's record, and removes those that the worker has answered.
func (l *leader) addRequests(ctx context.Context, worker string, requests []records.SignalRequest) error {
	path := task.AssignmentsPath(worker)
	old, stat, err := l.s.Get(ctx, path)
	if err != nil {
		return err
	}
	all := slices.DeleteFunc(records.SignalRequests(old), func(r records.SignalRequest) bool { return r.Answer != nil && r.IsPreemption() })
	all = append(all, requests...)
	data := records.WithSignalRequests(old, all[:min(len(all), records.MaxSignalRequests)])
	return l.term.Write(ctx, coordinator.SetOp(path, data, stat.Version))
}
