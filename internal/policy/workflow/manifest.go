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
}

// NewManifest returns the manifest for the given tasks.
func NewManifest(own, reused []task.ID) Manifest {
	return Manifest{Own: setOf(own), Reused: setOf(reused)}
}

func setOf(ids []task.ID) records.TaskSet {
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
	return m, nil
}

// Encode is the inverse of [ParseManifest].
func (m Manifest) Encode() []byte {
	data, _ := json.Marshal(m) // a set always has an encoding
	return data
}

// IDs returns all steps, oldest first. A step is newer than its dependencies.
func (m Manifest) IDs() (ids []task.ID) {
	for _, set := range []records.TaskSet{m.Own, m.Reused} {
		for n := range set.All() {
			ids = append(ids, task.Seq(n).TaskID())
		}
	}
	slices.SortFunc(ids, task.CompareIDs)
	return slices.Compact(ids)
}

// Owns reports whether the task was created for this workflow.
func (m Manifest) Owns(id task.ID) bool {
	n, ok := id.Seq()
	return ok && m.Own.Has(uint32(n))
}
