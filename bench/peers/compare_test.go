package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestServerThatExitsFailsTheRun(t *testing.T) {
	broken := kind{name: "broken", figures: common, start: func(ctx context.Context, t *trial) (*queue, error) {
		address, err := freeAddress()
		if err != nil {
			return nil, err
		}
		return nil, t.startServer(ctx, "server", address, t.command("/bin/sh", "-c", "echo bad setting; exit 1"))
	}}
	cfg := config{kinds: []kind{broken}, figures: []string{"latency"}, rounds: 1, tries: 1, dir: t.TempDir()}
	_, err := compare(t.Context(), cfg)
	if !errors.Is(err, errExited) || !strings.Contains(err.Error(), "bad setting") {
		t.Errorf("compare = %v, want the server's exit and its log", err)
	}
}

// A steadyClient takes the same time for each task.
type steadyClient struct {
	node    string
	perTask time.Duration
	tasks   int
}

func (c *steadyClient) submit(_ context.Context, n int, _ taskSpec) error {
	c.tasks += n
	return nil
}

func (c *steadyClient) awaitNewest(ctx context.Context) error { return sleep(ctx, c.perTask) }

func (c *steadyClient) close() {}

func TestClientsAreSpreadOverTheNodes(t *testing.T) {
	q := &queue{nodes: []string{"a", "b", "c"}, dial: func(_ context.Context, node string) (client, error) {
		return &steadyClient{node: node}, nil
	}}
	if err := errors.Join(q.connect(t.Context(), 2), q.connect(t.Context(), 5)); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range q.clients {
		got = append(got, c.(*steadyClient).node)
	}
	if want := []string{"a", "b", "c", "a", "b"}; !slices.Equal(got, want) {
		t.Errorf("nodes = %v, want %v", got, want)
	}
}

func TestWaiterAwaitsTheTasksOfAllWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCompletionWaiter(new(counters))
		w.submitted.Store(2)
		for _, delay := range []time.Duration{time.Second, 3 * time.Second} {
			stdout, worker := io.Pipe()
			go w.listen(bufio.NewReader(stdout))
			go func() {
				defer worker.Close()
				for _, s := range []stage{handled, confirmed} {
					time.Sleep(delay)
					w.counters.add(s, worker)
				}
			}()
		}
		start := time.Now()
		for s, want := range []time.Duration{handled: 3 * time.Second, confirmed: 6 * time.Second} {
			if err := w.await(t.Context(), stage(s)); err != nil || time.Since(start) != want {
				t.Errorf("stage %d: %v after %v, want success after %v", s, err, time.Since(start), want)
			}
		}
	})
}

func TestPacedLatencyExcludesThePauses(t *testing.T) {
	for perTask, wantTasks := range map[time.Duration]int{2 * time.Millisecond: 500, 250 * time.Millisecond: 20} {
		synctest.Test(t, func(t *testing.T) {
			c := &steadyClient{perTask: perTask}
			p50, p99, err := pacedLatency(t.Context(), &queue{clients: []client{c}})
			if err != nil || p50 != perTask || p99 != perTask || c.tasks != wantTasks {
				t.Errorf("%d tasks, p50 %v, p99 %v, %v; want %d tasks of %v", c.tasks, p50, p99, err, wantTasks, perTask)
			}
		})
	}
}
