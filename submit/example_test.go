package submit_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"sync"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
)

// This example submits a task for a Go handler, waits for the result, and prints the handler's
// output.
func Example() {
	ctx := context.Background()
	service, stop := startQueue()
	defer stop()

	c, err := submit.Open(submit.Config{Coordinator: service})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()
	h, err := c.Submit(ctx, task.Spec{Handler: "greet", Payload: json.RawMessage(`"world"`)})
	if err != nil {
		fmt.Println(err)
		return
	}
	r, err := h.Wait(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(h.ID(), r.Status, "exit", r.ExitCode())
	if err := h.Output(ctx, r, submit.Stdout, os.Stdout); err != nil {
		fmt.Println(err)
	}
	// Output:
	// task-0000000000 done exit 0
	// hello world
}

// startQueue runs a server, a master, and a worker with the handler "greet". The stop function ends them.
func startQueue() (service coordinator.Config, stop func()) {
	dir, err := os.MkdirTemp("", "example-")
	if err != nil {
		panic(err)
	}
	server, err := zkserver.Open(zkserver.Config{Dir: dir + "/server", Listen: "127.0.0.1:0"})
	if err != nil {
		panic(err)
	}
	service = coordinator.Config{Servers: []string{server.Addr().String()}}
	m, err := master.New(master.Config{Coordinator: service})
	if err != nil {
		panic(err)
	}
	w, err := worker.New(worker.Config{Coordinator: service, Dir: dir + "/worker", Handlers: map[string]worker.Handler{
		"greet": func(_ context.Context, t worker.Task) ([]byte, error) {
			var name string
			err := json.Unmarshal(t.Payload, &name)
			return fmt.Appendf(nil, "hello %s\n", name), err
		},
	}})
	if err != nil {
		panic(err)
	}
	stopServer := runUntilStopped(server.Run)
	stopMaster := runUntilStopped(m.Run)
	stopWorker := runUntilStopped(func(ctx context.Context) error { return w.Run(ctx, nil) })
	return service, func() {
		stopWorker()
		stopMaster()
		stopServer()
		os.RemoveAll(dir)
	}
}

// runUntilStopped calls the run function in a goroutine. The stop function cancels its context and waits for it.
func runUntilStopped(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}
