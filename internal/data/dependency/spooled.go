package dependency

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/task"
)

// ErrNotUploaded reports that the data of a dependency is still in a spool. The dependent must wait.
var ErrNotUploaded = errors.New("the data of a dependency has not been uploaded yet")

// spoolGrace is how long after its attempt, or after an outage, a spooled blob is expected even if its worker is gone.
const spoolGrace = 15 * time.Minute

// CheckUploaded returns [ErrNotUploaded] if the store lacks one of an attempt's blobs, but may still receive it.
func (d Reader) CheckUploaded(ctx context.Context, r task.Attempt, ref string) error {
	if !r.Artifacts.Spooled || ref == "" {
		return nil
	}
	if has, err := d.Blobs.Store(d.Patience).Has(ctx, blobstore.ArtifactKey(r.Artifacts, ref)); has || err != nil {
		return err
	}
	name := task.InstanceName(r.Worker)
	pending := fmt.Errorf("%w by worker %s", ErrNotUploaded, name)
	if time.Since(r.Ended) < spoolGrace {
		return pending
	}
	if recovering, err := blobstore.IsRecovering(ctx, d.Session, spoolGrace); recovering || err != nil {
		return cmp.Or(err, pending)
	}
	instances, _, err := d.Session.Children(ctx, task.WorkersPath)
	for _, instance := range instances {
		if task.InstanceName(instance) != name {
			continue
		}
		data, _, err := d.get(ctx, task.WorkerPath(instance))
		if err != nil {
			return err
		}
		if task.ParseRegistration(data).Spooled > 0 {
			return pending
		}
	}
	return err
}
