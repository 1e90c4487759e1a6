package submit

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// readUpstream returns the reason why a workflow waits for another schedule, or nil if it does not.
func readUpstream(ctx context.Context, s *coordinator.Session, t Task) (*Reason, error) {
	if len(t.Spec.AfterSchedules) == 0 {
		return nil, nil
	}
	chain, err := readWaitChain(ctx, s, t.ID)
	if err != nil {
		return nil, err
	}
	if len(chain) == 0 { // The master has not checked yet.
		return &Reason{Obstacle: Behind, Text: "waits for the schedule " + strings.Join(t.Spec.AfterSchedules, " and ")}, nil
	}
	if chain[0].State == workflow.UpstreamSucceeded {
		return nil, nil
	}
	text, remedy := chain[0].Explain()
	if blocked := workflow.BlockedWaits(chain, time.Now()); len(blocked) > 0 && blocked[0].Waiter == t.ID {
		text, remedy = blocked[0].Text, blocked[0].Remedy
	}
	if remedy != "" {
		text += " (" + remedy + ")"
	}
	return &Reason{Obstacle: Behind, Text: text}, nil
}

// maxWaitChain limits the waits that are read in order to find a cycle.
const maxWaitChain = 16

// readWaitChain returns a workflow's wait, then the wait of the run that it waits for, and so on.
func readWaitChain(ctx context.Context, s *coordinator.Session, first task.ID) (chain []workflow.Wait, _ error) {
	for id := first; len(chain) < maxWaitChain; {
		waits, err := ReadWaits(ctx, s, []task.ID{id})
		if err != nil || len(waits) == 0 {
			return chain, err
		}
		chain, id = append(chain, waits[0]), waits[0].Run
		if waits[0].State != workflow.UpstreamUnfinished || id == first {
			break
		}
	}
	return chain, nil
}

// ReadWaits returns what the given workflows wait for, in their order. It omits the workflows whose wait for another
// schedule has not begun, and those that the session may not read.
func ReadWaits(ctx context.Context, s *coordinator.Session, ids []task.ID) (waits []workflow.Wait, _ error) {
	for i, got := range lookup.GetEach(ctx, s, ids, workflow.UpstreamPath) {
		switch {
		case got.Err == nil:
			waits = append(waits, workflow.Wait{Upstream: workflow.ParseUpstream(got.Bytes), Waiter: ids[i], Since: got.Stat.Mtime})
		case !errors.Is(got.Err, coordinator.ErrNoNode) && !errors.Is(got.Err, coordinator.ErrNoAuth):
			return nil, got.Err
		}
	}
	return waits, nil
}
