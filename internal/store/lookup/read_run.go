package lookup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ErrNoTask reports that a task is neither in /tasks nor in the history.
var ErrNoTask = taskstore.ErrNoTask

// ErrDamaged reports that the element states of an array cannot be parsed.
var ErrDamaged = errors.New("the record is damaged")

// readRun reads a run from /tasks or the history. It also returns the time at which the run ended.
func readRun(ctx context.Context, s *coordinator.Session, id task.ID) (r retries.Run, ended time.Time, err error) {
	t, err := taskstore.Load(ctx, s, id, taskstore.Parts{Children: taskstore.States.Has})
	if err == nil {
		r, err = runOf(t)
	}
	return r, t.Ended, err
}

// runOf converts a snapshot that includes the element states.
func runOf(t taskstore.Snapshot) (retries.Run, error) {
	shape := t.Spec.Array
	r := retries.Run{Link: retries.LinkOf(t.ID, t.Spec), Status: t.Status, IsArray: shape != nil || t.Counts != nil, Fresh: t.Spec.RetryFresh}
	if t.Place == taskstore.Archived {
		r.Counts = array.ParseCounts(t.Last().Elements)
		if r.Counts.All() == 0 && shape != nil && !shape.Chosen {
			r.Counts.Left = shape.Count
		}
		if !t.ElementsKept {
			return r, nil
		}
	}
	if shape == nil || t.Spec.Validate() != nil {
		return r, nil
	}
	progress := array.NewProgress(shape.Count)
	for k := range array.Blocks(shape.Count) {
		if block, found := t.Children[taskstore.States.Name(k)]; found {
			if err := progress.Load(k, block); err != nil {
				return r, fmt.Errorf("read the elements of %s: %w: %w", t.ID, ErrDamaged, err)
			}
		} else if shape.Chosen {
			r.Unstored = t.Status != task.StatusDone // Archiving deletes the blocks of a large array ahead of the task.
			return r, nil
		}
	}
	r.Elements, r.Counts = retries.Spans(r.ID, r.Status, progress, shape.Count), progress.Counts()
	return r, nil
}
