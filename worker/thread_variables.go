package worker

import (
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/sys/ulimit"
	"github.com/mwqueue/mw/task"
)

const openMPThreads = "OMP_NUM_THREADS"

// appendThreadVariables sets the thread variables to the number of CPUs that the task requested. It
// sets none if the task has its own OMP_NUM_THREADS, which the other variables would override,
// or if it is a Slurm job, because Slurm sets none.
func appendThreadVariables(env []string, s *task.Spec) []string {
	if _, own := s.Env[openMPThreads]; own || s.Needs[task.CPUs] < 1 || isSlurmJob(s) {
		return env
	}
	threads := s.Needs[task.CPUs]
	if ranks, _ := strconv.Atoi(s.Env["SLURM_NTASKS"]); s.Nodes > 0 && ranks > s.Nodes { // Several ranks share a node's CPUs.
		threads = max(1, threads/int64((ranks+s.Nodes-1)/s.Nodes))
	}
	for _, name := range step.ThreadVariables {
		env = append(env, name+"="+strconv.FormatInt(threads, 10))
	}
	return env
}

// isSlurmJob reports whether one of Slurm's commands has submitted the task, or its script is written for Slurm.
// Scripts for PBS and LSF have Slurm's variables too.
func isSlurmJob(s *task.Spec) bool {
	if s.Env[ulimit.Variable] != "" {
		return true
	}
	for name := range s.Env {
		if strings.HasPrefix(name, "PBS_") || strings.HasPrefix(name, "LSB_") {
			return false
		}
	}
	return s.Env["SLURM_CLUSTER_NAME"] == "mw"
}
