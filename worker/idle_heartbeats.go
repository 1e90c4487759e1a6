package worker

import (
	"context"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// heartbeatSpacing limits the heartbeats of a large cluster: among n workers, a worker without tasks
// sends one heartbeat per n times this duration. The session keeps that interval between its default and
// a quarter of its timeout. A worker with tasks uses the default.
const heartbeatSpacing = 5 * time.Millisecond

// heartbeatRampDelay is how long a worker must have tasks before it returns to the default interval. That
// usually causes an immediate heartbeat, which costs as much as a batch of very short tasks.
const heartbeatRampDelay = 100 * time.Millisecond

// watchClusterSize reads the number of workers at growing intervals, until ctx is done. It sets no
// watch, which would wake every worker whenever a worker joins.
func (i *instance) watchClusterSize(ctx context.Context) {
	pause := coordinator.Backoff{First: 5 * time.Second, Most: max(5*time.Minute, i.s.Timeout())}
	for {
		if stat, _, err := i.s.Exists(ctx, task.WorkersPath); err == nil {
			select {
			case i.clusterSizes <- stat.NumChildren:
			case <-ctx.Done():
			}
		}
		if pause.Wait(ctx) != nil {
			return
		}
	}
}

// paceHeartbeats sets the session's heartbeat interval. It returns the time at which it must be called
// again, or zero. It runs on the event loop.
func (i *instance) paceHeartbeats(now time.Time) time.Time {
	if len(i.slots.assignments) == 0 && i.slots.busy == 0 {
		i.busySince = time.Time{}
		i.s.SetProbeInterval(time.Duration(i.clusterSize) * heartbeatSpacing)
		return time.Time{}
	}
	if i.busySince.IsZero() {
		i.busySince = now
	}
	if at := i.busySince.Add(heartbeatRampDelay); now.Before(at) && i.clusterSize > smallCluster {
		return at
	}
	i.s.SetProbeInterval(0)
	return time.Time{}
}

// smallCluster is the number of workers up to which idle workers use the default interval of a second.
const smallCluster = int(time.Second / heartbeatSpacing)
