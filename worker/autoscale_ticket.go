package worker

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/ticket"
)

var errTicketRevoked = errors.New("the autoscaler has revoked this worker's ticket, because the worker started too late or was replaced")

func (c *Config) checkTicket() error {
	if t, ok := ticket.Parse(c.Ticket); c.Ticket != "" && (!ok || t.WorkerName() != c.Name) {
		return fmt.Errorf("worker: %.80q is not an autoscaler's ticket for the worker %s", c.Ticket, c.Name)
	}
	return nil
}

// createRegistration runs the operations that register the worker. If the worker has a ticket, the
// same transaction marks the ticket as used, and fails if the ticket is gone.
func (i *instance) createRegistration(ctx context.Context, ops ...coordinator.Op) ([]coordinator.OpResult, error) {
	t, hasTicket := ticket.Parse(i.w.cfg.Ticket)
	if hasTicket {
		ops = append(ops, coordinator.SetOp(t.Path(), []byte(i.name), coordinator.AnyVersion))
	}
	results, err := i.s.Multi(ctx, ops...)
	if failed, ok := errors.AsType[*coordinator.MultiError](err); ok && hasTicket && failed.Index == len(ops)-1 && errors.Is(err, coordinator.ErrNoNode) {
		err = errTicketRevoked
	}
	return results, err
}

// watchTicket drains the worker when its ticket is deleted. It returns when ctx is done, or
// immediately if the worker has no ticket.
func (i *instance) watchTicket(ctx context.Context) {
	if t, ok := ticket.Parse(i.w.cfg.Ticket); ok && i.s.AwaitGone(ctx, t.Path()) == nil {
		i.w.lifetime.startDrain("the autoscaler has released this worker")
	}
}
