package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

func (c *Client) store() blob.Store { return c.blobs.Store(blobstore.ClientPatience) }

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
	if c.mayBeSpooled(ctx, a.Artifacts, string(ref)) || !c.blobs.HasRoute(ctx) {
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
		return h.fetchEnded(ctx, r, blobstore.SpoolURLPath+blobstore.ArtifactKey(a, ref), out)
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
		return h.filesFromWorker(ctx, h.id, r, query, read)
	}
	started := false
	fromWorker := sync.OnceValue(func() error {
		return h.filesFromWorker(ctx, h.id, r, query, func(f File, content io.Reader) error {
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
