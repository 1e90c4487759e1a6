package submit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Progress reports are kept in worker memory, because storing them in znodes would cost about 100
// writes per second for 1,000 running tasks. A listing queries each worker once for all its tasks.
// It skips workers whose registration shows that no task has reported progress.

const (
	// progressTimeout is the timeout for a progress query to a worker.
	progressTimeout = time.Second

	// maxProgressBytes limits the size of a worker's progress response.
	maxProgressBytes = 64 << 20
)

// A progressCache fetches task progress from workers. It queries each worker at most once between
// calls of its reset method.
type progressCache struct {
	c           *Client
	queried     map[string]bool // worker instances that have been queried
	unreachable map[string]bool // worker instances that did not respond; they are never queried again
	reports     map[progressKey]task.Progress
}

// A progressKey identifies a progress report. It includes the worker, because a worker that was
// declared dead may still report on a task that has been reassigned.
type progressKey struct {
	instance string
	task     task.ID
}

func (c *Client) newProgressCache() *progressCache {
	a := &progressCache{c: c, unreachable: make(map[string]bool)}
	a.reset()
	return a
}

// reset discards the cached reports, so that the next call of fill queries the workers again.
func (a *progressCache) reset() {
	a.queried, a.reports = make(map[string]bool), make(map[progressKey]task.Progress)
}

// fill sets the Progress field of each task. The field stays nil if the task's worker does not
// respond.
func (a *progressCache) fill(ctx context.Context, assignments taskstore.Assignments, tasks []Task) {
	ask := make(map[string]output.Place)
	for _, t := range tasks {
		has := assignments[t.ID]
		r := has.Registration
		if r == nil || a.queried[has.Instance] || a.unreachable[has.Instance] {
			continue
		}
		if at := output.PlaceOf(*r); r.Reports && at.Serves() || slices.Contains(r.Knows, records.LeaseRemote) {
			ask[has.Instance] = at
		}
	}
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	var mu sync.Mutex // protects the cache's maps
	var queries errgroup.Group
	queries.SetLimit(readsInFlight)
	var remote map[progressKey]task.Progress
	for instance, at := range ask {
		if at.Serves() {
			continue
		}
		if remote == nil {
			remote, _ = a.c.remoteProgress(ctx)
			maps.Copy(a.reports, remote)
		}
		a.queried[instance] = true
		delete(ask, instance)
	}
	for instance, at := range ask {
		queries.Go(func() error {
			all, err := a.c.askProgress(ctx, at)
			mu.Lock()
			defer mu.Unlock()
			a.queried[instance], a.unreachable[instance] = true, err != nil
			for _, p := range all {
				if !p.At.IsZero() {
					a.reports[progressKey{instance, p.Task}] = p
				}
			}
			return nil
		})
	}
	_ = queries.Wait() // the goroutines always return nil
	for i, t := range tasks {
		if p, ok := a.reports[progressKey{assignments[t.ID].Instance, t.ID}]; ok {
			tasks[i].Progress = &p
		}
	}
}

// askProgress fetches a worker's running attempts and their progress reports.
func (c *Client) askProgress(ctx context.Context, at output.Place) (all []task.Progress, err error) {
	resp, err := c.outputs.Ask(ctx, at, http.MethodGet, output.ProgressPath, 0)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("submit: worker at %s: %s", at, resp.Status)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxProgressBytes)).Decode(&all); err != nil {
		return nil, fmt.Errorf("submit: worker at %s: %w", at, err)
	}
	for i, p := range all { // sanitize the reports, because third-party workers may send anything
		all[i] = task.NewProgress(p.Part, p.Text)
		all[i].Task, all[i].Attempt, all[i].Started, all[i].At = p.Task, p.Attempt, p.Started, p.At
		all[i].Uncharged = p.Uncharged
	}
	return all, nil
}

// ErrNoProgress reports that the task is not running or has not reported any progress.
var ErrNoProgress = errors.New("submit: the task has not reported any progress")

// Progress fetches the task's latest progress report from its worker. Commands report progress with
// "mw report", and handlers can report it too. The error wraps [ErrNoProgress] if there is no
// report.
func (h *Handle) Progress(ctx context.Context) (task.Progress, error) {
	var p task.Progress
	err := h.c.ask(ctx, h.runningAttempt(0), func(at location) (err error) {
		p, err = h.progressAt(ctx, at)
		return err
	})
	if errors.Is(err, errWorkerGone) || errors.Is(err, errNowhere) {
		err = fmt.Errorf("%s: %w", h.id, ErrNoProgress)
	}
	return p, err
}

// progressAt fetches the progress report of a located attempt.
func (h *Handle) progressAt(ctx context.Context, at location) (task.Progress, error) {
	if !at.Serves() {
		remote, err := h.c.remoteProgress(ctx)
		if p, ok := remote[progressKey{at.instance, h.id}]; ok && p.Attempt == at.attempt || err != nil {
			return p, err
		}
	}
	if !at.Serves() || !at.reports {
		return task.Progress{}, errNowhere
	}
	all, err := h.c.askProgress(ctx, at.Place)
	if err != nil {
		return task.Progress{}, err
	}
	for _, p := range all {
		if p.Task == h.id && !p.At.IsZero() {
			return p, nil
		}
	}
	return task.Progress{}, errNowhere
}

// Running returns how many of the given tasks are running, and counts each running element of an
// array. It may read znodes of every worker, so call it at most once per second.
func (c *Client) Running(ctx context.Context, ids []task.ID) (n int, err error) {
	return fetch(ctx, c, "count running tasks", func(s *coordinator.Session) (int, error) {
		assignments, err := taskstore.Locate(ctx, s, c.master.holders, ids)
		n := 0
		for _, id := range ids {
			if o := assignments[id]; o.Elements > 0 {
				n += o.Elements
			} else if o.Running {
				n++
			}
		}
		return n, err
	})
}

// A RunningElement is an array element that is running on a worker.
type RunningElement struct {
	Worker string // worker instance
	task.Progress

	// Disconnected is true if the worker has lost its session, so that the element only may be running.
	Disconnected bool
}

// RunningElements queries all workers and returns the running elements, keyed by position. It omits
// the elements of workers that do not respond within a second.
func (a *Array) RunningElements(ctx context.Context) (map[int]RunningElement, error) {
	sources, err := a.reachableWorkers(ctx)
	if err != nil {
		return nil, fmt.Errorf("submit: find the running elements of %s: %w", a.id, err)
	}
	running, err := a.disconnectedElements(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	remote, _ := a.c.remoteProgress(ctx)
	for key, p := range remote {
		position, isElement := strings.CutPrefix(string(p.Task), string(a.id)+".")
		if n, err := strconv.Atoi(position); isElement && err == nil {
			running[n] = RunningElement{Worker: key.instance, Progress: p}
		}
	}
	var mu sync.Mutex // protects running
	var queries errgroup.Group
	queries.SetLimit(readsInFlight)
	for _, at := range sources {
		queries.Go(func() error {
			all, _ := a.c.askProgress(ctx, at.Place)
			mu.Lock()
			defer mu.Unlock()
			for _, p := range all {
				position, isElement := strings.CutPrefix(string(p.Task), string(a.id)+".")
				if n, err := strconv.Atoi(position); isElement && err == nil {
					running[n] = RunningElement{Worker: at.instance, Progress: p}
				}
			}
			return nil
		})
	}
	_ = queries.Wait() // the goroutines always return nil
	return running, nil
}

// disconnectedElements returns the elements that disconnected workers have not reported, by position. Any of them
// may be running.
func (a *Array) disconnectedElements(ctx context.Context) (map[int]RunningElement, error) {
	workers, err := a.c.disconnectedWorkers(ctx, a.id)
	found := make(map[int]RunningElement)
	for _, w := range workers {
		for name, assigned := range w.Disconnected {
			u, _, isRange := array.ParseUnit(name)
			if !isRange || u.Task.TaskID() != a.id {
				continue
			}
			for _, r := range assigned.Unreported(u) {
				if assigned.MarkStart { // The worker records each start beforehand.
					r.Last = min(r.Last, assigned.Begun-1)
				}
				for position := r.First; position <= r.Last; position++ {
					found[position] = RunningElement{Worker: w.Instance, Disconnected: true}
				}
			}
		}
	}
	return found, err
}
