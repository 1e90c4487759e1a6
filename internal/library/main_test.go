package library_test

import (
	"context"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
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

// A bubble is an in-memory queue that runs in virtual time (a synctest bubble), with a server, a
// master and a client.
type bubble struct {
	*testing.T
	server *zktest.Server
	client *mw.Client
	ctx    context.Context // cancelled at the end of the test, which stops the workers
	wg     *sync.WaitGroup
}

func inBubble(t *testing.T, test func(b bubble)) {
	synctest.Test(t, func(t *testing.T) {
		server := zktest.NewServer(t, zktest.InMemory)
		ctx, stop := context.WithCancel(t.Context())
		b := bubble{t, server, nil, ctx, new(sync.WaitGroup)}
		b.client = b.open(server.Dial)
		m, err := master.New(master.Config{Coordinator: b.coordinatorConfig(server.Dial), Listener: zktest.NewListener()})
		if err != nil {
			t.Fatal(err)
		}
		var leads sync.WaitGroup
		leading, resign := context.WithCancel(t.Context())
		leads.Go(func() { _ = m.Run(leading) })
		defer leads.Wait()
		defer resign()
		defer b.client.Close()
		defer b.wg.Wait()
		defer stop()
		test(b)
	})
}

type dial = func(ctx context.Context, network, addr string) (net.Conn, error)

func (b bubble) coordinatorConfig(dial dial) coordinator.Config {
	return coordinator.Config{Servers: []string{b.server.Addr()}, Dial: dial, SessionTimeout: 10 * time.Second}
}

func (b bubble) open(dial dial) *mw.Client {
	b.Helper()
	// A worker's address is only a label, which must not be dialed on the real network.
	closed := zktest.NewListener()
	closed.Close()
	offline := &http.Client{Transport: &http.Transport{DialContext: closed.Dial}}
	c, err := mw.Open(mw.ClientConfig{Coordinator: b.coordinatorConfig(dial), HTTP: offline})
	if err != nil {
		b.Fatal(err)
	}
	return c
}

// runWorker runs a worker in the background until ctx is done.
func (b bubble) runWorker(ctx context.Context, cfg mw.WorkerConfig) {
	cfg.Worker = worker.Config{Listener: zktest.NewListener(), Dir: b.TempDir()}
	if cfg.Client == nil {
		cfg.Client = b.client
	}
	b.wg.Go(func() {
		if err := mw.NewWorker(cfg).Run(ctx); err != nil {
			b.Error(err)
		}
	})
}

func (b bubble) submit(options ...mw.Option) *mw.Task[int, int] {
	b.Helper()
	t, err := count.Submit(b.ctx, b.client, 1, options...)
	if err != nil {
		b.Fatal(err)
	}
	return t
}

var count = mw.Define[int, int]("count")

// countMux returns a Mux in which the handle function is the handler for tasks of the kind "count".
func countMux(handle func(context.Context, int) (int, error)) *mw.Mux {
	mux := mw.NewMux()
	count.Handle(mux, handle)
	return mux
}
