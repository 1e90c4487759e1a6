package repair

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/client/read"
	"github.com/mwqueue/mw/internal/store/pastruns"
	"github.com/mwqueue/mw/task"
)

type missingWorkKey struct{}

// forMissingWork returns a context for a repair that is meant to run only work that has not succeeded.
func forMissingWork(ctx context.Context) context.Context {
	return context.WithValue(ctx, missingWorkKey{}, true)
}

func isForMissingWork(ctx context.Context) bool { return ctx.Value(missingWorkKey{}) != nil }

// checkTimeIsMissing refuses a retry if a later run from another family, such as a backfill, has succeeded for the
// same scheduled time or is unfinished. It allows the retry of a successful run, which is a deliberate repetition,
// unless the retry reuses data that the later run has replaced.
func (c *Repairer) checkTimeIsMissing(ctx context.Context, s task.Schedule, retry *task.Spec, reusesData bool) error {
	root := cmp.Or(retry.RetryRoot, retry.RetryOf)
	template, _ := task.ParseSpec([]byte(s.Spec))
	var runs pastruns.Index
	for t, err := range c.client.All(ctx, cmp.Or(template.Name, retry.Schedule), "") {
		if err != nil {
			return err
		}
		if task.CompareIDs(t.ID, root) < 0 {
			break
		}
		isForeign := t.Spec.Owner != "" && template.Owner != "" && t.Spec.Owner != template.Owner
		if t.Spec.Schedule != retry.Schedule || isForeign {
			continue
		}
		run := pastruns.NewRun(t.ID, &t.Spec, "")
		if !t.Ended.IsZero() {
			run.Status = task.Status(t.State)
		}
		if run.ID == retry.RetryOf && run.Status == task.StatusDone && !reusesData {
			return nil
		}
		runs.Add(run)
	}
	err := c.conn.WithSession(ctx, func(s *coordinator.Session) (err error) {
		runs.Expired, err = pastruns.Read(ctx, s, retry.Schedule)
		return err
	})
	if err != nil {
		return err
	}
	runs.Expired = runs.Expired.Since(retry.RetryOf)
	at := retry.ScheduledAt.Format(time.RFC3339)
	switch state, other := runs.State(retry.ScheduledAt); {
	case other.Root == root:
		return nil
	case state == pastruns.Unfinished:
		return conflictError(fmt.Sprintf("%s, another run of the schedule %s for %s, has not ended; wait for it instead", other.ID, retry.Schedule, at))
	case state == pastruns.Succeeded:
		const format = `%s %w: %s has since succeeded for %s; to run that time again, use "mw retry %s"`
		return fmt.Errorf(format, retry.RetryOf, errSuperseded, cmp.Or(string(other.ID), "another run"), at, retry.RetryOf.Short())
	}
	return nil
}

// errSuperseded reports that a later run has succeeded for the same scheduled time.
var errSuperseded = fmt.Errorf("%w", read.ErrNotAgain)
