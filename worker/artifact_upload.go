package worker

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

// An attempt is reported only after its artifacts are in the blob store or in the spool. The files and the
// large result of a successful attempt must be in the store, because its dependents need them even if this
// worker dies. Such an attempt stays parked until then, or until the task is cancelled or expires, or the
// worker stops. An at-most-once task cannot run again, so a stopping worker spools its artifacts instead.

const (
	// The history keeps output and results up to these sizes, so they need no upload.
	historyOutput, historyResult = 512, 1 << 10

	// lastUploadTime is the time for an upload that starts after its attempt was stopped, or whose task is cancelled.
	lastUploadTime = 3 * time.Second
)

// hasStore reports whether the cluster has a blob store, even for an attempt that was stopped.
func (b *blobAccess) hasStore(ctx context.Context) bool {
	return b.HasStore(context.WithoutCancel(ctx))
}

// resultLimit returns the maximum size of a result.
func (b *blobAccess) resultLimit(ctx context.Context) int {
	if b.hasStore(ctx) {
		return blobstore.MaxValue
	}
	return task.MaxResult
}

// showTransfer displays a text as the attempt's progress, until the returned function is called.
func (a *attempt) showTransfer(text string) (hide func()) {
	shown := make(chan struct{})
	timer := time.AfterFunc(time.Second, func() {
		defer close(shown)
		a.progress.Say(0, text)
	})
	return func() {
		if !timer.Stop() {
			<-shown
			a.progress.Clear()
		}
	}
}

// An upload is the set of blobs that an attempt is about to store.
type upload map[blob.Ref]blob.Source

// add hashes the source and returns its reference.
func (u upload) add(ctx context.Context, source blob.Source) (blob.Ref, error) {
	r, err := source()
	if err != nil {
		return "", err
	}
	defer r.Close()
	ref, err := blob.Hash(&blob.CountingReader{Context: ctx, Reader: r})
	if err == nil {
		u[ref] = source
	}
	return ref, err
}

func (u upload) size() (bytes int64) {
	for ref := range u {
		bytes += ref.Size()
	}
	return bytes
}

// items returns the blobs in the order of their upload: the manifest, if there is one, comes last.
func (u upload) items(namespace string, set *artifactSet) (items []blobstore.SpoolItem) {
	manifest := set.manifest
	for ref, source := range u {
		if ref != manifest {
			items = append(items, blobstore.SpoolItem{Key: blob.Key(namespace, ref), Source: source, Link: set.links[ref]})
		}
	}
	if manifest != "" {
		items = append(items, blobstore.SpoolItem{Key: blob.Key(namespace, manifest), Source: u[manifest], IsManifest: true})
	}
	return items
}

// uploadContext returns a context that outlives live by the attempt's grace period. At the worker's
// time limit, it instead lasts for most of the time that the worker has left.
func (w *Worker) uploadContext(live context.Context, a *attempt) (ctx context.Context, cancel func()) {
	grace := w.grace(a)
	if live.Err() != nil {
		grace = min(grace, lastUploadTime)
	}
	ctx, end := context.WithCancelCause(context.WithoutCancel(live))
	stop := context.AfterFunc(live, func() {
		if errors.Is(context.Cause(live), ErrMoved) {
			grace = min(grace, lastUploadTime)
		}
		_ = async.Sleep(ctx, w.lifetime.uploadTime(grace))
		end(context.Cause(live))
	})
	return ctx, func() { stop(); end(nil) }
}

// An artifactSet describes the artifacts of one upload.
type artifactSet struct {
	name      string // for messages
	lostCode  string // replaces warning.NotUploaded if the upload fails
	required  bool   // the attempt cannot succeed while they are only in the spool
	essential bool   // the attempt cannot succeed if the store refuses them
	manifest  blob.Ref
	links     map[blob.Ref]*blobstore.SpoolLink // the blobs that stay in the output directory
}

// storeArtifacts uploads or spools the blobs that the collect function adds, and reports whether it
// succeeded. Otherwise it records the reason in r. The collect function may set the manifest and the links.
func (w *Worker) storeArtifacts(live context.Context, a *attempt, r *task.Attempt, set *artifactSet, collect func(context.Context, upload) error) bool {
	ctx, cancel := w.uploadContext(live, a)
	defer cancel()
	what := set.name
	defer a.showTransfer("uploading " + what + " to the blob store")()
	blobs, namespace := make(upload), blobstore.TaskNamespace(a.tree, a.task)
	err := collect(ctx, blobs)
	if err == nil {
		err = w.blobs.refusal(ctx, blobs.size())
	}
	if err == nil && len(blobs) > 0 {
		defer w.parkDuringUpload(a, blobs.size())()
		err = w.deliver(ctx, a, r, set, blobs.items(namespace, set))
	}
	if err == nil {
		r.Artifacts.Namespace = namespace
		return true
	}
	if ctx.Err() != nil && r.Outcome == task.OutcomeDone && (set.required || !a.spec.AtMostOnce) {
		w.abortSuccess(a, r, set, context.Cause(ctx))
	}
	if errors.Is(err, blobstore.ErrOverBudget) {
		what += " (" + blobstore.SizeText(blobs.size()) + ")"
	}
	if errors.Is(err, blobstore.ErrNoStore) {
		return false
	}
	lost := warning.New(cmp.Or(set.lostCode, warning.NotUploaded), "%s not uploaded: %.500s", what, err)
	fails := set.essential && r.Outcome == task.OutcomeDone
	if fails {
		failSuccess(r, lost.Message)
	}
	if !fails || set.lostCode != "" { // Readers of the attempt's files search for the code.
		warning.Add(r, lost)
	}
	return false
}

// refusal returns an error if the store is turned off, or if its budget does not cover the spool and this
// many more bytes. An outage is not a refusal.
func (b *blobAccess) refusal(ctx context.Context, size int64) error {
	err := b.Admit(ctx, size+b.spool.State().Bytes)
	if errors.Is(err, blobstore.ErrNoStore) || errors.Is(err, blobstore.ErrOverBudget) {
		return err
	}
	return nil
}

// storeFiles uploads the files that a command left in its scratch directory, and keeps a copy on the
// worker if it fits. It reports whether the store or the spool has the files.
func (w *Worker) storeFiles(live context.Context, a *attempt, dir string, r *task.Attempt) bool {
	if info, err := os.Lstat(dir); err != nil || !info.IsDir() || !w.blobs.hasStore(live) {
		return false
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return false
	}
	defer root.Close()
	set := &artifactSet{name: "files", required: true, essential: len(a.spec.Outputs) > 0}
	files := 0
	if !w.storeArtifacts(live, a, r, set, func(ctx context.Context, u upload) error {
		m, err := scanArtifacts(ctx, root, u)
		files = m.Count()
		data := m.Encode()
		if len(data) > blob.MaxManifestBytes {
			return errors.New("the list of files is too long")
		}
		if err == nil && files > 0 {
			set.manifest, err = u.add(ctx, blob.Bytes(data))
		}
		return err
	}) {
		return false
	}
	if r.Files, r.Artifacts.Files = files, string(set.manifest); files == 0 {
		r.Artifacts = task.Artifacts{}
	}
	_, _ = w.dir.outputs.KeepFiles(live, a.output(), dir) // for clients that cannot use the store
	return true
}

// storeOutput uploads the parts of an attempt's output and result that its record will not keep. A
// result that is too large for the record fails the attempt unless it was uploaded.
func (w *Worker) storeOutput(live context.Context, a *attempt, r *task.Attempt) {
	stdoutKept, stderrKept, resultKept := int64(historyOutput), int64(historyOutput), historyResult
	if a.unit != nil { // the whole record of an element is in the store
		stdoutKept, stderrKept, resultKept = int64(len(r.Stdout)), int64(len(r.Stderr)), task.MaxResult
	}
	if r.StdoutBytes <= stdoutKept && r.StderrBytes <= stderrKept && len(r.Result) <= resultKept {
		return
	}
	var refs struct{ stdout, stderr, result blob.Ref }
	var stdoutStart, stderrStart int64
	set := &artifactSet{name: "output", required: len(r.Result) > task.MaxResult, links: make(map[blob.Ref]*blobstore.SpoolLink)}
	outcome := r.Outcome
	if w.blobs.hasStore(live) && w.storeArtifacts(live, a, r, set, func(ctx context.Context, u upload) (err error) {
		if r.StdoutBytes > stdoutKept {
			refs.stdout, stdoutStart, err = set.addStream(ctx, u, w.dir.outputs.Path(a.output(), "stdout"), r.Stdout, r.StdoutBytes)
		}
		if r.StderrBytes > stderrKept && err == nil {
			refs.stderr, stderrStart, err = set.addStream(ctx, u, w.dir.outputs.Path(a.output(), "stderr"), r.Stderr, r.StderrBytes)
		}
		if len(r.Result) > resultKept && err == nil {
			refs.result, err = u.add(ctx, blob.Bytes(r.Result))
		}
		return err
	}) {
		r.Artifacts.Stdout, r.Artifacts.Stderr, r.Artifacts.Result = string(refs.stdout), string(refs.stderr), string(refs.result)
		r.Artifacts.StdoutStart, r.Artifacts.StderrStart = stdoutStart, stderrStart
	}
	if size := len(r.Result); size > task.MaxResult {
		if r.Result = nil; r.Artifacts.Result != "" {
			r.ResultBytes = size
			return
		}
		if r.Outcome != outcome { // the upload was stopped, so the size is not the cause
			return
		}
		r.Error = strings.TrimPrefix(r.Error+"; "+errLongResult(int64(size), task.MaxResult).Error(), "; ")
		if r.Outcome == task.OutcomeDone {
			r.Outcome, r.Permanent = task.OutcomeFailed, true
		}
	}
}

// addStream adds the part of an output stream that the worker has, and returns that part's offset.
func (s *artifactSet) addStream(ctx context.Context, u upload, path string, tail []byte, total int64) (ref blob.Ref, start int64, err error) {
	if start = total - int64(len(tail)); start > 0 {
		if f, err := os.Open(path); err == nil {
			link := &blobstore.SpoolLink{Path: path, Offset: guard.Start(f)}
			_ = f.Close()
			ref, err = u.add(ctx, link.Source(total-link.Offset))
			s.links[ref] = link
			return ref, link.Offset, err
		} else if !errors.Is(err, fs.ErrNotExist) {
			return "", 0, err
		}
	}
	ref, err = u.add(ctx, blob.Bytes(tail))
	return ref, start, err
}
