package s3

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
)

// testJournal replays a step's result and a message that are too large for a znode.
func testJournal(t *testing.T, endpoint string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	blobstore.OpenS3 = Open
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	queue, err := local.Open(local.Config{Dir: t.TempDir(), SessionTimeout: time.Minute})
	check(err)
	running.Go(func() { _ = queue.Run(ctx) })
	admin, err := submit.Open(submit.Config{Coordinator: queue.Coordinator()})
	check(err)
	defer admin.Close()
	location := blobstore.Location{URL: "s3://bucket/journals", Endpoint: endpoint}
	_, err = ops.Wrap(admin).ConfigureStore(ctx, blobstore.Change{Location: &location})
	check(err)

	large, runs := strings.Repeat("x", 1<<20), new(atomic.Int32)
	mux, kind := mw.NewMux(), mw.Define[mw.None, string]("large", mw.Durable())
	kind.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
		stored, _ := mw.Step(ctx, "a", func(context.Context) (string, error) { runs.Add(1); return large, nil })
		message, _ := mw.Receive[string](ctx, "t", mw.Forever)
		if mw.FromContext(ctx).Attempt == 1 {
			return "", mw.Snooze(time.Millisecond)
		}
		return fmt.Sprint(stored == large, message == large+"!", runs.Load()), nil
	})
	client, err := mw.Open(mw.ClientConfig{Coordinator: queue.Coordinator()})
	check(err)
	defer client.Close()
	submitted, err := kind.Submit(ctx, client, mw.None{})
	check(err)
	check(client.Send(ctx, submitted.ID(), "t", large+"!", ""))

	working, stop := context.WithCancel(ctx)
	var worker sync.WaitGroup
	defer worker.Wait()
	defer stop()
	worker.Go(func() { _ = mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux}).Run(working) })
	if got, err := submitted.Wait(ctx); got != "true true 1" {
		t.Errorf("got %q, %v", got, err)
	}
}
