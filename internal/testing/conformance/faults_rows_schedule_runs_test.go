package conformance

import (
	"context"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

func init() {
	work := functionSpec("succeed")
	for _, variant := range []struct {
		suffix   string
		schedule task.Schedule
		spec     task.Spec
	}{
		{"", task.Schedule{}, work},
		{"-exclusive-workflow", task.Schedule{Overlap: task.OverlapSkip}, twoSteps(work, work)},
	} {
		prepare := func(ctx context.Context, c *caller) error {
			s := variant.schedule
			s.Cron, s.Zone, s.Spec = "0 0 1 7 *", "UTC", task.Inline(variant.spec.WithRequires().Encode())
			_, err := c.queue.PutSchedule(ctx, "nightly", s)
			return err
		}
		addRows(
			taskRow("schedule-run"+variant.suffix, "RunSchedule", prepare, runScheduleNow).checkedFirst(),
			taskRow("backfill"+variant.suffix, "Backfill", prepare, backfillTwoTimes),
		)
	}
}

func runScheduleNow(ctx context.Context, c *caller) error {
	_, err := c.queue.RunSchedule(ctx, "nightly", nil)
	return err
}

func backfillTwoTimes(ctx context.Context, c *caller) error {
	from := time.Date(1998, 1, 1, 0, 0, 0, 0, time.UTC) // Virtual time starts in 2000.
	return c.queue.Backfill(ctx, "nightly", ops.Backfill{From: from, To: from.AddDate(2, 0, 0)}, func(ops.BackfillRun) error { return nil })
}
