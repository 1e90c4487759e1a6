package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/submit"
)

func (q *Queue) collectBacklog(ctx context.Context, s *coordinator.Session, _ *submit.Client) error {
	data, _, err := s.Get(ctx, limits.BacklogPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	q.Backlog = limits.ParseBacklog(data).Scopes
	return nil
}

func findFullMemory(f *Facts) (found []Finding, known bool) {
	if f.Queue == nil {
		return nil, false
	}
	if text := (limits.Backlog{Scopes: f.Queue.Backlog}).Memory().Problem(); text != "" {
		found = append(found, Finding{Text: text, Do: limits.MemoryRemedy})
	}
	return found, true
}

func findFullBacklogs(f *Facts) (found []Finding, known bool) {
	if f.Queue == nil {
		return nil, false
	}
	for _, e := range f.Queue.Backlog {
		if !e.IsHigh() || e.IsMemory() {
			continue
		}
		if e.IsReservation() {
			text := fmt.Sprintf("%s rejects submits at %s, and keys use %s", e.Scope, limits.MemoryText(e.Limit.Bytes), limits.MemoryText(e.Used.Bytes))
			found = append(found, Finding{About: e.Kind, Text: text, Do: e.Remedy()})
			continue
		}
		state, flag := "has a large backlog", "--max-waiting"
		if e.IsFull() {
			state = "is full and rejects submits"
		}
		usage := fmt.Sprintf("%d of at most %d waiting tasks", e.Used.Tasks, e.Limit.Tasks)
		byTasks := limits.BacklogEntry{Scope: e.Scope, Limit: limits.BacklogUsage{Tasks: e.Limit.Tasks}, Used: e.Used}
		if byTasks.IsFull() != e.IsFull() || !byTasks.IsHigh() {
			usage, flag = fmt.Sprintf("%d of at most %d bytes of waiting tasks", e.Used.Bytes, e.Limit.Bytes), "--max-waiting-bytes"
		}
		do := "look for a runaway client with mw ps, then use mw cancel, add workers, or raise mw master " + flag
		if e.Kind == limits.KindQueue {
			do = fmt.Sprintf("add workers, use mw cancel --queue %s, or raise the limit with mw queue set %[1]s %s", e.Name, flag)
		}
		found = append(found, Finding{About: e.Name, Text: fmt.Sprintf("%s %s: it has %s", e.Scope, state, usage), Do: do})
	}
	return found, true
}
