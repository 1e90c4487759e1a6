package submit

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/taskindex"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A taskIterator yields the candidates of a search, newest first. It merges the tasks in /tasks with the tasks in the
// history.
type taskIterator struct {
	search
	indexed *taskindex.Result // nil if the master's index does not narrow the search

	numbers  []task.Seq      // unread tasks in /tasks, newest first
	blocks   []task.Seq      // unread history blocks, newest first
	buffered []task.Finished // buffered tasks from the history, newest first
	batch    int             // the least number of blocks to read next; it grows while blocks have few matches

	// unlistedBefore, if set, is the start of a history block. Older candidates are listed only when they are needed.
	unlistedBefore task.ID
}

// bounds returns a function that reports whether the iterator covers any of the numbers from first to last.
func (w *taskIterator) bounds() func(first, last task.Seq) bool {
	before, hasBefore := w.Before.Seq()
	oldest, hasOldest := w.oldest.Seq()
	listed, hasUnlisted := w.unlistedBefore.Seq()
	return func(first, last task.Seq) bool {
		return (!hasBefore || first.Compare(before) < 0) && (!hasOldest || last.Compare(oldest) >= 0) && (!hasUnlisted || last.Compare(listed) >= 0)
	}
}

// sortNumbers sorts w.numbers, and removes duplicates and the numbers outside the search.
func (w *taskIterator) sortNumbers() {
	mayInclude := w.bounds()
	w.numbers = slices.DeleteFunc(w.numbers, func(n task.Seq) bool { return !mayInclude(n, n) })
	slices.SortFunc(w.numbers, task.Seq.Compare)
	w.numbers = slices.Compact(w.numbers)
	slices.Reverse(w.numbers)
}

// listBlocks sets w.blocks to the history blocks that may have a match.
func (w *taskIterator) listBlocks(ctx context.Context, s *coordinator.Session) error {
	names, err := listChildren(ctx, s, task.HistoryPath)
	mayInclude := w.bounds()
	for _, name := range names {
		n, ok := task.ParseHistoryBlock(name)
		first := n * task.HistoryBlock
		last := first + task.HistoryBlock - 1
		if ok && mayInclude(first, last) && (!w.isCovered(n) || w.indexed.Archived.HasBetween(uint32(first), uint32(last))) {
			w.blocks = append(w.blocks, n)
		}
	}
	slices.SortFunc(w.blocks, compareBlocks)
	slices.Reverse(w.blocks)
	return err
}

// isCovered reports whether the master's index has named the candidates in history block n.
func (w *taskIterator) isCovered(n task.Seq) bool {
	return w.indexed != nil && w.indexed.Blocks.Has(uint32(n))
}

// recordsIn returns the records of a block that may match, oldest first. Unless the index narrows the search, they
// include the retries of the matches.
func (w *taskIterator) recordsIn(h *task.History) (found []task.Finished) {
	numbers := h.Numbers()
	switch {
	case len(numbers) > 0 && w.isCovered(task.HistoryOf(task.Seq(numbers[0].First))):
		for n := range numbers.All() {
			if !w.indexed.Archived.Has(n) {
				continue
			}
			if f, ok := h.Find(task.Seq(n)); ok {
				found = append(found, f)
			}
		}
		return found
	case w.wantsFailures():
		return h.FailuresAndRetries()
	case w.Parent != "":
		return mayBeChildren(h, w.Parent)
	case w.Name == "" && w.Handler != "":
		return mayCallHandler(h, w.Handler)
	}
	return h.Having(w.Name)
}

// mayCallHandler returns the records of a block that may have a handler, oldest first. They include shortened specs
// whose handler may be stored outside the block.
func mayCallHandler(h *task.History, handler string) []task.Finished {
	return inOrder(append(h.Having(handler), slices.DeleteFunc(h.Having("spec_bytes"), hasInlineHandler)...))
}

// mayBeChildren returns the records of a block that may name a parent or be retries, oldest first. The shortened
// specs of masters before 1.6.0 lack the parent.
func mayBeChildren(h *task.History, parent task.ID) []task.Finished {
	return inOrder(slices.Concat(h.Having(string(parent)), h.Having("spec_bytes"), h.Having("retry_")))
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
func (w *taskIterator) done() bool { return w.unlistedBefore == "" && !w.hasListed() }

func (w *taskIterator) hasListed() bool { return len(w.numbers)+len(w.blocks)+len(w.buffered) > 0 }

// listRest replaces the iterator with one for the candidates that it has not listed.
func (w *taskIterator) listRest(ctx context.Context, s *coordinator.Session) error {
	x := w.search
	x.Before, x.isPage = w.unlistedBefore, false
	rest, _, err := x.open(ctx, s)
	if err == nil {
		*w = *rest
	}
	return err
}

// next reads up to n candidates, and omits those that do not exist. It may be called again after an error.
func (w *taskIterator) next(ctx context.Context, s *coordinator.Session, n int, assignments taskstore.Assignments) ([]Task, error) {
	if w.unlistedBefore != "" && !w.hasListed() {
		if err := w.listRest(ctx, s); err != nil {
			return nil, err
		}
	}
	v := *w
	if err := v.fillBuffer(ctx, s, n); err != nil {
		return nil, fmt.Errorf("read the history: %w", err)
	}
	var records []task.Finished
	var live []task.ID
	for len(records)+len(live) < n {
		order := 0 // positive if the next task comes from the history
		switch {
		case len(v.buffered) > 0 && len(v.numbers) > 0:
			order = task.CompareIDs(v.buffered[0].ID, v.numbers[0].TaskID())
		case len(v.buffered) > 0:
			order = 1
		case len(v.numbers) > 0 && !v.isInFirstBlock():
			order = -1
		}
		if order == 0 && len(v.buffered) > 0 { // the task moved to the history after it was listed
			v.numbers = v.numbers[1:]
			order = 1
		}
		if order == 0 {
			break
		}
		if order > 0 {
			records, v.buffered = append(records, v.buffered[0]), v.buffered[1:]
		} else {
			live, v.numbers = append(live, v.numbers[0].TaskID()), v.numbers[1:]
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
// than w.numbers[0], and must therefore be yielded before it.
func (w *taskIterator) isInFirstBlock() bool {
	if len(w.blocks) == 0 {
		return false
	}
	return compareBlocks(task.HistoryOf(w.numbers[0]), w.blocks[0]) <= 0
}

// fillBuffer reads history blocks if the next task may come from the history. For a large n, it
// reads several blocks concurrently.
func (w *taskIterator) fillBuffer(ctx context.Context, s *coordinator.Session, n int) error {
	for len(w.buffered) == 0 && len(w.blocks) > 0 && (len(w.numbers) == 0 || w.isInFirstBlock()) {
		count := min(len(w.blocks), max(w.batch, min(1+n/task.HistoryBlock, taskstore.BlocksInFlight)))
		found, err := taskstore.SearchHistory(ctx, s, w.blocks[:count], func(h *task.History) []task.Finished {
			records := slices.DeleteFunc(w.recordsIn(h), func(f task.Finished) bool { return w.onEarlierPage(f.ID) })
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
