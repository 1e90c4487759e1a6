package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/sys/async"
)

// MaxMissingInputs is the number of blobs that one call of MissingInputs should check.
const MaxMissingInputs = 1000

// UploadProgress receives the progress of an upload. Its functions must be safe for concurrent use.
type UploadProgress struct {
	Expect func(blobs int, bytes int64) // called before files are uploaded
	Sent   func(bytes int)              // the number is negative when a transfer restarts
}

// An Uploader uploads the inputs of one submit. It protects them all from garbage collection until
// it is closed, however long the later uploads take. The caller then has 50 minutes for the submit.
// An Uploader is not safe for concurrent use.
type Uploader struct {
	q       Blobs
	stops   []context.CancelFunc
	renewal sync.WaitGroup
}

// NewUploader returns an uploader, which the caller must close.
func NewUploader(q Blobs) *Uploader { return &Uploader{q: q} }

// Close stops renewing the pins.
func (u *Uploader) Close() {
	for _, stop := range u.stops {
		stop()
	}
	u.renewal.Wait()
}

// Upload stores the parts of an input that the store lacks, and returns the input's namespace.
func (u *Uploader) Upload(ctx context.Context, set blobstore.InputSet, progress UploadProgress) (namespace string, err error) {
	if namespace, err = u.q.PinInput(ctx, set.Root.Ref, set.IsManifest); err != nil {
		return "", err
	}
	renewing, stop := context.WithCancel(ctx)
	ref, isManifest := set.Root.Ref, set.IsManifest
	u.stops = append(u.stops, stop)
	u.renewal.Go(func() { u.renewPin(renewing, ref, isManifest) })

	what, blobs := set.Root.Name, []blobstore.InputBlob{set.Root}
	if set.IsManifest { // the manifest comes first, because it extends the pin to the files
		err = uploadMissing(ctx, u.q, blobs, UploadProgress{func(int, int64) {}, func(int) {}})
		what, blobs = "the inputs", set.Files
	}
	if err == nil {
		err = uploadMissing(ctx, u.q, blobs, progress)
	}
	if errors.Is(err, blobstore.ErrOverBudget) {
		size := totalSize(views(blobs, func(b blobstore.InputBlob) blob.Ref { return b.Ref }))
		err = fmt.Errorf("upload %s (%s in all): %w", what, blobstore.SizeText(size), err)
	}
	return namespace, err
}

// renewPin renews a pin until ctx is done. It gives up if the pin may have expired, for example
// while a laptop slept. The submit then finds no pin, and checks that every file exists.
func (u *Uploader) renewPin(ctx context.Context, ref blob.Ref, isManifest bool) {
	for pinned := time.Now().Round(0); async.Sleep(ctx, blobstore.PinRenewal) == nil; {
		now := time.Now().Round(0) // the monotonic clock stops during sleep
		if now.Sub(pinned) > blobstore.PinLifetime-blobstore.PinRenewal {
			return
		}
		if _, err := u.q.PinInput(ctx, ref, isManifest); err == nil {
			pinned = now
		}
	}
}

func uploadMissing(ctx context.Context, q Blobs, blobs []blobstore.InputBlob, progress UploadProgress) error {
	var missing []blob.Ref
	byRef := make(map[blob.Ref]blobstore.InputBlob)
	for some := range slices.Chunk(blobs, MaxMissingInputs) {
		refs, err := q.MissingInputs(ctx, views(some, func(b blobstore.InputBlob) blob.Ref {
			byRef[b.Ref] = b
			return b.Ref
		}))
		if missing = append(missing, refs...); err != nil {
			return err
		}
	}
	progress.Expect(len(missing), totalSize(missing))
	g, uploading := errgroup.WithContext(ctx)
	g.SetLimit(blobstore.Concurrency)
	for _, ref := range missing {
		if b, ok := byRef[ref]; ok && uploading.Err() == nil {
			g.Go(func() error { return uploadOne(uploading, q, b, progress.Sent) })
		}
	}
	return cmp.Or(g.Wait(), context.Cause(ctx))
}

func uploadOne(ctx context.Context, q Blobs, b blobstore.InputBlob, sent func(int)) error {
	var count atomic.Int64
	err := q.PutInput(ctx, b.Ref, func() (io.ReadCloser, error) {
		sent(-int(count.Swap(0)))
		r, err := b.Source()
		return struct {
			io.Reader
			io.Closer
		}{&blob.CountingReader{Context: ctx, Reader: r, Count: func(n int) { count.Add(int64(n)); sent(n) }}, r}, err
	})
	if errors.Is(err, blob.ErrMismatch) {
		return fmt.Errorf("%s changed during the upload; submit the task again", b.Name)
	}
	if err != nil && !errors.Is(err, blobstore.ErrOverBudget) { // Upload describes the whole input
		return fmt.Errorf("upload %s: %w", b.Name, err)
	}
	return err
}
