package main

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// historyTasks is the default of "mw master --history-tasks".
const historyTasks = 100_000

// measureSustained measures the rate of single submits in the steady state, in which mw archives one
// task and deletes another for each task that it runs. The rounds follow each other
// immediately, because a master would use a pause to catch up.
func measureSustained(ctx context.Context, t *trial, q *queue, v values) error {
	fresh, err := throughput(ctx, q, t.cfg.tasks, 1)
	if err != nil {
		return err
	}
	isMW := t.kind.service != nil
	var liveBefore int
	if isMW {
		if liveBefore, err = fillHistory(ctx, t, q); err != nil {
			return err
		}
	}
	readCPU := t.startCPUMeter()
	start, tasks := time.Now(), 0
	for ; time.Since(start) < t.cfg.window; tasks += t.cfg.tasks {
		if _, err := throughput(ctx, q, t.cfg.tasks, 1); err != nil {
			return err
		}
	}
	v["sustained"] = float64(tasks) / time.Since(start).Seconds()
	v["sustained_ratio"] = v["sustained"] / fresh
	used, err := readCPU()
	v.addCPU("sustained", used, tasks)
	if err != nil || !isMW {
		return err
	}
	live, _, err := countTasks(ctx, t)
	v["sustained_archived"] = 1 - float64(live-liveBefore)/float64(tasks)
	return err
}

// fillHistory runs tasks until the history is full. It returns the number of tasks in /tasks.
func fillHistory(ctx context.Context, t *trial, q *queue) (int, error) {
	for {
		live, archived, err := countTasks(ctx, t)
		if err != nil || archived >= t.cfg.history {
			return live, err
		}
		if _, err := throughput(ctx, q, t.cfg.tasks, 1); err != nil {
			return 0, err
		}
	}
}

// countTasks returns the number of tasks in /tasks, and in the history.
func countTasks(ctx context.Context, t *trial) (live, archived int, err error) {
	s, err := t.connect(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer s.Close()
	stat, _, err := s.Exists(ctx, task.TasksPath)
	if err != nil {
		return 0, 0, err
	}
	data, _, err := s.Get(ctx, task.HistoryPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		err = nil
	}
	return stat.NumChildren, task.ParseHistoryTotal(data).Tasks, err
}
