package worker

import (
	"strconv"

	"github.com/mwqueue/mw/task"
)

const openMPThreads = "OMP_NUM_THREADS"

// threadVariables size the thread pools of numerical libraries, which otherwise start one thread
// per CPU of the machine.
var threadVariables = []string{
	openMPThreads, "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "BLIS_NUM_THREADS", "VECLIB_MAXIMUM_THREADS",
	"NUMEXPR_MAX_THREADS", "NUMBA_NUM_THREADS", "RAYON_NUM_THREADS", "POLARS_MAX_THREADS",
}

// appendThreadVariables sets the thread variables to the number of CPUs that the task requested. It
// sets none if the task has its own OMP_NUM_THREADS, which the other variables would override.
func appendThreadVariables(env []string, s *task.Spec) []string {
	if _, own := s.Env[openMPThreads]; own || s.Needs[task.CPUs] < 1 {
		return env
	}
	threads := s.Needs[task.CPUs]
	if ranks, _ := strconv.Atoi(s.Env["SLURM_NTASKS"]); s.Nodes > 0 && ranks > s.Nodes { // Several ranks share a node's CPUs.
		threads = max(1, threads/int64((ranks+s.Nodes-1)/s.Nodes))
	}
	for _, name := range threadVariables {
		env = append(env, name+"="+strconv.FormatInt(threads, 10))
	}
	return env
}
