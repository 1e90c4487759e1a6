package submit

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/spool"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/submit/output"
	"github.com/mwqueue/mw/task"
)

// Blobs returns the client of the cluster's blob store. It is for mw's own packages.
func (c *Client) Blobs() *blobstore.Client { return c.blobs }

// RequireBlobSupport returns an error that wraps [ErrNotUnderstood] if the master is too old for a
// blob store. It is for mw's own packages.
func (c *Client) RequireBlobSupport(ctx context.Context) error {
	return c.withSession(ctx, func(s *coordinator.Session) error {
		_, err := c.checkMasterSupports(ctx, s, []string{blobstore.Capability})
		return err
	})
}

func (c *Client) store() blob.Store { return c.blobs.Store(blobstore.ClientPatience) }

// prepareInputs moves oversized fields of the specs to the blob store, and protects the specs'
// inputs from garbage collection. It does not modify its argument.
func (c *Client) prepareInputs(ctx context.Context, specs []task.Spec) (_ []task.Spec, inputs *blobstore.Retention, err error) {
	if slices.ContainsFunc(specs, isOversized) {
		specs = slices.Clone(specs)
		for i := range specs {
			if specs[i], err = c.shrink(ctx, specs[i]); err != nil {
				return nil, nil, fmt.Errorf("submit: %w", err)
			}
		}
	}
	if inputs, err = c.blobs.Retain(ctx, specs...); err != nil {
		return nil, nil, fmt.Errorf("submit: %w", err)
	}
	return specs, inputs, nil
}

// prepareInput is like prepareInputs, for one spec.
func (c *Client) prepareInput(ctx context.Context, spec task.Spec) (task.Spec, *blobstore.Retention, error) {
	if spec.Inputs == nil && spec.Workflow == nil && !isOversized(spec) {
		return spec, nil, nil
	}
	specs, inputs, err := c.prepareInputs(ctx, []task.Spec{spec})
	if err != nil {
		return spec, nil, err
	}
	return specs[0], inputs, nil
}

// maxSpecBytes leaves room for the fields that are added to a spec when it is submitted.
const maxSpecBytes = coordinator.MaxDataBytes - 1<<10

func isOversized(s task.Spec) bool { return len(s.Stdin) > task.MaxStdin || hasOversizedArguments(s) }

func hasOversizedArguments(s task.Spec) bool {
	size := len(s.Payload)
	for _, arg := range s.Argv {
		size += len(arg) + len(`"",`)
	}
	// Encoding the largest arguments would take hundreds of megabytes.
	return size > 32*maxSpecBytes || size > 32<<10 && len(s.Encode()) > maxSpecBytes
}

// shrink moves an oversized stdin, and then oversized arguments, to the blob store. Without a store,
// it returns the spec unchanged, so that the usual limits apply.
func (c *Client) shrink(ctx context.Context, s task.Spec) (task.Spec, error) {
	if !isOversized(s) {
		return s, nil
	}
	if _, err := c.blobs.Require(ctx); errors.Is(err, blobstore.ErrNoStore) {
		return s, nil
	}
	in, stdin := task.Inputs{}, s.Stdin
	if s.Inputs != nil {
		in = *s.Inputs
	}
	if len(stdin) > task.MaxStdin {
		s.Stdin = stdin[:1]
	}
	if err := s.Validate(); err != nil {
		return s, err
	}
	if len(blobstore.Roots(&in)) > 0 && in.Namespace != blobstore.NamespaceOf(ctx) {
		return s, errors.New("the spec is too large, and its inputs belong to another user")
	}
	in.Namespace, s.Inputs = blobstore.NamespaceOf(ctx), &in
	if len(stdin) > task.MaxStdin {
		ref, err := c.blobs.PutInput(ctx, stdin)
		if in.Stdin, s.Stdin = string(ref), nil; err != nil {
			return s, fmt.Errorf("upload stdin (%s): %w", blobstore.SizeText(ref.Size()), err)
		}
	}
	if !hasOversizedArguments(s) {
		return s, nil
	}
	data, _ := json.Marshal(blobstore.Arguments{Argv: s.Argv, Payload: s.Payload}) // cannot fail for a valid spec
	if len(data) > blobstore.MaxValue {
		return s, fmt.Errorf("%w: the arguments take %d bytes, but at most %d are allowed: pass them in an input file", coordinator.ErrTooLarge, len(data), blobstore.MaxValue)
	}
	ref, err := c.blobs.PutInput(ctx, data)
	if err != nil {
		return s, fmt.Errorf("upload the arguments (%s): %w", blobstore.SizeText(ref.Size()), err)
	}
	if in.Arguments, s.Payload = string(ref), nil; len(s.Argv) > 0 {
		s.Argv = []string{s.Argv[0], "…"} // for listings
	}
	return s, nil
}

// LoadResult returns the attempt with its Result, if the record lacks the result and the blob store
// has it. Otherwise it returns the attempt unchanged.
func (h *Handle) LoadResult(ctx context.Context, a task.Attempt) (task.Attempt, error) {
	a, err := blobstore.LoadResult(ctx, h.c.store(), a)
	return a, explainSpooled(a, err)
}

// storedStream returns the reference to an output stream in the store, or "", and the offset at which
// the blob starts.
func storedStream(a task.Attempt, stream Stream) (ref blob.Ref, start int64) {
	if stream == Stderr {
		return blob.Ref(a.Artifacts.Stderr), a.Artifacts.StderrStart
	}
	return blob.Ref(a.Artifacts.Stdout), a.Artifacts.StdoutStart
}

// copyOutput copies a finished attempt's output from the store. If the store does not provide the
// output, copyOutput calls the fromWorker function.
func (c *Client) copyOutput(ctx context.Context, a task.Attempt, stream Stream, out *output.Copy, fromWorker func() error) error {
	ref, start := storedStream(a, stream)
	if ref == "" {
		return fromWorker()
	}
	if c.mayBeSpooled(ctx, a.Artifacts, string(ref)) {
		if err := fromWorker(); err == nil || out.Err != nil {
			return err
		}
		fromWorker = func() error { return output.ErrNoOutput }
	}
	skip, length := int64(0), ref.Size()
	if to, ok := out.To.(interface{ Wanted() (first, end int64) }); ok && out.At() == 0 { // an HTTP range request
		if first, end := to.Wanted(); first >= start {
			out.From, skip, length = first, first-start, end-first
		}
	}
	r, err := c.store().OpenRange(ctx, blobstore.ArtifactKey(a.Artifacts, ref), skip, length)
	if err == nil {
		defer r.Close()
		out.Gone += max(0, start-out.At())
		if _, err = io.CopyN(io.Discard, r, out.At()-start-skip); err == nil {
			_, err = io.Copy(out, r)
		}
	}
	switch {
	case err == nil || err == io.EOF:
		return nil
	case errors.Is(err, blob.ErrMismatch): // the caller has received wrong data
		out.Err = err
	case out.Err == nil && fromWorker() == nil:
		return nil
	}
	return explainSpooled(a, err)
}

// fetchKeptOrSpooled copies a finished attempt's output from its worker. Output that the worker has pruned may
// still be in its spool.
func (h *Handle) fetchKeptOrSpooled(ctx context.Context, r Result, stream Stream, out *output.Copy) error {
	err := h.fetchEnded(ctx, r, output.Path(h.id, r.Attempts, stream), out)
	ref, start := storedStream(r.Last, stream)
	if a := r.Last.Artifacts; a.Spooled && ref.Valid() && start == 0 && errors.Is(err, output.ErrNotKept) {
		return h.fetchEnded(ctx, r, spool.URLPath+blobstore.ArtifactKey(a, ref), out)
	}
	return err
}

// spoolCheckTime is how long a client waits for the store if a worker probably has the same data.
const spoolCheckTime = time.Second

// mayBeSpooled reports whether a blob was spooled, and the store cannot promptly confirm its upload.
func (c *Client) mayBeSpooled(ctx context.Context, a task.Artifacts, ref string) bool {
	if !a.Spooled {
		return false
	}
	has, _ := c.blobs.PromptStore(spoolCheckTime).Has(ctx, blobstore.ArtifactKey(a, ref))
	return !has
}

// explainSpooled adds the probable reason to the error about a missing blob.
func explainSpooled(a task.Attempt, err error) error {
	if a.Artifacts.Spooled && errors.Is(err, blob.ErrNotFound) {
		return fmt.Errorf("%w: it was spooled during an outage, and has not been uploaded yet; it is lost unless worker %s "+
			"(for a remote worker, its master) still has it on disk", err, task.InstanceName(a.Worker))
	}
	return err
}

// readStoredFiles calls the read function for each entry of an attempt's manifest.
func (c *Client) readStoredFiles(ctx context.Context, a task.Artifacts, m blob.Manifest, read func(File, io.Reader) error) error {
	for _, e := range m {
		content := blobstore.OpenLazily(ctx, c.store(), blobstore.ArtifactKey(a, e.Blob))
		var r io.Reader = content
		if e.Blob.Size() <= 0 { // an empty file, a link or a directory
			r = io.LimitReader(content, 0)
		}
		err := read(fileOf(e), r)
		if err := cmp.Or(err, content.Close()); err != nil {
			return err
		}
	}
	return nil
}

func fileOf(e blob.Entry) File {
	return File{
		Path: string(e.Path), Size: max(0, e.Blob.Size()), Mode: e.Mode(), Modified: time.Unix(e.Modified, int64(e.Nanos)),
		Link: string(e.Link), HardLink: string(e.HardLink),
	}
}

// files reads an attempt's files from the store, or else from the worker.
func (h *Handle) files(ctx context.Context, r Result, query string, read func(File, io.Reader) error) error {
	a := r.Last.Artifacts
	if a.Files == "" {
		return h.filesFromWorker(ctx, r, query, read)
	}
	started := false
	fromWorker := sync.OnceValue(func() error {
		return h.filesFromWorker(ctx, r, query, func(f File, content io.Reader) error {
			started = true
			return read(f, content)
		})
	})
	if h.c.mayBeSpooled(ctx, a, a.Files) {
		if err := fromWorker(); err == nil || started {
			return err
		}
	}
	m, storeErr := h.c.store().ReadManifest(ctx, blobstore.ArtifactKey(a, a.Files))
	if storeErr == nil {
		slices.SortFunc(m, func(a, b blob.Entry) int { return filetree.Compare(string(a.Path), string(b.Path)) })
		return h.c.readStoredFiles(ctx, a, m, read)
	}
	err := fromWorker()
	if err != nil && !started {
		err = fmt.Errorf("submit: files of %s: %w", h.id, explainSpooled(r.Last, storeErr))
	}
	return err
}
