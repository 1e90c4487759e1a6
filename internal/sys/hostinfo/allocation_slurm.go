package hostinfo

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

func (s source) slurm() (Allocation, error) {
	id, cpus := s.getenv("SLURM_JOB_ID"), s.number("SLURM_CPUS_ON_NODE")
	megabytes := s.number("SLURM_MEM_PER_NODE")
	// The processes that srun starts on one node share the node's part of the allocation.
	if n := tasksOnNode(s.getenv("SLURM_STEP_TASKS_PER_NODE"), s.number("SLURM_NODEID")); n > 1 {
		cpus, megabytes = cmp.Or(s.number("SLURM_CPUS_PER_TASK"), max(1, cpus/n)), megabytes/n
	}
	cpus = min(cpus, 1<<16)
	megabytes = min(cmp.Or(megabytes, s.number("SLURM_MEM_PER_CPU")*cpus), 1<<32)
	l := Allocation{Job: "Slurm job " + id, CPUs: int(cpus), Memory: megabytes << 20}

	// The variable exists since Slurm 23.02, and saves a request to the controller.
	if end := s.number("SLURM_JOB_END_TIME"); end > s.now.Unix() {
		l.End = time.Unix(end, 0)
		return l, nil
	}
	// The ID of a job array's last element also names the whole array, so the job is picked from the list.
	out, err := s.run("squeue", "--noheader", "--jobs="+id, "--format=%A %L")
	if err != nil {
		return l, err
	}
	for line := range strings.Lines(out) {
		text, isThisJob := strings.CutPrefix(strings.TrimSpace(line), id+" ")
		if isThisJob && text == "UNLIMITED" {
			return l, nil
		}
		if left, ok := parseClock(text); isThisJob && ok {
			l.End = s.now.Add(left)
			return l, nil
		}
	}
	return l, fmt.Errorf("squeue printed no remaining time: %.80q", out)
}

// tasksOnNode returns one node's entry of a list such as "2(x3),1", or 0 if there is none.
func tasksOnNode(list string, node int64) int64 {
	for entry := range strings.SplitSeq(list, ",") {
		tasks, repeats, _ := strings.Cut(strings.TrimSuffix(entry, ")"), "(x")
		if node -= max(1, parseNumber(repeats)); node < 0 {
			return parseNumber(tasks)
		}
	}
	return 0
}
