package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Blobs manages the blob store, and transfers inputs and files. An [Uploader] combines the operations on
// inputs in the required order.
type Blobs interface {
	StoreHealth(ctx context.Context) (blobstore.StoreHealth, error)
	BlobStore(ctx context.Context) (StoreInfo, error)
	ConfigureStore(ctx context.Context, change blobstore.Change) (StoreInfo, error)
	CollectGarbage(ctx context.Context) (StoreInfo, error)
	AdoptStore(ctx context.Context) (StoreInfo, error)
	VerifyStore(ctx context.Context) ([]blobstore.Fault, blobstore.Verified, error)

	PinInput(ctx context.Context, ref blob.Ref, isManifest bool) (namespace string, err error)
	MissingInputs(ctx context.Context, refs []blob.Ref) ([]blob.Ref, error)
	PutInput(ctx context.Context, ref blob.Ref, source blob.Source) error
	Uploads(ctx context.Context, id task.ID) (submit.UploadListing, error)

	ReadFiles(ctx context.Context, r submit.Result, read func(submit.File, io.Reader) error) error
	ElementFiles(ctx context.Context, s Selection, how FileOptions, read func(submit.File, io.Reader) error) error
}

// StoreInfo describes the blob store. Its URL is empty if the cluster has no store.
type StoreInfo struct {
	blobstore.Location
	ID     string `json:"id,omitempty"` // The cluster's subdirectory of the location.
	Budget int64  `json:"budget"`       // In bytes. 0 means no limit.
	blobstore.Usage
}

func newStoreInfo(s blobstore.Settings, err error) (StoreInfo, error) {
	return StoreInfo{s.Location, s.ID, s.Budget, s.Usage}, err
}

// firstMasterWait is how long a new queue may take to elect a master on a busy machine.
const firstMasterWait = 15 * time.Second

// BlobStore returns the store's settings, and its usage at the latest garbage collection.
func (d Direct) BlobStore(ctx context.Context) (StoreInfo, error) {
	s, err := d.client.Blobs().RequireWithin(ctx, firstMasterWait)
	if errors.Is(err, blobstore.ErrNoStore) {
		err = nil
	}
	return newStoreInfo(s, err)
}

// ConfigureStore sets the store's location or budget. See [blobstore.Client.Configure].
func (d Direct) ConfigureStore(ctx context.Context, change blobstore.Change) (StoreInfo, error) {
	if l := change.Location; l != nil && *l != (blobstore.Location{}) {
		if err := cmp.Or(fieldsize.Check(l), l.Check()); err != nil {
			return StoreInfo{}, InvalidError(err.Error())
		}
	} else if change.New {
		return StoreInfo{}, InvalidError("a new store needs a location")
	} else if _, err := d.client.Blobs().Require(ctx); err != nil {
		return StoreInfo{}, err
	}
	if change.Budget != nil && *change.Budget < 0 {
		return StoreInfo{}, InvalidError("the budget must not be negative")
	}
	settings, err := d.client.Blobs().Configure(ctx, change)
	action, target, detail := "store set", "", ""
	if l := change.Location; l != nil && l.URL == "" {
		action = "store unset"
	} else if l != nil {
		target, detail = l.URL, l.Endpoint
	}
	if change.New {
		detail = strings.TrimSpace(detail + " new")
	}
	if change.Budget != nil {
		detail = strings.TrimSpace(detail + " budget " + blobstore.SizeText(*change.Budget))
	}
	return newStoreInfo(settings, d.audit(ctx, err, action, target, detail))
}

// CollectGarbage runs a garbage collection on a master, and waits for it.
func (d Direct) CollectGarbage(ctx context.Context) (StoreInfo, error) {
	return newStoreInfo(d.client.Blobs().Collect(ctx))
}

// AdoptStore hands the store over to this cluster. See [blobstore.Client.Adopt].
func (d Direct) AdoptStore(ctx context.Context) (StoreInfo, error) {
	settings, err := d.client.Blobs().Adopt(ctx)
	return newStoreInfo(settings, d.audit(ctx, err, "store adopt", settings.URL, ""))
}

// VerifyStore returns the missing and damaged blobs. See [blobstore.Client.Verify].
func (d Direct) VerifyStore(ctx context.Context) ([]blobstore.Fault, blobstore.Verified, error) {
	return d.client.Blobs().Verify(ctx)
}

func checkRefs(refs ...blob.Ref) error {
	if i := slices.IndexFunc(refs, func(r blob.Ref) bool { return !r.Valid() }); i >= 0 {
		return InvalidError(fmt.Sprintf("%.100q is not a blob reference: want a SHA-256 in hex, a dash and a size", refs[i]))
	}
	return nil
}

// PinInput protects an input from garbage collection for an hour, and returns the caller's
// namespace. See [blobstore.Client.Pin].
func (d Direct) PinInput(ctx context.Context, ref blob.Ref, isManifest bool) (namespace string, err error) {
	if err := checkRefs(ref); err != nil {
		return "", err
	}
	namespace = blobstore.NamespaceOf(ctx)
	return namespace, d.client.Blobs().Pin(ctx, blobstore.Root{Key: blobstore.InputKey(namespace, ref), Manifest: isManifest})
}

// MissingInputs returns the blobs that the caller's namespace lacks. The error wraps
// [blobstore.ErrOverBudget] if they do not fit into the store.
func (d Direct) MissingInputs(ctx context.Context, refs []blob.Ref) ([]blob.Ref, error) {
	if err := checkRefs(refs...); err != nil {
		return nil, err
	}
	namespace := blobstore.NamespaceOf(ctx)
	keys, err := d.client.Blobs().Missing(ctx, views(refs, func(r blob.Ref) string { return blobstore.InputKey(namespace, r) }))
	if err != nil {
		return nil, err
	}
	missing := views(keys, blob.RefOf)
	return missing, d.client.Blobs().Admit(ctx, totalSize(missing))
}

func totalSize(refs []blob.Ref) (size int64) {
	for _, ref := range refs {
		size += min(ref.Size(), 1<<45) // prevents an overflow
	}
	return size
}

// PutInput uploads a blob to the caller's namespace.
func (d Direct) PutInput(ctx context.Context, ref blob.Ref, source blob.Source) error {
	if err := checkRefs(ref); err != nil {
		return err
	}
	if err := d.client.Blobs().Admit(ctx, ref.Size()); err != nil {
		return err
	}
	return d.client.Blobs().Store(blobstore.ClientPatience).Put(ctx, blobstore.InputKey(blobstore.NamespaceOf(ctx), ref), source)
}

// ReadFiles passes the files of the attempt that r describes to the read function.
func (d Direct) ReadFiles(ctx context.Context, r submit.Result, read func(submit.File, io.Reader) error) error {
	return d.client.Handle(r.ID).ReadFiles(ctx, r, read)
}

// IsPartial reports whether an error of [Blobs] came after all files that could be read. Those files are correct,
// so the caller should use them and then report the error.
func IsPartial(err error) bool {
	return errors.Is(err, submit.ErrFilesIncomplete) || errors.Is(err, submit.ErrFilesConflict)
}

// FileOptions selects how the files of array elements are read.
type FileOptions struct {
	PerElement bool `json:"per_element,omitempty"` // Put each element's files in a directory that is named after its number.
	Contents   bool `json:"contents,omitempty"`    // Read the contents, not only the names.
	Retries    bool `json:"retries,omitempty"`     // Take each element from the run that determines its state.
}

// ElementFiles passes the files of the selected elements to the read function. See
// [submit.Array.ElementFiles].
func (d Direct) ElementFiles(ctx context.Context, s Selection, how FileOptions, read func(submit.File, io.Reader) error) error {
	if err := d.load(ctx, &s); err != nil {
		return err
	}
	if how.Retries {
		return d.mergedFiles(ctx, s, how, read)
	}
	return s.array.ElementFiles(ctx, s.progress, s.Ranges, how.PerElement, how.Contents, read)
}
