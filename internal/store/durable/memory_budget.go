package durable

import (
	"context"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// tightInline replaces [journal.MaxInline] while the memory budget is full. A shorter value would save little,
// because its entry needs as much.
const tightInline = 512

// inlineLimit returns the size of the largest value that the servers store.
func inlineLimit(record limits.Backlog) int {
	if record.Memory().IsFull() {
		return tightInline
	}
	return journal.MaxInline
}

// inlineLimitFor is like inlineLimit, but reads the record if it matters for the value.
func inlineLimitFor(ctx context.Context, s *coordinator.Session, value []byte) int {
	if len(value) <= tightInline || len(value) > journal.MaxInline {
		return journal.MaxInline
	}
	data, _, _ := s.Get(ctx, limits.BacklogPath) // The record is usually missing, and the write reports an outage.
	return inlineLimit(limits.ParseBacklog(data))
}

// A FullError reports that a message was refused because a limit in bytes is reached.
type FullError struct{ limits.Refusal }

func (e *FullError) Error() string { return e.Scope.String() + " is full" }

// admitMessage returns a [FullError] if the servers have no room for a message.
//
// Started work must be able to finish. Up to the ceiling of the memory budget, a running task can therefore send
// messages, and each topic of a task can have one unread message. A message that ends a wait is never refused.
func admitMessage(ctx context.Context, s *coordinator.Session, record limits.Backlog, to task.ID, spec *task.Spec, m Message) error {
	var full *FullError
	for _, e := range record.Scopes {
		applies := e.Kind == limits.KindMemory || e.Kind == limits.KindCluster || e.Scope == limits.Scope{Kind: limits.KindQueue, Name: spec.QueueName()}
		if e.Limit.Tasks = 0; applies && e.IsFull() {
			full = &FullError{limits.Refusal{BacklogEntry: e, Wanted: limits.BacklogUsage{Bytes: int64(min(len(m.Value), journal.MaxInline))}}}
		}
	}
	ceiling, _ := record.Find(limits.Scope{Kind: limits.KindChildren})
	forTasks := ceiling
	if len(record.Turns) > 0 { // The sender is unknown, but the functions without a turn are paused.
		forTasks, _ = record.Find(limits.Scope{Kind: limits.KindTurns})
	}
	if full == nil || !forTasks.IsFull() && taskstore.IsDerivedKey(m.Key) {
		return nil
	}
	mailbox := s.ReadEach(ctx, []coordinator.Read{coordinator.ReadChildren(journal.MailboxPath(journal.Of(to, spec)))})[0]
	switch err := readError(mailbox); {
	case err != nil:
		return err
	case journal.OldestMessage(mailbox.Names, m.Topic) != "":
		return full
	case !ceiling.IsFull():
		return nil
	}
	t, err := taskstore.Load(ctx, s, to, taskstore.Parts{Attempts: 1})
	if err != nil {
		return err
	}
	wait, err := ReadWait(ctx, s, to, spec, t.Last().Awaits)
	if err != nil || wait.topics[m.Topic] {
		return err
	}
	return full
}
