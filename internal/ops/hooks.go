package ops

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// addHookWarnings reports hooks that failed or do not start. The newest tasks supplement the
// master's report, which omits hooks that failed while no master was running.
func (s *Summary) addHookWarnings(r records.HookHealth, newest []Task) {
	for _, t := range newest {
		if t.Spec.HookOf != "" && t.Group == GroupFailed {
			r.AddFailure(records.HookFailure{Task: t.ID.Short(), State: t.State, Ended: t.Ended})
		}
	}
	for _, p := range r.Problems(time.Now()) {
		s.warnf("%s; see %q", p.Text, p.Command)
	}
}

// describeHook returns the details of a hook, or nil if the hook has left the history.
func (d Direct) describeHook(ctx context.Context, id task.ID, with Lookups) (*Details, error) {
	hook, err := d.Describe(ctx, id, with)
	if errors.Is(err, submit.ErrNoTask) {
		return nil, nil
	}
	return &hook, err
}
