package slurm

import (
	"fmt"
	"maps"
	"strings"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

// Partitions returns the names in --partition. The spec's queue is the first of them.
func (s *Submission) Partitions() []string {
	return strings.FieldsFunc(s.Job.Options["partition"], func(r rune) bool { return r == ',' })
}

// ChoosePartition selects one of several partitions, because a task belongs to one queue. It takes the
// first partition that has enough free workers for the job, or else the first that has enough suitable
// workers. If there is none, the spec is unchanged.
func (s *Submission) ChoosePartition(c Cluster) {
	for _, mustBeFree := range []bool{true, false} {
		for _, name := range s.Partitions() {
			g, count := c.group(name), 0
			for _, n := range g.nodes {
				if n.suits(s.Spec) && !placement.ExceedsMaxTimeout(&g.settings, s.Spec.Timeout) &&
					(!mustBeFree || !g.settings.Paused && n.hasRoom(s.Spec)) {
					count++
				}
			}
			if count >= max(s.Spec.Nodes, 1) {
				s.setQueue(name)
				return
			}
		}
	}
}

// PartitionWarning returns a warning if the job's partition is probably misspelled, and otherwise "". A queue needs
// no creation, so such a job would run, but without the time limit and the preemption of the intended partition.
func (s *Submission) PartitionWarning(queues []ops.QueueInfo) string {
	name := s.Spec.QueueName()
	var restricted []string
	for _, q := range queues {
		if q.Name == name && q.Queue != (task.Queue{}) {
			return ""
		}
		if q.Preemptible || q.MaxTimeout > 0 {
			restricted = append(restricted, q.Name)
		}
	}
	if name == task.DefaultQueue || len(restricted) == 0 {
		return ""
	}
	return fmt.Sprintf("the partition %s has no settings, unlike %.200s; check its spelling", name, strings.Join(restricted, ", "))
}

func (s *Submission) setQueue(name string) {
	if s.Spec.Queue = name; name == task.DefaultQueue {
		s.Spec.Queue = ""
	}
	s.Spec.Env = maps.Clone(s.Spec.Env)
	for _, variable := range []string{"SLURM_JOB_PARTITION", "PBS_QUEUE", "LSB_QUEUE"} {
		if _, ok := s.Spec.Env[variable]; ok {
			s.Spec.Env[variable] = name
		}
	}
}

// suits reports whether the node could run its part of a job if it were idle.
func (n Node) suits(spec task.Spec) bool {
	return n.State == ops.WorkerAlive && n.Slots >= spec.Demand().Slots() &&
		n.Offers[task.GPUs] >= spec.Needs[task.GPUs] && n.Offers[task.Memory] >= spec.Needs[task.Memory] &&
		notation.MatchesConstraint(spec.Constraint, notation.ConstraintWorker{Name: n.Name, Host: n.Host, Labels: n.Labels})
}

// hasRoom reports whether the node has enough free slots for its part of a job.
func (n Node) hasRoom(spec task.Spec) bool {
	return n.Busy == 0 || !spec.Exclusive && n.Slots-n.Busy >= spec.Demand().Slots()
}
