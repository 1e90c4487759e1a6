package taskstore

import (
	"context"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
)

// surveyBatch is the number of steps whose znodes are in memory.
const surveyBatch = 1024

// IndexSteps returns a new manifest with its index. The map holds the step names of the tasks that
// the caller has just created. IndexSteps reads the other steps.
func IndexSteps(ctx context.Context, s *coordinator.Session, m workflow.Manifest, created map[task.ID]string) (workflow.Manifest, error) {
	ids := m.IDs()
	names := make(map[task.ID]string, len(ids))
	maps.Copy(names, created)
	var found survey
	existing := slices.DeleteFunc(ids, func(id task.ID) bool { return created[id] != "" })
	for batch := range slices.Chunk(existing, readBatch) {
		steps, err := LoadEach(ctx, s, batch, Parts{Attempts: 1})
		if err != nil {
			return m, err
		}
		for i, t := range steps {
			names[t.ID] = t.Spec.Step
			found.addSnapshot(&steps[i])
		}
	}
	for id := range created {
		found.add(id, false, "", "")
	}
	return found.applyTo(m.WithNames(names)), nil
}

// SurveySteps returns a manifest whose sets of open, failed and warned steps are up to date. It reads only the steps
// that were open, with one request for a step that has not run, and two for most others.
func SurveySteps(ctx context.Context, s *coordinator.Session, m workflow.Manifest) (workflow.Manifest, error) {
	var found survey
	for batch := range slices.Chunk(m.OpenIDs(), surveyBatch) {
		if err := found.read(ctx, s, batch); err != nil {
			return m, err
		}
	}
	return found.applyTo(m), nil
}

// A survey classifies the open steps of a manifest.
type survey struct{ open, failed, warned []task.ID }

func (v *survey) add(id task.ID, isFinished bool, status task.Status, warning string) {
	if !isFinished {
		v.open = append(v.open, id)
	}
	if status.IsFailure() {
		v.failed = append(v.failed, id)
	}
	if warning != "" {
		v.warned = append(v.warned, id)
	}
}

func (v *survey) addSnapshot(t *Snapshot) { v.add(t.ID, !t.isUnfinished(), t.Status, t.Last().Warning) }

// applyTo replaces what m has recorded about its open steps.
func (v *survey) applyTo(m workflow.Manifest) workflow.Manifest {
	wasOpen := func(id task.ID) bool {
		n, _ := id.Seq()
		return m.Open.Has(uint32(n))
	}
	warned := append(slices.DeleteFunc(workflow.IDsOf(m.Warned), wasOpen), v.warned...)
	failed := append(workflow.IDsOf(m.Failed), v.failed...)
	m.Open, m.Failed, m.Warned = workflow.SetOf(v.open), workflow.SetOf(failed), workflow.SetOf(warned)
	return m
}

// read classifies steps without their specs. It loads the snapshots of the steps that have left /tasks meanwhile.
func (v *survey) read(ctx context.Context, s *coordinator.Session, ids []task.ID) error {
	l := loader{failed: make(map[*Snapshot]error)}
	steps := make([]Snapshot, len(ids))
	for i, id := range ids {
		steps[i].ID = id
		l.readOutcome(&steps[i])
	}
	l.run(ctx, s)
	var others []task.ID
	for i := range steps {
		if t := &steps[i]; l.failed[t] != nil {
			others = append(others, t.ID)
		} else {
			v.add(t.ID, slices.Contains(t.Names, task.StatusName), t.Status, t.Last().Warning)
		}
	}
	loaded, err := LoadEach(ctx, s, others, Parts{Attempts: 1})
	for i := range loaded {
		v.addSnapshot(&loaded[i])
	}
	return err
}

// readOutcome reads a live task's children and its last attempt. It also reads the status if the task may have failed.
func (l *loader) readOutcome(t *Snapshot) {
	readStatus := func() {
		if slices.Contains(t.Names, task.StatusName) {
			l.add(t, coordinator.ReadData(task.StatusPath(t.ID)), func(got coordinator.Got) error {
				t.setStatus(got)
				return got.Err
			})
		}
	}
	l.add(t, coordinator.ReadChildren(task.Path(t.ID)), func(listing coordinator.Got) error {
		t.Names, t.LastNumber = listing.Names, task.LastAttempt(listing.Names)
		if t.LastNumber == 0 {
			readStatus()
			return listing.Err
		}
		l.add(t, coordinator.ReadData(task.AttemptPath(t.ID, t.LastNumber)), func(got coordinator.Got) error {
			last := newAttempt(t.LastNumber, got)
			t.Attempts = []Attempt{last}
			if last.Outcome != task.OutcomeDone && last.Outcome != task.OutcomeSkipped {
				readStatus()
			}
			return got.Err
		})
		return nil
	})
}

// WithoutFinished returns the given tasks, except those that have a final status in /tasks.
func WithoutFinished(ctx context.Context, s *coordinator.Session, ids []task.ID) (rest []task.ID) {
	for i, got := range readEach(ctx, s, ids, func(id task.ID) coordinator.Read { return coordinator.ReadExists(task.StatusPath(id)) }) {
		if got.Err != nil {
			rest = append(rest, ids[i])
		}
	}
	return rest
}
