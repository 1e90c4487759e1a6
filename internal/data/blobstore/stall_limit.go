package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
)

// PromptStore returns a store for readers that must not wait for an outage to end. It tries each request
// once, and abandons a request that stalls for the given time, even in a system call.
func (c *Client) PromptStore(limit time.Duration) blob.Store {
	return blob.Store{Backend: stallLimiter{Backend: c, limit: limit}}
}

// A stallLimiter is a back end whose reads fail with [blob.ErrUnavailable] unless the store answers them in
// time. Each request runs in a goroutine that exits when the store responds.
type stallLimiter struct {
	blob.Backend
	limit  time.Duration
	outage error // if not nil, every read fails immediately with this error
}

// asOutage marks all errors that are not about the blob itself.
func asOutage(err error) error {
	for _, definite := range []error{nil, io.EOF, blob.ErrNotFound, blob.ErrMismatch, ErrNoStore} {
		if errors.Is(err, definite) {
			return err
		}
	}
	return blob.Unavailable(err)
}

// watch returns a context that ends when the returned timer fires, or when the caller calls stop.
func (l stallLimiter) watch(ctx context.Context) (_ context.Context, stalled *time.Timer, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stalled = time.AfterFunc(l.limit, func() { cancel(blob.Unavailable(fmt.Errorf("no response for %s", l.limit))) })
	return ctx, stalled, func() { stalled.Stop(); cancel(nil) }
}

// await runs a request until ctx is done. After an error, the request may still be running.
func (l stallLimiter) await(ctx context.Context, request func() error) error {
	if l.outage != nil {
		return l.outage
	}
	done := make(chan error, 1)
	go func() { done <- request() }()
	select {
	case err := <-done:
		return asOutage(err)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Size implements [blob.Backend].
func (l stallLimiter) Size(ctx context.Context, key string) (int64, error) {
	ctx, _, stop := l.watch(ctx)
	defer stop()
	var size int64
	if err := l.await(ctx, func() (err error) {
		size, err = l.Backend.Size(ctx, key)
		return err
	}); err != nil {
		return 0, err
	}
	return size, nil
}

// List implements [blob.Backend].
func (l stallLimiter) List(ctx context.Context, path string, yield func(blob.Object)) error {
	ctx, stalled, stop := l.watch(ctx)
	defer stop()
	var objects []blob.Object
	if err := l.await(ctx, func() error {
		return l.Backend.List(ctx, path, func(o blob.Object) {
			stalled.Reset(l.limit)
			objects = append(objects, o)
		})
	}); err != nil {
		return err
	}
	for _, o := range objects {
		yield(o)
	}
	return nil
}

// Get implements [blob.Backend].
func (l stallLimiter) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	ctx, stalled, stop := l.watch(ctx)
	defer stalled.Stop()
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	if err := l.await(ctx, func() error {
		body, err := l.Backend.Get(ctx, key, offset)
		if err == nil {
			go func() { // exits when the pipe is closed
				defer body.Close()
				_, err := io.Copy(w, body)
				w.CloseWithError(asOutage(err))
			}()
		}
		return err
	}); err != nil {
		stop()
		return nil, err
	}
	return &stallReader{r, l.limit, stalled, stop}, nil
}

// A stallReader runs a timer during each read.
type stallReader struct {
	r       io.Reader
	limit   time.Duration
	stalled *time.Timer
	stop    func()
}

func (r *stallReader) Read(p []byte) (int, error) {
	r.stalled.Reset(r.limit)
	defer r.stalled.Stop()
	return r.r.Read(p)
}

func (r *stallReader) Close() error {
	r.stop()
	return nil
}
