package step

import (
	"slices"
	"strings"
)

// ThreadVariables size the thread pools of numerical libraries, which otherwise start one thread
// per CPU of the machine. Workers set them for tasks other than Slurm jobs.
var ThreadVariables = []string{
	"OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "BLIS_NUM_THREADS", "VECLIB_MAXIMUM_THREADS",
	"NUMEXPR_MAX_THREADS", "NUMBA_NUM_THREADS", "RAYON_NUM_THREADS", "POLARS_MAX_THREADS",
}

// WithoutWorkerThreads removes the thread variables that a worker has set, so that a job does not inherit the size of
// the task that submits it. A worker sets all of them to one value. Variables with another value are kept.
func WithoutWorkerThreads(env []string) []string {
	isUnset := func(name string) bool { return Getenv(env, name) == "" }
	if isUnset("MW_TASK_ID") || slices.ContainsFunc(ThreadVariables, isUnset) {
		return env
	}
	counts := make(map[string]int)
	for _, name := range ThreadVariables {
		counts[Getenv(env, name)]++
	}
	return slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		name, value, _ := strings.Cut(entry, "=")
		return slices.Contains(ThreadVariables, name) && counts[value] > len(ThreadVariables)/2
	})
}
