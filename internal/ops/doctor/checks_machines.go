package doctor

import (
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/sys/machine"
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
