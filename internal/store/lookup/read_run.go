package lookup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ErrNoTask reports that a task is neither in /tasks nor in the history.
var ErrNoTask = errors.New("no such task")

// ErrDamaged reports that the element states of an array cannot be parsed.
var ErrDamaged = errors.New("the record is damaged")

// readRun reads a run from /tasks or the history. It also returns the time at which the run ended.
func readRun(ctx context.Context, s *coordinator.Session, id task.ID) (r retries.Run, ended time.Time, err error) {
	// Read the status before the elements, so that the elements of a finished array are final.
	got := s.GetEach(ctx, []string{task.StatusPath(id), task.Path(id)})
	status, data := got[0], got[1]
	if errors.Is(data.Err, coordinator.ErrNoNode) {
		return readFinished(ctx, s, id)
	}
	finished, err := exists(status)
	if err = errors.Join(data.Err, err); err != nil {
		return r, ended, err
	}
	spec, _ := task.ParseSpec(data.Bytes) // an invalid spec counts as a plain task
	r = retries.Run{Link: retries.LinkOf(id, spec), IsArray: spec.Array != nil}
	if finished {
		r.Status, ended = task.ParseStatus(status.Bytes), status.Stat.Ctime
	}
	if r.IsArray && spec.Validate() == nil {
		err = readElements(ctx, s, &r, *spec.Array)
	}
	if errors.Is(err, coordinator.ErrNoNode) {
		return readFinished(ctx, s, id)
	}
	return r, ended, err
}

// readElements fills in the elements of an array, unless its client has not stored them yet. It
// returns [coordinator.ErrNoNode] if the array has left /tasks.
func readElements(ctx context.Context, s *coordinator.Session, r *retries.Run, shape task.Array) error {
	paths := make([]string, array.Blocks(shape.Count))
	for k := range paths {
		paths[k] = array.BlockPath(r.ID, k)
	}
	progress, complete := array.NewProgress(shape.Count), true
	for k, block := range s.GetEach(ctx, paths) {
		found, err := exists(block)
		if found {
			if err = progress.Load(k, block.Bytes); err != nil {
				err = fmt.Errorf("%w: %w", ErrDamaged, err)
			}
		}
		if err != nil {
			return fmt.Errorf("read the elements of %s: %w", r.ID, err)
		}
		complete = complete && found
	}
	if !complete {
		if _, _, err := s.Get(ctx, task.Path(r.ID)); err != nil || shape.Chosen {
			return err
		}
	}
	r.Elements, r.Counts = retries.Spans(r.ID, r.Status, progress, shape.Count), progress.Counts()
	return nil
}

func readFinished(ctx context.Context, s *coordinator.Session, id task.ID) (retries.Run, time.Time, error) {
	seq, ok := id.Seq()
	if !ok {
		return retries.Run{}, time.Time{}, ErrNoTask
	}
	block, err := readHistory(ctx, s, task.HistoryOf(seq))
	if err != nil {
		return retries.Run{}, time.Time{}, err
	}
	f, ok := block.Find(seq)
	if !ok {
		return retries.Run{}, time.Time{}, ErrNoTask
	}
	spec, _ := f.Known()
	r := retries.Run{Link: retries.LinkOf(id, spec), Status: f.Status, IsArray: spec.Array != nil || len(f.Last.Elements) > 0}
	if r.Counts = array.ParseCounts(f.Last.Elements); r.Counts.All() == 0 && spec.Array != nil && !spec.Array.Chosen {
		r.Counts.Left = spec.Array.Count
	}
	return r, f.Ended, nil
}

// readHistory reads one block of the history. A missing block is empty.
func readHistory(ctx context.Context, s *coordinator.Session, n task.Seq) (*task.History, error) {
	data, _, err := s.Get(ctx, task.HistoryBlockPath(n))
	if errors.Is(err, coordinator.ErrNoNode) {
		err = nil
	}
	return task.ParseHistory(n, data), err
}

// exists reports whether a read found its znode. A missing znode is not an error.
func exists(got coordinator.Got) (bool, error) {
	if errors.Is(got.Err, coordinator.ErrNoNode) {
		return false, nil
	}
	return got.Err == nil, got.Err
}
