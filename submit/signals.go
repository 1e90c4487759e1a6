package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	// signalTimeout is how long a worker may take to answer a signal request.
	signalTimeout = 20 * time.Second

	// An assigned task may not have started its command yet, so a request that reaches no command is
	// repeated a few times.
	signalTries = 8
	signalPause = 250 * time.Millisecond
)

// SignalCommands sends a signal to the running commands of a task, or requeues them. It returns the
// number of commands that it reached. If positions is not empty, it selects elements of an array.
func (c *Client) SignalCommands(ctx context.Context, id task.ID, positions []array.Range, action records.Action) (reached int, err error) {
	total, err := c.requestFromWorkers(ctx, id, positions, records.SignalRequest{Action: action})
	if err != nil {
		err = fmt.Errorf("submit: %s: %w", id, err)
	}
	return total.Commands, err
}

// requestFromWorkers sends a request to the task's workers, and combines their answers.
func (c *Client) requestFromWorkers(ctx context.Context, id task.ID, positions []array.Range, r records.SignalRequest) (total records.SignalAnswer, err error) {
	for try := 1; err == nil; try++ {
		var requests map[string]records.SignalRequest
		if err = c.withSession(ctx, func(s *coordinator.Session) (err error) {
			requests, err = c.signalRequests(ctx, s, id, positions, r)
			return err
		}); err != nil {
			break
		}
		if total, err = c.sendSignalRequests(ctx, requests); total.Commands > 0 || err != nil {
			break
		}
		if err = records.ErrNotRunning; len(requests) > 0 && try < signalTries {
			err = async.Sleep(ctx, signalPause)
		}
	}
	return total, err
}

// signalRequests returns one request for each worker instance that holds a selected part of the task.
func (c *Client) signalRequests(ctx context.Context, s *coordinator.Session, id task.ID, positions []array.Range, r records.SignalRequest) (map[string]records.SignalRequest, error) {
	workers, err := taskstore.BusyWorkers(ctx, s, c.master.holders, id)
	holders := make(map[task.ID]string)
	for _, w := range workers {
		for _, name := range w.Units {
			unit, _ := task.CutCancel(name)
			holders[task.ID(unit)] = w.Instance
		}
	}
	requests := make(map[string]records.SignalRequest)
	for name, instance := range holders {
		var selected [][2]int
		u, _, isUnit := array.ParseUnit(string(name))
		if isUnit && u.Task.TaskID() == id {
			name = id
			for _, p := range positions {
				if p.First <= u.Last && u.First <= p.Last {
					selected = append(selected, [2]int{max(p.First, u.First), min(p.Last, u.Last)})
				}
			}
		}
		if name == id && (len(positions) == 0 || len(selected) > 0) {
			requests[instance] = records.SignalRequest{
				ID: uuid.NewString(), Task: string(id), Action: r.Action, Timeout: r.Timeout, Join: r.Join,
				Positions: append(requests[instance].Positions, selected...),
			}
		}
	}
	return requests, err
}

func (c *Client) sendSignalRequests(ctx context.Context, requests map[string]records.SignalRequest) (total records.SignalAnswer, err error) {
	var mu sync.Mutex // protects total
	var g errgroup.Group
	g.SetLimit(readsInFlight)
	for instance, r := range requests {
		g.Go(func() error {
			answer, err := c.askWorkerToSignal(ctx, instance, r)
			mu.Lock()
			defer mu.Unlock()
			total.Commands, total.Agent = total.Commands+answer.Commands, cmp.Or(total.Agent, answer.Agent)
			if err == nil && answer.Error != "" {
				err = fmt.Errorf("%w: %.200s", records.ErrSignalRefused, answer.Error)
			}
			return err
		})
	}
	err = g.Wait()
	return total, err
}

// askWorkerToSignal stores a request, waits for the worker's answer and removes the request.
func (c *Client) askWorkerToSignal(ctx context.Context, instance string, r records.SignalRequest) (answer records.SignalAnswer, err error) {
	isOwn := func(other records.SignalRequest) bool { return other.ID == r.ID }
	waiting, cancel := context.WithTimeoutCause(ctx, signalTimeout,
		fmt.Errorf("the worker %s did not answer within %s: %w", instance, signalTimeout, coordinator.ErrUnknownOutcome))
	defer cancel()
	stored, isDropped := false, false
	err = c.Update(waiting, nil, func(s *coordinator.Session) error {
		if err := checkWorkerSignals(waiting, s, instance, r); err != nil {
			return err
		}
		if !stored {
			if err := updateSignalRequests(waiting, s, instance, func(all []records.SignalRequest) []records.SignalRequest {
				if slices.ContainsFunc(all, isOwn) { // the reply to an earlier write was lost
					return all
				}
				return append(all[max(0, len(all)+1-records.MaxSignalRequests):], r)
			}); err != nil {
				return err
			}
			stored = true
		}
		for d := range s.FollowData(waiting, task.AssignmentsPath(instance)) {
			all := records.SignalRequests(d.Bytes)
			switch i := slices.IndexFunc(all, isOwn); {
			case i < 0:
				isDropped = true
				return nil
			case all[i].Answer != nil:
				answer = *all[i].Answer
				return nil
			}
		}
		return errors.Join(context.Cause(waiting), context.Cause(s.Context()))
	})
	if isDropped {
		err = fmt.Errorf("the worker %s dropped the request: %w", instance, coordinator.ErrUnknownOutcome)
	}
	if stored { // A request that cannot be removed is evicted by later requests.
		err = zkretry.Unfinished(err)
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		defer cancel()
		_ = c.withSession(cleanup, func(s *coordinator.Session) error {
			return updateSignalRequests(cleanup, s, instance, func(all []records.SignalRequest) []records.SignalRequest { return slices.DeleteFunc(all, isOwn) })
		})
	}
	if errors.Is(err, coordinator.ErrNoNode) { // the worker is gone, and so are its commands
		err = nil
	}
	return answer, err
}

func checkWorkerSignals(ctx context.Context, s *coordinator.Session, instance string, r records.SignalRequest) error {
	data, _, err := s.Get(ctx, task.WorkerPath(instance))
	if errors.Is(err, coordinator.ErrNoNode) {
		if w, _ := loadWorker(ctx, s, instance); w.LostAfter > 0 {
			return fmt.Errorf("%w: the worker %s is disconnected; try again when it has returned", records.ErrSignalRefused, instance)
		}
	}
	if err == nil && !slices.Contains(task.ParseRegistration(data).Knows, records.SignalCapability) {
		lack := "does not support signals"
		switch {
		case r.Timeout != nil:
			lack = "cannot extend time limits"
		case r.Join != nil:
			lack = "accepts no steps from outside a job"
		}
		return fmt.Errorf("%w: the worker %s %s; it is a remote or hand-written worker", records.ErrSignalRefused, instance, lack)
	}
	return err
}

// updateSignalRequests rewrites a worker's requests.
func updateSignalRequests(ctx context.Context, s *coordinator.Session, instance string, update func([]records.SignalRequest) []records.SignalRequest) error {
	return updateWorkerRecord(ctx, s, instance, func(old []byte) []byte {
		return records.WithSignalRequests(old, update(records.SignalRequests(old)))
	})
}

// ExtendTimeout raises the time limit of a running command, or of an array with running elements. The timeout 0
// removes the task's own limit. The workers confirm the change first, and the master then stores it for later
// attempts. The error wraps [ErrStarted] if the running task cannot get the limit. A token without the admin role
// cannot get a limit that would delay a reservation.
func (c *Client) ExtendTimeout(ctx context.Context, id task.ID, timeout task.Duration) error {
	tasks, err := c.SpecsByID(ctx, id)
	if err != nil {
		return err
	}
	var queues queueSettings
	if err := c.withSession(ctx, func(s *coordinator.Session) (err error) {
		queues, err = readQueues(ctx, s)
		return err
	}); err != nil {
		return fmt.Errorf("submit: edit %s: %w", id, err)
	}
	name := tasks[id].Spec.QueueName()
	queue, limit := queues.byName[name], timeout
	if timeout == 0 {
		limit = placement.ImposedTimeout(&queue, 0)
	} else if queue.MaxTimeout > 0 && timeout > queue.MaxTimeout {
		return fmt.Errorf("submit: edit %s: %w, and the queue %s allows at most %s; see \"mw queue set --max-timeout\"",
			id, ErrStarted, name, time.Duration(queue.MaxTimeout))
	}
	if caller.From(ctx).Restricted {
		if err := c.checkReservations(ctx, id, limit); err != nil {
			return fmt.Errorf("submit: edit %s: %w", id, err)
		}
	}

	switch _, err := c.requestFromWorkers(ctx, id, nil, records.SignalRequest{Timeout: new(time.Duration(limit))}); {
	case errors.Is(err, records.ErrNotRunning):
		return fmt.Errorf("submit: edit %s: %w, and only the time limit of a running command can be extended", id, ErrStarted)
	case errors.Is(err, records.ErrSignalRefused):
		return fmt.Errorf("submit: edit %s: %w: %s", id, ErrStarted, err.Error())
	case err != nil:
		return fmt.Errorf("submit: edit %s: %w", id, err)
	}
	return zkretry.Unfinished(c.Handle(id).Edit(ctx, task.Edit{Timeout: &timeout, Extended: true}))
}

// checkReservations returns an error unless the master confirms that the new time limit delays no reserved task.
func (c *Client) checkReservations(ctx context.Context, id task.ID, limit task.Duration) error {
	const queryTimeout = 10 * time.Second
	s, err := c.Session(ctx)
	if err != nil {
		return err
	}
	var e *placement.Extension
	err = c.master.queryWithin(ctx, s, queryTimeout, fmt.Sprintf("/extension?task=%s&timeout=%d", id, int64(limit)), &e)
	switch {
	case err != nil:
		return fmt.Errorf("cannot check the reservations with the active master; try again, or ask an administrator: %w", err)
	case e == nil:
		return errors.New("cannot check the reservations while a master takes over; try again")
	case e.Delays != "":
		return fmt.Errorf("%w, and the new time limit would delay the reserved start of %s; choose a shorter limit, or ask an administrator",
			ErrStarted, e.Delays)
	}
	return nil
}

// JoinJob makes the first worker of the caller's running job start an agent, which runs one step for the holder of
// the launcher's key. For an array, positions must select one element.
func (c *Client) JoinJob(ctx context.Context, id task.ID, positions []array.Range, launcherKey string) (records.StepAgent, error) {
	who := caller.From(ctx)
	join := &records.StepJoin{Key: launcherKey, Owner: who.Name}
	if who.Verified {
		key, err := c.sealKey(ctx)
		if err != nil {
			return records.StepAgent{}, err
		}
		join.Proof = key.JoinProof(string(id), who.Name, launcherKey)
	}
	answer, err := c.requestFromWorkers(ctx, id, positions, records.SignalRequest{Join: join})
	if err != nil {
		return records.StepAgent{}, err
	}
	if answer.Agent == nil { // Another program has rewritten the worker's record.
		return records.StepAgent{}, errors.New("submit: the worker's answer was lost; try again")
	}
	return *answer.Agent, nil
}
