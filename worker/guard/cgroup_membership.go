package guard

import (
	"slices"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// cgroupName returns the name of the cgroup that defines the command's processes, or "" if its tag defines them.
func (c *child) cgroupName() string {
	if !c.OwnsCgroup || c.Cgroup == "" {
		return ""
	}
	return proc.Cgroup(c.Cgroup).Name()
}

// cgroupsOfLocked returns the result of [proc.CgroupNames] for an orphan. The caller must hold g.reaping.
func (g *guard) cgroupsOfLocked(pid int) []string {
	o := g.orphans[pid]
	if o.cgroups == nil {
		o.cgroups = proc.CgroupNames(pid)
		g.orphans[pid] = o
	}
	return o.cgroups
}

// killCgroup kills the rest of the cgroup of a command that has ended. While another command runs in that cgroup,
// the owner must do so instead.
func (g *guard) killCgroup(c *child) {
	if c.cgroupName() == "" {
		return
	}
	g.mu.Lock()
	isShared := false
	for _, other := range g.children {
		isShared = isShared || other.Cgroup == c.Cgroup && !other.reaped && !other.revoked
	}
	c.end.KilledCgroup = !isShared
	g.mu.Unlock()
	if !isShared {
		proc.Cgroup(c.Cgroup).Kill()
	}
}

// inAny reports whether one of the names is in the set.
func inAny(names []string, set map[string]bool) bool {
	return slices.ContainsFunc(names, func(name string) bool { return name != "" && set[name] })
}
