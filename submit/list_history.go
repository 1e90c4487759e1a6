package submit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A taskIterator yields tasks newest first. It merges the tasks in /tasks with the tasks in the
// history.
type taskIterator struct {
	ids      []task.ID       // unread tasks in /tasks, newest first
	blocks   []task.Seq      // unread history blocks, newest first
	buffered []task.Finished // buffered tasks from the history, newest first
	batch    int             // the least number of blocks to read next; it grows while blocks have few matches

	// Returns the records of a block that the query needs, and possibly others.
	candidates func(*task.History) []task.Finished

	// Reports whether a history task belongs to an earlier page and must be skipped; see
	// [Query].Before.
	onEarlierPage func(task.ID) bool
}

// newTaskIterator returns an iterator over the given tasks and over the history blocks that can
// match q. The IDs must be sorted newest first. The second result is the total number of tasks.
func newTaskIterator(ctx context.Context, s *coordinator.Session, ids []task.ID, q Query) (*taskIterator, int, error) {
	w := &taskIterator{ids: ids, onEarlierPage: q.onEarlierPage}
	if at := slices.IndexFunc(ids, q.precedesParent); at >= 0 {
		w.ids = ids[:at]
	}
	w.candidates = func(h *task.History) []task.Finished { return h.Having(q.Name) }
	switch {
	case q.wantsFailures():
		w.candidates = (*task.History).FailuresAndRetries // The retries show which failures are replaced.
	case q.Parent != "":
		w.candidates = func(h *task.History) []task.Finished { return mayBeChildren(h, q.Parent) }
	case q.Name == "" && q.Handler != "":
		w.candidates = func(h *task.History) []task.Finished { return mayCallHandler(h, q.Handler) }
	}
	names, err := listChildren(ctx, s, task.HistoryPath)
	if err != nil || len(names) == 0 {
		return w, len(ids), err
	}
	for _, name := range names {
		n, ok := task.ParseHistoryBlock(name)
		first := n * task.HistoryBlock
		if ok && q.matchesFinished() && !q.onEarlierPage(first.TaskID()) && !q.precedesParent((first + task.HistoryBlock - 1).TaskID()) {
			w.blocks = append(w.blocks, n)
		}
	}
	slices.SortFunc(w.blocks, compareBlocks)
	slices.Reverse(w.blocks)
	data, _, err := s.Get(ctx, task.HistoryPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		err = nil
	}
	return w, len(ids) + task.ParseHistoryTotal(data).Tasks, err
}

// mayCallHandler returns the records of a block that may have a handler, oldest first. They include shortened specs
// whose handler may be stored outside the block.
func mayCallHandler(h *task.History, handler string) []task.Finished {
	return inOrder(append(h.Having(handler), slices.DeleteFunc(h.Having("spec_bytes"), hasInlineHandler)...))
}

// mayBeChildren returns the records of a block that may name a parent, oldest first. The shortened specs of
// masters before 1.6.0 lack the parent.
func mayBeChildren(h *task.History, parent task.ID) []task.Finished {
	return inOrder(append(h.Having(string(parent)), h.Having("spec_bytes")...))
}

// inOrder sorts records, oldest first, and removes duplicates.
func inOrder(records []task.Finished) []task.Finished {
	slices.SortFunc(records, func(a, b task.Finished) int { return task.CompareIDs(a.ID, b.ID) })
	return slices.CompactFunc(records, func(a, b task.Finished) bool { return a.ID == b.ID })
}

// hasInlineHandler reports whether the record of a shortened spec contains the handler, as it usually does.
func hasInlineHandler(f task.Finished) bool {
	var fields struct{ Handler string }
	return f.Definition != nil && json.Unmarshal(f.Definition.Fields, &fields) == nil && fields.Handler != ""
}

// compareBlocks orders the numbers of history blocks, oldest first.
func compareBlocks(a, b task.Seq) int { return (a * task.HistoryBlock).Compare(b * task.HistoryBlock) }

// done reports whether the iterator is exhausted.
func (w *taskIterator) done() bool { return len(w.ids)+len(w.blocks)+len(w.buffered) == 0 }

// next reads up to n tasks, and at least one unless none remain. It may be called again after an
// error.
func (w *taskIterator) next(ctx context.Context, s *coordinator.Session, n int, assignments taskstore.Assignments) ([]Task, error) {
	v := *w
	if err := v.fillBuffer(ctx, s, n); err != nil {
		return nil, fmt.Errorf("read the history: %w", err)
	}
	var records []task.Finished
	var live []task.ID
	for len(records)+len(live) < n {
		order := 0 // positive if the next task comes from the history
		switch {
		case len(v.buffered) > 0 && len(v.ids) > 0:
			order = task.CompareIDs(v.buffered[0].ID, v.ids[0])
		case len(v.buffered) > 0:
			order = 1
		case len(v.ids) > 0 && !v.isInFirstBlock():
			order = -1
		}
		if order == 0 && len(v.buffered) > 0 { // the task moved to the history after it was listed
			v.ids = v.ids[1:]
			order = 1
		}
		if order == 0 {
			break
		}
		if order > 0 {
			records, v.buffered = append(records, v.buffered[0]), v.buffered[1:]
		} else {
			live, v.ids = append(live, v.ids[0]), v.ids[1:]
		}
	}
	tasks, err := readSpecs(ctx, s, live, assignments)
	if err == nil {
		err = taskstore.RestoreSpecs(ctx, s, records)
	}
	if err != nil {
		return nil, err
	}
	*w = v
	for _, f := range records {
		tasks = append(tasks, fromSnapshot(taskstore.FromHistory(f)))
	}
	slices.SortFunc(tasks, func(a, b Task) int { return task.CompareIDs(b.ID, a.ID) })
	return tasks, nil
}

// isInFirstBlock reports whether the next unread history block may contain tasks that are newer
// than w.ids[0], and must therefore be yielded before it.
func (w *taskIterator) isInFirstBlock() bool {
	if len(w.blocks) == 0 {
		return false
	}
	seq, ok := w.ids[0].Seq()
	return !ok || compareBlocks(task.HistoryOf(seq), w.blocks[0]) <= 0
}

// fillBuffer reads history blocks if the next task may come from the history. For a large n, it
// reads several blocks concurrently.
func (w *taskIterator) fillBuffer(ctx context.Context, s *coordinator.Session, n int) error {
	for len(w.buffered) == 0 && len(w.blocks) > 0 && (len(w.ids) == 0 || w.isInFirstBlock()) {
		count := min(len(w.blocks), max(w.batch, min(1+n/task.HistoryBlock, taskstore.BlocksInFlight)))
		found, err := taskstore.SearchHistory(ctx, s, w.blocks[:count], func(h *task.History) []task.Finished {
			records := slices.DeleteFunc(w.candidates(h), func(f task.Finished) bool { return w.onEarlierPage(f.ID) })
			slices.Reverse(records)
			return records
		})
		if err != nil {
			return err
		}
		w.buffered, w.blocks, w.batch = found, w.blocks[count:], 0
		if len(found) < task.HistoryBlock/2 {
			w.batch = min(2*count, taskstore.BlocksPerBatch)
		}
	}
	return nil
}
