package coordinator

import (
	"container/heap"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/minheap"
)

// A Directory selects what [Session.WatchDirectory] watches.
type Directory struct {
	Path  string
	Data  bool // watch the data of each child
	Lists bool // watch the children of each child

	// Debounce, if not nil, is called after the children of the named child have changed. It returns
	// the earliest time to list them. It must not block.
	Debounce func(name string) time.Time

	// Hurry receives a value when Debounce may return earlier times than before. It may be nil.
	Hurry <-chan struct{}
}

// A DirectoryUpdate holds the changes that one batch of reads has found. The receiver owns it, except
// for Listing.Names. A new child's first reads are in the same update as the listing that adds it.
type DirectoryUpdate struct {
	Listing        *Children // nil unless the directory was listed
	Added, Removed []string  // the difference from the previous listing

	Data  []ChildRead // the children whose data was read
	Lists []ChildRead // the children whose own children were listed
}

// A ChildRead is a successful read of a directory's child.
type ChildRead struct {
	Name string
	Got
}

// WatchDirectory watches a znode's children and their contents, and blocks until ctx or the session
// ends. It calls the deliver function for each update, and reads nothing while that function runs.
//
// Its guarantees are those of [Session.FollowChildren] and [Session.FollowData] for every child. It
// needs no goroutine per child, and it reads all children that have changed in one batch.
func (s *Session) WatchDirectory(ctx context.Context, d Directory, deliver func(DirectoryUpdate)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &directoryWatch{
		Directory: d, s: s, children: make(map[string]*watchedChild), fired: async.NewInbox[*childWatch](),
	}
	defer w.close()
	w.run(ctx, deliver)
}

const (
	// listingDelayPerChild is the pause between two listings of a directory, per child. While children
	// come and go, the cost of listings per second is then independent of the directory's size. The
	// first change after a quiet period is not delayed.
	listingDelayPerChild = 50 * time.Microsecond
	maxListingDelay      = 250 * time.Millisecond

	// resyncBatch is the number of children that one periodic read covers.
	resyncBatch = 512

	// batchedPollSpacing replaces pollSpacing for the children of a directory.
	batchedPollSpacing = pollSpacing / 4
)

// A directoryWatch is the state of one call of [Session.WatchDirectory].
type directoryWatch struct {
	Directory
	s *Session

	children map[string]*watchedChild
	listings uint32       // number of listings so far
	relistAt atomic.Int64 // the earliest start of the next listing, as an offset from the began field
	began    time.Time

	fired   *async.Inbox[*childWatch]
	pending pendingReads
	resync  []*watchedChild // the children that the current pass of periodic reads has not covered yet
}

// A watchedChild is one child of the directory.
type watchedChild struct {
	name    string
	listing uint32 // the number of the last listing that contained the child
	removed bool
	reads   []childWatch // the data, the list, or both in that order
}

// A childWatch is a read that is repeated whenever its watch fires.
type childWatch struct {
	Read
	child  *watchedChild
	onFire func() // reports this childWatch to directoryWatch.fired

	current  *zkconn.Watch // the latest watch, which calls onFire
	missing  bool          // the last read found no znode; the next listing decides what happens
	pause    Backoff       // after errors
	earliest time.Time     // limits the rate of reads; see readInterval
	due      time.Time
	index    int // 1-based index in directoryWatch.pending; 0 if no read is pending
}

// run is the watch's loop.
//
//	directory listed   -> add and remove children; read the new ones
//	watches fired      -> schedule their reads
//	reads due          -> read them in one batch
//	reconnected        -> read all children
//	resync timer       -> read some children, so that each is read about once a minute
func (w *directoryWatch) run(ctx context.Context, deliver func(DirectoryUpdate)) {
	w.began = time.Now()
	listings := w.s.FollowChildrenAtLeisure(ctx, w.Path, w.delayListing)
	due, resync := time.NewTimer(0), time.NewTimer(jitter(w.s.feeds.resync.interval()))
	defer due.Stop()
	defer resync.Stop()
	refreshed := w.s.tr.conns.refreshed()
	for {
		if len(w.pending) > 0 {
			due.Reset(time.Until(w.pending[0].due))
		} else {
			due.Stop()
		}
		var u DirectoryUpdate
		select {
		case c, ok := <-listings:
			if !ok {
				return
			}
			u = w.applyListing(c)
		case <-w.fired.Ready:
		case <-due.C:
		case <-w.Hurry:
			w.hurry()
		case <-refreshed:
			refreshed = w.s.tr.conns.refreshed()
			for _, c := range w.children {
				w.scheduleChild(c)
			}
		case <-resync.C:
			resync.Reset(w.scheduleResync())
		}
		for _, r := range w.fired.Take() {
			w.schedule(r, w.dueAfterChange(r))
		}
		if w.readDue(ctx, &u); w.s.life.ended(ctx) {
			return
		}
		if u.Listing != nil || len(u.Data)+len(u.Lists) > 0 {
			deliver(u)
		}
	}
}

// close removes the data watches, which would otherwise count against the session's watch limit.
func (w *directoryWatch) close() {
	for _, c := range w.children {
		w.remove(c)
		if w.Data && w.s.life.ctx.Err() == nil {
			w.s.reader.unwatch(c.reads[0].path)
		}
	}
}

// delayListing blocks until the directory may be listed again. It runs on the goroutine of a feed.
func (w *directoryWatch) delayListing(ctx context.Context) {
	if d := time.Duration(w.relistAt.Load()) - time.Since(w.began); d > baseReadCost {
		_ = async.Sleep(ctx, d)
	}
}

// applyListing adds and removes children, and returns the difference.
func (w *directoryWatch) applyListing(list Children) DirectoryUpdate {
	u := DirectoryUpdate{Listing: &list}
	w.listings++
	w.relistAt.Store(int64(time.Since(w.began) + min(time.Duration(len(list.Names))*listingDelayPerChild, maxListingDelay)))
	for _, name := range list.Names {
		c := w.children[name]
		if c == nil {
			c, u.Added = w.add(name), append(u.Added, name)
		}
		c.listing = w.listings
		for i := range c.reads {
			if r := &c.reads[i]; r.missing { // the child is new, or may have been recreated
				w.schedule(r, time.Time{})
			}
		}
	}
	if len(w.children) == len(list.Names) {
		return u
	}
	for name, c := range w.children {
		if c.listing != w.listings {
			w.remove(c)
			u.Removed = append(u.Removed, name)
		}
	}
	return u
}

func (w *directoryWatch) add(name string) *watchedChild {
	var reads []Read
	if w.Data {
		reads = append(reads, ReadData(w.Path+"/"+name))
	}
	if w.Lists {
		reads = append(reads, ReadChildren(w.Path+"/"+name))
	}
	c := &watchedChild{name: name, reads: make([]childWatch, len(reads))}
	for i, read := range reads {
		r := &c.reads[i]
		r.Read, r.child, r.missing = read, c, true
		r.watch, r.onFire = true, func() { w.fired.Add(r) }
		w.s.tr.dialer.ReserveWatch(w.s.reader.root.abs(r.path), 1)
	}
	w.children[name] = c
	return c
}

func (w *directoryWatch) remove(c *watchedChild) {
	c.removed = true
	delete(w.children, c.name)
	for i := range c.reads {
		r := &c.reads[i]
		if r.index > 0 {
			heap.Remove(&w.pending, r.index-1)
		}
		w.s.tr.dialer.ReserveWatch(w.s.reader.root.abs(r.path), -1)
	}
}

// dueAfterChange returns when to repeat a read whose watch has fired.
func (w *directoryWatch) dueAfterChange(r *childWatch) time.Time {
	if r.op == zkconn.GetChildren && w.Debounce != nil {
		if at := w.Debounce(r.child.name); at.After(r.earliest) {
			return at
		}
	}
	return r.earliest
}

// hurry moves the debounced reads forward.
func (w *directoryWatch) hurry() {
	for _, r := range w.pending {
		if r.op != zkconn.GetChildren {
			continue
		}
		if at := w.dueAfterChange(r); at.Before(r.due) {
			r.due = at
		}
	}
	heap.Init(&w.pending)
}

// schedule ensures that a read happens no later than the given time.
func (w *directoryWatch) schedule(r *childWatch, due time.Time) {
	switch {
	case r.child.removed:
	case r.index == 0:
		r.due = due
		heap.Push(&w.pending, r)
	case due.Before(r.due):
		r.due = due
		heap.Fix(&w.pending, r.index-1)
	}
}

func (w *directoryWatch) scheduleChild(c *watchedChild) {
	for i := range c.reads {
		w.schedule(&c.reads[i], time.Time{})
	}
}

// scheduleResync schedules the next batch of periodic reads, and returns the time until the batch
// after it.
func (w *directoryWatch) scheduleResync() time.Duration {
	if len(w.resync) == 0 {
		w.resync = slices.Collect(maps.Values(w.children))
	}
	n := min(len(w.resync), resyncBatch)
	for _, c := range w.resync[:n] {
		w.scheduleChild(c)
	}
	w.resync = w.resync[n:]
	batches := max(1, (len(w.children)+resyncBatch-1)/resyncBatch)
	return jitter(w.s.feeds.resync.interval() / time.Duration(batches))
}

// readDue performs the reads that are due, and adds their results to the update.
func (w *directoryWatch) readDue(ctx context.Context, u *DirectoryUpdate) {
	began := time.Now()
	var batch []*childWatch
	var reads []Read
	for len(w.pending) > 0 && !w.pending[0].due.After(began) {
		r := heap.Pop(&w.pending).(*childWatch)
		batch, reads = append(batch, r), append(reads, r.Read)
	}
	if len(batch) == 0 {
		return
	}
	results := w.s.reader.readEach(ctx, reads)
	if w.s.life.ended(ctx) {
		return
	}
	took := time.Since(began)
	pollAt := began.Add(jitter(max(pollInterval, time.Duration(len(w.children))*batchedPollSpacing)))
	for i, got := range results {
		r := batch[i]
		if r.missing = errors.Is(got.Err, ErrNoNode); r.missing {
			continue
		}
		if got.Err != nil {
			if r.pause.last == 0 {
				w.s.tr.log.Warn().Str("path", r.path).Err(got.Err).Msg("cannot read path, retrying")
			}
			w.schedule(r, began.Add(r.pause.Next()))
			continue
		}
		r.pause.Reset()
		r.earliest = began.Add(readInterval(min(took, baseReadCost+time.Duration(len(got.Names))*nameCost)))
		// A worker that runs a chain of tasks has such a list. A pause would add a timer's lateness of 1 ms to each task.
		if len(batch) == 1 && r.op == zkconn.GetChildren && len(got.Names) <= 1 {
			r.earliest = began
		}
		if got.watch == nil {
			w.schedule(r, pollAt)
		} else if got.watch != r.current { // a periodic read returns the watch that is already set
			r.current = got.watch
			w.s.tr.dialer.OnFire(got.watch, r.onFire)
		}
		if r.op == zkconn.GetChildren {
			u.Lists = append(u.Lists, ChildRead{r.child.name, got})
		} else {
			u.Data = append(u.Data, ChildRead{r.child.name, got})
		}
	}
}

// pendingReads is a min-heap of reads, ordered by the time at which they are due.
type pendingReads = minheap.Indexed[*childWatch]

func (r *childWatch) Before(other *childWatch) bool { return r.due.Before(other.due) }
func (r *childWatch) SetIndex(i int)                { r.index = i + 1 }
