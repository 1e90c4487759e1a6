package slurm

import (
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// nodeVariable matches the variables that only processes on a job's nodes have. Programs use them to detect
// whether they are a rank.
var nodeVariable = lazyregexp.New(`^SLURM_(NODEID|PROCID|LOCALID|GTIDS|PRIO_PROCESS|TOPOLOGY_\w+|[CG]PUS_ON_NODE)$`)

// AllocationEnvironment returns the environment of salloc's command, without the job's ID and nodes.
func (s *Submission) AllocationEnvironment(environ []string) []string {
	env := withoutEnclosingJob(environ)
	for name, value := range s.Spec.Env {
		if strings.HasPrefix(name, "SLURM_") && !nodeVariable().MatchString(name) {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// StepEnvironment returns the entries that srun passes to a step from outside the job. The inAllocation parameter
// reports whether salloc has set the variables of that same job.
func StepEnvironment(environ []string, inAllocation bool) []string {
	if !inAllocation {
		environ = withoutEnclosingJob(environ)
	}
	return slices.DeleteFunc(slices.Clone(environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return localVariable().MatchString(name)
	})
}

// withoutEnclosingJob returns a copy of the environment without the variables of the job that it belongs to.
func withoutEnclosingJob(environ []string) []string {
	inJob := isInJob(environ)
	return slices.DeleteFunc(slices.Clone(environ), func(entry string) bool { return inJob && jobVariable().MatchString(entry) })
}

func isInJob(environ []string) bool {
	return slices.ContainsFunc(environ, func(entry string) bool { return strings.HasPrefix(entry, "SLURM_JOB_ID=") })
}
