package blobstore

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/task"
)

// A Retention protects the inputs of tasks from garbage collection while the tasks are being
// submitted. A nil Retention protects nothing. It is safe for concurrent use.
type Retention struct {
	c     *Client
	roots []Root

	renewing chan struct{} // capacity 1; a cancellable mutex that protects the pinned field
	pinned   time.Time     // on the wall clock, which also advances while a laptop sleeps
}

// Retain pins the inputs of tasks that are about to be submitted, and checks that they exist. The
// error wraps [blob.ErrNotFound] if an input is missing. The result is nil if there are no inputs.
func (c *Client) Retain(ctx context.Context, specs ...task.Spec) (*Retention, error) {
	if !slices.ContainsFunc(specs, func(s task.Spec) bool { return s.Inputs != nil || specRoots(s) != nil }) {
		return nil, nil
	}
	if _, err := c.Require(ctx); err != nil {
		return nil, err
	}
	r, seen := &Retention{c: c, renewing: make(chan struct{}, 1)}, map[Root]bool{}
	for _, spec := range specs {
		for _, root := range specRoots(spec) {
			if !seen[root] {
				seen[root], r.roots = true, append(r.roots, root)
			}
		}
	}
	return r, r.Renew(ctx)
}

// Renew repeats [Client.Retain] if [PinRenewal] has passed. A submit calls Renew before each try,
// because it can wait for hours on a full queue or an outage.
func (r *Retention) Renew(ctx context.Context) error {
	if r == nil {
		return nil
	}
	select {
	case r.renewing <- struct{}{}:
		defer func() { <-r.renewing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	now := time.Now().Round(0)
	if now.Sub(r.pinned) < PinRenewal {
		return nil
	}
	var keys, unchecked []string
	for _, root := range r.roots {
		// The pin of an upload shows that its client has checked the manifest's files. Without that
		// pin, a garbage collection may have deleted some files, but not yet the manifest.
		found, err := r.c.writePin(ctx, root, "", !root.Manifest)
		if err == nil && !found {
			_, err = r.c.writePin(ctx, root, reusedSuffix, true)
			unchecked = append(unchecked, root.Key)
		}
		if keys = append(keys, root.Key); err != nil {
			return err
		}
	}
	err := r.c.checkPresent(ctx, keys)
	for i := 0; i < len(unchecked) && err == nil; i++ {
		err = r.c.checkFilesPresent(ctx, unchecked[i])
	}
	if err == nil {
		r.pinned = now
	}
	return err
}

// reusedSuffix ends the name of a manifest's pin if the pin does not belong to an upload.
const reusedSuffix = "-reused"

func (c *Client) checkPresent(ctx context.Context, keys []string) error {
	missing, err := c.Missing(ctx, keys)
	if err == nil && len(missing) > 0 {
		err = fmt.Errorf("the input %s was %w; submit the task again with its files", blob.RefOf(missing[0]), blob.ErrNotFound)
	}
	return err
}

func (c *Client) checkFilesPresent(ctx context.Context, manifest string) error {
	m, err := c.Store(ClientPatience).ReadManifest(ctx, manifest)
	if err != nil {
		return err
	}
	var keys []string
	for _, e := range m {
		if e.Blob != "" {
			keys = append(keys, blob.Key(path.Dir(manifest), e.Blob))
		}
	}
	slices.Sort(keys)
	return c.checkPresent(ctx, slices.Compact(keys))
}
