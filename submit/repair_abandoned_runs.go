package submit

import (
	"context"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// settledFamily is like [lookup.Client.Family], but first discards the retries whose submit was abandoned.
func (c *Repairer) settledFamily(ctx context.Context, id task.ID) (lookup.Family, error) {
	return c.settled(ctx, func() (lookup.Family, error) { return c.families.Family(ctx, id, lookup.Everything) })
}

// settledWhole does the same for [lookup.Client.Whole]. A dry run discards nothing.
func (c *Repairer) settledWhole(ctx context.Context, member retries.Link, isDryRun bool) (lookup.Family, error) {
	read := func() (lookup.Family, error) { return c.families.Whole(ctx, member) }
	if isDryRun {
		return read()
	}
	return c.settled(ctx, read)
}

func (c *Repairer) settled(ctx context.Context, read func() (lookup.Family, error)) (lookup.Family, error) {
	family, err := read()
	if err != nil {
		return nil, err
	}
	isOutdated := false
	for _, run := range family {
		if run.Status != "" || !run.IsRetry() || run.Elements != nil {
			continue
		}
		if _, err := c.client.discardIfAbandoned(ctx, run.ID); err != nil {
			return nil, err
		}
		isOutdated = true // The submit may also have been completed during the wait.
	}
	if isOutdated {
		return read()
	}
	return family, nil
}
