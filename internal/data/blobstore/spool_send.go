package blobstore

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	// concurrency is the number of blobs that one call of Send uploads in parallel.
	concurrency = 8

	// maxRequests limits all uploads in flight. On a hung file system, each of them blocks a thread.
	maxRequests = 256

	// stallLimit is how long Deliver waits for a store that makes no progress.
	stallLimit = 3 * time.Second
)

// Send uploads the items without spooling them. It returns when ctx is done, even if the store is stuck in
// a system call.
func (s *Spool) Send(ctx context.Context, items []SpoolItem) error {
	return s.send(ctx, items, func() {})
}

// send is like [Spool.Send], and calls the sent function after each blob.
func (s *Spool) send(ctx context.Context, items []SpoolItem, sent func()) error {
	for _, manifests := range []bool{false, true} {
		some := slices.DeleteFunc(slices.Clone(items), func(item SpoolItem) bool { return item.IsManifest != manifests })
		err := async.Each(ctx, concurrency, some, func(ctx context.Context, item SpoolItem) error {
			defer sent()
			return s.put(ctx, item)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Spool) put(ctx context.Context, item SpoolItem) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	select {
	case s.requests <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	done := make(chan error, 1)
	go func() { // exits when the store responds
		done <- s.cfg.Store.Put(ctx, item.Key, item.Source)
		<-s.requests
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// SendPromptly is like [Spool.Send], but fails if the store makes no progress for the given time.
func (s *Spool) SendPromptly(ctx context.Context, items []SpoolItem, limit time.Duration) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(limit, func() { cancel(blob.Unavailable(fmt.Errorf("an upload made no progress for %s", limit))) })
	defer stalled.Stop()
	progress := func() { stalled.Reset(limit) }
	items = slices.Clone(items)
	for i, item := range items {
		items[i].Source = func() (io.ReadCloser, error) {
			r, err := item.Source()
			return progressReader{r, progress}, err
		}
	}
	return s.send(ctx, items, progress)
}

// A progressReader calls a function after each read.
type progressReader struct {
	io.ReadCloser
	progress func()
}

func (r progressReader) Read(p []byte) (int, error) {
	defer r.progress()
	return r.ReadCloser.Read(p)
}
