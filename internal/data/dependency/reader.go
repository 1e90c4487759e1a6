// Package dependency reads the results of a task's dependencies, for native and remote workers. A
// result can be in ZooKeeper, in the history, in the blob store or on a worker, and it can come from
// a retry of the dependency. A result that should exist and does not is a [MissingError].
package dependency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A MissingError reports that the result of a dependency is not available. The dependent task
// fails instead of running without its input.
type MissingError string

func (e MissingError) Error() string {
	return string(e) + "; run the dependency again, and submit this task after it"
}

// IsPermanent reports whether an input that failed to load with this error will never load.
func IsPermanent(err error) bool {
	_, missing := errors.AsType[MissingError](err)
	return missing || slices.ContainsFunc(
		[]error{blob.ErrNotFound, blob.ErrMismatch, blob.ErrMalformed, blobstore.ErrNoStore},
		func(permanent error) bool { return errors.Is(err, permanent) })
}

// CanOmit reports whether a task must run without the result of a dependency, after that result has failed to load
// with the given error. A finally step neither fails nor waits for the data of a dependency that only orders it. In
// version 1, it also runs without the lost result of a dependency that it lists.
func (d Reader) CanOmit(ctx context.Context, spec *task.Spec, a task.After, err error) bool {
	if !spec.Finally || a.If != task.IfAny {
		return false
	}
	if IsPermanent(err) && spec.Version < 2 {
		return true
	}
	return (IsPermanent(err) || IsDelayed(err)) && d.OnlyOrders(ctx, spec, a)
}

// OmissionWarning returns the warning of a finally step that runs without a dependency's result. It does not quote the
// cause, which can contain the blob store's location and advice that does not apply to such a step.
func OmissionWarning(dependency task.ID, cause error) string {
	reason := "too large"
	switch {
	case IsPermanent(cause):
		reason = "missing"
	case IsDelayed(cause):
		reason = "temporarily unavailable"
	}
	return fmt.Sprintf("the step ran without the result of task %s, because that result was %s", dependency.Short(), reason)
}

// IsDelayed reports whether an input has failed to load only because the blob store cannot provide it yet.
func IsDelayed(err error) bool {
	return errors.Is(err, blob.ErrUnavailable) || errors.Is(err, ErrNotUploaded)
}

// OnlyOrders applies [workflow.OnlyOrders] to a dependency. It returns false if the dependency cannot be read.
func (d Reader) OnlyOrders(ctx context.Context, spec *task.Spec, a task.After) bool {
	before, err := d.ReadSpec(ctx, a.Task)
	return err == nil && workflow.OnlyOrders(spec, a.If, before.Step)
}

// A BlobReader is a [blobstore.Client] or a [blobstore.ReadBreaker].
type BlobReader interface {
	NewElementReader(store blob.Store, namespace string, last int) *blobstore.ElementReader
	Settings(context.Context) (blobstore.Settings, error)
	Store(patience time.Duration) blob.Store
}

// A Reader reads results. It retries temporary errors until the context is done or the session is lost.
type Reader struct {
	Session  *coordinator.Session
	Retries  *lookup.Finder
	Servers  []string // the addresses of ZooKeeper
	Blobs    BlobReader
	Patience time.Duration // how long to wait for an unavailable blob store
	Tree     string        // see [attempts.TreeID]

	// OnPartial, if set, receives each task or element whose result comes from an unsuccessful attempt, and would
	// look like the result of a successful attempt to the dependent. Only a step of version 1 passes on such a result.
	OnPartial func(task.ID)

	// ReportsFailures makes [Reader.Elements] pass the gaps of every array that has unsuccessful elements, even if no
	// element has a result.
	ReportsFailures bool

	numbers *array.Range // the element numbers that [Reader.Counterparts] reads

	preloaded map[task.ID]*preloadedTask
}

// needsSuccess reports whether a dependency must succeed. Such a dependency is also met by its retries.
func needsSuccess(a task.After) bool { return a.If == "" || a.If == task.IfDone }

// Resolve returns the ID and the last attempt of a dependency, or of the retry that succeeded in its
// place. For an array whose elements must be read, it returns only the ID. For a dependency that may
// be missing and is, or that only orders, it returns neither. An unsuccessful step of version 2 has an attempt
// without a result and files.
func (d Reader) Resolve(ctx context.Context, a task.After) (task.ID, *task.Attempt, error) {
	if a.OrderOnly {
		return "", nil, nil
	}
	id := a.Task
	last, place, err := d.LastAttempt(ctx, id)
	if place != taskstore.Gone && needsSuccess(a) && last.Outcome != task.OutcomeDone {
		var o retries.Outcome
		err = attempts.RetryTemporary(ctx, func() (err error) {
			o, err = d.Retries.Outcome(ctx, d.Session, id, lookup.Everything)
			return err
		})
		var spec task.Spec
		if err == nil && o.Failed() {
			spec, err = d.ReadSpec(ctx, id)
		}
		switch {
		case errors.Is(err, lookup.ErrNoTask):
			place, err = taskstore.Gone, nil
		case err != nil:
		case o.Failed() && !spec.Tolerates(o.Status): // the master has seen a successful retry, which was deleted since
			return "", nil, MissingError(fmt.Sprintf("the result of %s is missing: its state is %s, and it has no successful retry", id, o.Status))
		case o.Current != "":
			return d.Resolve(ctx, task.After{Task: o.Current, If: a.If})
		case o.IsArray && o.Elements != nil:
			return id, nil, nil
		case o.Decider != id:
			id = o.Decider
			last, place, err = d.LastAttempt(ctx, id)
		}
	}
	switch {
	case err != nil:
		return "", nil, err
	case place == taskstore.Gone && a.If == task.IfAny: // this condition accepts a dependency that does not exist
		return "", nil, nil
	case place == taskstore.Gone:
		return "", nil, MissingError(fmt.Sprintf("the result of %s is missing: the task was deleted or has left the history", id))
	case len(last.Elements) > 0 && place == taskstore.Live:
		return id, nil, nil
	case len(last.Elements) > 0:
		if c := array.ParseCounts(last.Elements); c.Done+c.Failed+c.TimedOut > 0 {
			return id, nil, nil
		}
	}
	if last.Outcome != task.OutcomeDone && last.Outcome != "" {
		if spec, err := d.ReadSpec(ctx, id); err != nil || spec.Version >= 2 {
			return id, &task.Attempt{Outcome: last.Outcome}, err
		}
	}
	hasResult := len(last.Result) > 0 || last.ResultBytes > 0
	if d.OnPartial != nil && hasResult && needsSuccess(a) && last.Outcome != task.OutcomeDone {
		d.OnPartial(id)
	}
	return id, &last, nil
}

// LastAttempt reads the last attempt of a finished task. The attempt is empty if the task never ran.
func (d Reader) LastAttempt(ctx context.Context, id task.ID) (task.Attempt, taskstore.Place, error) {
	var t taskstore.Snapshot
	err := attempts.RetryTemporary(ctx, func() (err error) {
		t, err = d.completion(ctx, id).Load(ctx, d.Session, id)
		return err
	})
	if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
		return task.Attempt{}, taskstore.Gone, err
	}
	return t.Last().Attempt, t.Place, nil
}

// LoadResult returns an attempt's result, which may be in the blob store.
func (d Reader) LoadResult(ctx context.Context, name task.ID, r task.Attempt) ([]byte, error) {
	switch {
	case r.ResultMasked && r.Outcome == task.OutcomeDone:
		return nil, errMasked(name)
	case r.ResultMasked: // like a failed attempt whose result was rejected
		return nil, nil
	}
	var err error
	if r.ResultBytes > 0 {
		err = d.CheckUploaded(ctx, r, r.Artifacts.Result)
	}
	if err == nil {
		r, err = blobstore.LoadResult(ctx, d.Blobs.Store(d.Patience), r)
	}
	switch {
	case IsPermanent(err):
		return nil, MissingError(fmt.Sprintf("the result of %s is missing: %v", name, err))
	case err == nil && r.ResultBytes > 0:
		return nil, MissingError(fmt.Sprintf("the result of %s is missing: it had %d bytes, and the history has not kept it", name, r.ResultBytes))
	}
	return r.Result, err
}

// ReadSpec is like [taskstore.Spec], but retries temporary errors.
func (d Reader) ReadSpec(ctx context.Context, id task.ID) (spec task.Spec, err error) {
	if t := d.preloaded[id]; t != nil {
		spec, _ = task.ParseSpec(t.spec) // an invalid spec has no name
		return spec, nil
	}
	err = attempts.RetryTemporary(ctx, func() (err error) {
		spec, err = taskstore.Spec(ctx, d.Session, id)
		return err
	})
	return spec, err
}

// get reads a znode. It retries temporary errors until ctx is done.
func (d Reader) get(ctx context.Context, path string) (data []byte, found bool, err error) {
	err = attempts.RetryTemporary(ctx, func() (err error) {
		data, _, err = d.Session.Get(ctx, path)
		return err
	})
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil, false, nil
	}
	return data, err == nil, err
}
