package submit

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/internal/record/signals"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// JoinJob makes the first worker of the caller's running job start an agent, which runs one step for the holder of
// the launcher's key. For an array, positions must select one element. The method is for mw's own packages.
func (c *Client) JoinJob(ctx context.Context, id task.ID, positions []array.Range, launcherKey string) (signals.Agent, error) {
	who := caller.From(ctx)
	join := &signals.Join{Key: launcherKey, Owner: who.Name}
	if who.Verified {
		key, err := c.ensureSealKey(ctx)
		if err != nil {
			return signals.Agent{}, err
		}
		join.Proof = key.JoinProof(string(id), who.Name, launcherKey)
	}
	answer, err := c.requestFromWorkers(ctx, id, positions, signals.Request{Join: join})
	if err != nil {
		return signals.Agent{}, err
	}
	if answer.Agent == nil { // An older client has rewritten the worker's record.
		return signals.Agent{}, errors.New("submit: the worker's answer was lost; try again")
	}
	return *answer.Agent, nil
}
