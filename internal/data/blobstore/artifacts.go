package blobstore

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
)

const tasksDir = "tasks"

// TaskNamespace returns the namespace of a task's artifacts. See [attempts.TreeID].
func TaskNamespace(tree string, id task.ID) string { return tasksDir + "/" + tree + "/" + string(id) }

// artifactNamespace returns the namespace of the task that a key belongs to, or "".
func artifactNamespace(key string) string {
	if parts := strings.SplitN(key, "/", 4); len(parts) == 4 && parts[0] == tasksDir {
		return strings.Join(parts[:3], "/")
	}
	return ""
}

// taskOf returns the number of a namespace's task, if the task is in the given tree.
func taskOf(namespace, tree string) (task.Seq, bool) {
	return task.ParseSequential(TaskNamespace(tree, task.IDPrefix), namespace)
}

// Namespace returns the namespace of a task's artifacts in the cluster's current tree.
func (c *Client) Namespace(ctx context.Context, id task.ID) (namespace string, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		stat, _, err := s.Exists(ctx, task.TasksPath)
		namespace = TaskNamespace(attempts.TreeID(stat), id)
		return err
	})
	return namespace, err
}

// ArtifactKey returns the key of one of an attempt's blobs.
func ArtifactKey[R ~string](a task.Artifacts, ref R) string {
	return blob.Key(a.Namespace, blob.Ref(ref))
}

// LoadResult returns a with its result, if the record lacks the result and the store has it.
func LoadResult(ctx context.Context, store blob.Store, a task.Attempt) (task.Attempt, error) {
	if a.ResultBytes == 0 || a.Artifacts.Result == "" {
		return a, nil
	}
	result, err := store.ReadAll(ctx, ArtifactKey(a.Artifacts, a.Artifacts.Result), MaxValue)
	if err != nil {
		return a, fmt.Errorf("read the result: %w", err)
	}
	a.Result, a.ResultBytes = result, 0
	return a, nil
}

// A LazyReader starts a download on its first read, so that unread blobs cost nothing.
type LazyReader struct {
	open           func(offset, length int64) (io.ReadCloser, error)
	offset, length int64

	r   io.ReadCloser
	err error
}

// OpenLazily returns a reader of a blob. The caller must close it.
func OpenLazily(ctx context.Context, store blob.Store, key string) *LazyReader {
	return &LazyReader{length: blob.RefOf(key).Size(), open: func(offset, length int64) (io.ReadCloser, error) {
		return store.OpenRange(ctx, key, offset, length)
	}}
}

// Select limits the download to a range. Call it before the first read. See [blob.Store.OpenRange].
func (l *LazyReader) Select(offset, length int64) { l.offset, l.length = offset, length }

func (l *LazyReader) Read(p []byte) (n int, err error) {
	if l.r == nil && l.err == nil {
		l.r, l.err = l.open(l.offset, l.length)
	}
	if l.err == nil {
		n, l.err = l.r.Read(p)
	}
	return n, l.err
}

// Close ends the download, if it has started, and returns the error of a failed read.
func (l *LazyReader) Close() error {
	if l.r != nil {
		_ = l.r.Close()
	}
	if l.err == io.EOF {
		return nil
	}
	return l.err
}
