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
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// fanOut turns a task into an array, with one element for each item in the result of its
// [task.EachItem] dependency. It stores the values, and then rewrites the spec. Without items, the task
// is done.
func (j jobRunner) fanOut(ctx context.Context, id task.ID, spec task.Spec, stored coordinator.Got) (board.JobResult, error) {
	source := spec.Source(task.EachItem)
	o, err := j.retries.Outcome(ctx, j.s, source, lookup.Everything)
	var f taskstore.Snapshot
	if err == nil {
		f, err = j.loadTask(ctx, o.Decider)
	}
	if err != nil && !errors.Is(err, lookup.ErrNoTask) {
		return board.JobResult{}, err
	}
	fail := func(why any) (board.JobResult, error) {
		return ending(task.StatusFailed, "cannot fan out over the result of %s: %v", source, why), nil
	}
	last := f.Last().Attempt
	switch {
	case f.Spec.Tolerates(f.Status):
		return skipping(source, "its dependency "+string(source)+" failed, so there are no items"), nil
	case o.IsArray || len(last.Steps) > 0:
		return fail("it is an array or a workflow, but the items must come from a single task")
	case f.Status != task.StatusDone || last.Outcome == "" || last.ResultBytes > 0 && last.Artifacts.Result == "":
		return fail("the result is no longer stored; run that task again")
	case last.ResultMasked:
		return fail(attempts.MaskedResultWarning + "; use a secret that does not occur in the items, and run that task again")
	case last.ResultBytes > maxFanOutBytes:
		return fail(fmt.Sprintf("it has %d bytes, but at most %d MiB are allowed; list file names instead of their contents", last.ResultBytes, maxFanOutBytes>>20))
	}
	result, err := j.loadResult(ctx, last)
	if dependency.IsPermanent(err) {
		return fail(err)
	} else if err != nil {
		return board.JobResult{}, err
	}
	if needsList(spec, f.Spec) && isSingleValue(result) {
		return fail("a fan-out needs a list, but the function returned a single value; return a list, such as list(result) for the keys of a dict")
	}
	items, err := workflow.ItemsFor(spec, result)
	if err != nil {
		return fail(err)
	}
	if len(items) == 0 {
		done := ending(task.StatusDone, "")
		done.Attempt.Warning = "nothing ran, because the result of " + string(source) + " has no items"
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
	if err = j.storeArray(ctx, id, spec, values, stored); isDefinite(err) {
		return fail(err)
	}
	return board.JobResult{}, err
}

// needsList reports whether a fan-out of a Python workflow reads a function's result, whose JSON text is not
// an item.
func needsList(fanOut, source task.Spec) bool {
	_, isPython := fanOut.Env["MW_PYTHON_FAN_OUT"]
	return isPython && source.Handler != ""
}

// isSingleValue reports whether a result is JSON, but neither a list nor null. A handler in another language may
// return lines of text instead of JSON.
func isSingleValue(result []byte) bool {
	text := bytes.TrimSpace(result)
	return !bytes.HasPrefix(text, []byte("[")) && string(text) != "null" && json.Valid(text)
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

// storeArray writes a fan-out's values, which may not fit into one transaction, and then its new spec. Each
// write requires the old spec, so no value changes once the task is an array.
func (j jobRunner) storeArray(ctx context.Context, id task.ID, spec task.Spec, values [][]byte, old coordinator.Got) error {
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
	return j.term.Write(ctx, coordinator.SetOp(task.Path(id), data, old.Stat.Version))
}
