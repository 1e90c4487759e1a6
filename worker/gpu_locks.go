package worker

import (
	"maps"
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/handover"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/internal/gpu"
)

// A worker locks each GPU for the whole host while an attempt uses it. It does not offer the GPUs that other workers
// have locked, such as a predecessor that is still draining.

// gpuPollInterval is how often a worker with GPUs checks which of them other workers have locked.
const gpuPollInterval = time.Second

// gpuLocks implements the Locker of package gpu. It is owned by the event loop.
type gpuLocks struct {
	handover.HostLocks
	tree string // see attempts.TreeID
	node string // see declaredNode

	isNamed bool // the worker is not named after its host
	shares  bool // Lock ignores other workers' locks on undetected devices; see takeAsNode
}

// declaredNode returns the worker's name if the worker lists its GPUs and is not named after its host. Several such
// workers can simulate a cluster on one host, so their undetected GPUs are separate devices.
func (c *Config) declaredNode() string {
	if len(c.GPUs) == 0 || !c.hasOwnName() {
		return ""
	}
	return c.Name
}

func (c *Config) hasOwnName() bool {
	host, _ := os.Hostname()
	return c.Name != host && !strings.HasPrefix(c.Name, host+"-")
}

// takeAsNode is the fallback for a node of a multi-node task whose GPUs are locked. Named workers that give only a
// count of GPUs may simulate nodes too, and the task's other node would never release the undetected devices.
func (l *gpuLocks) takeAsNode(pool *gpu.Pool, needs task.Amounts) (gpu.Devices, bool) {
	l.shares = l.isNamed
	defer func() { l.shares = false }()
	return takeGPUs(pool, needs)
}

// name returns the name of a device's lock. A device that was only declared has a meaning in its cluster alone.
func (l *gpuLocks) name(device string, isDetected bool) string {
	if isDetected {
		return "gpu " + device
	}
	return "gpu " + device + " of " + l.tree + "/" + l.node
}

func (l *gpuLocks) Lock(device string, isDetected bool) bool {
	return l.TryLock(l.name(device, isDetected)) || l.shares && !isDetected
}

func (l *gpuLocks) Release(device string, isDetected bool) { l.Unlock(l.name(device, isDetected)) }

func (l *gpuLocks) IsBusy(device string, isDetected bool) bool {
	return l.IsHeldElsewhere(l.name(device, isDetected))
}

// A gpuView is an instance's view of the GPUs that other workers have locked.
type gpuView struct {
	busy     int
	nextPoll time.Time // zero if the worker has no GPUs
}

// pollGPUs updates i.foreignGPUs if that is due. It runs on the event loop, and before the registration.
func (i *instance) pollGPUs(now time.Time) {
	v := &i.foreignGPUs
	if now.Before(v.nextPoll) || i.w.cfg.Offers[task.GPUs] == 0 {
		return
	}
	busy := i.w.gpus.Busy()
	if busy != v.busy {
		i.log.Info().Int("count", busy).Msg("the number of GPUs that other workers on this host are using has changed; this worker offers the rest")
	}
	*v = gpuView{busy, now.Add(gpuPollInterval)}
}

// withoutGPUs returns the offers without n of their GPUs.
func withoutGPUs(offers task.Amounts, n int) task.Amounts {
	if n == 0 {
		return offers
	}
	offers = maps.Clone(offers)
	offers[task.GPUs] -= int64(n)
	return offers
}
