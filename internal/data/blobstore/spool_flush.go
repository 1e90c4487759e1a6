package blobstore

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	batchSize     = 64
	retryInterval = 2 * time.Second

	// maxOutOfScopeAge is how long a blob waits if it has no store to go to; see [SpoolConfig].Scope.
	maxOutOfScopeAge = 7 * 24 * time.Hour
)

// Run uploads the spooled blobs until ctx is done. It retries after every error of the store, because
// an operator can also repair a full disk or a missing permission. Calls must not overlap.
func (s *Spool) Run(ctx context.Context) {
	for ctx.Err() == nil {
		s.applyScope(ctx)
		batch := s.head()
		switch {
		case len(batch) == 0 && len(s.outOfScope) == 0:
			select {
			case <-s.added:
			case <-ctx.Done():
			}
		case len(batch) == 0 || !s.flush(ctx, batch):
			_ = async.Sleep(ctx, retryInterval)
		}
	}
}

// flush uploads the entries at the head of the queue. It returns false if the store has failed.
func (s *Spool) flush(ctx context.Context, batch []*entry) bool {
	if slices.ContainsFunc(batch, s.isOutOfScope) {
		return false
	}
	defer s.changed()
	items := make([]SpoolItem, len(batch))
	for i, e := range batch {
		items[i] = e.SpoolItem
	}
	err := s.Send(ctx, items)
	_, unreadable := errors.AsType[*blob.SourceError](err)
	damaged := unreadable && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, blob.ErrMismatch))
	switch {
	case damaged && len(batch) > 1: // find the damaged entry
		return s.flush(ctx, batch[:len(batch)/2]) && s.flush(ctx, batch[len(batch)/2:])
	case damaged:
		if has, _ := s.cfg.Store.Has(ctx, batch[0].Key); !has { // another process may have uploaded the file
			s.cfg.Log.Error().Str("path", batch[0].path).Err(err).Msg("a spooled blob is lost, because its file is missing or damaged")
		}
	case err != nil && ctx.Err() != nil:
		return false
	case err != nil:
		s.postpone(batch[0], err)
		return false
	}
	if s.remove(batch) == 0 {
		s.cfg.Log.Info().Msg("the spool is empty")
	}
	return true
}

// postpone records an error, and moves the entries in e's directory of the store to the end of the queue.
// A blob that the store rejects therefore does not block other tasks' blobs.
func (s *Spool) postpone(e *entry, err error) {
	dir := path.Dir(e.Key) + "/"
	s.mu.Lock()
	defer s.mu.Unlock()
	same, others := partition(s.queue, func(other *entry) bool { return strings.HasPrefix(other.Key, dir) })
	s.queue, s.err = append(others, same...), err
}

// remove deletes the entries at the head of the queue, and returns how many are left.
func (s *Spool) remove(batch []*entry) (left int) {
	freed := removeFiles(batch)
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.queue[:len(batch)])
	s.queue, s.bytes, s.err = s.queue[len(batch):], s.bytes-freed, nil
	return len(s.queue)
}

func (s *Spool) isOutOfScope(e *entry) bool {
	return s.cfg.Scope != nil && (s.scope == "" || !strings.HasPrefix(e.Key, s.scope))
}

// applyScope moves entries between the queue and s.outOfScope, and deletes those that have expired there.
func (s *Spool) applyScope(ctx context.Context) {
	if s.cfg.Scope == nil || s.State().Bytes == 0 {
		return
	}
	before, scope := s.scope, s.cfg.Scope(ctx)
	if ctx.Err() != nil {
		return
	}
	if s.scope = scope; scope != before || slices.ContainsFunc(s.head(), s.isOutOfScope) {
		s.mu.Lock()
		s.outOfScope, s.queue = partition(slices.Concat(s.outOfScope, s.queue), s.isOutOfScope)
		if len(s.queue) == 0 {
			s.err = nil
		}
		s.mu.Unlock()
		s.changed()
	}
	isExpired := func(e *entry) bool { return time.Since(e.added) > maxOutOfScopeAge }
	if len(s.outOfScope) == 0 || !isExpired(s.outOfScope[0]) {
		return
	}
	var expired []*entry
	expired, s.outOfScope = partition(s.outOfScope, isExpired)
	freed := removeFiles(expired)
	s.mu.Lock()
	s.bytes -= freed
	s.mu.Unlock()
	s.changed()
	s.cfg.Log.Warn().Int("count", len(expired)).Msg("deleted week-old spooled blobs whose cluster or store is gone")
}

func partition(entries []*entry, matches func(*entry) bool) (matching, others []*entry) {
	for _, e := range entries {
		if matches(e) {
			matching = append(matching, e)
		} else {
			others = append(others, e)
		}
	}
	return matching, others
}
