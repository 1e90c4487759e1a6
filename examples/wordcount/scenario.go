package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

const (
	slots  = 2   // slots per worker
	window = 400 // the maximum number of unfinished tasks
	chunk  = 50  // tasks per SubmitMany call
)

// A scenario is one run of the demo: the cluster, the tasks and the results.
type scenario struct {
	cluster *clustertest.Cluster
	client  *submit.Client
	view    *coordinator.Client
	files   []file
	began   time.Time

	masters map[string]*clustertest.Process // keyed by listen address
	workers []*clustertest.Process          // all started workers, oldest first

	finished atomic.Int64 // tasks whose result has been read
	takeover time.Duration

	mu    sync.Mutex // protects the fields below
	ids   []task.ID
	wrong []string
}

func newScenario(ctx context.Context, c *clustertest.Cluster, files []file) (*scenario, error) {
	cfg := coordinator.Config{Servers: []string{c.Servers()}, SessionTimeout: c.SessionTimeout()}
	client, err := submit.Open(submit.Config{Coordinator: cfg})
	if err != nil {
		return nil, err
	}
	s := &scenario{
		cluster: c, client: client, view: coordinator.NewClient(cfg), files: files,
		began: time.Now(), masters: make(map[string]*clustertest.Process),
	}
	s.logf("server on %s, %d files to count", c.Servers(), len(files))
	for _, name := range []string{"m1", "m2"} {
		m, err := c.StartMaster(name)
		if err != nil {
			return nil, err
		}
		s.masters[m.Addr] = m
	}
	return s, s.addWorkers(3)
}

func (s *scenario) close() {
	s.client.Close()
	s.view.Close()
}

// run runs all tasks while changeCluster scales and kills processes.
func (s *scenario) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var g errgroup.Group
	g.Go(func() error { s.printProgress(ctx); return nil })
	g.Go(func() error { defer cancel(); return s.count(ctx) })
	g.Go(func() error {
		if err := s.changeCluster(ctx); err != nil && ctx.Err() == nil {
			cancel()
			return err
		}
		return nil
	})
	return g.Wait()
}

// count submits a task for every file and checks the results. The window constant limits how many
// tasks are unfinished at a time.
func (s *scenario) count(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	inFlight := make(chan struct{}, window)
	for i := 0; i < len(s.files); i += chunk {
		part := s.files[i:min(i+chunk, len(s.files))]
		specs := make([]task.Spec, len(part))
		for j, f := range part {
			select {
			case inFlight <- struct{}{}:
			case <-ctx.Done():
				return g.Wait()
			}
			specs[j] = task.Spec{Shell: countCommand(f.path)}
		}
		handles, err := s.client.SubmitMany(ctx, specs)
		if err != nil {
			return err
		}
		for j, h := range handles {
			g.Go(func() error {
				defer func() { <-inFlight }()
				return s.check(ctx, h, part[j])
			})
		}
	}
	return g.Wait()
}

// check waits for one task and compares its output with the expected count.
func (s *scenario) check(ctx context.Context, h *submit.Handle, f file) error {
	s.mu.Lock()
	s.ids = append(s.ids, h.ID())
	s.mu.Unlock()
	r, err := h.Wait(ctx)
	if err != nil {
		return err
	}
	got := strings.TrimSpace(string(r.Last.Stdout))
	if got != strconv.Itoa(f.words) {
		s.mu.Lock()
		s.wrong = append(s.wrong, fmt.Sprintf("%s: %s returned %q, want %d (%s)", h.ID(), f.path, got, f.words, r.Status))
		s.mu.Unlock()
	}
	s.finished.Add(1)
	return nil
}

// logf prints a line with the elapsed time.
func (s *scenario) logf(format string, args ...any) {
	fmt.Printf("%6.1fs  %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}
