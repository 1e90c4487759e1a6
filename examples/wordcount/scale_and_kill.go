package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

const pollInterval = 20 * time.Millisecond

// changeCluster scales and kills processes while the tasks run. Each step waits until a given
// fraction of the tasks has finished.
func (s *scenario) changeCluster(ctx context.Context) error {
	steps := []struct {
		share float64
		do    func(context.Context) error
	}{
		{0.15, func(context.Context) error { return s.addWorkers(2) }},
		{0.30, s.killWorker},
		{0.55, s.killMaster},
		{0.75, func(context.Context) error { return s.drainTo(2) }},
	}
	for _, step := range steps {
		if err := s.awaitFinished(ctx, int64(step.share*float64(len(s.files)))); err != nil {
			return err
		}
		if err := step.do(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *scenario) awaitFinished(ctx context.Context, n int64) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for s.finished.Load() < n {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
	return nil
}

// addWorkers starts n more workers.
func (s *scenario) addWorkers(n int) error {
	for range n {
		name := fmt.Sprintf("w%d", len(s.workers)+1)
		w, err := s.cluster.StartWorker(name, slots)
		if err != nil {
			return err
		}
		s.workers = append(s.workers, w)
	}
	s.logf("scaled to %d workers", len(s.running()))
	return nil
}

// killWorker sends SIGKILL to the worker with the most assigned tasks.
func (s *scenario) killWorker(ctx context.Context) error {
	loads, err := s.loads(ctx)
	if err != nil {
		return err
	}
	victim := slices.MaxFunc(s.running(), func(a, b *clustertest.Process) int { return loads[a.Name] - loads[b.Name] })
	assigned, err := s.pauseWithTasks(ctx, victim)
	if err != nil {
		return err
	}
	if err := victim.Kill(); err != nil {
		return err
	}
	s.logf("kill -9 %s, which had %d assigned tasks", victim.Name, assigned)
	return nil
}

// pauseWithTasks pauses a worker, waits until it has tasks, and returns their number. A worker that is not paused
// could finish all of its tasks before it is killed, and the demo would show no reassignment. The wait also
// ends if the worker's session has expired or all tasks have finished, because the worker cannot get a task then.
func (s *scenario) pauseWithTasks(ctx context.Context, w *clustertest.Process) (int, error) {
	if err := w.Pause(); err != nil {
		return 0, err
	}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		case <-tick.C:
		}
		loads, err := s.loads(ctx)
		assigned, isRegistered := loads[w.Name]
		isOver := s.finished.Load() == int64(len(s.files))
		if err != nil || assigned > 0 || !isRegistered || isOver {
			return assigned, err
		}
	}
}

// killMaster sends SIGKILL to the active master and measures the time until the standby assigns a
// task.
func (s *scenario) killMaster(ctx context.Context) error {
	session, err := s.view.Session(ctx)
	if err != nil {
		return err
	}
	addr, term, err := clustertest.ActiveMaster(ctx, session)
	if err != nil {
		return err
	}
	m := s.masters[addr]
	if m == nil {
		return fmt.Errorf("the active master %s is not part of this demo", addr)
	}
	killed := time.Now()
	if err := m.Kill(); err != nil {
		return err
	}
	s.logf("kill -9 %s, the active master of term %d", m.Name, term)
	assigned, err := clustertest.AwaitAssignmentAfter(ctx, session, term)
	if err != nil {
		return err
	}
	s.takeover = assigned.Sub(killed)
	s.logf("the standby took over and assigned after %v", s.takeover.Round(time.Millisecond))
	return nil
}

// drainTo shuts down workers gracefully until n remain.
func (s *scenario) drainTo(n int) error {
	running := s.running()
	for _, w := range running[:max(len(running)-n, 0)] {
		if err := w.Terminate(); err != nil {
			return err
		}
		s.logf("SIGTERM %s: it finishes its running tasks and exits", w.Name)
	}
	return nil
}

// running returns the live workers, oldest first.
func (s *scenario) running() []*clustertest.Process {
	var alive []*clustertest.Process
	for _, w := range s.workers {
		if w.Running() {
			alive = append(alive, w)
		}
	}
	return alive
}
