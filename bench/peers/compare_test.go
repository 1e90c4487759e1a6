package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestServerThatExitsFailsTheRun(t *testing.T) {
	broken := kind{name: "broken", figures: common, start: func(ctx context.Context, t *trial) (queue, error) {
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

// A steadyQueue takes the same time for each task.
type steadyQueue struct {
	perTask time.Duration
	tasks   int
}

func (q *steadyQueue) submit(_ context.Context, n int) error {
	q.tasks += n
	return nil
}

func (q *steadyQueue) finish(ctx context.Context) error { return sleep(ctx, q.perTask) }

func (q *steadyQueue) close() {}

func TestPacedLatencyExcludesThePauses(t *testing.T) {
	for perTask, wantTasks := range map[time.Duration]int{2 * time.Millisecond: 500, 250 * time.Millisecond: 20} {
		synctest.Test(t, func(t *testing.T) {
			q := &steadyQueue{perTask: perTask}
			p50, p99, err := pacedLatency(t.Context(), q)
			if err != nil || p50 != perTask || p99 != perTask || q.tasks != wantTasks {
				t.Errorf("%d tasks, p50 %v, p99 %v, %v; want %d tasks of %v", q.tasks, p50, p99, err, wantTasks, perTask)
			}
		})
	}
}
