package placement

import (
	"cmp"
	"time"

	"github.com/mwqueue/mw/task"
)

// ToleranceCapability is the capability of masters and workers to apply disconnection tolerances, and to extend
// the time limit of a running task.
const ToleranceCapability = "lost_after"

// MarkStartCapability is the capability of workers to obey [task.Assignment].MarkStart.
const MarkStartCapability = "mark_start"

// slurmTolerance is the default of Slurm's SlurmdTimeout.
const slurmTolerance = task.Duration(5 * time.Minute)

// A Tolerance holds the parts of a spec that determine its disconnection tolerance.
//
// Defaults are not stored in the spec. They need no capability, so their tasks also run on workers that lack it.
type Tolerance struct {
	own        task.Duration
	isHandler  bool
	isSlurmJob bool
}

// ToleranceOf returns a spec's Tolerance.
func ToleranceOf(s *task.Spec) Tolerance {
	return Tolerance{s.LostAfter, s.Handler != "", s.Env["SLURM_CLUSTER_NAME"] == "mw"}
}

// In returns the tolerance of the task in a queue, or 0 if it has none.
func (t Tolerance) In(q *task.Queue) task.Duration {
	switch {
	case t.isHandler:
		return t.own
	case t.isSlurmJob:
		return cmp.Or(t.own, q.LostAfter, slurmTolerance)
	}
	return cmp.Or(t.own, q.LostAfter)
}
