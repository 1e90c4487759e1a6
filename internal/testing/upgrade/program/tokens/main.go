// Command tokens is an application that connects to MW_URL. It submits tasks with MW_TOKEN, runs them with
// MW_WORKER_TOKEN, and exits with an error if an outcome is wrong. It must compile with the previous release's library.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw"
)

var (
	square = mw.Define[int, int]("square")
	block  = mw.Define[string, string]("block")
	order  = mw.Define[int, int]("order", mw.Durable())
)

// An app is the client and the worker. It runs one check at a time.
type app struct {
	client     *mw.Client
	stopWorker func()
	stopped    chan error // receives the result of the worker's Run

	squares, steps atomic.Int64 // count the calls of handlers and steps

	// These channels connect the checks with the handler of block.
	started chan struct{}
	release chan struct{}
	causes  chan error
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	a, err := start(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer a.client.Close()
	for _, check := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"concurrent callers", a.callConcurrently},
		{"idempotency keys", a.repeatKeys},
		{"SubmitMany", a.submitMany},
		{"array", a.submitArray},
		{"timeout", a.timeOut},
		{"cancellation", a.cancel},
		{"durable function", a.runDurable},
		{"graceful shutdown", a.shutDown},
	} {
		a.squares.Store(0)
		began := time.Now()
		if err := check.run(ctx); err != nil {
			log.Fatalf("%s: %v", check.name, err)
		}
		fmt.Printf("ok: %s (%v)\n", check.name, time.Since(began).Round(time.Millisecond))
	}
}

func start(ctx context.Context) (*app, error) {
	client, err := mw.Open(mw.ClientConfig{})
	if err != nil {
		return nil, err
	}
	a := &app{client: client, started: make(chan struct{}, 1), release: make(chan struct{}), causes: make(chan error, 1)}
	return a, a.startWorker(ctx)
}

func (a *app) startWorker(ctx context.Context) error {
	client, err := mw.Open(mw.ClientConfig{Token: os.Getenv("MW_WORKER_TOKEN")})
	if err != nil {
		return err
	}
	mux := mw.NewMux()
	square.Handle(mux, func(_ context.Context, n int) (int, error) {
		a.squares.Add(1)
		return n * n, nil
	})
	block.Handle(mux, a.block)
	order.Handle(mux, a.order)
	ctx, a.stopWorker = context.WithCancel(ctx)
	a.stopped = make(chan error, 1)
	go func() {
		defer client.Close()
		a.stopped <- mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 4, Grace: time.Minute}).Run(ctx)
	}()
	return nil
}

func (a *app) block(ctx context.Context, result string) (string, error) {
	a.started <- struct{}{}
	select {
	case <-a.release:
		return result, nil
	case <-ctx.Done():
		a.causes <- context.Cause(ctx)
		return "", ctx.Err()
	}
}

// order adds the results of two steps and a message. The sleep between the steps causes a replay.
func (a *app) order(ctx context.Context, n int) (int, error) {
	step := func(context.Context) (int, error) {
		a.steps.Add(1)
		return n, nil
	}
	charged, err := mw.Step(ctx, "charge", step)
	if err != nil {
		return 0, err
	}
	if err := mw.Sleep(ctx, "pack", 100*time.Millisecond); err != nil {
		return 0, err
	}
	tip, err := mw.Receive[int](ctx, "tip", mw.Forever)
	if err != nil {
		return 0, err
	}
	shipped, err := mw.Step(ctx, "ship", step)
	return charged + tip + shipped, err
}

const callers = 64

func (a *app) callConcurrently(ctx context.Context) error {
	const each = 8
	err := concurrently(func(caller int) error {
		for n := caller * each; n < (caller+1)*each; n++ {
			task, err := square.Submit(ctx, a.client, n)
			if err != nil {
				return err
			}
			if err := expectResult(ctx, task, n*n); err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, a.expectSquares(callers*each))
}

// repeatKeys submits each key twice, so a shared request can hold both submits.
func (a *app) repeatKeys(ctx context.Context) error {
	err := concurrently(func(caller int) error {
		n := caller / 2
		task, err := square.Submit(ctx, a.client, n, mw.Key(fmt.Sprint("square-", n)))
		if err != nil {
			return err
		}
		return expectResult(ctx, task, n*n)
	})
	return errors.Join(err, a.expectSquares(callers/2))
}

func (a *app) submitMany(ctx context.Context) error {
	args := numbers(300)
	tasks, err := square.SubmitMany(ctx, a.client, args)
	if err != nil {
		return err
	}
	for _, n := range args {
		if err := expectResult(ctx, tasks[n], n*n); err != nil {
			return err
		}
	}
	return a.expectSquares(len(args))
}

func (a *app) submitArray(ctx context.Context) error {
	args := numbers(200)
	array, err := square.SubmitArray(ctx, a.client, args)
	if err != nil {
		return err
	}
	n := 0
	for got, err := range array.Results(ctx) {
		if err != nil || got != n*n {
			return fmt.Errorf("element %d = %d, %v, want %d", n, got, err, n*n)
		}
		n++
	}
	return errors.Join(expect("results", n, len(args)), a.expectSquares(len(args)))
}

func (a *app) timeOut(ctx context.Context) error {
	task, err := a.startBlocked(ctx, mw.Timeout(200*time.Millisecond))
	if err != nil {
		return err
	}
	return a.expectStop(ctx, task, mw.ErrTimedOut, mw.TimedOut)
}

func (a *app) cancel(ctx context.Context) error {
	task, err := a.startBlocked(ctx)
	if err != nil {
		return err
	}
	if err := task.Cancel(ctx); err != nil {
		return err
	}
	return a.expectStop(ctx, task, mw.ErrCancelled, mw.Cancelled)
}

func (a *app) runDurable(ctx context.Context) error {
	err := concurrently(func(n int) error {
		task, err := order.Submit(ctx, a.client, n)
		if err != nil {
			return err
		}
		if err := a.client.Send(ctx, task.ID(), "tip", 1000, ""); err != nil {
			return err
		}
		return expectResult(ctx, task, 1000+2*n)
	})
	return errors.Join(err, expect("calls of steps", a.steps.Load(), 2*callers))
}

// shutDown stops the worker while it has a running task and a backlog. A second worker runs the remaining tasks.
func (a *app) shutDown(ctx context.Context) error {
	running, err := a.startBlocked(ctx)
	if err != nil {
		return err
	}
	backlog, err := square.SubmitMany(ctx, a.client, numbers(300))
	if err != nil {
		return err
	}
	a.stopWorker()
	close(a.release)
	if err := errors.Join(<-a.stopped, expectResult(ctx, running, "released")); err != nil {
		return err
	}
	if err := a.startWorker(ctx); err != nil {
		return err
	}
	for n, task := range backlog {
		if err := expectResult(ctx, task, n*n); err != nil {
			return err
		}
	}
	a.stopWorker()
	return errors.Join(<-a.stopped, a.expectSquares(len(backlog)))
}

// startBlocked submits a task of the kind block, and waits until its handler runs.
func (a *app) startBlocked(ctx context.Context, options ...mw.Option) (*mw.Task[string, string], error) {
	task, err := block.Submit(ctx, a.client, "released", options...)
	if err != nil {
		return nil, err
	}
	select {
	case <-a.started:
		return task, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the start of %s: %w", task.ID(), ctx.Err())
	}
}

// expectStop checks the final state of a blocked task, and the cause that its handler received.
func (a *app) expectStop(ctx context.Context, task *mw.Task[string, string], cause error, state mw.State) error {
	_, err := task.Wait(ctx)
	failure, isFailure := errors.AsType[*mw.TaskError](err)
	if !isFailure {
		return fmt.Errorf("error of %s = %v, want a TaskError", task.ID(), err)
	}
	return errors.Join(expect("state", failure.Status, state), expect("cause", <-a.causes, cause))
}

func (a *app) expectSquares(want int) error {
	return expect("calls of the handler", int(a.squares.Load()), want)
}

func expectResult[A any, R comparable](ctx context.Context, task *mw.Task[A, R], want R) error {
	got, err := task.Wait(ctx)
	if err != nil {
		return err
	}
	return expect("result of "+task.ID(), got, want)
}

func expect[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s = %v, want %v", what, got, want)
	}
	return nil
}

func concurrently(call func(caller int) error) error {
	errs := make([]error, callers)
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() { errs[i] = call(i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func numbers(count int) []int {
	all := make([]int, count)
	for n := range all {
		all[n] = n
	}
	return all
}
