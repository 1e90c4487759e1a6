package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// Queues returns the default queue and every queue that has settings, tasks or workers, sorted by
// name. The task counts come from the master. If the master does not respond within a second, the
// "counted" result is false, and queues without settings may be missing.
func (c *Client) Queues(ctx context.Context) (queues []task.QueueState, counted bool, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		settings, err := readQueues(ctx, s)
		if err != nil {
			return err
		}
		states := c.master.countQueues(ctx, s)
		queues, counted = mergeQueues(settings, states), states != nil
		return nil
	})
	if err != nil {
		return nil, false, fmt.Errorf("submit: list queues: %w", err)
	}
	return queues, counted, nil
}

// SetQueue calls the "change" function on a queue's settings, stores them, and returns the new
// settings. It creates the settings if necessary. It retries until ctx is done, so the function may
// be called several times. The master applies the settings within moments, and running tasks are
// not affected.
func (c *Client) SetQueue(ctx context.Context, name string, change func(*task.Queue)) (task.Queue, error) {
	err := task.CheckQueue(name)
	if err != nil {
		return task.Queue{}, fmt.Errorf("submit: %w", err)
	}
	var q task.Queue
	limitChanged := false
	noting := func(q *task.Queue) {
		old := *q
		change(q)
		limitChanged = limitChanged || q.MaxWaiting != old.MaxWaiting || q.MaxWaitingBytes != old.MaxWaitingBytes
	}
	err = c.Update(ctx, zkretry.WriteConflicts, func(s *coordinator.Session) (err error) {
		q, err = setQueue(ctx, s, name, noting)
		return err
	})
	if err != nil {
		return task.Queue{}, fmt.Errorf("submit: set queue %s: %w", name, err)
	}
	if limitChanged {
		c.awaitWaitingLimit(ctx, limits.Scope{Kind: limits.KindQueue, Name: name}, limits.BacklogUsage{Tasks: q.MaxWaiting, Bytes: q.MaxWaitingBytes})
	}
	return q, nil
}

// setQueue makes one read-modify-write attempt for SetQueue.
func setQueue(ctx context.Context, s *coordinator.Session, name string, change func(*task.Queue)) (task.Queue, error) {
	path := task.QueuePath(name)
	old, stat, err := s.Get(ctx, path)
	exists := err == nil
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return task.Queue{}, err
	}
	q := task.ParseQueue(old)
	change(&q)
	data := q.Update(old)
	switch {
	case exists && string(data) == "{}":
		err = s.Delete(ctx, path, stat.Version)
	case exists:
		_, err = s.Set(ctx, path, data, stat.Version)
	case q == (task.Queue{}):
		return q, nil
	default:
		_, err = s.Create(ctx, path, data, coordinator.Persistent)
		if errors.Is(err, coordinator.ErrNoNode) { // no master has created /queues yet
			_, root := s.Create(ctx, task.QueuesPath, nil, coordinator.Persistent)
			err = cmp.Or(root, err)
		}
	}
	return q, err
}

// Limits returns the cluster-wide concurrency and rate limits, sorted by name. Their usage comes
// from the master. If the master does not respond within a second, the "counted" result is false.
func (c *Client) Limits(ctx context.Context) (limits []task.LimitState, counted bool, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		names, err := listChildren(ctx, s, task.LimitsPath)
		if err != nil {
			return err
		}
		slices.Sort(names)
		limits, counted, err = c.master.readLimits(ctx, s, names)
		return err
	})
	if err != nil {
		return nil, false, fmt.Errorf("submit: list limits: %w", err)
	}
	return limits, counted, nil
}

// SetLimit creates or updates a cluster-wide limit, and retries until ctx is done. The master
// applies the change within moments, and running tasks are not affected.
func (c *Client) SetLimit(ctx context.Context, name string, l task.Limit) error {
	return c.changeLimit(ctx, "set", name, func(s *coordinator.Session, _ bool) error {
		path := task.LimitPath(name)
		old, stat, err := s.Get(ctx, path)
		switch {
		case err == nil:
			_, err = s.Set(ctx, path, l.Update(old), stat.Version)
		case errors.Is(err, coordinator.ErrNoNode):
			if all, _, err := s.Exists(ctx, task.LimitsPath); err != nil || all.NumChildren >= task.MaxLimits {
				return cmp.Or(err, fmt.Errorf("the maximum of %d limits has been reached", all.NumChildren))
			}
			_, err = s.Create(ctx, path, l.Update(nil), coordinator.Persistent)
			if errors.Is(err, coordinator.ErrNoNode) { // no master has created /limits yet
				_, root := s.Create(ctx, task.LimitsPath, nil, coordinator.Persistent)
				err = cmp.Or(root, err)
			}
		}
		return err
	})
}

// ErrNoLimit reports that no limit has the given name.
var ErrNoLimit = errors.New("submit: no such limit")

// RemoveLimit removes a cluster-wide limit. The name then refers to a per-worker resource again.
// The error wraps [ErrNoLimit] if the limit does not exist.
func (c *Client) RemoveLimit(ctx context.Context, name string) error {
	return c.changeLimit(ctx, "remove", name, zkretry.Deletion(ctx, task.LimitPath(name), ErrNoLimit))
}

// changeLimit calls the "change" function and retries it until it succeeds. The function must be
// idempotent.
func (c *Client) changeLimit(ctx context.Context, verb, name string, change zkretry.Try) error {
	if err := task.CheckLimit(name); err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	if err := c.writeLoop(zkretry.WriteConflicts...).Run(ctx, change); err != nil {
		return fmt.Errorf("submit: %s limit %s: %w", verb, name, err)
	}
	return nil
}

// Owners returns the owners that have limits, unfinished tasks or recent usage, sorted by name. The
// counts come from the master. If the master does not respond within a second, the "counted" result
// is false, and owners without limits are missing.
func (c *Client) Owners(ctx context.Context) (all []limits.OwnerState, counted bool, err error) {
	var bounds map[string]limits.Owner
	var states []limits.OwnerState
	err = c.withSession(ctx, func(s *coordinator.Session) (err error) {
		if bounds, err = readRecords(ctx, s, limits.OwnersPath, limits.ParseOwner); err != nil {
			return err
		}
		counted = c.master.queryWithin(ctx, s, shortQueryTimeout, "/owners", &states) == nil
		return nil
	})
	if err != nil {
		return nil, false, fmt.Errorf("submit: list owners: %w", err)
	}
	byName := make(map[string]limits.OwnerState)
	for name := range bounds {
		byName[name] = limits.OwnerState{Name: name}
	}
	for _, state := range states {
		byName[state.Name] = state
	}
	all = make([]limits.OwnerState, 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		state := byName[name]
		state.MaxRunning, state.MaxWaiting = bounds[name].Effective(bounds[limits.DefaultOwner])
		state.Quota = limits.EffectiveQuota(bounds[name], bounds[limits.DefaultOwner])
		all = append(all, state)
	}
	return all, counted, nil
}

// SetOwnerLimits stores the limits that are set in l, for an owner or for [limits.DefaultOwner]. If none is
// set, it removes the stored limits. It retries until ctx is done.
func (c *Client) SetOwnerLimits(ctx context.Context, name string, l limits.Owner) error {
	err := c.Update(ctx, zkretry.WriteConflicts, func(s *coordinator.Session) error { return c.writeOwnerLimits(ctx, s, name, l) })
	if err != nil {
		return fmt.Errorf("submit: set the limits of owner %s: %w", name, err)
	}
	if l.MaxWaiting != nil {
		c.awaitWaitingLimit(ctx, limits.Scope{Kind: limits.KindOwner, Name: name}, limits.BacklogUsage{Tasks: int64(*l.MaxWaiting)})
	}
	return nil
}

// writeOwnerLimits makes one attempt for SetOwnerLimits. It is idempotent.
func (c *Client) writeOwnerLimits(ctx context.Context, s *coordinator.Session, name string, l limits.Owner) error {
	path := limits.OwnersPath + "/" + name
	if l == (limits.Owner{}) {
		if err := s.Delete(ctx, path, coordinator.AnyVersion); !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		return nil
	}
	old, stat, err := s.Get(ctx, path)
	if err == nil {
		_, err = s.Set(ctx, path, l.Update(old), stat.Version)
		return err
	}
	if !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	parent, exists, err := s.Exists(ctx, limits.OwnersPath)
	if err == nil && !exists {
		_, err = s.Create(ctx, limits.OwnersPath, nil, coordinator.Persistent)
	}
	if err != nil || parent.NumChildren >= limits.MaxOwnerSettings {
		return cmp.Or(err, fmt.Errorf("the maximum of %d owners with limits has been reached: use a default limit", limits.MaxOwnerSettings))
	}
	_, err = s.Create(ctx, path, l.Update(nil), coordinator.Persistent)
	return err
}

// awaitWaitingLimit gives the active master a moment to publish a scope's new limit, so that the limit
// applies to the caller's next submit.
func (c *Client) awaitWaitingLimit(ctx context.Context, scope limits.Scope, limit limits.BacklogUsage) {
	ctx, cancel := context.WithTimeout(ctx, backlogCatchUp)
	defer cancel()
	_ = c.withSession(ctx, func(s *coordinator.Session) error {
		if _, leads, err := s.Exists(ctx, task.MasterPath); err != nil || !leads {
			return err
		}
		for d := range s.FollowData(ctx, limits.BacklogPath) {
			e, _ := limits.ParseBacklog(d.Bytes).Find(scope)
			if e.Limit == limit {
				break
			}
		}
		return nil
	})
}
