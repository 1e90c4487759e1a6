package worker

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/cgroup"
	"github.com/mwqueue/mw/worker/gpu"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/output"
)

// ErrOffers is wrapped by the error that [New] returns for an invalid [Config].Offers or GPUs.
var ErrOffers = errors.New("worker: offers")

// findGPUs detects the GPUs that tasks may use and stores their count in c.Offers.
func (c Config) findGPUs() (*gpu.Pool, error) {
	devices, err := gpu.Find("/", os.LookupEnv, gpu.Wanted{Count: int(c.Offers[task.GPUs]), IDs: c.GPUs})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOffers, err)
	}
	delete(c.Offers, task.GPUs)
	if n := len(devices.IDs); n > 0 {
		c.Offers[task.GPUs] = int64(n)
	}
	return gpu.NewPool(devices), nil
}

// takeGPUs allocates the whole GPUs or the share of a GPU that a task needs.
func takeGPUs(pool *gpu.Pool, needs task.Amounts) (gpu.Devices, bool) {
	if share := needs[task.MilliGPUs]; share > 0 {
		return pool.TakeShare(share)
	}
	return pool.Take(needs[task.GPUs])
}

// openCgroups sets up the cgroups that enforce memory limits. It returns nil if limits are disabled
// or unavailable, and logs the reason if they are unavailable.
func (c Config) openCgroups() *cgroup.Tree {
	if !c.LimitMemory || len(c.Guard) == 0 {
		return nil
	}
	var tree *cgroup.Tree
	owner, err := output.Identify(c.Dir)
	if err == nil && c.previous != nil {
		return cgroup.Adopt(c.previous.Cgroups, owner)
	}
	if err == nil {
		tree, err = cgroup.Open("/", owner)
	}
	if err == nil && !guard.CanStartIn() {
		err = errors.New("this system does not support starting a process in a cgroup")
	}
	if err != nil {
		c.Log.Info().Err(err).Msg("--mem is used for scheduling but not enforced")
		return nil
	}
	return tree
}

// limitMemory creates the cgroup for an attempt's command. It returns nil if the command has no
// memory limit to enforce.
func (w *Worker) limitMemory(a *attempt) (*cgroup.Group, error) {
	bytes := a.spec.Needs[task.Memory]
	if w.cgroups == nil || bytes <= 0 {
		return nil, nil
	}
	group, err := w.cgroups.Limit(fmt.Sprintf("%s.%d", a.id(), a.number), bytes)
	if err != nil {
		return nil, fmt.Errorf("create cgroup: %w", err)
	}
	return group, nil
}

// execErrorAsKill adjusts the exit status of a command that hit its memory limit. If the limit is
// too small even to load the executable, exec fails with E2BIG or ENOMEM. Neither the worker nor
// the executable is at fault, so the failure is reported as SIGKILL.
func execErrorAsKill(end guard.End) guard.End {
	if end.Errno != 0 {
		end.Errno, end.Signal = 0, syscall.SIGKILL
	}
	return end
}

// recordOutOfMemory extends the error message of a failed attempt with the memory limit that it
// exceeded.
func recordOutOfMemory(r *task.Attempt, bytes int64) {
	r.PeakMemory = max(r.PeakMemory, bytes) // The kill may have prevented the measurement.
	if r.Outcome == task.OutcomeFailed {
		r.Error = strings.TrimSuffix("used more than its --mem "+task.SizeText(bytes)+"; "+r.Error, "; ")
	}
}
