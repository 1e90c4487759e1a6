package task

import "github.com/mwqueue/mw/internal/records"

// An Allocation holds the resources that one attempt occupied, summed over its nodes.
type Allocation struct {
	CPUs       int      `json:"cpus,omitempty"`        // The number of slots; 0 if unknown.
	MilliGPUs  int64    `json:"milligpus,omitempty"`   // The GPUs, in thousandths.
	Memory     int64    `json:"mem,omitempty"`         // The reserved memory in bytes.
	Nodes      int      `json:"nodes,omitempty"`       // The number of workers.
	OtherNodes string   `json:"other_nodes,omitempty"` // The further worker instances, separated by spaces.
	Timeout    Duration `json:"timeout,omitzero"`      // The time limit that applied, if any.
}

// Allocation returns the resources that the spec requests. An exclusive task occupies more slots.
func (s Spec) Allocation() Allocation {
	nodes := max(s.Nodes, 1)
	return Allocation{
		CPUs: s.Demand().Slots() * nodes, MilliGPUs: (s.Needs[GPUs]*1000 + s.Needs[MilliGPUs]) * int64(nodes),
		Memory: s.Needs[Memory] * int64(nodes), Nodes: nodes, Timeout: s.Timeout,
	}
}

// Allocation returns the value of [Attempt].Allocation for an attempt of the spec. The slots parameter is the
// total of the attempt's workers, or 0 if that is unknown.
func (a Assignment) Allocation(s *Spec, slots int) *Allocation {
	if len(s.Needs) == 0 && !s.Exclusive && a.Nodes == "" && a.Timeout == 0 {
		return nil
	}
	occupied := s.Allocation()
	if occupied.OtherNodes = a.Nodes; s.Exclusive {
		occupied.CPUs = slots
	}
	return &occupied
}

// keepAccounting copies the fields that accounting needs to a shortened spec. If the source is complete, the
// result names its CPUs, which shows readers that missing resources were not requested.
func (s *Spec) keepAccounting(from Spec, isComplete bool) {
	if !isComplete && from.Needs[CPUs] == 0 {
		return
	}
	s.Needs = Amounts{CPUs: int64(from.Demand().Slots())}
	for _, name := range []string{GPUs, MilliGPUs, Memory} {
		if n := from.Needs[name]; n > 0 {
			s.Needs[name] = n
		}
	}
	s.Nodes, s.Exclusive, s.Timeout, s.Priority = from.Nodes, from.Exclusive, from.Timeout, from.Priority
	if len(from.Dir)+len(from.Constraint) <= maxFinishedKey {
		s.Dir, s.Constraint = from.Dir, from.Constraint
	}
	s.Env = make(map[string]string)
	for _, name := range []string{records.AccountVariable, "SLURM_JOB_QOS", "SLURM_JOB_COMMENT", "SLURM_WCKEY"} {
		if value := from.Env[name]; value != "" {
			s.Env[name] = firstBytes(value, maxFinishedText)
		}
	}
}

// maxFinishedEarlier is the number of attempts before the last that the history keeps.
const maxFinishedEarlier = 100

// forAccounting returns the newest attempts without the data that the task produced.
func forAccounting(attempts []Attempt) (short []Attempt) {
	for _, a := range attempts[max(0, len(attempts)-maxFinishedEarlier):] {
		short = append(short, Attempt{
			Worker: firstBytes(a.Worker, maxFinishedText), Started: toMillis(a.Started), Ended: toMillis(a.Ended),
			Outcome: Outcome(firstBytes(string(a.Outcome), maxFinishedText)), Exit: a.Exit, Signal: firstBytes(a.Signal, maxFinishedText),
			CPUMillis: a.CPUMillis, PeakMemory: a.PeakMemory, Allocation: a.Allocation,
		})
	}
	return short
}
