package master

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// fanOut turns a task into an array, with one element for each item in the result of its
// [task.EachItem] dependency. It stores the values, and then rewrites the spec. Without items, the task
// is done. The retry of an array is compared with that array, because its client could not know the new items.
//
// If the retry has the same items in any order, it uses the old order. If they differ, a step fails, and a task
// outside a workflow gets the new items and RetryFresh, even if the new list is empty. Data may be missing:
//
//   - Without some of the old values, a step is compared with the result of the old array's source. If the items
//     are the same, it gets the new order and RetryFresh.
//   - Without that result too, a step fails.
func (j jobRunner) fanOut(ctx context.Context, id task.ID, spec task.Spec, stored coordinator.Got) (board.JobResult, error) {
	source := spec.Source(task.EachItem)
	fail := func(why any) (board.JobResult, error) { return cannotFanOut(source, why), nil }
	list, err := j.readItems(ctx, spec, source)
	if err == nil && list.end.Status == "" {
		list, err = j.itemsOfRetry(ctx, spec, list)
	}
	if err != nil || list.end.Status != "" {
		return list.end, err
	}
	items := list.items
	spec.RetryFresh = spec.RetryFresh || list.isFresh
	if list.isFresh && len(items) == 0 { // The next job ends the task.
		data := jsonfields.KeepUnknown[task.Spec](stored.Bytes, spec.Encode())
		if err = j.term.Write(ctx, coordinator.SetOp(task.Path(id), data, stored.Stat.Version)); isDefinite(err) {
			return fail(err)
		}
		return board.JobResult{}, err
	}
	if len(items) == 0 {
		earlier, err := j.conditionWarnings(ctx, id, spec)
		if err != nil {
			return board.JobResult{}, err
		}
		done := ending(task.StatusDone, "")
		warning.Add(done.Attempt, earlier.List...)
		return done, nil
	}
	shape, values, err := workflow.Pack(items)
	if err != nil {
		return fail(err)
	}
	shape.Together, shape.MaxFails = spec.EachJobs, spec.EachMaxFails
	key, err := j.sealKeyFor(ctx, spec)
	if err != nil {
		return board.JobResult{}, err
	}
	spec = key.SealFanOut(spec, workflow.WithArray(spec, &shape), values)
	if err = j.storeArray(ctx, id, spec, values, list.warning, stored); isDefinite(err) {
		return fail(err)
	}
	return board.JobResult{}, err
}

// An itemList holds the items that a fan-out runs, or the reason why it cannot run.
type itemList struct {
	items   []json.RawMessage
	isFresh bool         // the elements must not be merged with the elements of earlier runs
	warning task.Warning // for the array's attempt; may be zero

	end board.JobResult // if it has a status, it ends the fan-out
}

// readItems returns the items in the result of a fan-out's source.
func (j jobRunner) readItems(ctx context.Context, spec task.Spec, source task.ID) (itemList, error) {
	o, err := j.retries.Outcome(ctx, j.s, source, lookup.Everything)
	var f taskstore.Snapshot
	if err == nil {
		f, err = j.loadTask(ctx, o.Decider)
	}
	if err != nil && !errors.Is(err, lookup.ErrNoTask) {
		return itemList{}, err
	}
	fail := func(why any) (itemList, error) { return itemList{end: cannotFanOut(source, why)}, nil }
	last := f.Last().Attempt
	switch {
	case f.Spec.Tolerates(f.Status):
		return itemList{end: skipping(source, "its dependency "+string(source)+" failed, so there are no items")}, nil
	case o.IsArray || len(last.Steps) > 0:
		return fail("it is an array or a workflow, but the items must come from a single task")
	case f.Status != task.StatusDone || last.Outcome == "" || last.ResultBytes > 0 && last.Artifacts.Result == "":
		return fail("the result is no longer stored; run that task again")
	case last.NoResult && (spec.Version >= 2 || spec.StepOf == ""): // A stored plan of version 1 reads it as no items.
		return fail(`the command wrote no result; write the items to $MW_RESULT instead of stdout, or run "touch $MW_RESULT" if there are none`)
	case last.ResultMasked:
		return fail(secret.MaskedError("it"))
	case last.ResultBytes > maxFanOutBytes:
		return fail(fmt.Sprintf("it has %d bytes, but at most %d MiB are allowed; list file names instead of their contents", last.ResultBytes, maxFanOutBytes>>20))
	}
	result, err := j.loadResult(ctx, last)
	if dependency.IsPermanent(err) {
		return fail(err)
	} else if err != nil {
		return itemList{}, err
	}
	var doubt task.Warning
	if spec.Version < 2 && needsList(spec, f.Spec) && isSingleValue(result) {
		if !isNumber(result) {
			return fail(notAList)
		}
		doubt = warning.New(warning.SingleItem, "the result of %s is a single number, so the only item is that number as a string; return a list", source)
	}
	if spec.ItemFormat == "json" && f.Spec.Handler != "" {
		if string(bytes.TrimSpace(result)) == "null" { // Go's nil slice, or Python's None
			return itemList{}, nil
		}
		if isSingleValue(result) {
			return fail(notAList)
		}
	}
	items, err := workflow.ItemsFor(spec, result)
	if err != nil && spec.Version >= 2 && spec.ItemFormat == "" && isPythonFanOut(spec) {
		err = fmt.Errorf(`%w; in Python, name the format with step.items("json") or step.items("lines") instead of step.output`, err)
	}
	if err != nil {
		return fail(err)
	}
	if doubt.Message == "" && spec.Version < 2 {
		doubt = task.Warning{Code: warning.FieldOrder, Message: workflow.FieldOrderWarning(spec, items)}
	}
	return itemList{items: items, warning: doubt}, nil
}

const notAList = "a fan-out needs a list, but the function returned a single value; return a list, such as list(result) for the keys of a dict"

func cannotFanOut(source task.ID, why any) board.JobResult {
	return ending(task.StatusFailed, "cannot fan out over the result of %s: %v", source, why)
}

// itemsOfRetry returns the items that a fan-out runs, given the list of its source. The lists differ only for a retry.
func (j jobRunner) itemsOfRetry(ctx context.Context, spec task.Spec, list itemList) (itemList, error) {
	repeated, err := j.repeatedFanOut(ctx, spec)
	if err != nil || repeated.ID == "" {
		return list, err
	}
	old, err := j.storedItems(ctx, repeated)
	switch {
	case err != nil:
		return itemList{}, err
	case workflow.SameItems(old, list.items):
		return itemList{items: old, warning: list.warning}, nil // The runs are merged by element number.
	}
	list.isFresh = true // The items differ, or the order of the old elements is unknown.
	if spec.StepOf == "" {
		return list, nil
	}
	if source := repeated.Spec.Source(task.EachItem); old == nil && source != "" {
		original, err := j.readItems(ctx, spec, source)
		if err != nil {
			return itemList{}, err
		}
		old = original.items
	}
	// The other steps of this run belong to the old list.
	if workflow.SameItems(old, list.items) {
		return list, nil
	}
	shape, cause := repeated.Spec.Array, "the list of items has changed since "+string(repeated.ID)
	if old == nil && (shape == nil || shape.Count == len(list.items)) {
		cause = fmt.Sprintf("the list of items may have changed since %s, whose list is not stored", repeated.ID)
	}
	why := fmt.Sprintf(`%s; use "mw resume --from %s %s" for the new list`, cause, spec.Step, spec.StepOf.Short())
	if old != nil && shape != nil && (repeated.Place == taskstore.Live || repeated.ElementsKept) {
		why += fmt.Sprintf(`, or "mw retry %s.1-%d" for the old list`, repeated.ID.Short(), shape.Count)
	}
	return itemList{end: cannotFanOut(spec.Source(task.EachItem), why)}, nil
}

// repeatedFanOut returns the array that a fan-out retries, directly or through retries that never received items.
// It returns the zero Snapshot if there is no such array, or if a resume has started the fan-out over. If the search
// ends at a run whose definition is not stored, it returns what remains of that run, which may be only the ID.
func (j jobRunner) repeatedFanOut(ctx context.Context, spec task.Spec) (taskstore.Snapshot, error) {
	for spec.RetryOf != "" && !spec.RetryFresh {
		t, err := j.loadTask(ctx, spec.RetryOf)
		switch {
		case err != nil:
			return taskstore.Snapshot{}, err
		case t.Place == taskstore.Gone:
			return taskstore.Snapshot{ID: spec.RetryOf}, nil
		case t.SpecGone && t.Spec.StepOf == spec.StepOf && len(t.Last().Elements) > 0:
			return t, nil
		case t.Spec.StepOf != spec.StepOf || t.Spec.Source(task.EachItem) == "" && !t.SpecGone:
			return taskstore.Snapshot{}, nil
		case t.Spec.Array != nil:
			return t, nil
		case task.CompareIDs(t.Spec.RetryOf, spec.RetryOf) >= 0: // Hand-written specs may form a cycle.
			return taskstore.Snapshot{}, nil
		}
		spec = t.Spec
	}
	return taskstore.Snapshot{}, nil
}

// storedItems returns the values of a finished array, in the order of its elements. It returns nil if any value is
// unavailable, because the history has dropped the elements, or the array is a retry of only some elements.
func (j jobRunner) storedItems(ctx context.Context, t taskstore.Snapshot) (items []json.RawMessage, _ error) {
	shape := t.Spec.Array
	if shape == nil {
		return nil, nil
	}
	if shape.Chosen {
		family, err := j.retries.Family(ctx, j.s, t.ID, lookup.Everything)
		if err != nil && !errors.Is(err, lookup.ErrNoTask) {
			return nil, err
		}
		if err != nil || !family[0].Includes([]array.Range{{Last: shape.Count - 1}}) {
			return nil, nil
		}
	}
	for k := range shape.Values {
		data, err := taskstore.Values.Read(ctx, j.s, t.ID, k)
		if errors.Is(err, taskstore.ErrNoTask) || errors.Is(err, coordinator.ErrNoNode) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		values, err := array.ParseValues(data)
		if err != nil {
			return nil, nil // A damaged block is as unavailable as a missing block.
		}
		items = append(items, values...)
	}
	return items, nil
}

// needsList reports whether a fan-out of a Python workflow reads a function's result, whose JSON text is not
// an item.
func needsList(fanOut, source task.Spec) bool {
	return isPythonFanOut(fanOut) && source.Handler != ""
}

// isPythonFanOut reports whether Python's workflow builder has made a fan-out.
func isPythonFanOut(spec task.Spec) bool {
	_, isPython := spec.Env["MW_PYTHON_FAN_OUT"]
	return isPython
}

// isSingleValue reports whether a result is JSON, but neither a list nor null. A handler in another language may
// return lines of text instead of JSON.
func isSingleValue(result []byte) bool {
	text := bytes.TrimSpace(result)
	return !bytes.HasPrefix(text, []byte("[")) && string(text) != "null" && json.Valid(text)
}

// isNumber reports whether a single JSON value is a number. Its text is a usable item: it may be a list of one line,
// and it converts to types such as Decimal.
func isNumber(value []byte) bool {
	return json.Unmarshal(value, new(json.Number)) == nil && !bytes.Contains(value, []byte(`"`))
}

// maxFanOutBytes is the size of the largest result that a task can fan out over.
const maxFanOutBytes = 16 << 20

// fanOutStallLimit is how long a job waits for a store that does not respond. The job is repeated later,
// so that other workflows can proceed.
const fanOutStallLimit = 15 * time.Second

// loadResult returns an attempt's result, which may be in the blob store.
func (j jobRunner) loadResult(ctx context.Context, a task.Attempt) ([]byte, error) {
	blobs := blobstore.NewClient(func(context.Context) (*coordinator.Session, error) { return j.s, nil }, j.servers)
	defer blobs.Close()
	if a.ResultBytes > 0 {
		reader := dependency.Reader{Session: j.s, Blobs: blobs}
		if err := reader.CheckUploaded(ctx, a, a.Artifacts.Result); err != nil {
			return nil, err
		}
	}
	a, err := blobstore.LoadResult(ctx, blobs.PromptStore(fanOutStallLimit), a)
	return a.Result, err
}

// storeArray writes a fan-out's values, which may not fit into one transaction, and then its new spec and
// its warning, if any. Each write requires the old spec, so no value changes once the task is an array.
func (j jobRunner) storeArray(ctx context.Context, id task.ID, spec task.Spec, values [][]byte, doubt task.Warning, old coordinator.Got) error {
	unchanged := coordinator.CheckOp(task.Path(id), old.Stat.Version)
	for _, z := range workflow.ElementZnodes(id, spec.Array.Count, values, nil) {
		err := j.term.Write(ctx, unchanged, createOp(z.Path, z.Data))
		if errors.Is(err, coordinator.ErrNodeExists) { // An earlier job was interrupted.
			err = j.term.Write(ctx, unchanged, coordinator.SetOp(z.Path, z.Data, coordinator.AnyVersion))
		}
		if err != nil {
			return err
		}
	}
	data := jsonfields.KeepUnknown[task.Spec](old.Bytes, spec.Encode())
	ops := []coordinator.Op{coordinator.SetOp(task.Path(id), data, old.Stat.Version)}
	if doubt.Message != "" {
		earlier, err := j.conditionWarnings(ctx, id, spec)
		if err != nil {
			return err
		}
		ops = append(ops, earlier.Adding(id, doubt)...)
	}
	return j.term.Write(ctx, ops...)
}
