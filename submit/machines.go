package submit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/machine"
	"github.com/mwqueue/mw/submit/output"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

// An Answer is what a master or a worker says of itself and its machine.
type Answer struct {
	machine.Report

	// Err says why it did not answer, or is nil. An earlier version answers, but a worker of one tells the
	// time alone, and a master nothing.
	Err error

	// Asked is the time here in the middle between question and answer, and Took the time between them:
	// the other clock is ahead by Time.Sub(Asked), give or take half of Took.
	Asked time.Time
	Took  time.Duration
}

// machineTime is how long a master or a worker may take to tell of its machine, with a TLS handshake.
const machineTime = 3 * time.Second

// All workers together have that long to answer; so many are asked at a time.
const (
	workersTime  = 2 * machineTime
	askedAtATime = 256
)

// ErrNotAsked: so many workers did not answer that there was no time to ask this one.
var ErrNotAsked = errors.New("submit: there was no time to ask the worker")

// AskMaster asks the active master, or the last one, for itself and its machine.
func (c *Client) AskMaster(ctx context.Context) Answer {
	ctx, cancel := context.WithTimeout(ctx, machineTime)
	defer cancel()
	var r machine.Report
	began := time.Now()
	err := c.with(ctx, func(s *coordinator.Session) error {
		began = time.Now()
		return c.master.askMaster(ctx, s, machine.Path, &r)
	})
	if errors.Is(err, errNotAnswered) {
		err = nil
	}
	return newAnswer(r, began, err)
}

func newAnswer(r machine.Report, began time.Time, err error) Answer {
	took := time.Since(began)
	return Answer{Report: r, Err: err, Asked: began.Add(took / 2).Round(0), Took: took}
}

// AskWorkers asks all registered workers for themselves and their machines, by instance. It takes six
// seconds at most if many do not answer.
func (c *Client) AskWorkers(ctx context.Context) (map[string]Answer, error) {
	places := make(map[string]output.Place)
	err := c.with(ctx, func(s *coordinator.Session) error {
		instances, err := children(ctx, s, task.WorkersPath)
		if err != nil {
			return err
		}
		paths := make([]string, len(instances))
		for i, instance := range instances {
			paths[i] = task.WorkerPath(instance)
		}
		for i, got := range s.GetEach(ctx, paths) {
			switch {
			case got.Err == nil:
				places[instances[i]] = output.PlaceOf(task.ParseRegistration(got.Bytes))
			case !errors.Is(got.Err, coordinator.ErrNoNode):
				return got.Err
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("submit: ask the workers: %w", err)
	}
	asking, cancel := context.WithTimeout(ctx, workersTime)
	defer cancel()
	answers := make(map[string]Answer, len(places))
	var mu sync.Mutex // protects answers
	var g errgroup.Group
	g.SetLimit(askedAtATime)
	for instance, at := range places {
		g.Go(func() error {
			a := c.askWorker(asking, at)
			if a.Err != nil && asking.Err() != nil {
				a.Err = ErrNotAsked
			}
			mu.Lock()
			defer mu.Unlock()
			answers[instance] = a
			return nil
		})
	}
	_ = g.Wait() // the functions return none
	return answers, nil
}

// askWorker asks one worker. Its time alone is in the head of any answer.
func (c *Client) askWorker(ctx context.Context, at output.Place) Answer {
	ctx, cancel := context.WithTimeout(ctx, machineTime)
	defer cancel()
	var r machine.Report
	began := time.Now()
	if !at.Serves() {
		return newAnswer(r, began, errors.New("it says nowhere how it is reached"))
	}
	resp, err := c.outputs.Ask(ctx, at, http.MethodGet, machine.Path, 0)
	if err != nil {
		return newAnswer(r, began, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		err = json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&r)
	}
	if second, dateErr := http.ParseTime(resp.Header.Get("Date")); r.Time.IsZero() && dateErr == nil {
		r.Time = second.Add(time.Second / 2)
	}
	return newAnswer(r, began, err)
}
