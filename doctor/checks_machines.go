package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/machine"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A process is a server, master or worker whose machine facts are known.
type process struct {
	name string // display name
	role task.Role
	machine.Machine
	slots int // set only for workers
}

func (f *Facts) processes() (all []process) {
	for _, s := range f.distinctServers() {
		if s.Process != nil {
			all = append(all, process{"the server at " + s.Addr, task.RoleServer, *s.Process, 0})
		}
	}
	if f.Queue == nil {
		return all
	}
	if m := f.Queue.Master; f.Queue.Leads && m.Err == nil {
		all = append(all, process{"the active master", task.RoleMaster, m.Machine, 0})
	}
	for _, w := range f.Queue.Workers {
		if w.Alive && w.Answer.Err == nil {
			all = append(all, process{w.Instance, task.RoleWorker, w.Answer.Machine, w.Slots})
		}
	}
	return all
}

// ampleFreeSpace is the amount of free space that is sufficient on a disk of any size. A disk is
// reported only if its free space is below both this amount and 5% of its size.
const ampleFreeSpace = 10 << 30

func findFullDisks(f *Facts) (found []Finding, known bool) {
	for _, p := range f.processes() {
		if p.Disk == nil || p.Disk.Size == 0 {
			continue
		}
		known = true
		if p.Disk.Free >= min(p.Disk.Size/20, ampleFreeSpace) {
			continue
		}
		do := "free some space, or limit the stored outputs with mw worker --output-total"
		if p.role == task.RoleServer {
			do = "free some space: all submits block while the disk is full"
		}
		found = append(found, Finding{
			About: p.name, Text: fmt.Sprintf("the disk of %s has %s left: %s", p.name, task.SizeText(p.Disk.Free), p.Disk.Dir), Do: do,
		})
	}
	return found, known
}

func findUnsuitableDisks(f *Facts) (found []Finding, known bool) {
	for _, p := range f.processes() {
		if p.role != task.RoleServer || p.Disk == nil {
			continue
		}
		known = true
		switch {
		case strings.Contains(p.Disk.Dir, "/mw-dev-"): // "mw dev" already warns about its temporary directory
		case p.Disk.Forgets():
			found = append(found, Finding{
				About: p.name, Text: fmt.Sprintf("%s keeps its data in memory, in %s: a reboot deletes all tasks", p.name, p.Disk.Dir),
				Do: "set --data to a directory on a disk",
			})
		case p.Disk.IsRemote():
			found = append(found, Finding{
				About: p.name, Text: fmt.Sprintf("%s keeps its data on a network file system (%s), in %s: every write waits for the network", p.name, p.Disk.Kind, p.Disk.Dir),
				Do: "set --data to a directory on a local disk",
			})
		}
	}
	return found, known
}

// maxLogFiles is the number of transaction logs above which autopurge is assumed to be disabled.
// With autopurge, Apache ZooKeeper keeps only the logs that its last three snapshots need.
const maxLogFiles = 10

// findUnpurgedLogs reports servers that never delete old transaction logs. That is Apache
// ZooKeeper's default, and a common cause of full disks.
func findUnpurgedLogs(f *Facts) (found []Finding, known bool) {
	for _, p := range f.processes() {
		if p.role != task.RoleServer || p.Disk == nil {
			continue
		}
		known = true
		if p.Disk.Logs > maxLogFiles {
			found = append(found, Finding{
				About: p.name, Text: fmt.Sprintf("%s does not delete old transaction logs: there are %d in %s", p.name, p.Disk.Logs, p.Disk.Dir),
				Do: "set autopurge.purgeInterval=24 in its zoo.cfg (mw server purges logs automatically)",
			})
		}
	}
	return found, known
}

// These are the minimum open-file limits. A server needs one descriptor per client. A master needs
// several per worker, and a worker needs several per command and per client that reads output.
const (
	minServerFiles = 4096
	minOtherFiles  = 1024
)

func findLowFileLimits(f *Facts) (found []Finding, known bool) {
	for _, p := range f.processes() {
		if p.OpenFiles == 0 {
			continue
		}
		known = true
		want := int64(minOtherFiles)
		if p.role == task.RoleServer {
			want = minServerFiles
		}
		if p.OpenFiles < want {
			found = append(found, Finding{
				About: p.name, Text: fmt.Sprintf("%s may open only %d files and connections", p.name, p.OpenFiles),
				Do: fmt.Sprintf("set LimitNOFILE=%d in its systemd unit, or raise ulimit -n before starting it", 16*want),
			})
		}
	}
	return found, known
}

// The minimum process limit of a worker allows for several processes per slot, plus the worker's
// own threads.
const (
	processesPerSlot    = 8
	baseWorkerProcesses = 64
)

func findLowProcessLimits(f *Facts) (found []Finding, known bool) {
	for _, p := range f.processes() {
		if p.role != task.RoleWorker || p.Time.IsZero() {
			continue
		}
		known = true
		if want := int64(baseWorkerProcesses + processesPerSlot*p.slots); 0 < p.Processes && p.Processes < want {
			found = append(found, Finding{
				About: p.name, Text: fmt.Sprintf("%s may have only %d processes and threads, for %d slots", p.name, p.Processes, p.slots),
				Do: "raise TasksMax in its systemd unit, its container's process limit, or ulimit -u; or reduce --slots",
			})
		}
	}
	return found, known
}

// maxClockSkew is the largest acceptable difference between clocks. More skew makes timestamps
// misleading, and can make certificates appear invalid.
const maxClockSkew = 2 * time.Second

// A clockOffset is the measured offset of a clock from this machine's clock.
type clockOffset struct {
	name   string
	ahead  time.Duration
	margin time.Duration // measurement error, in either direction
}

// findClockSkew reports the clocks that differ from the median clock.
func findClockSkew(f *Facts) (found []Finding, known bool) {
	clocks := f.clocks()
	if len(clocks) < 2 {
		return nil, false
	}
	slices.SortStableFunc(clocks, func(a, b clockOffset) int { return cmp.Compare(a.ahead, b.ahead) })
	median := clocks[(len(clocks)-1)/2]
	for _, c := range clocks {
		skew := c.ahead - median.ahead
		if skew.Abs() <= maxClockSkew+c.margin+median.margin {
			continue
		}
		how, than := "ahead of", "the others"
		if skew < 0 {
			how = "behind"
		}
		if len(clocks) == 2 {
			than = "the clock of " + median.name
		}
		found = append(found, Finding{
			About: c.name, Text: fmt.Sprintf("the clock of %s is %s %s %s", c.name, shortDuration(skew.Abs().Round(100*time.Millisecond)), how, than),
			Do: "synchronize all machines with chrony or systemd-timesyncd, and check with timedatectl",
		})
	}
	return found, true
}

// clocks returns one clock offset per machine, including this machine, and one for the ZooKeeper
// servers.
func (f *Facts) clocks() []clockOffset {
	if f.Queue == nil {
		return nil
	}
	clocks, seen := []clockOffset{{name: "this machine"}}, map[string]bool{f.Host: true}
	note := func(name string, a submit.Answer) {
		name = cmp.Or(a.Host, name)
		if a.Err != nil || a.Time.IsZero() || seen[name] {
			return
		}
		seen[name] = true
		clocks = append(clocks, clockOffset{name, a.Time.Sub(a.Asked), a.Took / 2})
	}
	if f.Queue.Leads {
		note("the active master", f.Queue.Master)
	}
	var newest *Worker // the newest registration gives the best estimate of the servers' clock
	for i, w := range f.Queue.Workers {
		if !w.Alive {
			continue
		}
		note(w.Instance, w.Answer)
		if w.Answer.Err == nil && w.Answer.Registered > 0 && (newest == nil || w.Answer.Registered < newest.Answer.Registered) {
			newest = &f.Queue.Workers[i]
		}
	}
	if newest != nil {
		a := newest.Answer
		now := newest.Since.Add(time.Duration(a.Registered * float64(time.Second)))
		clocks = append(clocks, clockOffset{"the servers", now.Sub(a.Asked), a.Took / 2})
	}
	return clocks
}
