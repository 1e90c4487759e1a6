package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A location is a worker that may hold the output, files or progress of a task or an array element.
type location struct {
	output.Place
	instance string
	err      error  // why the worker's registration could not be read
	store    string // identifies the worker's output directory
	shared   bool   // other workers may use that directory
	reports  bool   // some attempt on this worker has reported progress
	isRemote bool

	attempt int  // set for a running attempt
	isGuess bool // if this worker lacks the data, another worker may still have it
}

// A locator returns the workers to query, best first. If again is true, a query has failed, and the locator must
// read the current state.
type locator func(ctx context.Context, again bool) ([]location, error)

var (
	errNowhere     = errors.New("no worker is known to have the output")
	errWorkerGone  = errors.New("its worker is gone")
	errInterrupted = errors.New("the connection to the worker broke")
)

// ask locates data, and calls the query function for each location until a worker responds. Attempts end and workers
// exit at any time, so after a failure ask locates the data again. It reports a failure only if that location is
// still valid, and returns errNowhere if no location is left.
//
// The error wraps [output.ErrNoOutput] only if no worker can have the data. A query that has delivered a part of the
// data returns errInterrupted, and the caller decides whether to resume.
func (c *Client) ask(ctx context.Context, locate locator, query func(location) error) error {
	failures := make(map[location]error)
	for again := false; ; again = true {
		all, err := locate(ctx, again)
		if err != nil {
			return err
		}
		var failure error
		asked := len(failures)
		for _, at := range all {
			err := cmp.Or(at.err, failures[at])
			if err == nil {
				err = query(at)
				isAbsent := errors.Is(err, output.ErrNoOutput) && !at.isGuess || errors.Is(err, errNowhere)
				if err == nil || isAbsent || errors.Is(err, errInterrupted) || ctx.Err() != nil {
					return err
				}
				failures[at] = err
			}
			if failure == nil || errors.Is(failure, output.ErrNoOutput) {
				failure = err
			}
		}
		if len(all) == 0 || again && len(failures) == asked {
			return cmp.Or(failure, errNowhere)
		}
		// A lagging server may still have the old state.
		if c.withSession(ctx, func(s *coordinator.Session) error { return s.Sync(ctx, task.WorkersPath) }) != nil {
			return failure
		}
	}
}

// locateWorkers returns those of the instances that are registered. Without instances, it returns all workers.
func (c *Client) locateWorkers(ctx context.Context, instances ...string) (all []location, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) (err error) {
		names := instances
		if len(names) == 0 {
			if names, err = listChildren(ctx, s, task.WorkersPath); err != nil {
				return err
			}
		}
		all = nil
		for i, got := range getChildren(ctx, s, task.WorkersPath, names) {
			if errors.Is(got.Err, coordinator.ErrNoNode) {
				continue
			}
			if got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoAuth) {
				return got.Err
			}
			r := task.ParseRegistration(got.Bytes)
			all = append(all, location{
				Place: output.PlaceOf(r), instance: names[i], err: got.Err, store: r.Store, shared: r.Shared,
				reports: r.Reports, isRemote: slices.Contains(r.Knows, records.LeaseRemote),
			})
		}
		return nil
	})
	return all, err
}

// anyOf returns a locator for equivalent workers: the first of them that is still registered.
func (c *Client) anyOf(workers ...location) locator {
	return func(ctx context.Context, again bool) ([]location, error) {
		if !again {
			return workers[:1], nil
		}
		var instances []string
		for _, at := range workers {
			instances = append(instances, at.instance)
		}
		left, err := c.locateWorkers(ctx, instances...)
		return left[:min(len(left), 1)], err
	}
}

// runningAttempt returns a locator for the task's current attempt. Unless number is 0, the attempt must have that
// number.
func (h *Handle) runningAttempt(number int) locator {
	return func(ctx context.Context, _ bool) ([]location, error) {
		cur, err := h.Current(ctx)
		if err != nil || cur.Worker == "" || number != 0 && number != cur.Number {
			return nil, err
		}
		all, err := h.c.locateWorkers(ctx, cur.Worker)
		if len(all) == 0 {
			all = []location{{err: fmt.Errorf("submit: %s: %w: %s", h.id, errWorkerGone, cur.Worker)}}
		}
		all[0].attempt = cur.Number
		return all, err
	}
}

// endedAttempt returns a locator for a finished attempt. It lists all workers only if the worker that ran the
// attempt is gone or has failed.
func (c *Client) endedAttempt(a task.Attempt) locator {
	return func(ctx context.Context, again bool) ([]location, error) {
		if hasData := a.StdoutBytes+a.StderrBytes > 0 || a.Files > 0; hasData && isFromKeyRecord(a) {
			return nil, errOnlyState
		}
		if !again && a.Worker != "" {
			if own, err := c.locateWorkers(ctx, a.Worker); err != nil || len(own) > 0 {
				return own, err
			}
		}
		workers, err := c.locateWorkers(ctx)
		switch all := selectHolders(a, workers); {
		case err != nil || len(all) > 0:
			return all, err
		case a.Store == "" && a.Addr != "": // A hand-written worker may serve at the recorded address.
			return []location{{Place: output.Place{Addr: a.Addr}}}, nil
		case a.Worker != "":
			return nil, fmt.Errorf("worker %s is gone", a.Worker)
		}
		return nil, nil
	}
}

// isFromKeyRecord reports whether an attempt lacks everything that a key record drops: its times, location and tails.
func isFromKeyRecord(a task.Attempt) bool {
	return a.Started.IsZero() && a.Ended.IsZero() && a.Worker+a.Addr+a.Store == "" && len(a.Stdout)+len(a.Stderr) == 0
}

// errOnlyState reports that the record of an attempt has the sizes of its data, but not their location.
var errOnlyState = fmt.Errorf("%w: the history has kept only the task's final state", output.ErrNoOutput)

// maxGuesses limits how many other workers are queried for the output of one attempt.
const maxGuesses = 5

// selectHolders returns the instance that ran an attempt, followed by the workers with the same output directory or
// name. If the master wrote the attempt's record, the directory is unknown, so the result also includes one worker
// for each shared directory.
func selectHolders(a task.Attempt, workers []location) []location {
	var own, guesses []location
	name := task.InstanceName(a.Worker)
	covered := make(map[string]bool) // output directories
	for _, at := range workers {
		same := a.Store != "" && at.store == a.Store
		named := name != a.Worker && task.InstanceName(at.instance) == name
		shares := a.Store == "" && at.shared && !covered[at.store]
		if at.instance == a.Worker {
			own = append(own, at)
		} else if at.Serves() && (same || named || shares) && len(guesses) < maxGuesses {
			covered[at.store], at.isGuess = true, true
			guesses = append(guesses, at)
		}
	}
	return append(own, guesses...)
}
