package worker

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/internal/cgroup"
	"github.com/mwqueue/mw/worker/output"
)

// commandCgroups holds the cgroups of a worker. The zero value means that it has none.
//
//	mw-worker.service        delegated by the service manager
//	├── mw-worker            the worker, its guard and its sentinel
//	└── mw-3f9a21c7-tasks    limits all commands together, to leave a reserve
//	    ├── mw-k2v7c4xq9d1e  one command
//	    └── …
type commandCgroups struct {
	tree   *cgroup.Tree
	pool   *proc.CgroupPool
	memory int64 // the limit of all commands together; 0 without a reserve
}

// openCgroups sets up the cgroups of commands. If they are unavailable, it logs the reason, or returns it
// if a new worker needs them for KillDaemons.
func (c Config) openCgroups() (commandCgroups, error) {
	if !c.LimitMemory || len(c.Guard) == 0 || c.previous != nil && c.previous.Cgroups == "" {
		return commandCgroups{}, nil
	}
	groups, err := c.tryOpenCgroups()
	if err != nil && c.KillDaemons && c.previous == nil {
		return commandCgroups{}, fmt.Errorf("worker: --kill-daemons needs cgroups: %w; use mw's systemd unit, or remove the flag", err)
	}
	if err != nil {
		c.Log.Info().Err(err).Msg("--mem is used for scheduling but not enforced")
		return commandCgroups{}, nil
	}
	return groups, nil
}

func (c Config) tryOpenCgroups() (g commandCgroups, err error) {
	owner, err := output.Identify(c.Dir)
	if err != nil {
		return g, err
	}
	var inUse []proc.Cgroup
	if c.previous == nil {
		g.tree, err = cgroup.Open("/", owner)
	} else {
		g.tree, inUse = cgroup.Adopt(c.previous.Cgroups, owner), c.previous.cgroupsInUse()
	}
	if err != nil {
		return g, err
	}
	if !guard.CanStartIn() {
		return g, errors.New("this system does not support starting a process in a cgroup")
	}
	limits := poolLimits(hostinfo.Memory(), c.ReserveMemory, machineProcesses(), machine.Here("").Processes)
	g.memory = limits.Memory
	g.pool, err = proc.OpenCgroupPool(proc.Cgroup(filepath.Join(g.tree.Dir(), "mw-"+owner+"-tasks")), limits, inUse)
	return g, err
}

// poolLimits returns the limits of commands, given the machine's memory, the configured reserve, the machine's limit
// on processes and the worker's own limit, which is 0 if there is none.
//
// Without a reserve there are no limits, because a command that needs the whole machine looks like a runaway.
func poolLimits(memory, reserve, processes, ownProcesses int64) proc.PoolLimits {
	if reserve == 0 {
		return proc.PoolLimits{}
	}
	processes = min(processes-processes/8, cmp.Or(ownProcesses, math.MaxInt64))
	// One margin is for the threads of the worker and its guard. Another lets other commands fork beside a fork loop.
	margin := min(processes/8, 256)
	return proc.PoolLimits{Memory: memory - reserve, Processes: processes - margin, CommandProcesses: processes - 2*margin}
}

// machineProcesses returns the kernel's limit on processes and threads.
func machineProcesses() int64 {
	lowest := int64(4 << 20) // PID_MAX_LIMIT
	for _, name := range []string{"pid_max", "threads-max"} {
		text, _ := os.ReadFile("/proc/sys/kernel/" + name)
		if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
			lowest = min(lowest, n)
		}
	}
	return lowest
}

// takeCgroup gives an attempt's command its cgroup. It returns nil if the worker has no cgroups.
func (w *Worker) takeCgroup(a *attempt, req *guard.Request) (*proc.CommandCgroup, error) {
	if w.cgroups.pool == nil {
		return nil, nil
	}
	cpus, memory := a.spec.Demand().Slots(), a.spec.Needs[task.Memory]
	if a.spec.Exclusive {
		cpus = w.cfg.Slots
	}
	group, err := w.cgroups.pool.Take(cpus, memory)
	if err != nil {
		return nil, fmt.Errorf("create cgroup: %w", err)
	}
	req.Cgroup, req.OwnsCgroup, req.HasMemoryLimit = string(group.Cgroup), w.killsDaemons(a), memory > 0
	return group, nil
}

// killsDaemons reports whether all processes in an attempt's cgroup end with its command. That is optional,
// because other commands may be using a daemon that this command has started, such as a shared SSH connection.
func (w *Worker) killsDaemons(a *attempt) bool {
	return w.cfg.KillDaemons || w.cfg.KillDaemonsIfPossible || a.spec.Needs[task.Memory] > 0
}

// raisesOOMScores reports whether the OOM killer prefers commands without a memory limit to all other processes.
// That is not the default, because another program's leak would then kill even the smallest command first.
func (w *Worker) raisesOOMScores() bool { return w.cfg.ReserveMemory > 0 }

// execErrorAsKill adjusts the exit status of a command that hit its memory limit. If the limit is
// too small even to load the executable, exec fails with E2BIG or ENOMEM. Neither the worker nor
// the executable is at fault, so the failure is reported as SIGKILL.
func execErrorAsKill(end guard.End) guard.End {
	if end.Errno != 0 {
		end.Errno, end.Signal = 0, syscall.SIGKILL
	}
	return end
}

// recordOutOfMemory explains in an attempt's record which memory its command has run out of.
func recordOutOfMemory(r *task.Attempt, spec task.Spec, memory proc.Memory) {
	limit, reason := spec.Needs[task.Memory], attempts.HostOutOfMemory
	if memory == proc.OverOwnLimit && limit > 0 {
		r.PeakMemory = max(r.PeakMemory, limit) // The kill may have prevented the measurement.
		reason = attempts.OverMemoryLimit + task.SizeText(limit)
		requestMemory(r, spec)
	}
	switch r.Outcome {
	case task.OutcomeDone: // The command has survived the death of one of its processes, or was waiting for it.
		failSuccess(r, reason)
	case task.OutcomeFailed:
		r.Error = strings.TrimSuffix(reason+"; "+r.Error, "; ")
	}
}

// minMeasuredMemory is the lowest peak that is certainly a command's own. The kernel counts the guard's memory from
// before the exec.
const minMeasuredMemory = 64 << 20

// warnIfOverRequest adds a warning if a command without an enforced limit has used more memory than it requested.
func warnIfOverRequest(r *task.Attempt, request int64) {
	if request > 0 && r.PeakMemory > max(request, minMeasuredMemory) {
		warning.Add(r, warning.New(warning.OverMemoryRequest, "%s%s, which this worker does not enforce", attempts.OverMemoryLimit, task.SizeText(request)))
	}
}
