package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A report is recorded only after its data is in the blob store or in the spool. A result that ZooKeeper does
// not hold must be in the store. Otherwise the request fails after recording the other reports, and the worker
// repeats it.

const (
	// The history keeps output and results up to these sizes, so they need no upload.
	historyOutput, historyResult = 512, 1 << 10

	// storePatience is how long one request waits for an unavailable store.
	storePatience = 3 * time.Second
)

// admit returns nil if the store accepts the bytes. The first result is a permanent reason why it does not.
func (w *Worker) admit(ctx context.Context, size int) (refusal, err error) {
	if w.storeAccepts && size < 64<<10 { // One check per request is enough for small records.
		return nil, nil
	}
	settings, err := w.blobs.Settings(ctx)
	if err == nil && settings.URL == "" {
		return blobstore.ErrNoStore, nil
	}
	if err == nil {
		err = w.blobs.Admit(ctx, int64(size))
	}
	if errors.Is(err, blobstore.ErrNoStore) || errors.Is(err, blobstore.ErrOverBudget) {
		return err, nil
	}
	w.storeAccepts = err == nil
	return nil, unavailable(err)
}

// unavailable converts an error of the store. Python workers search for the text "(blob store: ", so do not change it.
func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w (blob store: %v)", api.ErrNotReady, err)
}

// attachBlobs adds references to the data that a record will not keep, and returns the blobs to upload. If
// the store refuses them, a result that is too large fails the attempt.
func (w *Worker) attachBlobs(ctx context.Context, j *job, r *task.Attempt, stdout, stderr []byte) (uploads []blobstore.SpoolItem, err error) {
	stdoutKept, stderrKept, resultKept, limit := historyOutput, historyOutput, historyResult, task.MaxResult
	if j.elements != nil { // The whole record of an element is in the store.
		stdoutKept, stderrKept, resultKept, limit = len(r.Stdout), len(r.Stderr), task.MaxResult, array.MaxResult
	}
	if len(stdout) <= stdoutKept && len(stderr) <= stderrKept && len(r.Result) <= min(resultKept, limit) {
		return nil, nil
	}
	fail := func(why string) {
		r.Error = strings.TrimPrefix(fmt.Sprintf("%s; the result is %d bytes, over the limit of %d%s", r.Error, len(r.Result), limit, why), "; ")
		if r.Result = nil; r.Outcome == task.OutcomeDone {
			r.Outcome, r.Exit = task.OutcomeFailed, 1
		}
	}
	refusal, err := w.admit(ctx, len(stdout)+len(stderr)+len(r.Result))
	switch {
	case err != nil:
		return nil, err
	case refusal != nil:
		if len(r.Result) > limit {
			fail(fmt.Sprintf("; a larger result needs the blob store: %v", refusal))
		}
		if len(r.Stdout)+len(r.Stderr) < len(stdout)+len(stderr) {
			warning.Add(r, warning.New(warning.NotUploaded, "only the end of the output was stored: %v", refusal))
		}
		return nil, nil
	case len(r.Result) > blobstore.MaxValue:
		limit = blobstore.MaxValue
		fail("; store the data elsewhere and return its location")
	}
	add := func(data []byte, kept int) string {
		if len(data) <= kept {
			return ""
		}
		ref := blob.Sum(data)
		r.Artifacts.Namespace = w.namespace(j)
		uploads = append(uploads, blobstore.SpoolItem{Key: blobstore.ArtifactKey(r.Artifacts, ref), Source: blob.Bytes(data)})
		return string(ref)
	}
	r.Artifacts.Stdout, r.Artifacts.Stderr, r.Artifacts.Result = add(stdout, stdoutKept), add(stderr, stderrKept), add(r.Result, resultKept)
	if len(r.Result) > task.MaxResult {
		r.Result, r.ResultBytes = nil, len(r.Result)
	}
	return uploads, nil
}

func (w *Worker) namespace(j *job) string {
	return blobstore.TaskNamespace(attempts.TreeID(w.tasks), j.id())
}

// needsStore reports whether the job has succeeded with a result that only the blob store will hold.
func (r *report) needsStore() bool {
	a := r.record
	return a.Outcome == task.OutcomeDone && (a.ResultBytes > 0 || r.elements != nil && len(a.Result) > array.MaxResult)
}

// upload stores the blobs of reports, and then the records of their array elements. It returns the reports
// that can be recorded, and those that must wait.
func (w *Worker) upload(ctx context.Context, reports []*report) (ready, blocked []*report) {
	var g errgroup.Group
	g.SetLimit(blobstore.Concurrency)
	for _, r := range reports {
		if len(r.uploads) > 0 {
			g.Go(func() error {
				r.record.Artifacts.Spooled, r.uploadErr = w.store.deliver(ctx, r.uploads, r.needsStore())
				return nil
			})
		}
	}
	_ = g.Wait()
	arrays := make(map[task.ID][]*report)
	for _, r := range reports {
		if r.elements != nil && r.record != nil && r.uploadErr == nil {
			arrays[r.id()] = append(arrays[r.id()], r)
		}
	}
	for _, elements := range arrays {
		w.uploadElements(ctx, elements)
	}
	for _, r := range reports {
		if r.uploadErr != nil && (r.cancelled || r.elements != nil && r.elements.at(r.position).cancelled) {
			r.abandonUpload()
		}
		if r.uploadErr == nil {
			ready = append(ready, r)
		} else {
			blocked = append(blocked, r)
		}
	}
	return ready, blocked
}

// abandonUpload ends a cancelled job without waiting for the store.
func (r *report) abandonUpload() {
	a := r.record
	a.Outcome = task.OutcomeCancelled
	warning.Add(a, warning.New(warning.NotUploaded, "output not uploaded: %.500s", r.uploadErr))
	a.Artifacts, a.Result, a.ResultBytes = task.Artifacts{}, nil, 0
	r.status, r.uploadErr = task.StatusCancelled, nil
}

// uploadElements stores the records of one array's elements as a segment. It sets the uploadErr of the reports
// that must wait.
func (w *Worker) uploadElements(ctx context.Context, reports []*report) {
	// The store accepts the segment if attachBlobs has accepted a result that only the segment holds.
	if refusal, _ := w.admit(ctx, 1); refusal != nil {
		return
	}
	required := slices.ContainsFunc(reports, (*report).needsStore)
	spooled, err := w.store.deliver(ctx, w.encodeSegment(ctx, reports), required)
	var others []*report
	for _, r := range reports {
		switch {
		case err == nil:
			r.uploaded = !spooled
		case required && !r.needsStore():
			others = append(others, r)
		case required || r.record.StdoutBytes+r.record.StderrBytes > 0:
			r.uploadErr = err
		}
	}
	if len(others) > 0 {
		w.uploadElements(ctx, others)
	}
}

func (w *Worker) encodeSegment(ctx context.Context, reports []*report) (items []blobstore.SpoolItem) {
	segment := blobstore.Segment{Worker: w.instance}
	w.blobs.Label(ctx, w.namespace(reports[0].job), &segment)
	for _, r := range reports {
		a := *r.record
		if r.status == task.StatusDone && a.StdoutBytes+a.StderrBytes == 0 && len(a.Result)+a.ResultBytes+len(a.Error) == 0 {
			segment.Silent = append(segment.Silent, blobstore.SilentElement{int64(r.position), int64(r.attempt), a.Started.UnixMicro(), a.Ended.Sub(a.Started).Microseconds()})
			continue
		}
		a.Worker, a.Artifacts.Namespace = "", "" // Readers restore these fields.
		segment.Elements = append(segment.Elements, blobstore.Element{Position: r.position, Number: r.attempt, Attempt: a})
	}
	for key, data := range segment.Blobs(w.namespace(reports[0].job)) {
		items = append(items, blobstore.SpoolItem{Key: key, Source: blob.Bytes(data)})
	}
	return items
}
