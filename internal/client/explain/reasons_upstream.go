package explain

import (
	"context"
	"strings"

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
	text, remedy := u.Explain()
	switch {
	case text == "": // The master has not checked yet.
		text = "waits for the schedule " + strings.Join(t.Spec.AfterSchedules, " and ")
	case remedy != "":
		text += " (" + remedy + ")"
	}
	return &Reason{Obstacle: Behind, Text: text}, nil
}
