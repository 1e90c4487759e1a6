package children

import (
	"context"
	"fmt"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

// Send sends a message. A message without an idempotency key gets a key from the parent, as a child does.
func (c Submitter[R]) Send(ctx context.Context, q ops.Journals, to task.ID, m durable.Message) error {
	if c.Parent != nil && !c.NoReuse && m.Key == "" {
		a, err := c.Parent.Adopt(ctx, []string{journal.Hash(fmt.Sprintf("%s\n%s\n%s", to, m.Topic, m.Value))})
		if err != nil {
			return fmt.Errorf("ask the worker for the message's key: %w", err)
		}
		if len(a.Keys) > 0 {
			m.Key = a.Keys[0]
		}
	}
	return q.Send(ctx, to, m)
}
