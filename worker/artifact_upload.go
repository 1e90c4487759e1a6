package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/blob"
	"github.com/mwqueue/mw/internal/blobstore"
	"github.com/mwqueue/mw/internal/ctxtime"
	"github.com/mwqueue/mw/internal/spool"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

// An attempt is reported only after its artifacts are in the blob store or in the spool. The files and the
// large result of a successful attempt must be in the store, because its dependents need them even if this
// worker dies. Such an attempt stays parked until then, or until the task is cancelled or expires, or the
// worker stops.

const (
	// The history keeps output and results up to these sizes, so they need no upload.
	historyOutput, historyResult = 512, 1 << 10

	// failedUploadTime is how long other artifacts wait for an unavailable store if they exceed the spool.
	failedUploadTime = time.Minute

	// maxUploadPause is the longest pause between the uploads of a parked attempt.
	maxUploadPause = 10 * time.Second

	// lastUploadTime is the time for an upload that starts after its attempt was stopped.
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
func (u upload) items(namespace string, manifest blob.Ref) (items []spool.Item) {
	for ref, source := range u {
		if ref != manifest {
			items = append(items, spool.Item{Key: blob.Key(namespace, ref), Source: source})
		}
	}
	if manifest != "" {
		items = append(items, spool.Item{Key: blob.Key(namespace, manifest), Source: u[manifest], IsManifest: true})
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
		_ = ctxtime.Sleep(ctx, w.lifetime.uploadTime(grace))
		end(context.Cause(live))
	})
	return ctx, func() { stop(); end(nil) }
}

// An artifactSet describes the artifacts of one upload.
type artifactSet struct {
	name     string // for messages
	required bool   // the attempt cannot succeed while they are only in the spool
	manifest blob.Ref
}

// storeArtifacts uploads or spools the blobs that the collect function adds, and reports whether it
// succeeded. Otherwise it records the reason in r. The collect function may set the manifest.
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
		err = w.deliver(ctx, a, r, blobs.items(namespace, set.manifest), set.required && r.Outcome == task.OutcomeDone)
	}
	if err == nil {
		r.Artifacts.Namespace = namespace
		return true
	}
	if ctx.Err() != nil && r.Outcome == task.OutcomeDone {
		r.Outcome = outcomeOf(context.Cause(ctx))
	}
	if errors.Is(err, blobstore.ErrOverBudget) {
		what += " (" + blobstore.SizeText(blobs.size()) + ")"
	}
	if !errors.Is(err, blobstore.ErrNoStore) {
		r.Warning = strings.TrimPrefix(fmt.Sprintf("%s; %s not uploaded: %.500s", r.Warning, what, err), "; ")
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

// deliver uploads an attempt's blobs. Unless they are required, it may spool them instead.
func (w *Worker) deliver(ctx context.Context, a *attempt, r *task.Attempt, items []spool.Item, required bool) error {
	s := w.blobs.spool
	if !required && (s.HasRoom(items) || s.State().Err != nil) {
		spooled, err := s.Deliver(ctx, items)
		r.Artifacts.Spooled = r.Artifacts.Spooled || spooled
		if errors.Is(err, spool.ErrFull) {
			err = fmt.Errorf("%w; a larger \"mw worker --output-total\" enlarges the spool", err)
		}
		return err
	}
	pause := coordinator.Backoff{First: time.Second, Most: maxUploadPause}
	for began, warned := time.Now(), false; ; warned = true {
		err := s.Send(ctx, items)
		_, unreadable := errors.AsType[*blob.SourceError](err)
		switch {
		case err == nil || unreadable || ctx.Err() != nil || errors.Is(err, blobstore.ErrNoStore):
			return err
		case !required && time.Since(began) > failedUploadTime:
			return err
		case required && !a.expires.IsZero() && time.Now().After(a.expires):
			r.Outcome = task.OutcomeExpired
			return err
		}
		if w.blobs.parked.setError(err) && !warned {
			w.cfg.Log.Warn().Str("task", string(a.displayID())).Err(err).Msg("cannot upload artifacts to the blob store; retrying")
		}
		if pause.Wait(ctx) != nil {
			return err
		}
	}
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
	set := &artifactSet{name: "files", required: true}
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
	set := &artifactSet{name: "output", required: len(r.Result) > task.MaxResult}
	if w.blobs.hasStore(live) && w.storeArtifacts(live, a, r, set, func(ctx context.Context, u upload) (err error) {
		if r.StdoutBytes > stdoutKept {
			refs.stdout, stdoutStart, err = w.addStream(ctx, u, a, "stdout", r.Stdout, r.StdoutBytes)
		}
		if r.StderrBytes > stderrKept && err == nil {
			refs.stderr, stderrStart, err = w.addStream(ctx, u, a, "stderr", r.Stderr, r.StderrBytes)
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
		r.Error = strings.TrimPrefix(r.Error+"; "+errLongResult(int64(size), task.MaxResult).Error(), "; ")
		if r.Outcome == task.OutcomeDone {
			r.Outcome, r.Permanent = task.OutcomeFailed, true
		}
	}
}

// addStream adds the part of an output stream that the worker has, and returns that part's offset.
func (w *Worker) addStream(ctx context.Context, u upload, a *attempt, stream string, tail []byte, total int64) (ref blob.Ref, start int64, err error) {
	source, start := blob.Bytes(tail), total-int64(len(tail))
	if start > 0 {
		path := w.dir.outputs.Path(a.output(), stream)
		if f, err := os.Open(path); err == nil {
			offset := guard.Start(f)
			_ = f.Close()
			source, start = fileSection(path, offset, total-offset), offset
		} else if !errors.Is(err, fs.ErrNotExist) {
			return "", 0, err
		}
	}
	ref, err = u.add(ctx, source)
	return ref, start, err
}

func fileSection(path string, offset, length int64) blob.Source {
	return func() (io.ReadCloser, error) {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{io.NewSectionReader(f, offset, length), f}, nil
	}
}
