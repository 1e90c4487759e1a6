package master

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/master/internal/arrays"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// elements reads an array's element states: first the assigned ranges, then the workers' reports,
// then the saved progress. This order ensures that a report that is written or merged during the
// reads is not missed.
func (r reader) elements(ctx context.Context, q board.Question) board.Answer {
	id := q.Unit.ID()
	data, _, err := r.s.Get(ctx, task.Path(id))
	switch {
	case errors.Is(err, coordinator.ErrNoNode):
		return board.Answer{Deleted: true}
	case err != nil:
		return board.Answer{Err: err}
	}
	spec, err := task.ParseSpec(data)
	if err == nil {
		err = spec.Validate()
	}
	if err != nil || spec.Array == nil {
		return board.Answer{Err: err}
	}
	a := board.Answer{Spec: spec, Inline: task.InlineSpec(data)}
	if a.Elements.Owed, err = r.unreported(ctx, q.Owing); err != nil {
		return board.Answer{Err: err}
	}
	names, _, err := r.s.Children(ctx, task.Path(id))
	if err != nil {
		return board.Answer{Err: err}
	}
	if a.Elements.Parts, err = r.parts(ctx, id, names, ""); err == nil {
		err = r.progress(ctx, id, spec, names, &a.Elements)
	}
	if err != nil {
		return board.Answer{Err: err}
	}
	return a
}

// unreported reads which elements of the assigned ranges have not been reported yet.
func (r reader) unreported(ctx context.Context, units []board.Owing) (left []array.Range, err error) {
	for i, got := range lookup.GetEach(ctx, r.s, units, func(o board.Owing) string { return unitPath(o.Worker, o.Unit) }) {
		if got.Err == nil {
			left = append(left, array.ParseAssignment(got.Bytes).Unreported(array.Unit{Range: units[i].Unit.Elements()})...)
		} else if err := unlessGone(got.Err); err != nil {
			return nil, err
		}
	}
	return left, nil
}

// parts reads an array's worker reports, in sequence order. The names parameter lists the array's
// children. Reports up to and including the one named by the after parameter are skipped.
func (r reader) parts(ctx context.Context, id task.ID, names []string, after string) ([]arrays.Part, error) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !array.IsPart(name) || name <= after })
	slices.Sort(names)
	var parts []arrays.Part
	for i, got := range lookup.GetEach(ctx, r.s, names, func(name string) string { return task.Path(id) + "/" + name }) {
		if errors.Is(got.Err, coordinator.ErrNoNode) {
			continue // the report was deleted, so it has been merged into the saved progress
		}
		if err := unlessGone(got.Err); err != nil {
			return nil, err
		}
		part, err := array.ParsePart(got.Bytes)
		if err != nil {
			part = array.Part{} // treat a corrupt report as empty, so that it is deleted with the others
		}
		parts = append(parts, arrays.Part{Part: part, Name: names[i], Created: got.Stat.Ctime, Zxid: got.Stat.Czxid})
	}
	return parts, nil
}

// progress reads an array's saved progress and results into f, and counts the znodes that the
// client has yet to create.
func (r reader) progress(ctx context.Context, id task.ID, spec task.Spec, names []string, f *arrays.Found) error {
	has := make(map[string]bool, len(names))
	for _, name := range names {
		has[task.Path(id)+"/"+name] = true
	}
	f.Others = countNonParts(names)
	for k := range spec.Array.Values {
		if !has[array.ValuesPath(id, k)] {
			f.Missing++
		}
	}
	var blocks []int
	for k := range array.Blocks(spec.Array.Count) {
		if has[array.BlockPath(id, k)] {
			blocks = append(blocks, k)
		} else if spec.Array.Chosen {
			f.Missing++
		}
	}
	f.Blocks = make(map[int][]byte)
	for i, got := range lookup.GetEach(ctx, r.s, blocks, func(k int) string { return array.BlockPath(id, k) }) {
		if got.Err != nil {
			return got.Err
		}
		f.Blocks[blocks[i]] = got.Bytes
	}
	if has[array.CountsPath(id)] {
		data, _, err := r.s.Get(ctx, array.CountsPath(id))
		if err != nil {
			return err
		}
		f.Counts = append([]byte{}, data...)
	}
	if has[taskstore.WarningPath(id)] {
		early, err := taskstore.ReadEarlyWarnings(ctx, r.s, id)
		if err != nil {
			return err
		}
		f.Warnings = early.List
	}
	f.ResultsLast = -1
	for has[array.ResultsPath(id, f.ResultsLast+1)] {
		f.ResultsLast++
		stat, _, err := r.s.Exists(ctx, array.ResultsPath(id, f.ResultsLast))
		if err != nil {
			return err
		}
		f.ResultsSize += int(stat.DataLength)
	}
	if f.ResultsLast < 0 {
		return nil
	}
	data, _, err := r.s.Get(ctx, array.ResultsPath(id, f.ResultsLast))
	f.Results = data
	return err
}

// An arrayWatch is a running watch on an array's children.
type arrayWatch struct {
	reading uint32
	cancel  context.CancelFunc
}

// watchArrays starts and stops watches so that exactly the active arrays are watched for worker
// reports. Cancelling ctx stops all of them.
func (l *leader) watchArrays(ctx context.Context) {
	if l.arraysVersion == l.b.ArraysVersion() {
		return
	}
	l.arraysVersion = l.b.ArraysVersion()
	present := make(map[board.Unit]bool)
	for u, reading := range l.b.Arrays() {
		present[u] = true
		if now, ok := l.arrays[u]; ok && now.reading == reading {
			continue
		} else if ok {
			now.cancel()
		}
		child, cancel := context.WithCancel(ctx)
		l.arrays[u] = arrayWatch{reading, cancel}
		l.wg.Go(func() { l.watchParts(child, u, reading) })
		if l.b.HasBlockedElements(u) {
			l.wg.Go(func() { l.followCounterparts(child, u, reading) })
		}
	}
	for u, f := range l.arrays {
		if !present[u] {
			f.cancel()
			delete(l.arrays, u)
		}
	}
}

// watchParts passes an array's worker reports to the board until ctx is done.
func (l *leader) watchParts(ctx context.Context, u board.Unit, reading uint32) {
	f, r := &watcher{s: l.s, updates: l.updates}, reader{s: l.s}
	last := ""
	for c := range l.s.FollowChildren(ctx, task.Path(u.ID())) {
		parts, err := r.parts(ctx, u.ID(), c.Names, last)
		if err != nil {
			continue // either ctx is done, or the read is retried at the next listing
		}
		if len(parts) > 0 {
			last = parts[len(parts)-1].Name
		}
		f.send(ctx, func(b *board.Board) {
			b.PartsRead(u, reading, parts, countNonParts(c.Names))
			if slices.Contains(c.Names, task.StatusName) {
				b.StatusCreated(u)
			}
		})
	}
}

// countNonParts counts the names that are not worker reports.
func countNonParts(names []string) (n int) {
	for _, name := range names {
		if !array.IsPart(name) {
			n++
		}
	}
	return n
}

// saveOps returns the operations that save element states and delete the merged worker reports.
func saveOps(id task.ID, s *board.Saving) (ops []coordinator.Op) {
	write := func(path string, b arrays.Block) {
		if b.IsNew {
			ops = append(ops, createOp(path, b.Data))
		} else {
			ops = append(ops, coordinator.SetOp(path, b.Data, coordinator.AnyVersion))
		}
	}
	for _, p := range s.Parts {
		ops = append(ops, deleteOp(task.Path(id)+"/"+p.Name))
	}
	for _, b := range s.Blocks {
		write(array.BlockPath(id, b.K), b)
	}
	for _, b := range s.Results {
		write(array.ResultsPath(id, b.K), b)
	}
	write(array.CountsPath(id), s.Counts)
	return ops
}

// orderOps returns the operations that instruct workers to end array elements early.
func (w writer) orderOps(m board.Move) (ops []coordinator.Op) {
	for _, name := range m.Workers {
		data := task.Assignment{Term: w.term.Number()}.Encode()
		ops = append(ops, createOp(unitPath(name, m.Unit)+task.CancelSuffix, data))
	}
	return ops
}

// unitPath returns the path of the znode that assigns a task, or a range of array elements, to a
// worker.
func unitPath(worker string, u board.Unit) string {
	return task.AssignmentsPath(worker) + "/" + u.Name()
}
