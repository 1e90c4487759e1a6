package worker

import (
	"context"
	"os"

	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

// syncNode writes the worker's resources to its node record, unless the worker is temporary, and returns the record.
func (i *instance) syncNode(ctx context.Context, registration []byte) (inventory.Node, error) {
	cfg := &i.w.cfg
	if i.hasNodeRecord() {
		r := task.ParseRegistration(registration)
		err := inventory.UpdateNode(ctx, i.s, cfg.Name, func(n *inventory.Node) {
			n.Worker = &task.Registration{Host: r.Host, PID: r.PID, Slots: r.Slots, Queues: r.Queues, Labels: r.Labels, Offers: cfg.Offers}
		})
		if err != nil && (attempts.IsTemporary(err) || ctx.Err() != nil) {
			return inventory.Node{}, err
		} else if err != nil {
			i.log.Warn().Err(err).Msg("cannot write the node record; the worker will not be listed while it is down")
		}
	}
	return inventory.GetNode(ctx, i.s, cfg.Name)
}

// recordStop notes in the node record that the worker has shut down, so that the node is not reported as a failure.
func (i *instance) recordStop(ctx context.Context) {
	if !i.hasNodeRecord() {
		return
	}
	err := inventory.UpdateNode(ctx, i.s, i.w.cfg.Name, func(n *inventory.Node) {
		if n.Worker != nil && n.Worker.PID == os.Getpid() { // A successor may have started during the drain.
			n.Worker.Draining = true
		}
	})
	if err != nil && ctx.Err() == nil { // The caller reports an unreachable server.
		i.log.Warn().Err(err).Msg("cannot write the node record; the worker will be listed as down instead of stopped")
	}
}

func (i *instance) hasNodeRecord() bool {
	return i.w.cfg.Node && !i.w.cfg.isTemporary()
}
