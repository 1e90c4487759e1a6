package history

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// A lineage holds the fields of a spec that can reserve its task.
type lineage struct {
	above  task.ID // the task's workflow, or else its parent; an element stands for its whole array
	isStep bool
	keyFor time.Duration
}

func lineageOf(spec *task.Spec) lineage {
	l := lineage{above: spec.StepOf, isStep: spec.StepOf != "", keyFor: time.Duration(spec.KeyFor)}
	if !l.isStep {
		whole, _, _ := strings.Cut(string(spec.Parent), ".")
		l.above = task.ID(whole)
	}
	if l.above != "" {
		if _, valid := l.above.Seq(); !valid {
			l.above = ""
		}
	}
	return l
}

// An ancestor is a parent or a workflow that is in /tasks.
type ancestor struct {
	lineage
	ended time.Time // zero if it is unfinished
	err   error     // set if its state is unknown

	journal task.ID // set if the task has ended without success, so that a resume can continue its journal
}

// resumeWindow is how long the children of a declared function that has not succeeded wait for its resume, which needs
// their outcomes. It begins with the journal's last write.
const resumeWindow = 24 * time.Hour

// readHoldings reads the journals of the parents that a resume may continue.
func (h *History) readHoldings(ctx context.Context, tasks []*finished, all ancestry) (map[task.ID]durable.Holding, error) {
	var parents, journals []task.ID
	holdings := make(map[task.ID]durable.Holding)
	for _, t := range tasks {
		id := t.lineage.above
		if _, seen := holdings[id]; seen || id == "" || t.lineage.isStep {
			continue
		}
		holdings[id] = durable.Holding{}
		if a := all[id]; a == nil {
			parents, journals = append(parents, id), append(journals, id)
		} else if a.journal != "" {
			parents, journals = append(parents, id), append(journals, a.journal)
		}
	}
	read, err := durable.ReadHoldings(ctx, h.s, journals)
	for i, id := range parents {
		holdings[id] = read[i]
	}
	return holdings, err
}

// An ancestry holds the ancestors of some tasks. The entry of a deleted ancestor is nil.
type ancestry map[task.ID]*ancestor

// maxAncestors allows for a workflow at every depth. It also ends cycles in hand-written specs.
const maxAncestors = 2 * task.MaxDepth

// keepReserved selects the tasks that stay in /tasks regardless of all limits: the descendants of unfinished tasks,
// and the tasks whose [task.Spec].KeyFor has not passed. It returns the remaining tasks, and appends the outcomes of
// the selected tasks to out.
func (h *History) keepReserved(ctx context.Context, tasks []*finished, out []board.Outcome) ([]*finished, []board.Outcome) {
	ancestors, now := make(ancestry), h.now()
	var parents, holders []task.ID
	for _, t := range tasks {
		parents = append(parents, t.lineage.above)
	}
	h.readAncestors(ctx, ancestors, parents)
	holdings, holdingsErr := h.readHoldings(ctx, tasks, ancestors)
	for _, holding := range holdings {
		holders = append(holders, holding.Holder)
	}
	h.readAncestors(ctx, ancestors, holders)
	tasks = slices.DeleteFunc(tasks, func(t *finished) bool {
		if t.lineage == (lineage{}) {
			return false
		}
		move := *t.move
		unfinished, err := ancestors.unfinished(t.lineage)
		expiry, holding := ancestors.keyExpiry(t.lineage, t.record.Ended), holdings[t.lineage.above]
		if err == nil && unfinished == "" {
			unfinished, err = ancestors.unfinished(lineage{above: holding.Holder})
			err = cmp.Or(err, holdingsErr)
		}
		if end := holding.Written.Add(resumeWindow); unfinished == "" && end.After(expiry) && !ancestors.hasSucceeded(holding.Holder) {
			expiry = end
		}
		switch {
		case err != nil:
			out = appendOutcomes(out, []*finished{t}, board.Refused, err)
			return true
		case expiry.After(now):
			move.ReservedUntil = expiry.Unix() + 1
		case unfinished != "":
			move.Because.Task, _ = unfinished.Seq()
		default:
			return false
		}
		move.Reserved, move.ReservedFor, move.Ended, move.KeptBytes = true, t.owner, t.record.Ended, t.bytes
		if t.isArray {
			move.KeptBytes = len(t.key.Data) + h.sizeOf(ctx, t)
		}
		out = append(out, board.Outcome{Move: move, Result: board.Kept})
		return true
	})
	return tasks, out
}

// readAncestors adds the given tasks and their ancestors to all. It reads one generation at a time.
func (h *History) readAncestors(ctx context.Context, all ancestry, first []task.ID) {
	var unread []task.ID
	add := func(id task.ID) {
		if _, seen := all[id]; !seen && id != "" {
			all[id], unread = nil, append(unread, id)
		}
	}
	for _, id := range first {
		add(id)
	}
	for range maxAncestors {
		generation := unread
		unread = nil
		for ids := range slices.Chunk(generation, readBatch) {
			var paths []string
			for _, id := range ids {
				paths = append(paths, task.Path(id), task.StatusPath(id))
			}
			got := h.s.GetEach(ctx, paths)
			for i, id := range ids {
				if all[id] = newAncestor(id, got[2*i], got[2*i+1]); all[id] != nil {
					add(all[id].above)
				}
			}
		}
	}
}

// newAncestor returns nil for a deleted task, and for a task that never runs because the master cannot read it.
func newAncestor(id task.ID, spec, status coordinator.Got) *ancestor {
	if errors.Is(spec.Err, coordinator.ErrNoNode) || errors.Is(errors.Join(spec.Err, status.Err), coordinator.ErrNoAuth) {
		return nil
	}
	parsed, _ := task.ParseSpec(spec.Bytes) // an unparsable spec has no lineage
	a := &ancestor{lineage: lineageOf(&parsed), err: spec.Err}
	if status.Err == nil {
		a.ended = status.Stat.Ctime
		if task.ParseStatus(status.Bytes) != task.StatusDone {
			a.journal = journal.Of(id, &parsed)
		}
	} else if !errors.Is(status.Err, coordinator.ErrNoNode) {
		a.err = status.Err
	}
	return a
}

// hasSucceeded reports whether a task is in /tasks, and is done.
func (all ancestry) hasSucceeded(id task.ID) bool {
	a := all[id]
	return a != nil && !a.ended.IsZero() && a.journal == ""
}

// unfinished returns the nearest unfinished task that has submitted a task or one of its ancestors, or "".
func (all ancestry) unfinished(l lineage) (task.ID, error) {
	for range maxAncestors {
		a := all[l.above]
		if a == nil {
			break
		}
		if a.err != nil || a.ended.IsZero() && !l.isStep {
			return l.above, a.err
		}
		l = a.lineage
	}
	return "", nil
}

// keyExpiry returns the end of the requested lifetime of a task's key, or the zero time. A step also stays for the
// key of its workflow, because a repeated submit returns the steps.
func (all ancestry) keyExpiry(l lineage, ended time.Time) (at time.Time) {
	if l.keyFor > 0 {
		at = ended.Add(l.keyFor)
	}
	if w := all[l.above]; l.isStep && w != nil && w.keyFor > 0 && w.ended.Add(w.keyFor).After(at) {
		at = w.ended.Add(w.keyFor)
	}
	return at
}
