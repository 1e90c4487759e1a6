package local_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"sync"

	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

func shout(ctx context.Context, dir string) error {
	queue, err := local.Open(local.Config{
		Dir: dir,
		Handlers: map[string]worker.Handler{
			"shout": func(_ context.Context, t worker.Task) ([]byte, error) {
				return bytes.ToUpper(t.Payload), nil
			},
		},
	})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { queue.Run(ctx) }) // a server, a master and a worker
	defer running.Wait()
	defer stop()

	client, err := submit.Open(submit.Config{Coordinator: queue.Coordinator()})
	if err != nil {
		return err
	}
	defer client.Close()
	handle, err := client.Submit(ctx, task.Spec{Handler: "shout", Payload: []byte(`"hello"`)})
	if err != nil {
		return err
	}
	result, err := handle.Wait(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("%s %s\n", result.Status, result.Last.Stdout)
	return nil
}

// This example runs a queue in one process, with a Go function as the handler.
func Example() {
	dir, err := os.MkdirTemp("", "mw-local-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := shout(context.Background(), dir); err != nil {
		log.Fatal(err)
	}
	// Output: done "HELLO"
}
