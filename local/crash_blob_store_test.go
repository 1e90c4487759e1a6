package local_test

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// useBlobStore creates a store, runs a task whose input is in the store, and collects garbage.
func useBlobStore(ctx context.Context, d *scenario, c *submit.Client) error {
	blobs, budget := c.Blobs(), int64(1000) // so small that every upload is counted
	store, unknown := blobs.Store(time.Minute), []byte("a blob that the cluster has no record of")
	unknownKey := blobstore.InputKey("shared", blob.Sum(unknown))
	var input blob.Ref
	for _, operation := range []func() error{
		func() error {
			_, err := blobs.Configure(ctx, blobstore.Change{Location: &blobstore.Location{URL: filepath.Join(d.dir, "blobs")}, Budget: &budget})
			return err
		},
		func() (err error) {
			input, err = blobs.PutInput(ctx, []byte(`{"payload":1}`))
			return err
		},
		func() error { return store.Put(ctx, unknownKey, blob.Bytes(unknown)) },
		func() error {
			_, err := blobs.Collect(ctx)
			return err
		},
	} {
		// These operations report a lost session, and the user then repeats the command.
		if err := operation(); err != nil {
			time.Sleep(2 * pause)
			if err := operation(); err != nil {
				return err
			}
		}
	}
	if has, err := store.Has(ctx, unknownKey); !has || err != nil {
		return fmt.Errorf("a collection deleted a blob within its grace period: %v", err)
	}
	spec := task.Spec{Key: "stored", Handler: "succeed", Inputs: &task.Inputs{Namespace: "shared", Arguments: string(input)}}
	return submitAndExpect(ctx, c, spec, task.StatusDone)
}
