// Package blobtest provides a back end in memory, for tests.
package blobtest

import (
	"bytes"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mwqueue/mw/internal/data/blob"
)

// Memory is a back end in memory.
type Memory struct {
	// Before, if not nil, is called before each request, with the name of the method.
	Before func(method, key string)

	mu      sync.Mutex
	objects map[string][]byte
}

// NewMemory returns an empty back end.
func NewMemory() *Memory { return &Memory{objects: map[string][]byte{}} }

// do runs one request, unless its process has been killed before the request.
func (m *Memory) do(ctx context.Context, method, key string, request func()) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if m.Before != nil {
		m.Before(method, key)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	request()
	return nil
}

func (m *Memory) Put(ctx context.Context, key string, _ int64, r io.Reader) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return m.do(ctx, "Put", key, func() { m.objects[key] = data })
}

func (m *Memory) read(ctx context.Context, method, key string) (data []byte, err error) {
	found := false
	if err = m.do(ctx, method, key, func() { data, found = m.objects[key] }); err == nil && !found {
		err = blob.ErrNotFound
	}
	return data, err
}

func (m *Memory) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	data, err := m.read(ctx, "Get", key)
	return io.NopCloser(bytes.NewReader(data[offset:])), err
}

func (m *Memory) Size(ctx context.Context, key string) (int64, error) {
	data, err := m.read(ctx, "Size", key)
	return int64(len(data)), err
}

func (m *Memory) List(ctx context.Context, path string, yield func(blob.Object)) error {
	return m.do(ctx, "List", path, func() {
		for key, data := range m.objects {
			if path == "" || strings.HasPrefix(key, path+"/") {
				yield(blob.Object{Key: key, Size: int64(len(data))})
			}
		}
	})
}

func (m *Memory) Delete(ctx context.Context, key string) error {
	return m.do(ctx, "Delete", key, func() { delete(m.objects, key) })
}

// Keys returns the keys of all blobs, sorted.
func (m *Memory) Keys() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.objects)), func(key string) bool { return !blob.RefOf(key).Valid() })
}
