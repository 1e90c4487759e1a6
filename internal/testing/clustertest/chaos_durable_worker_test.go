package clustertest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/worker"
)

// orderWorkerCommand is the first argument that turns the test binary into a worker of TestLongDurableChaos.
const orderWorkerCommand = "order-worker"

var chaosOrder = mw.Define[int, mw.None]("order", mw.Durable())

// An orderEvent is a line of the trace file, to which all workers append.
type orderEvent struct {
	Order int
	Fence int64  // identifies the attempt; a later attempt has a higher fence
	Kind  string // "start", "run" (a step's function), "step" (its result), "message" or "end"
	Name  string
	Value int64
}

const (
	messagesPerOrder = 2
	noMessage        = -1
)

// runOrderWorker runs a worker until the process is killed.
func runOrderWorker(dir, name string) error {
	trace, err := os.OpenFile(filepath.Join(dir, "trace"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	client, err := mw.Open(mw.ClientConfig{Coordinator: coordinator.Config{SessionTimeout: durableSessionTimeout}})
	if err != nil {
		return err
	}
	mux := mw.NewMux()
	chaosOrder.Do(mux, func(ctx context.Context, n int) error {
		return orderAttempt{trace, n, mw.FromContext(ctx).Fence}.run(ctx)
	})
	cfg := mw.WorkerConfig{Client: client, Mux: mux, Slots: 16, Worker: worker.Config{Name: name, Dir: filepath.Join(dir, name)}}
	return mw.NewWorker(cfg).Run(context.Background())
}

// An orderAttempt runs an order, and traces what it does and observes.
type orderAttempt struct {
	trace *os.File
	order int
	fence int64
}

func (a orderAttempt) run(ctx context.Context) error {
	a.record("start", "", 0)
	chargedBy, err := a.step(ctx, "charge")
	if err != nil {
		return err
	}
	if a.order%7 == 0 && chargedBy == a.fence {
		return errors.New("this order needs a retry")
	}
	for i := range messagesPerOrder {
		if err := a.receive(ctx, i, mw.Forever); err != nil {
			return err
		}
	}
	if err := mw.Sleep(ctx, "packing", time.Duration(1+a.order%200)*time.Millisecond); err != nil {
		return err
	}
	if err := a.receive(ctx, messagesPerOrder, 0); err != nil { // This call would receive a duplicate.
		return err
	}
	if _, err := a.step(ctx, "ship"); err != nil {
		return err
	}
	a.record("end", "", 0)
	return nil
}

// step runs a step whose result is the fence of the attempt that ran it.
func (a orderAttempt) step(ctx context.Context, name string) (int64, error) {
	fence, err := mw.Step(ctx, name, func(context.Context) (int64, error) {
		a.record("run", name, 0)
		return a.fence, nil
	})
	if err == nil {
		a.record("step", name, fence)
	}
	return fence, err
}

func (a orderAttempt) receive(ctx context.Context, i int, timeout time.Duration) error {
	value, err := mw.Receive[int64](ctx, "approval", timeout)
	if errors.Is(err, mw.ErrNoMessage) {
		value, err = noMessage, nil
	}
	if err == nil {
		a.record("message", fmt.Sprint(i), value)
	}
	return err
}

// record appends an event. A kill can cut a write at a page boundary, so the size of a line divides the page size.
func (a orderAttempt) record(kind, name string, value int64) {
	line, err := json.Marshal(orderEvent{a.order, a.fence, kind, name, value})
	if err == nil {
		_, err = fmt.Fprintf(a.trace, "%-127s\n", line)
	}
	if err != nil {
		panic(err)
	}
}
