package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
)

// printProgress prints the progress and each worker's load once per second until ctx is done.
func (s *scenario) printProgress(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		loads, err := s.loads(ctx)
		if err != nil {
			continue // try again on the next tick
		}
		var line strings.Builder
		for _, name := range slices.Sorted(maps.Keys(loads)) {
			fmt.Fprintf(&line, "  %s:%d", name, loads[name])
		}
		s.logf("%4d of %d done; assigned to%s", s.finished.Load(), len(s.files), line.String())
	}
}

// loads returns the number of assigned tasks per worker name. A dead worker is listed until its
// tasks are reassigned.
func (s *scenario) loads(ctx context.Context) (map[string]int, error) {
	session, err := s.view.Session(ctx)
	if err != nil {
		return nil, err
	}
	return clustertest.Loads(ctx, session)
}

// report audits the task records and prints a summary. It returns an error if a task was lost, was
// recorded twice or has a wrong result.
func (s *scenario) report(ctx context.Context) error {
	session, err := s.view.Session(ctx)
	if err != nil {
		return err
	}
	records, err := clustertest.ReadRecords(ctx, session, s.ids)
	if err != nil {
		return err
	}
	audit := clustertest.NewAudit(records)
	s.logf("all tasks finished\n")
	fmt.Printf("  %-16s %6d\n", "tasks", audit.Tasks)
	fmt.Printf("  %-16s %6d\n", "attempts", audit.Attempts)
	fmt.Printf("  %-16s %6d\n", "reassigned", audit.Moved)
	fmt.Printf("  %-16s %6d\n", "lost", len(audit.Lost)+len(s.files)-audit.Tasks)
	fmt.Printf("  %-16s %6d\n", "wrong", len(s.wrong))
	fmt.Printf("  %-16s %6d\n", "recorded twice", len(audit.Twice))
	fmt.Printf("  %-16s %6d ms (session timeout %v)\n", "takeover", s.takeover.Milliseconds(), s.cluster.SessionTimeout())
	fmt.Printf("  %-16s %6.1f s\n\n", "time", time.Since(s.began).Seconds())

	for _, line := range s.wrong[:min(len(s.wrong), 5)] {
		fmt.Println("  wrong:", line)
	}
	switch {
	case audit.Tasks != len(s.files), len(audit.Lost) > 0:
		return fmt.Errorf("tasks were lost: %v", first(audit.Lost))
	case len(s.wrong) > 0:
		return fmt.Errorf("%d results are wrong", len(s.wrong))
	case len(audit.Twice) > 0:
		return fmt.Errorf("tasks were recorded twice: %v", first(audit.Twice))
	case audit.Moved == 0:
		return fmt.Errorf("the killed worker had no tasks, so the demo showed no reassignment")
	}
	return nil
}

func first(ids []task.ID) []task.ID { return ids[:min(len(ids), 5)] }
