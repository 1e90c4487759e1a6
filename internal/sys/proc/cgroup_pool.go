package proc

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// A CgroupPool gives each command a cgroup below one parent, which limits all commands together. It is safe for
// concurrent use.
//
// The cgroups of commands without a memory limit are reused. Creating and removing a cgroup takes a global lock,
// and the kernel frees a removed cgroup only after its last page of file cache.
type CgroupPool struct {
	parent    Cgroup
	processes int64 // the limit of each command; 0 if there is none
	hasCPU    bool

	mu       sync.Mutex
	spare    []*CommandCgroup
	occupied []Cgroup // their commands have ended, but have left processes
}

// PoolLimits holds the limits of a [CgroupPool]. The value 0 means no limit.
type PoolLimits struct {
	Memory int64 // in bytes, for all commands together

	// Processes limits the processes and threads of all commands together, and CommandProcesses those of each.
	Processes, CommandProcesses int64
}

// OpenCgroupPool creates or reopens the parent cgroup, whose own parent must have enabled the memory controller. The
// pids and cpu controllers are used if they are available. Empty children are removed, except for those in use.
func OpenCgroupPool(parent Cgroup, limits PoolLimits, inUse []Cgroup) (*CgroupPool, error) {
	if err := os.Mkdir(string(parent), 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	const control = "cgroup.subtree_control"
	enable := func(controller string) bool {
		return parent.child("..").write(control, "+"+controller) == nil && parent.write(control, "+"+controller) == nil
	}
	p := &CgroupPool{parent: parent, hasCPU: enable("cpu")}
	p.retire(slices.DeleteFunc(parent.children(), func(c Cgroup) bool { return slices.Contains(inUse, c) })...)
	err := errors.Join(parent.write(control, "+memory"), parent.setLimit("memory.max", limits.Memory))
	if enable("pids") {
		p.processes, err = limits.CommandProcesses, errors.Join(err, parent.setLimit("pids.max", limits.Processes))
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

// setLimit writes a limit, or removes it if n is 0.
func (c Cgroup) setLimit(file string, n int64) error {
	if n == 0 {
		return c.write(file, "max")
	}
	return c.write(file, strconv.FormatInt(n, 10))
}

// Close kills all commands and removes their cgroups. A nil pool has none.
func (p *CgroupPool) Close() {
	if p != nil {
		_ = p.parent.Remove() // The next worker tries again.
	}
}

// A CommandCgroup is the cgroup of one command. A value with only the Cgroup field set is never reused.
type CommandCgroup struct {
	Cgroup
	cpus       int
	isReusable bool
}

// The kernel's default and maximum of cpu.weight.
const (
	weightPerCPU = 100
	maxWeight    = 10000
)

// Take returns an empty cgroup whose CPU weight is proportional to cpus. If memory is not 0, the cgroup has that limit
// in bytes and no swap, and the kernel kills all of its processes when they exceed the limit.
func (p *CgroupPool) Take(cpus int, memory int64) (c *CommandCgroup, err error) {
	if memory == 0 {
		c = p.takeSpare()
	}
	if c == nil {
		c = &CommandCgroup{Cgroup: p.parent.child("mw-" + strings.ToLower(rand.Text()[:12])), cpus: 1, isReusable: memory == 0}
		err = p.create(c.Cgroup, memory)
	}
	if err == nil && p.hasCPU && c.cpus != cpus {
		c.cpus, err = cpus, c.setLimit("cpu.weight", int64(min(cpus, maxWeight/weightPerCPU)*weightPerCPU))
	}
	if err != nil {
		_ = c.Remove() // It may not exist.
		return nil, err
	}
	return c, nil
}

func (p *CgroupPool) takeSpare() *CommandCgroup {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.spare) == 0 {
		return nil
	}
	c := p.spare[len(p.spare)-1]
	p.spare = p.spare[:len(p.spare)-1]
	return c
}

func (p *CgroupPool) create(c Cgroup, memory int64) error {
	err := os.Mkdir(string(c), 0o755)
	if err == nil && p.processes > 0 {
		err = c.setLimit("pids.max", p.processes)
	}
	if err != nil || memory == 0 {
		return err
	}
	if err := c.writeExisting("memory.swap.max", "0"); err != nil && !errors.Is(err, fs.ErrNotExist) { // The kernel may lack swap.
		return err
	}
	return errors.Join(c.setLimit("memory.max", memory), c.write("memory.oom.group", "1"))
}

// Finish reports whether a command has run out of memory. It kills the processes that the command has left if kill is
// true, or if there are so many that they endanger other commands. A fork loop outruns the guard's signals.
// The wasKilled parameter is true if another process has called [Cgroup.Kill].
func (c *CommandCgroup) Finish(kill, wasKilled bool) Memory {
	hadProcesses := c.IsPopulated()
	if hadProcesses && (kill || wasKilled || c.isCrowded()) {
		c.empty()
	}
	memory := c.Memory()
	c.isReusable = c.isReusable && !wasKilled && !hadProcesses && memory == EnoughMemory && !c.hasChildren()
	return memory
}

// isCrowded reports whether the cgroup has more than half of the processes that its limit allows. The file pids.events
// would not do, because it outlasts a command, and may omit the forks that the parent's limit has denied.
func (c Cgroup) isCrowded() bool {
	current, _ := strconv.Atoi(strings.TrimSpace(c.read("pids.current")))
	limit, err := strconv.Atoi(strings.TrimSpace(c.read("pids.max")))
	return err == nil && current > limit/2
}

// hasChildren reports whether a command has created cgroups of its own. Each of them links to its parent.
func (c Cgroup) hasChildren() bool {
	var stat syscall.Stat_t
	return syscall.Stat(string(c), &stat) != nil || stat.Nlink > 2
}

// Return reuses or removes a cgroup. If a command has run in it, the caller must have called [CommandCgroup.Finish].
func (p *CgroupPool) Return(c *CommandCgroup) {
	if !c.isReusable {
		p.retire(c.Cgroup)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spare = append(p.spare, c)
}

// retire removes cgroups that have no command. It leaves a cgroup with processes to a later call.
func (p *CgroupPool) retire(list ...Cgroup) {
	p.mu.Lock()
	list, p.occupied = append(p.occupied, list...), nil
	p.mu.Unlock()

	var occupied []Cgroup
	for _, c := range list {
		if c.IsPopulated() {
			occupied = append(occupied, c)
		} else {
			_ = c.Remove() // Close tries again.
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.occupied = append(p.occupied, occupied...)
}
