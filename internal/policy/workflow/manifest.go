// Package workflow holds the records and rules of workflows that clients and masters share. It is pure.
//
// A workflow is a task whose spec has [task.Workflow]. Its steps are ordinary tasks. A client or the
// master creates them after the workflow, and then creates the workflow's [Manifest]. No step starts
// before the manifest exists. When all steps have finished, the master ends the workflow with the
// status from [Conclude].
package workflow

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// ManifestPath returns the path of a workflow's [Manifest].
func ManifestPath(id task.ID) string { return task.Path(id) + "/steps" }

// A Manifest lists the tasks that are the steps of a workflow.
//
//mw:record Workflow manifest: The data of /tasks/T/steps. It lists the steps as task sets.
type Manifest struct {
	Own records.TaskSet `json:"own,omitempty"` // the tasks that were created for this workflow

	// Reused holds tasks that existed before the workflow: the finished steps of a run that it resumes,
	// and tasks that a step's own idempotency key matched. Cancelling the workflow does not cancel them.
	Reused records.TaskSet `json:"reused,omitempty"`

	// Cancelled is set only in the copy in the final record of a workflow that was cancelled, and whose finally step
	// then failed.
	Cancelled bool `json:"cancelled,omitempty"`

	// Started is set only in the copy in the final record of a workflow that was cancelled or has expired, if one of
	// its own steps had started. Finally steps do not count.
	Started bool `json:"started,omitempty"`

	// Names is the index of a workflow with more than 100 steps. For each step, oldest first, it has the last two bytes of the
	// CRC-32 of its name, big-endian and at least 1. The value 0 marks a task that may have any name.
	Names []byte `json:"names,omitempty"`

	Open   records.TaskSet `json:"open,omitempty"`   // with an index, the steps that were unfinished when the record was written
	Failed records.TaskSet `json:"failed,omitempty"` // with an index, the steps that had failed by then
	Warned records.TaskSet `json:"warned,omitempty"` // with an index, the steps whose last attempt had a warning
}

// NewManifest returns the manifest for the given tasks.
func NewManifest(own, reused []task.ID) Manifest {
	return Manifest{Own: SetOf(own), Reused: SetOf(reused)}
}

// SetOf returns the set of the given tasks.
func SetOf(ids []task.ID) records.TaskSet {
	numbers := make([]uint32, len(ids))
	for i, id := range ids {
		n, _ := id.Seq()
		numbers[i] = uint32(n)
	}
	return records.TaskSetOf(numbers)
}

// ParseManifest parses the data of the znode at [ManifestPath].
func ParseManifest(data []byte) (m Manifest, err error) {
	if err := json.Unmarshal(data, &m); err != nil {
		return Manifest{}, fmt.Errorf("the workflow's list of steps is corrupt: %w", err)
	}
	if n := m.Own.Len() + m.Reused.Len(); n == 0 || n > task.MaxSteps {
		return Manifest{}, fmt.Errorf("the workflow lists %d steps, must be from 1 to %d", n, task.MaxSteps)
	}
	if max(m.Open.Len(), m.Failed.Len(), m.Warned.Len()) > task.MaxSteps {
		return Manifest{}, fmt.Errorf("the index of the workflow lists more than %d steps", task.MaxSteps)
	}
	return m, nil
}

// Encode is the inverse of [ParseManifest].
func (m Manifest) Encode() []byte {
	data, _ := json.Marshal(m) // a set always has an encoding
	return data
}

// IDs returns all steps, oldest first. A step is newer than its dependencies.
func (m Manifest) IDs() []task.ID { return idsOf(m.numbers()) }

// Len returns the number of steps.
func (m Manifest) Len() int { return len(m.numbers()) }

func (m Manifest) numbers() []task.Seq { return oldestFirst(m.Reused, m.Own) }

// IDsOf returns the tasks of a set, oldest first.
func IDsOf(set records.TaskSet) []task.ID { return idsOf(oldestFirst(set)) }

func oldestFirst(sets ...records.TaskSet) (numbers []task.Seq) {
	for _, set := range sets {
		for n := range set.All() {
			numbers = append(numbers, task.Seq(n))
		}
	}
	slices.SortFunc(numbers, task.Seq.Compare)
	return slices.Compact(numbers)
}

func idsOf(numbers []task.Seq) (ids []task.ID) {
	ids = slices.Grow(ids, len(numbers))
	for _, n := range numbers {
		ids = append(ids, n.TaskID())
	}
	return ids
}

// Owns reports whether the task was created for this workflow.
func (m Manifest) Owns(id task.ID) bool {
	n, ok := id.Seq()
	return ok && m.Own.Has(uint32(n))
}
