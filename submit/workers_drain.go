package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// ErrNoWorker reports that no registered worker has the given name.
var ErrNoWorker = errors.New("submit: no such worker")

// Drain stops or resumes new assignments to a worker, and returns the affected workers. The name is
// either an instance name, or a worker name that selects all instances of that worker. Running
// tasks continue, at most until d.HandBack has elapsed. The master applies the change within
// moments. The error wraps [ErrNoWorker] if no worker matches. A drain with a reason also
// applies to later instances with the same name.
func (c *Client) Drain(ctx context.Context, name string, d task.Drain) ([]Worker, error) {
	verb := "drain"
	if !d.Draining {
		verb = "undrain"
	}
	var drained []Worker
	isRecorded := false // stays true if an earlier try has deleted the record
	err := c.Update(ctx, nil, func(s *coordinator.Session) error {
		// The record is written first, so that an instance that registers concurrently either reads it or is listed.
		hasRecord, err := drainNode(ctx, s, name, &d)
		if isRecorded = isRecorded || hasRecord; err != nil {
			return err
		}
		drained, err = drainInstances(ctx, s, name, d, isRecorded)
		return zkretry.Unfinished(err)
	})
	if err == nil && len(drained) == 0 && !isRecorded {
		err = ErrNoWorker
	}
	if err != nil {
		return nil, fmt.Errorf("submit: %s %.100q: %w", verb, name, err)
	}
	return drained, nil
}

// drainInstances stores a drain request for the instances that match a name. It includes dead instances if the node's
// record has the request.
func drainInstances(ctx context.Context, s *coordinator.Session, name string, d task.Drain, isRecorded bool) (drained []Worker, _ error) {
	workers, err := readWorkers(ctx, s)
	if err != nil {
		return nil, err
	}
	for _, w := range workers {
		if !w.Alive && !isRecorded || w.Instance != name && w.Name != name && task.InstanceName(w.Instance) != name {
			continue
		}
		update := func(old []byte) []byte {
			if !w.Alive && inventory.IsDeclaredDead(w.Instance, old) { // An undrain must not withdraw the declaration.
				return old
			}
			return d.Update(old)
		}
		if err := updateWorkerRecord(ctx, s, w.Instance, update); errors.Is(err, coordinator.ErrNoNode) {
			continue // the worker left after it was listed
		} else if err != nil {
			return nil, err
		}
		w.Drained = d.Draining
		drained = append(drained, w)
	}
	return drained, nil
}

// updateWorkerRecord rewrites the record that holds a worker's drain setting and signal requests. It retries
// after a version conflict or a lost reply.
func updateWorkerRecord(ctx context.Context, s *coordinator.Session, instance string, update func([]byte) []byte) error {
	path := task.AssignmentsPath(instance)
	return zkretry.InSession(s, coordinator.ErrBadVersion).Do(ctx, func(s *coordinator.Session) error {
		old, stat, err := s.Get(ctx, path)
		if err == nil {
			_, err = s.Set(ctx, path, update(old), stat.Version)
		}
		return err
	})
}

// drainNode stores a drain that has a reason in the node record of a worker or instance, or removes the stored drain.
// It reports whether the request applies to a record. A drain without a reason gets the stored reason, if any.
func drainNode(ctx context.Context, s *coordinator.Session, name string, d *task.Drain) (isRecorded bool, err error) {
	instances, err := listChildren(ctx, s, task.AssignPath)
	if err != nil {
		return false, err
	}
	if slices.Contains(instances, name) {
		name = task.InstanceName(name)
	}
	hasInstance := slices.ContainsFunc(instances, func(instance string) bool { return task.InstanceName(instance) == name })
	reason, now := d.Reason, time.Now().UTC()
	isDown := false
	err = inventory.UpdateNode(ctx, s, name, func(r *inventory.Node) {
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
