package submit

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/nodes"
	"github.com/mwqueue/mw/task"
)

// drainNode stores a drain that has a reason in the node record of a worker or instance, or removes the stored drain.
// It reports whether the request applies to a record. A drain without a reason gets the stored reason, if any.
func drainNode(ctx context.Context, s *coordinator.Session, name string, d *task.Drain) (isRecorded bool, err error) {
	instances, err := children(ctx, s, task.AssignPath)
	if err != nil {
		return false, err
	}
	if slices.Contains(instances, name) {
		name = task.InstanceName(name)
	}
	hasInstance := slices.ContainsFunc(instances, func(instance string) bool { return task.InstanceName(instance) == name })
	reason, now := d.Reason, time.Now().UTC()
	isDown := false
	err = nodes.Update(ctx, s, name, func(r *nodes.Record) {
		isDown = !hasInstance && r.Exists()
		switch {
		case !d.Draining:
			r.Reason, r.DrainedBy, r.DrainedAt = "", "", time.Time{}
			isRecorded = isRecorded || r.Exists()
		case reason != "" && (hasInstance || r.Exists()):
			r.Reason, r.DrainedBy, r.DrainedAt = reason, caller.From(ctx).Name, now
			isRecorded = true
		}
		d.Reason = r.Reason
	})
	if err == nil && isDown && !isRecorded {
		err = nodeDownError{}
	}
	return isRecorded, err
}

// A nodeDownError reports a drain without a reason, which needs a running worker.
type nodeDownError struct{}

func (nodeDownError) Error() string {
	return "the node is down; give a reason (--reason) to keep it drained when its worker starts"
}

func (nodeDownError) Unwrap() error { return ErrNoWorker }
