package enroll

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// A temporary host departs when it shuts down, or when it has been gone for a while. Unlike a removal, a departure
// keeps the host's secret valid: its next renewal lists it again. It needs no join token for that, because the token
// may have expired. The secret ends with a removal of the host's name, or with the start of a rotation, so
// that no copy of a departed host's disk outlasts a rotation.

// departuresPath is the parent of the last records of departed hosts, which are named by the hash of the host's secret.
const departuresPath = clusterPath + "/departed"

const (
	// vanishedAfter is the silence after which a temporary host without a worker and without tasks departs.
	vanishedAfter = 2 * time.Minute

	// expiryInterval is the time between two searches for vanished hosts.
	expiryInterval = 10 * time.Second
)

// recordDeparture returns the writes that let a temporary host return.
func (v snapshot) recordDeparture(ctx context.Context, h hostRecord) ([]coordinator.Op, error) {
	return v.recordFormerHost(ctx, departuresPath, h, encode(h))
}

// depart takes a temporary host off the list, unless its record has changed since the given version.
func (v edit) depart(ctx context.Context, h hostRecord, version int32, reason string) error {
	ops, err := v.recordDeparture(ctx, h)
	if err != nil {
		return err
	}
	node, err := inventory.GetNode(ctx, v.s, h.Name)
	if err != nil {
		return err
	}
	if node.Reason == "" { // A drain with a reason outlasts a reboot.
		ops = append(ops, node.Deletion()...)
	}
	ops = append(ops, coordinator.DeleteOp(hostPath(h.Name), version))
	err = v.commit(ctx, audit.Entry{Action: audit.TemporaryLeave, Target: h.Name, Detail: reason}, ops...)
	if errors.Is(err, coordinator.ErrNoNode) {
		return coordinator.ErrBadVersion // Another server was faster, so the update starts over.
	}
	return err
}

// leave answers a host whose agent is stopping. The host stays while its worker runs, because only the agent restarts.
func (r *Registry) leave(ctx context.Context, q Renewal) (Grant, error) {
	if isInvalidName(q.Name) {
		return Grant{}, refusef("the request has an invalid name")
	}
	return Grant{}, r.update(ctx, func(v edit) error {
		h, version, err := read[hostRecord](ctx, v.s, hostPath(q.Name))
		if errors.Is(err, coordinator.ErrNoNode) {
			return nil
		}
		if err != nil || !h.Temporary || !matches(q.Secret, h.SHA256) {
			return err
		}
		workers, _, err := v.s.Children(ctx, task.WorkersPath)
		if err != nil || hasInstance(workers, h.Name) {
			return err
		}
		return v.depart(ctx, h, version, "shut down")
	})
}

// readmit lists a departed host again. For any other secret, it returns [ErrRemoved] or [ErrUnknown].
func (r *Registry) readmit(ctx context.Context, q Renewal) error {
	return r.update(ctx, func(v edit) error {
		listed, _, err := read[hostRecord](ctx, v.s, hostPath(q.Name))
		isNameTaken := err == nil
		if !isNameTaken && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		if matches(q.Secret, listed.SHA256) { // An earlier try has succeeded.
			return nil
		}
		if err := v.whyRejected(ctx, q.Secret); !errors.Is(err, ErrUnknown) {
			return err
		}
		path := departuresPath + "/" + hashOf(q.Secret)
		h, _, err := read[hostRecord](ctx, v.s, path)
		if errors.Is(err, coordinator.ErrNoNode) || err == nil && h.Name != q.Name {
			return ErrUnknown
		}
		if err != nil {
			return err
		}
		switch current, err := v.CAHash(); {
		case err != nil:
			return err
		case isNameTaken:
			return ErrRemoved
		case h.CAHash != current:
			return ErrRevoked
		}
		h.Joined = time.Now().UTC()
		return v.commit(ctx, audit.Entry{Action: audit.TemporaryJoin, Target: h.Name, Detail: "returned"},
			coordinator.CreateOp(hostPath(h.Name), encode(h), coordinator.Persistent), coordinator.DeleteOp(path, coordinator.AnyVersion))
	})
}

// requireNoneReturned fails if the worker of a departed host is registered with the old authority. A worker that was
// only suspended or disconnected registers again even if its host cannot return.
func (v snapshot) requireNoneReturned(ctx context.Context, current string, workers []string, listed []hostRecord) error {
	isUnlisted := make(map[string]bool)
	for _, instance := range workers {
		isUnlisted[task.InstanceName(instance)] = true
	}
	for _, h := range listed {
		delete(isUnlisted, h.Name)
	}
	departed, err := readAll[hostRecord](ctx, v.s, departuresPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	var names []string
	for _, h := range departed {
		if isUnlisted[h.Name] && h.CAHash != current && !v.hasRevoked(h.CAHash) {
			names = append(names, h.Name)
		}
	}
	if len(names) == 0 {
		return err
	}
	slices.Sort(names)
	const format = `these temporary hosts have returned with the old authority: %s; ` +
		`repeat their "mw cluster join" with a new token, or remove them`
	return fmt.Errorf(format, strings.Join(slices.Compact(names), ", "))
}

// removeDeparted records the removal of the departed hosts with the given name, and reports whether there were any.
func (r *Registry) removeDeparted(ctx context.Context, name string) (found bool, err error) {
	err = r.update(ctx, func(v edit) error {
		hosts, err := readAll[hostRecord](ctx, v.s, departuresPath)
		if errors.Is(err, coordinator.ErrNoNode) {
			return nil
		}
		for _, h := range hosts {
			if h.Name != name {
				continue
			}
			found = true
			ops, err := v.recordRemoval(ctx, h)
			if err != nil {
				return err
			}
			ops = append(ops, coordinator.DeleteOp(departuresPath+"/"+h.SHA256, coordinator.AnyVersion))
			if err := v.commit(ctx, audit.Entry{Action: "cluster remove", Target: name, Detail: "departed"}, ops...); err != nil {
				return zkretry.Unfinished(err)
			}
		}
		return err
	})
	return found, err
}

// ExpireHosts takes vanished temporary hosts off the list, until ctx is done.
func (r *Registry) ExpireHosts(ctx context.Context) error {
	for async.Sleep(ctx, expiryInterval) == nil {
		if err := r.expireHosts(ctx); err != nil {
			r.log.Debug().Err(err).Msg("cannot remove the vanished hosts")
		}
	}
	return nil
}

func (r *Registry) expireHosts(ctx context.Context) error {
	s, err := r.sessions.Session(ctx)
	if err != nil {
		return err
	}
	hosts, err := inventory.ReadHosts(ctx, s, time.Now())
	for _, h := range hosts {
		if h.Temporary && h.WorkerDown && time.Since(h.Seen) > vanishedAfter {
			err = errors.Join(err, r.expire(ctx, h.Name))
		}
	}
	return err
}

// expire takes a silent temporary host off the list, once its tasks have been reassigned.
func (r *Registry) expire(ctx context.Context, name string) error {
	return r.update(ctx, func(v edit) error {
		h, version, err := read[hostRecord](ctx, v.s, hostPath(name))
		if errors.Is(err, coordinator.ErrNoNode) {
			return nil
		}
		if err != nil || !h.Temporary || time.Since(h.Joined) <= vanishedAfter { // The silent host may be an earlier one.
			return err
		}
		tasks, err := r.Assigned(ctx, name)
		if err != nil || tasks > 0 {
			return err
		}
		return v.depart(ctx, h, version, "vanished")
	})
}
