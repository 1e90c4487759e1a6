package explain

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/client"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/lookup"
)

// readUpstream returns the reason why a workflow waits for another schedule, or nil if it does not.
func readUpstream(ctx context.Context, s *coordinator.Session, t client.Task) (*Reason, error) {
	if len(t.Spec.AfterSchedules) == 0 {
		return nil, nil
	}
	data, _, err := s.Get(ctx, workflow.UpstreamPath(t.ID))
	u := workflow.ParseUpstream(data)
	if err = lookup.UnlessMissing(err); err != nil || u.State == workflow.UpstreamSucceeded {
		return nil, err
	}
	at := u.At.Format(time.RFC3339)
	r := &Reason{Obstacle: Behind, Text: fmt.Sprintf("waits for the schedule %s to succeed for %s", u.Schedule, at)}
	backfill := fmt.Sprintf("mw cron backfill %s --from %s --to %[2]s", u.Schedule, at)
	switch u.State {
	case workflow.UpstreamUnfinished:
		r.Text += fmt.Sprintf(": its run %s has not finished", u.Run.Short())
	case workflow.UpstreamFailed:
		r.Text += fmt.Sprintf(": its run %s has failed (mw resume %[1]s)", u.Run.Short())
	case workflow.UpstreamMissing:
		r.Text += fmt.Sprintf(": that time has no successful run (%s)", backfill)
	case workflow.UpstreamUnknown:
		r.Text += fmt.Sprintf(": the outcome of that time has left the history (%s --all)", backfill)
	default: // The master has not checked yet.
		r.Text = "waits for the schedule " + strings.Join(t.Spec.AfterSchedules, " and ")
	}
	return r, nil
}
