package integration_test

import (
	"context"
	"io"
	"sync/atomic"
	"testing"

	"github.com/mwqueue/mw/internal/data/blob"
)

// A fault returns the error of one request, and may block.
type fault func(ctx context.Context, isWrite bool, key string) error

// A faultyStore is a directory whose requests can fail.
type faultyStore struct {
	blob.Backend
	fault atomic.Pointer[fault]
}

func newFaultyStore(t *testing.T) *faultyStore {
	return &faultyStore{Backend: must(blob.CreateDir(t.TempDir()))}
}

func (s *faultyStore) set(f fault) { s.fault.Store(&f) }

func (s *faultyStore) check(ctx context.Context, isWrite bool, key string) error {
	if f := s.fault.Load(); f != nil && *f != nil {
		return (*f)(ctx, isWrite, key)
	}
	return nil
}

func (s *faultyStore) has(key string) bool {
	return must(blob.Store{Backend: s.Backend}.Has(context.Background(), key))
}

func (s *faultyStore) Put(ctx context.Context, key string, size int64, r io.Reader) error {
	if err := s.check(ctx, true, key); err != nil {
		return err
	}
	return s.Backend.Put(ctx, key, size, r)
}

func (s *faultyStore) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	if err := s.check(ctx, false, key); err != nil {
		return nil, err
	}
	return s.Backend.Get(ctx, key, offset)
}

func (s *faultyStore) Size(ctx context.Context, key string) (int64, error) {
	if err := s.check(ctx, false, key); err != nil {
		return 0, err
	}
	return s.Backend.Size(ctx, key)
}

func (s *faultyStore) List(ctx context.Context, path string, yield func(blob.Object)) error {
	if err := s.check(ctx, false, path); err != nil {
		return err
	}
	return s.Backend.List(ctx, path, yield)
}

func refusing(context.Context, bool, string) error { return blob.ErrUnavailable }

func denying(context.Context, bool, string) error { return blob.ErrDenied }

func hanging(ctx context.Context, _ bool, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

func full(_ context.Context, isWrite bool, _ string) error {
	if isWrite {
		return blob.ErrFull
	}
	return nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
