package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeBlobs() {
	handle(s, api.GetStore, withoutInput(s.queue.BlobStore))
	handle(s, api.GetStoreHealth, withoutInput(s.queue.StoreHealth))
	handle(s, api.ConfigureStore, func(c *call, ctx context.Context, in api.Body[blobstore.Change]) (ops.StoreInfo, error) {
		return c.queue.ConfigureStore(ctx, in.Body)
	})
	handleStream(s, api.CollectGarbage, func(c *call, ctx context.Context, _ api.None, _ func(api.None) error) (ops.StoreInfo, error) {
		return c.queue.CollectGarbage(ctx)
	})
	handleStream(s, api.AdoptStore, func(c *call, ctx context.Context, _ api.None, _ func(api.None) error) (ops.StoreInfo, error) {
		return c.queue.AdoptStore(ctx)
	})
	handleStream(s, api.VerifyStore, (*call).verifyStore)
	handle(s, api.PinInput, func(c *call, ctx context.Context, in api.Body[api.Pin]) (api.Pinned, error) {
		namespace, err := c.queue.PinInput(ctx, in.Body.Ref, in.Body.Manifest)
		return api.Pinned{Namespace: namespace}, err
	})
	handle(s, api.FindMissingInputs, func(c *call, ctx context.Context, in api.Body[api.Refs]) (api.Refs, error) {
		if n := len(in.Body.Refs); n > ops.MaxMissingInputs {
			return api.Refs{}, invalidf("the request has %d blobs, the maximum is %d", n, ops.MaxMissingInputs)
		}
		missing, err := c.queue.MissingInputs(ctx, in.Body.Refs)
		return api.Refs{Refs: missing}, err
	})
	register(s, api.Operation{Route: api.Route(api.PutInput), Response: reflect.TypeFor[api.None]()}, putInput)
	handleStream(s, api.ReadElementFiles, (*call).readElementFiles)
}

func (c *call) verifyStore(ctx context.Context, _ api.None, send func(blobstore.Fault) error) (blobstore.Verified, error) {
	faults, total, err := c.queue.VerifyStore(ctx)
	for i := 0; i < len(faults) && err == nil; i++ {
		err = send(faults[i])
	}
	return total, err
}

func putInput(ctx context.Context, c *call, in api.InputPath) error {
	if n := c.r.ContentLength; n >= 0 && in.Ref.Valid() && n != in.Ref.Size() {
		return invalidf("the body has %d bytes, but the reference states %d", n, in.Ref.Size())
	}
	opened := false
	err := c.queue.PutInput(ctx, in.Ref, func() (io.ReadCloser, error) {
		if opened { // only the client can send the content again
			return nil, fmt.Errorf("%w (%w)", api.ErrNotReady, blob.ErrUnavailable)
		}
		opened = true
		return io.NopCloser(bodyReader{c}), nil
	})
	if errors.Is(err, api.ErrNotReady) {
		return fmt.Errorf("%w: the transfer to the blob store broke off", api.ErrNotReady)
	}
	if err == nil {
		c.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// A bodyReader reads a request's body, and fails if the client pauses for too long.
type bodyReader struct{ *call }

func (b bodyReader) Read(p []byte) (int, error) {
	deadlines := http.NewResponseController(b.w)
	_ = deadlines.SetReadDeadline(time.Now().Add(bodyTimeout)) // It fails only for test recorders.
	defer deadlines.SetReadDeadline(time.Time{})
	return b.r.Body.Read(p)
}

// admitInputs returns an error if a spec refers to blobs outside the caller's namespace. This also
// applies to administrators. Inherited files are covered by the check of the dependencies.
func admitInputs(ctx context.Context, spec task.Spec) error {
	if in := spec.Inputs; len(blobstore.Roots(in)) > 0 && in.Namespace != blobstore.NamespaceOf(ctx) {
		return fmt.Errorf("%w: the inputs are in the namespace %q, which does not belong to the caller", api.ErrForbidden, in.Namespace)
	}
	return nil
}

// selectForFiles selects elements, and reports whether their files come from several runs.
func (c *call) selectForFiles(ctx context.Context, of api.RefQuery, f api.ElementFilter, withRetries bool) (s ops.Selection, merges bool, err error) {
	if withRetries {
		s, err = c.selectForMerge(ctx, of, f)
		return s, true, err
	}
	repaired, s, err := c.selectInRuns(ctx, of, f, false)
	return s, repaired != nil, err
}

func (c *call) readElementFiles(ctx context.Context, in api.ElementFilesQuery, send func(api.FileEntry) error) (api.None, error) {
	s, merges, err := c.selectForFiles(ctx, in.RefQuery, in.Body, in.Retries)
	if err != nil {
		return acknowledge(err)
	}
	frames := frameWriter(func(data []byte) error { return send(api.FileEntry{Data: data}) })
	how := ops.FileOptions{PerElement: in.PerElement, Contents: in.Contents, Retries: merges}
	return acknowledge(c.queue.ElementFiles(ctx, s, how, func(f submit.File, content io.Reader) error {
		err := send(api.FileEntry{File: new(api.NewFile(f))})
		if err == nil && in.Contents {
			_, err = io.Copy(frames, content)
		}
		return err
	}))
}
