package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// Queues returns the queues that have settings, tasks, or workers that name them, and the default
// one, by name. Only the master can count the tasks: if it does not answer within a second,
// counted is false, and queues without settings may be missing.
func (c *Client) Queues(ctx context.Context) (queues []task.QueueState, counted bool, err error) {
	err = c.with(ctx, func(s *coordinator.Session) error {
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

// countQueues returns what the master knows of the queues, nil if it does not say.
func (m *masterClient) countQueues(ctx context.Context, s *coordinator.Session) (states []task.QueueState) {
	ctx, cancel := context.WithTimeout(ctx, findSoon)
	defer cancel()
	if err := m.askMaster(ctx, s, "/queues", &states); err != nil {
		m.log.Debug().Err(err).Msg("the master does not say how many tasks are in which queue")
		return nil
	}
	return states
}

// readQueues returns the settings of the queues that have any.
func readQueues(ctx context.Context, s *coordinator.Session) (map[string]task.Queue, error) {
	names, err := children(ctx, s, task.QueuesPath)
	if err != nil {
		return nil, err
	}
	settings := make(map[string]task.Queue)
	for _, name := range names {
		data, _, err := s.Get(ctx, task.QueuePath(name))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return nil, err
		}
		if err == nil {
			settings[name] = task.ParseQueue(data)
		}
	}
	return settings, nil
}

// SetQueue changes the settings of a queue, which need not have any yet, and returns them. It
// may call change several times, and keeps trying until ctx ends. Masters follow within
// moments; what runs goes on whatever the settings. The error wraps [ErrNotUnderstood] if the
// master knows no queues.
func (c *Client) SetQueue(ctx context.Context, name string, change func(*task.Queue)) (task.Queue, error) {
	err := task.CheckQueue(name)
	if err != nil {
		return task.Queue{}, fmt.Errorf("submit: %w", err)
	}
	var q task.Queue
	pause := newBackoff()
	for {
		err = c.with(ctx, func(s *coordinator.Session) (err error) {
			if _, err = c.masterKnows(ctx, s, ofQueues); err == nil {
				q, err = setQueue(ctx, s, name, change)
			}
			return err
		})
		if err == nil {
			return q, nil
		}
		again := errors.Is(err, errQueueChanged) || errors.Is(err, coordinator.ErrUnknownOutcome) // to write the same twice does no harm
		if !again || pause.Wait(ctx) != nil {
			return task.Queue{}, fmt.Errorf("submit: set queue %s: %w", name, err)
		}
	}
}

// ofQueues is what a master has to know that follows the settings.
var ofQueues = task.Spec{Queue: "any"}.WithRequires().Requires

// errQueueChanged: somebody else has changed the settings since they were read.
var errQueueChanged = errors.New("submit: the queue was changed meanwhile")

// setQueue is one try of SetQueue.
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
		if errors.Is(err, coordinator.ErrNoNode) { // no master has made /queues yet
			_, root := s.Create(ctx, task.QueuesPath, nil, coordinator.Persistent)
			err = cmp.Or(root, errQueueChanged)
		}
	}
	if errors.Is(err, coordinator.ErrBadVersion) || errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNodeExists) {
		err = errQueueChanged
	}
	return q, err
}

// mergeQueues combines the stored settings with the master's task counts, and sorts the queues by
// name. The result always includes the default queue.
func mergeQueues(settings map[string]task.Queue, states []task.QueueState) (queues []task.QueueState) {
	all := map[string]task.QueueState{task.DefaultQueue: {}}
	for name := range settings {
		all[name] = task.QueueState{}
	}
	for _, q := range states {
		all[q.Name] = q
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		q := all[name]
		q.Name, q.Queue = name, settings[name] // the master's copy of the settings may be stale
		queues = append(queues, q)
	}
	return queues
}
