package submit

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Worker describes a registered worker instance, or a dead instance that still has assignments.
type Worker struct {
	Instance string
	task.Registration
	Alive bool      // the worker is registered; if false, only its assignments remain
	Since time.Time // registration time, by the service's clock

	// Assigned lists the worker's tasks. A range of array elements is listed as a selector, such as
	// "task-0000000042.7" or "task-0000000042.8-11".
	Assigned []task.ID

	// Drained is true if an operator has stopped new assignments with a drain. The worker
	// process keeps running. In contrast, the registration's Draining field means that the worker
	// is shutting down.
	Drained bool

	// Health is "unhealthy", "suspect" or "quarantined" if the worker does not get its normal share
	// of tasks, and "" otherwise. HealthReason gives the cause.
	Health, HealthReason string

	// LostAfter is set if the worker is disconnected. It is the longest tolerance of its tasks.
	LostAfter time.Duration
}

// Workers lists the workers and their assignments, sorted by instance. It includes dead workers
// whose tasks the master has not reassigned yet.
func (c *Client) Workers(ctx context.Context) ([]Worker, error) {
	return fetch(ctx, c, "list workers", func(s *coordinator.Session) ([]Worker, error) {
		return readWorkers(ctx, s)
	})
}

// readWorkers reads all workers with their assignments, sorted by instance.
func readWorkers(ctx context.Context, s *coordinator.Session) ([]Worker, error) {
	alive, err := listChildren(ctx, s, task.WorkersPath)
	if err != nil {
		return nil, err
	}
	withAssignments, err := listChildren(ctx, s, task.AssignPath)
	if err != nil {
		return nil, err
	}
	instances := slices.Concat(alive, withAssignments)
	slices.Sort(instances)
	instances = slices.Compact(instances)

	workers := make([]Worker, len(instances))
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(readsInFlight)
	for i, instance := range instances {
		g.Go(func() (err error) {
			workers[i], err = loadWorker(reading, s, instance)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	workers = slices.DeleteFunc(workers, hasLeft)
	return workers, nameElements(ctx, s, workers)
}

// hasLeft reports whether nothing remains of a worker.
func hasLeft(w Worker) bool { return !w.Alive && len(w.Assigned) == 0 }

// loadWorker reads one worker instance.
func loadWorker(ctx context.Context, s *coordinator.Session, instance string) (Worker, error) {
	state, since, err := taskstore.ReadWorker(ctx, s, instance)
	w := newWorker(state)
	w.Since = since
	return w, err
}

// newWorker returns the view of a worker's znodes.
func newWorker(state placement.Worker) Worker {
	w := Worker{Instance: state.Instance, Alive: state.Alive, Drained: state.Drained}
	if w.Alive {
		w.Registration = task.ParseRegistration([]byte(state.Registration))
		w.Direct = task.Direct{} // clear Direct, because it contains a secret and callers print Worker values
	}
	w.Name = cmp.Or(w.Name, w.Instance)
	setHealth(&w, state.Health)
	for _, a := range state.Disconnected {
		w.LostAfter = max(w.LostAfter, time.Duration(a.LostAfter))
	}
	for _, name := range state.Units {
		if _, cancelled, _ := array.ParseUnit(name); cancelled { // a marker, not an assignment
			continue
		}
		id, _ := task.CutCancel(name)
		id, _ = records.CutGangShare(id)
		w.Assigned = append(w.Assigned, task.ID(id))
	}
	for i, name := range w.Parked { // named like the entries of w.Assigned
		id, _ := records.CutGangShare(string(name))
		w.Parked[i] = task.ID(id)
	}
	slices.SortFunc(w.Assigned, task.CompareIDs)
	return w
}

// setHealth sets the Health and HealthReason fields of a worker whose registration has been read.
// The master's record counts only while the worker itself reports that it is failing, because a stored
// record can be outdated.
func setHealth(w *Worker, r workerhealth.Record) {
	if problem := cmp.Or(w.Unhealthy, w.Fault); problem != "" {
		w.Health, w.HealthReason = string(workerhealth.Unhealthy), workerhealth.CleanReason(problem)
	} else if w.Failing != "" && r.State != workerhealth.Unhealthy {
		w.Health, w.HealthReason = string(r.State), r.Reason
	}
}

// nameElements replaces the names of array assignments, which contain positions, with element
// selectors such as "task-0000000042.7" and "task-0000000042.8-11". If an array cannot be read,
// its task ID replaces the name.
func nameElements(ctx context.Context, s *coordinator.Session, workers []Worker) error {
	var ids []task.ID
	for _, w := range workers {
		for _, name := range w.Assigned {
			if u, _, ok := array.ParseUnit(string(name)); ok {
				ids = append(ids, u.Task.TaskID())
			}
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	shapes := make(map[task.ID]*task.Array, len(ids))
	for i, got := range taskstore.Specs(ctx, s, ids...) {
		spec, _ := task.ParseSpec(got.Bytes)
		shapes[ids[i]] = spec.Array
	}
	nameElementsOf(workers, shapes)
	return ctx.Err()
}

// nameElementsOf is like nameElements, for arrays that have been read.
func nameElementsOf(workers []Worker, shapes map[task.ID]*task.Array) {
	for _, w := range workers {
		for _, names := range [][]task.ID{w.Assigned, w.Parked} {
			for i, name := range names {
				if u, _, ok := array.ParseUnit(string(name)); ok {
					names[i] = placement.DisplayID(name, shapes[u.Task.TaskID()])
				}
			}
		}
	}
}

// TaskOf returns the task that an entry of [Worker.Assigned] belongs to.
func TaskOf(assigned task.ID) task.ID {
	id, _, _ := strings.Cut(string(assigned), ".")
	return task.ID(id)
}

func (c *Client) disconnectedWorkers(ctx context.Context, id task.ID) ([]placement.Worker, error) {
	return fetch(ctx, c, string(id), func(s *coordinator.Session) ([]placement.Worker, error) {
		return taskstore.DisconnectedWorkers(ctx, s)
	})
}

// An Answer is a master's or worker's report about its process and machine.
type Answer struct {
	machine.Report

	// Err is the reason why there is no report, or nil.
	Err error

	// Asked is the local time halfway between request and response, and Took is the round-trip
	// time. The remote clock is ahead by Time.Sub(Asked), plus or minus Took/2.
	Asked time.Time
	Took  time.Duration
}

// machineTimeout is the timeout for one machine report, including the TLS handshake.
const machineTimeout = 3 * time.Second

// The total timeout and the concurrency limit of AskWorkers.
const (
	allWorkersTimeout      = 2 * machineTimeout
	machineQueriesInFlight = 256
)

// ErrNotAsked reports that AskWorkers timed out before it could query a worker, because too many
// other workers did not respond.
var ErrNotAsked = errors.New("submit: timed out before the worker could be queried")

// AskMaster fetches the machine report of the active or most recent master.
func (c *Client) AskMaster(ctx context.Context) Answer {
	ctx, cancel := context.WithTimeout(ctx, machineTimeout)
	defer cancel()
	var r machine.Report
	began := time.Now()
	err := c.withSession(ctx, func(s *coordinator.Session) error {
		began = time.Now()
		return c.master.query(ctx, s, machine.Path, &r)
	})
	return newAnswer(r, began, err)
}

func newAnswer(r machine.Report, began time.Time, err error) Answer {
	took := time.Since(began)
	return Answer{Report: r, Err: err, Asked: began.Add(took / 2).Round(0), Took: took}
}

// AskWorkers fetches the machine reports of all registered workers, keyed by instance. It waits at
// most six seconds for the workers, and omits workers that exit before they respond.
func (c *Client) AskWorkers(ctx context.Context) (map[string]Answer, error) {
	workers, err := c.locateWorkers(ctx)
	if err != nil {
		return nil, fmt.Errorf("submit: query the workers: %w", err)
	}
	queryCtx, cancel := context.WithTimeout(ctx, allWorkersTimeout)
	defer cancel()
	answers := make(map[string]Answer, len(workers))
	var mu sync.Mutex // protects answers
	var g errgroup.Group
	g.SetLimit(machineQueriesInFlight)
	for _, at := range workers {
		g.Go(func() error {
			a := Answer{Err: at.err}
			err := c.ask(queryCtx, c.anyOf(at), func(at location) error {
				a = c.askWorker(queryCtx, at.Place)
				return a.Err
			})
			if a.Err != nil && queryCtx.Err() != nil {
				a.Err = ErrNotAsked
			} else if errors.Is(err, errNowhere) {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			answers[at.instance] = a
			return nil
		})
	}
	_ = g.Wait() // the goroutines always return nil
	return answers, nil
}

// askWorker fetches one worker's machine report.
func (c *Client) askWorker(ctx context.Context, at output.Place) Answer {
	ctx, cancel := context.WithTimeout(ctx, machineTimeout)
	defer cancel()
	var r machine.Report
	began := time.Now()
	if !at.Serves() {
		return newAnswer(r, began, errors.New("its registration has no address"))
	}
	resp, err := c.outputs.Ask(ctx, at, http.MethodGet, machine.Path, 0)
	if err != nil {
		return newAnswer(r, began, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return newAnswer(r, began, errors.New(resp.Status))
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&r)
	return newAnswer(r, began, err)
}

// Disconnected returns the worker instances that hold a part of the task but have lost their sessions. It maps
// each to the time for which the master waits for it.
func (c *Client) Disconnected(ctx context.Context, id task.ID) (map[string]time.Duration, error) {
	workers, err := c.disconnectedWorkers(ctx, id)
	found := make(map[string]time.Duration)
	for _, w := range workers {
		for name, a := range w.Disconnected {
			if taskstore.TaskOfUnit(name) == id {
				found[w.Instance] = max(found[w.Instance], time.Duration(a.LostAfter))
			}
		}
	}
	return found, err
}
