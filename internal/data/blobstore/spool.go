package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/async"
)

// This file keeps the uploads that the blob store cannot accept yet, and sends them later.
//
//	s, err := OpenSpool(SpoolConfig{Dir: dir, Limit: 512 << 20, Store: store})
//	go s.Run(ctx)
//	spooled, err := s.Deliver(ctx, items)
//
// A blob's key depends only on its task and its content. A record can therefore refer to a blob that is
// still in a spool, and needs no update after the upload. Uploading a blob twice is harmless.

// SpoolConfig configures a [Spool].
type SpoolConfig struct {
	Dir   string // created when it is needed; several processes may share it
	Limit int64  // in bytes
	Store blob.Store
	Log   zerolog.Logger

	// Scope, if not nil, returns the prefix of the keys that belong in the store, or "" if there is no
	// store. Other blobs wait for a week, in case their cluster or store comes back.
	Scope func(context.Context) string

	// Changed, if not nil, is called when the [SpoolState] may have changed. It must not block.
	Changed func()
}

// A SpoolItem is a blob to upload.
type SpoolItem struct {
	Key    string
	Source blob.Source

	// IsManifest delays the upload until the earlier items are in the store.
	IsManifest bool

	// Link, if not nil, is spooled if there is no room or no time for a copy. A manifest cannot have a link.
	Link *SpoolLink
}

// ErrSpoolFull reports that an upload does not fit into the spool.
var ErrSpoolFull = errors.New("the spool is full")

// SpoolState describes a spool's backlog.
type SpoolState struct {
	Blobs int   // waiting for their upload
	Bytes int64 // the space in use, including blobs that are out of scope
	Err   error // why the latest upload failed; nil if no blob is waiting
}

// A Spool is a bounded queue of uploads. It is safe for concurrent use.
type Spool struct {
	cfg      SpoolConfig
	added    chan struct{} // wakes Run; capacity 1
	requests chan struct{} // a semaphore; see maxRequests

	// These fields are owned by Run.
	scope      string
	outOfScope []*entry

	mu    sync.Mutex // protects the fields below
	queue []*entry   // in upload order; only Run removes or reorders entries
	bytes int64
	next  uint64 // the number of the next entry
	err   error
}

// An entry is an item whose source is the spool's own file.
type entry struct {
	SpoolItem
	path  string
	added time.Time
}

// NewSpool returns an empty spool. Unlike [OpenSpool], it ignores the files in the directory.
func NewSpool(cfg SpoolConfig) *Spool {
	return &Spool{cfg: cfg, added: make(chan struct{}, 1), requests: make(chan struct{}, maxRequests)}
}

// OpenSpool returns a spool with the blobs that an earlier process has left in the directory.
func OpenSpool(cfg SpoolConfig) (*Spool, error) {
	s := NewSpool(cfg)
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("read the spool: %w", err)
	}
	return s, nil
}

// State returns the current backlog.
func (s *Spool) State() SpoolState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return SpoolState{Blobs: len(s.queue), Bytes: s.bytes, Err: s.err}
}

// HasRoom reports whether copies of the items would leave an eighth of the spool free for links and small blobs.
func (s *Spool) HasRoom(items []SpoolItem) bool {
	return s.State().Bytes+cost(withoutLinks(items)...) <= s.cfg.Limit-s.cfg.Limit/8
}

// cost returns the space that the items take, in whole disk blocks.
func cost(items ...SpoolItem) (bytes int64) {
	const block = 4096
	for _, item := range items {
		if bytes += block; item.Link == nil {
			bytes += blob.RefOf(item.Key).Size() / block * block
		}
	}
	return bytes
}

// Deliver uploads the items, or adds all of them to the spool if the store fails or stalls, or ctx ends.
// It does not try a store that is known to fail. After an error, the spool has none of the items.
func (s *Spool) Deliver(ctx context.Context, items []SpoolItem) (spooled bool, err error) {
	cause := s.State().Err
	if cause == nil {
		cause = s.SendPromptly(ctx, items, stallLimit)
	}
	if _, unreadable := errors.AsType[*blob.SourceError](cause); cause == nil || unreadable {
		return false, cause
	}
	failure := cause
	if ctx.Err() != nil { // the store is not at fault
		failure = nil
	}
	if copies := withoutLinks(items); s.HasRoom(items) && (ctx.Err() == nil || cost(copies...) <= maxLateCopy) {
		items = copies
	}
	if err := s.add(items, failure); err != nil {
		return false, fmt.Errorf("%w, and %v", err, cause)
	}
	return true, nil
}

// add copies the items into the spool. The cause is the store's error, if any.
func (s *Spool) add(items []SpoolItem, cause error) error {
	first, ok := s.reserve(items)
	if !ok {
		return ErrSpoolFull
	}
	defer s.changed()
	entries, err := s.copyAll(first, items)
	s.mu.Lock()
	began := err == nil && s.err == nil && cause != nil
	if err != nil {
		s.bytes -= cost(items...)
	} else {
		s.queue, s.err = append(s.queue, entries...), cmp.Or(cause, s.err)
	}
	s.mu.Unlock()
	if began {
		s.cfg.Log.Warn().Err(cause).Msg("cannot upload to the blob store; spooling uploads")
	}
	async.Wake(s.added)
	return err
}

// reserve claims space and consecutive numbers for the items.
func (s *Spool) reserve(items []SpoolItem) (first uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes+cost(items...) > s.cfg.Limit {
		return 0, false
	}
	first = s.next
	s.bytes, s.next = s.bytes+cost(items...), first+uint64(len(items))
	return first, true
}

// head returns the next entries to upload. One entry is enough to test a store that has failed.
func (s *Spool) head() []*entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := batchSize
	if s.err != nil {
		n = 1
	}
	return slices.Clone(s.queue[:min(n, len(s.queue))])
}

func (s *Spool) changed() {
	if s.cfg.Changed != nil {
		s.cfg.Changed()
	}
}
