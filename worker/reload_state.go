package worker

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/launch/container"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/sys/handover"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/internal/cgroup"
)

// A savedWorker is the state that a reload passes to the new program.
//
// NB: the two programs may be different versions, so the types in this file may only gain fields.
type savedWorker struct {
	At             time.Time
	Name, Dir      string
	Instance, Tree string
	Instances      []string
	LeaseEnd       time.Time
	Drain          []byte
	Unhealthy      string

	Deadline, ExitBy time.Time // see lifetime
	MaxGrace         time.Duration

	Lock, Listener, Direct handover.FD
	DirectAddr             string
	Cgroups                string
	Scratches              int
	AfterDirs              int64

	GPULocks map[string]handover.FD

	Guard    guard.State
	Runtime  *container.SavedRuntime
	Attempts []savedAttempt
}

// A savedAttempt is an attempt that waits for its command.
type savedAttempt struct {
	Name             task.ID // of the assignment
	Assignment, Spec []byte
	Fence            int64
	Number, Charged  int
	Generation       int
	Element, Slot    int    // for an array
	First            string // for a share
	NodeSlots        int64

	Read, Started, Began, Expires time.Time

	GPUs     []string
	Account  *account.Account
	Secrets  map[string][]byte
	Progress task.Progress
	Parent   parent.State

	Command                    uint64
	Guests                     []uint64
	JobEnv                     step.Strings
	AskedToExit                bool
	Path, Dir, Stdin           string
	AfterDir, EndedOutput      string
	Scratch, Results, JobFiles *savedScratch
	Inputs                     []blob.Entry
	InputStats                 []unix.Stat_t
	InputOrigins               []fileOrigin
	InputRemovals              []removal
	InputWarnings              []task.Warning
	NotInherited               string
	Socket                     handover.FD
	SocketPath                 string
	Cgroup                     *cgroup.Group
	Container                  *container.Saved
}

type savedScratch struct {
	Path string
	Stat unix.Stat_t
}

// cgroupsInUse returns the cgroups of the saved attempts.
func (s *savedWorker) cgroupsInUse() (list []proc.Cgroup) {
	for _, a := range s.Attempts {
		if a.Cgroup != nil {
			list = append(list, proc.Cgroup(a.Cgroup.Dir))
		}
	}
	return list
}

// save freezes the instance's attempts until the handover is aborted, and returns the worker's state.
func (i *instance) save(h *handover.Handover) (s savedWorker, err error) {
	w := i.w
	s = savedWorker{
		Name: w.cfg.Name, Dir: w.cfg.Dir, Instance: i.name, Tree: i.tree, Instances: w.dir.instances,
		LeaseEnd: i.s.Lease(), Drain: w.drain, Unhealthy: w.healthTracker.condition().unhealthy,
		Deadline: w.lifetime.deadline, ExitBy: w.lifetime.exitBy, MaxGrace: w.lifetime.maxGrace,
		Listener: h.Add(w.listener), Cgroups: w.cgroups.tree.Dir(), Runtime: w.containers.Save(h),
	}
	s.GPULocks = w.gpuLocks.Save(h)
	if w.direct != nil {
		s.Direct, s.DirectAddr = h.Add(w.directPort), w.direct.Record().Addr
	}
	if s.Guard, err = w.launcher.Save(h); err != nil {
		return s, err
	}
	w.commands.mu.Lock()
	h.OnAbort(w.commands.mu.Unlock)
	running := make(map[uint64]bool)
	for _, c := range s.Guard.Commands {
		running[c.ID] = true
	}
	for c := range w.commands.running {
		saved, ok := c.save(h)
		if !ok || !running[saved.Command] {
			return s, errUnsettled
		}
		s.Attempts = append(s.Attempts, saved)
	}
	if len(s.Attempts) != len(i.runs) {
		return s, errUnsettled
	}
	s.At, s.Lock, s.Scratches, s.AfterDirs = time.Now(), h.Add(w.dir.lock), w.dir.pool.created, w.dir.afterDirs.Load()
	return s, nil
}

// save returns the attempt's state. It fails if the command is being set up or stopped.
func (c *runningCommand) save(h *handover.Handover) (s savedAttempt, ok bool) {
	if c.launch == nil || c.ctx.Err() != nil || c.announced != nil || c.assignment.announcing.Load() {
		return s, false
	}
	l, spec := c.launch, c.assignment.attempt.spec
	spec.Timeout, spec.Needs = task.Duration(c.timeout()), c.spec.Needs
	spec.Outputs = c.spec.Outputs // An element's patterns have its item.
	s = savedAttempt{
		Name: c.assignment.task, Assignment: c.assigned.Encode(), Spec: spec.Encode(), Fence: c.fence,
		Number: c.number, Charged: c.charged, Generation: c.generation,
		Element: c.element, First: c.first, NodeSlots: c.assignment.nodeSlots.Load(),
		Read: c.readAt, Started: c.started, Began: l.began, Expires: c.expires,
		GPUs: c.gpus.IDs, Account: c.runAs(), Secrets: make(map[string][]byte),
		Command: l.cmd.Number(), AskedToExit: c.askedToExit.Load(), Path: l.path, Dir: l.dir, Stdin: l.stdin,
		AfterDir: c.afterDir, EndedOutput: c.endedOutput,
		Scratch: l.scratch.save(), Results: c.results.save(), JobFiles: l.jobFiles.save(), JobEnv: l.jobEnv,
	}
	for _, cmd := range c.guests.all() {
		s.Guests = append(s.Guests, cmd.Number())
	}
	for name, value := range c.secrets {
		s.Secrets[name] = []byte(value) // A value need not be UTF-8.
	}
	if c.unit != nil {
		s.Assignment, s.Slot = []byte(c.unit.assigned.Data), c.unit.slot
	}
	if l.inputs != nil {
		s.Inputs, s.InputStats = l.inputs.entries, l.inputs.stats
		s.InputWarnings, s.NotInherited = l.inputs.warnings, l.inputs.notInherited
		s.InputOrigins = l.inputs.origins
		s.InputRemovals = l.inputs.removed
	}
	if l.socket != nil {
		s.Socket, s.SocketPath = l.socket.Save(h), l.socket.Path
	}
	s.Progress, ok = c.progress.Last(), true
	if c.parent != nil {
		s.Parent, ok = c.parent.Save(h)
	}
	if l.group != nil {
		s.Cgroup = &cgroup.Group{Dir: string(l.group.Cgroup)}
	}
	if l.container != nil {
		s.Container = l.container.Save(h)
	}
	return s, ok && (l.container == nil || s.Container != nil)
}

func (s *scratch) save() *savedScratch {
	if s == nil {
		return nil
	}
	return &savedScratch{s.path, s.stat}
}
