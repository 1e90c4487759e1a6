package master

import (
	"context"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// finalStatus returns the status that a move writes for a task, or "" if the move ends no task.
func finalStatus(m *board.Move) task.Status {
	switch m.Kind {
	case board.Cancel, board.CancelLost, board.Replace:
		return task.StatusCancelled
	case board.Skip:
		return task.StatusSkipped
	}
	return hookStatus(m)
}

// webhookCandidates returns the tasks that the moves end and that may have a webhook.
func webhookCandidates(b *board.Board, moves []board.Move) (units map[board.Unit]bool) {
	for i := range moves {
		if m := &moves[i]; finalStatus(m) != "" && b.MayRequire(m.Unit, records.WebhookCapability) {
			if units == nil {
				units = make(map[board.Unit]bool)
			}
			units[m.Unit] = true
		}
	}
	return units
}

// deliveriesOf returns the operations that create the webhook deliveries of the tasks that the moves end.
// The reads retry temporary errors until ctx is done. A delivery cannot be created after its task has ended.
func (w writer) deliveriesOf(ctx context.Context, moves []board.Move) (map[board.Unit]coordinator.Op, error) {
	if len(w.webhooks) == 0 {
		return nil, nil
	}
	// In a cluster without webhooks, this check saves a large cancellation from reading every spec.
	if _, exists, err := w.s.Exists(ctx, records.DeliveryPending.Dir()); err != nil || !exists {
		return nil, unlessGone(err)
	}
	var ending []*board.Move
	var paths []string
	for i := range moves {
		if m := &moves[i]; w.webhooks[m.Unit] && finalStatus(m) != "" {
			ending, paths = append(ending, m), append(paths, task.Path(m.Unit.ID()))
		}
	}
	ops := make(map[board.Unit]coordinator.Op)
	for i, got := range w.s.GetEach(ctx, paths) {
		if err := unlessGone(got.Err); err != nil {
			return nil, err
		}
		m, last := ending[i], task.Attempt{}
		if m.Record != nil {
			last = *m.Record
		}
		spec, _ := task.ParseSpec(got.Bytes) // An invalid spec has no webhook.
		if prefix, data := spec.Delivery(m.Unit.ID(), finalStatus(m), last); data != nil {
			ops[m.Unit] = coordinator.CreateOp(prefix, data, coordinator.Sequential)
		}
	}
	return ops, nil
}
