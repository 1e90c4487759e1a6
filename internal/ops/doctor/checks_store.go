package doctor

import (
	"context"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/submit"
)

func (q *Queue) collectStore(ctx context.Context, _ *coordinator.Session, client *submit.Client) (err error) {
	q.store, err = client.Blobs().Health(ctx)
	return err
}

// findStoreProblems returns a check for one kind of the blob store's problems.
func findStoreProblems(kind string) func(*Facts) ([]Finding, bool) {
	return ifQueueKnown(func(f *Facts) (found []Finding, known bool) {
		for _, p := range f.Queue.store.Problems {
			if p.Kind == kind {
				found = append(found, Finding{About: f.Queue.store.URL, Text: p.Text(), Do: p.Remedy})
			}
		}
		return found, f.Queue.store.State != blobstore.StateUnknown
	})
}
