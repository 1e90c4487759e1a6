package library_test

import (
	"context"
	"encoding/json"
	"os"
	"testing"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"golang.org/x/sync/errgroup"
)

// BenchmarkTasks measures no-op tasks from submit to result, once through this package and once
// through the lower-level packages "submit" and "worker".
func BenchmarkTasks(b *testing.B) {
	const slots = 16
	b.Run("mw", func(b *testing.B) {
		mux := mw.NewMux()
		count.Handle(mux, func(_ context.Context, n int) (int, error) { return n, nil })
		defer inBackground(mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: slots}).Run)()
		benchmarkTasks(b, func(n int) ([]func() error, error) {
			tasks, err := count.SubmitMany(ctx, client, make([]int, n))
			waits := make([]func() error, len(tasks))
			for i, t := range tasks {
				waits[i] = func() error { _, err := t.Wait(ctx); return err }
			}
			return waits, err
		})
	})
	b.Run("low-level", func(b *testing.B) {
		service := coordinator.Config{Servers: []string{os.Getenv("MW_SERVERS")}}
		w, err := worker.New(worker.Config{Coordinator: service, Dir: b.TempDir(), Slots: slots, Handlers: map[string]worker.Handler{
			"below": func(_ context.Context, t worker.Task) ([]byte, error) { return nil, t.SetResult(t.Payload) },
		}})
		if err != nil {
			b.Fatal(err)
		}
		defer inBackground(func(ctx context.Context) error { return w.Run(context.WithoutCancel(ctx), ctx.Done()) })()
		c, err := submit.Open(submit.Config{Coordinator: service})
		if err != nil {
			b.Fatal(err)
		}
		defer c.Close()
		benchmarkTasks(b, func(n int) ([]func() error, error) {
			specs := make([]task.Spec, n)
			for i := range specs {
				specs[i] = task.Spec{Handler: "below", Name: "below", Payload: []byte("0")}
			}
			handles, err := c.SubmitMany(ctx, specs)
			waits := make([]func() error, len(handles))
			for i, h := range handles {
				waits[i] = func() error {
					r, err := h.Wait(ctx)
					if err != nil {
						return err
					}
					return json.Unmarshal(r.Last.Result, new(int))
				}
			}
			return waits, err
		})
	})
}

func benchmarkTasks(b *testing.B, submit func(n int) (waits []func() error, err error)) {
	const many = 5000
	b.ReportAllocs()
	for b.Loop() {
		waits, err := submit(many)
		if err != nil {
			b.Fatal(err)
		}
		var waiting errgroup.Group
		waiting.SetLimit(64)
		for _, wait := range waits {
			waiting.Go(wait)
		}
		if err := waiting.Wait(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N*many)/b.Elapsed().Seconds(), "tasks/s")
}
