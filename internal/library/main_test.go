package library_test

import (
	"context"
	"log"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/local"
)

// TestMain starts a server and a master for the tests that run in real time. They find them through MW_SERVERS.
func TestMain(m *testing.M) {
	testenv.Reset()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "mw-library-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	queue, err := local.Open(local.Config{Dir: dir, SessionTimeout: time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = queue.Run(ctx) })
	defer running.Wait()
	defer stop()
	os.Setenv("XDG_CACHE_HOME", filepath.Join(dir, "cache"))
	os.Setenv("MW_ACCESS", "none")
	os.Setenv("MW_SERVERS", queue.Coordinator().Servers[0])
	if client, err = mw.Open(mw.ClientConfig{}); err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	return m.Run()
}

// The tests in real time share this context and client.
var (
	ctx    = context.Background()
	client *mw.Client
)

// serve runs a worker until the returned stop function is called.
func serve(mux *mw.Mux) (stop func()) {
	return inBackground(mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 4}).Run)
}

// inBackground calls the run function in a goroutine. The returned stop function cancels that
// goroutine's context and waits for it to return.
func inBackground(run func(context.Context) error) (stop func()) {
	working, end := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(working); err != nil {
			log.Fatal(err)
		}
	})
	return func() {
		end()
		running.Wait()
	}
}

var count = mw.Define[int, int]("count")

// countMux returns a Mux in which the handle function is the handler for tasks of the kind "count".
func countMux(handle func(context.Context, int) (int, error)) *mw.Mux {
	mux := mw.NewMux()
	count.Handle(mux, handle)
	return mux
}
