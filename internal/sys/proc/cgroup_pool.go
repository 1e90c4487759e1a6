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
	processes int64 // the limit of each command; 0 without the pids controller
	hasCPU    bool

	mu    sync.Mutex
	spare []*CommandCgroup
}

// PoolLimits holds the limits of a [CgroupPool].
type PoolLimits struct {
	Memory int64 // in bytes, for all commands together

	// Processes limits the processes and threads of all commands together, and CommandProcesses those of each.
	Processes, CommandProcesses int64
}

// OpenCgroupPool creates or reopens the parent cgroup, whose own parent must have enabled the memory controller. The
// pids and cpu controllers are used if they are available. Existing children are removed, except for those in use.
func OpenCgroupPool(parent Cgroup, limits PoolLimits, inUse []Cgroup) (*CgroupPool, error) {
	if err := os.Mkdir(string(parent), 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	for _, c := range parent.children() {
		if !slices.Contains(inUse, c) {
			_ = c.Remove() // The next worker tries again.
		}
	}
	const control = "cgroup.subtree_control"
	enable := func(controller string) bool {
		return parent.child("..").write(control, "+"+controller) == nil && parent.write(control, "+"+controller) == nil
	}
	p := &CgroupPool{parent: parent, hasCPU: enable("cpu")}
	err := errors.Join(parent.write(control, "+memory"), parent.setLimit("memory.max", limits.Memory))
	if enable("pids") {
		p.processes, err = limits.CommandProcesses, errors.Join(err, parent.setLimit("pids.max", limits.Processes))
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

func (c Cgroup) setLimit(file string, n int64) error { return c.write(file, strconv.FormatInt(n, 10)) }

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

// Finish kills the processes that a command has left, and reports whether the command has run out of memory.
// The wasKilled parameter is true if another process has called [Cgroup.Kill].
func (c *CommandCgroup) Finish(wasKilled bool) Memory {
	hadProcesses, memory := c.Empty(), c.Memory()
	c.isReusable = c.isReusable && !wasKilled && !hadProcesses && memory == EnoughMemory && !c.hasChildren()
	return memory
}

// hasChildren reports whether a command has created cgroups of its own. Each of them links to its parent.
func (c Cgroup) hasChildren() bool {
	var stat syscall.Stat_t
	return syscall.Stat(string(c), &stat) != nil || stat.Nlink > 2
}

// Return reuses or removes a cgroup. If a command has run in it, the caller must have called [CommandCgroup.Finish].
func (p *CgroupPool) Return(c *CommandCgroup) {
	if !c.isReusable {
		_ = c.Remove() // Close tries again.
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spare = append(p.spare, c)
}
