package coordinator

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// Entries is an update that [Session.FollowSequence] sends.
type Entries struct {
	// Whole marks a full listing. The Names field then contains all children as of Stat.Pzxid, and
	// possibly some newer children. A child that is not listed has been deleted. If Whole is false,
	// the Names field contains only new children.
	Whole bool

	Names  []string // unordered; owned by the receiver
	Exists bool     // whether the directory exists; if not, Names is empty

	// Stat is the directory's Stat. Unless Whole is set, only Czxid is valid. See [Children] for
	// how to detect a recreated directory.
	Stat Stat

	// Read holds the prefetched data of some of the children, by name. The data was read no earlier
	// than ReadSince. See [Session.FollowTasksAndRead].
	Read      map[string]Got
	ReadSince time.Time
}

// FollowSequence watches a large directory whose children are mostly sequential znodes with the
// given prefix. It sends a full listing first, and then incremental updates. Unlike
// [Session.FollowChildren], it does not list the directory after every change:
//
//   - A sequential znode is sent as soon as it is created. A watch on the next sequence number
//     detects it, and the directory's Stat shows which numbers have been assigned.
//   - Other names, deletions and a recreated directory also show in the Stat, and trigger a full
//     listing. While no watch covers them, the Stat is polled four times a second. A new name is
//     sent within about a second. The same holds for deletions with up to 5,000 children. With more
//     children deletions take longer, because such listings use at most 1 % of the time.
//   - The directory is also listed after each reconnect, and about once a minute.
//
// A directory with at most 100 children is listed after every change. No update is dropped: updates
// for a slow receiver are merged. The channel is closed when ctx or the session ends.
func (s *Session) FollowSequence(ctx context.Context, path, prefix string) <-chan Entries {
	return followSequence(ctx, s.awaits, path, prefix, func() bool { return false })
}

// followSequence starts a sequenceWatch and returns its channel of updates.
func followSequence(ctx context.Context, aw *awaiter, path, prefix string, reads func() bool) <-chan Entries {
	q := &sequenceWatch{
		tr: aw.tr, reader: aw.reader, awaits: aw, resync: aw.resync,
		path: path, prefix: prefix, wantData: reads, box: async.NewInbox[Entries](),
	}
	out := make(chan Entries)
	if err := checkPath(path+"/"+prefix, true); err != nil {
		aw.tr.log.Error().Str("path", path).Err(err).Msg("cannot follow an invalid path")
		close(out)
		return out
	}
	if !aw.tr.life.spawn(func() { q.deliver(ctx, out) }) {
		close(out)
	}
	return out
}

// FollowTasksAndRead is like [Session.FollowSequence] for /tasks, but prefetches task data into Entries.Read.
// Prefetching is enabled while the "reads" callback returns true. The request that discovers a new
// task then usually reads the task's data too.
func (s *Session) FollowTasksAndRead(ctx context.Context, reads func() bool) <-chan Entries {
	return followSequence(ctx, s.awaits, task.TasksPath, task.IDPrefix, reads)
}

// A sequenceWatch follows one directory of sequential znodes for one receiver. The run method puts
// updates into the inbox (the box field), and the deliver method forwards them to the receiver.
// The fields after box are owned by the run method's goroutine.
type sequenceWatch struct {
	tr     *transport
	reader *reader
	awaits *awaiter
	resync *resyncPacer

	path, prefix string
	wantData     func() bool // reports whether to prefetch the data of new children
	box          *async.Inbox[Entries]

	counter  childCounter
	listedAt time.Time       // when the last listing began
	cost     time.Duration   // cost of the last listing
	changed  <-chan struct{} // closed when the children change; nil without a watch

	lastArrival time.Time // when a scan last found new sequence numbers
	emptyScans  int       // consecutive scans that found nothing, capped at idleScans

	// arrival is closed when the znode whose sequence number is in the awaited field is created. It
	// is nil if no watch is set.
	arrival  <-chan struct{}
	awaited  task.Seq
	noWatch  bool // the next sequence number cannot be watched at the moment
	sentNext bool // the znode numbered counter.next has already been published

	pzxid int64 // the directory's Pzxid at the last listing
	// prefetch is the pending read of the next sequence numbers, if the server supports awaits.
	prefetch prefetch
}

// deliver starts q.run in a goroutine and forwards its updates to the out channel. It closes that
// channel when ctx or the session ends.
func (q *sequenceWatch) deliver(ctx context.Context, out chan<- Entries) {
	defer close(out)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(q.tr.life.ctx, cancel)()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { q.run(ctx) })
	var pending Entries
	var to chan<- Entries // nil while nothing is pending; newer updates are merged until the receiver is ready
	for {
		select {
		case <-q.box.Ready:
			for _, e := range q.box.Take() {
				if to != nil {
					e = pending.merge(e)
				}
				pending, to = e, out
			}
		case to <- pending:
			pending, to = Entries{}, nil
		case <-ctx.Done():
			return
		}
	}
}

// merge combines e with a later update. e must not be used afterwards.
func (e Entries) merge(later Entries) Entries {
	if len(e.Read) > 0 && e.Stat.Czxid == later.Stat.Czxid { // in a recreated directory, the same names refer to other znodes
		maps.Copy(e.Read, later.Read)
		later.Read, later.ReadSince = e.Read, e.ReadSince
	}
	if later.Whole {
		return later
	}
	e.Read, e.ReadSince = later.Read, later.ReadSince
	e.Names = append(e.Names, later.Names...)
	if !e.Whole {
		e.Exists, e.Stat = later.Exists, later.Stat
	}
	return e
}

// These constants determine how often a sequenceWatch reads its directory.
const (
	smallDirectory = 100 // up to this many children, every change triggers a listing

	// Listings that are triggered by deletions take at most 1/listFactor of the time, because each
	// listing costs the receiver and the server about as much as its duration. If a child with a
	// non-sequential name may have been created, the listing is delayed by at most maxRelist.
	listFactor = 100
	minRelist  = 100 * time.Millisecond
	maxRelist  = time.Second

	readAhead = 4 // number of tasks that are read along with a listing

	rescanDelay           = time.Millisecond       // between scans after new numbers were found
	unwatchedScanInterval = 20 * time.Millisecond  // between scans while the next number is not watched
	statInterval          = 250 * time.Millisecond // between scans while the child list is not watched
	idleScans             = 4                      // empty scans before the next number is watched
	// idleTime is how long no new sequence number must appear before the directory is listed merely
	// to renew the watch on its child list.
	idleTime = time.Second
)

// run alternates between listing the directory and following it incrementally. It runs in a
// goroutine that the deliver method starts, and returns when ctx ends.
func (q *sequenceWatch) run(ctx context.Context) {
	defer func() { q.prefetch.finish() }()
	var pause Backoff
	for ctx.Err() == nil {
		refreshed := q.tr.conns.refreshed()
		err := q.list(ctx)
		if err == nil {
			err = q.untilNextListing(ctx, refreshed)
		}
		if err == nil {
			pause.Reset()
			continue
		}
		if ctx.Err() == nil {
			q.tr.log.Warn().Str("path", q.path).Err(err).Msg("cannot read path, retrying")
		}
		_ = pause.Wait(ctx)
	}
}

// list publishes all children and sets a watch on the child list.
func (q *sequenceWatch) list(ctx context.Context) error {
	began := time.Now()
	_, connection := q.tr.conns.current()
	c, fired, read, err := q.readList(ctx)
	if err != nil {
		return err
	}
	q.listedAt, q.changed = began, fired
	q.cost = min(time.Since(began), baseReadCost+time.Duration(len(c.Names))*nameCost)
	if _, now := q.tr.conns.current(); now != connection {
		q.cost = 0 // The listing spent most of its time reconnecting, so its duration is meaningless.
	}
	q.publishList(c, read, began)
	return nil
}

// publishList resets the counter from a full listing, and publishes the listing.
func (q *sequenceWatch) publishList(c Children, read map[string]Got, since time.Time) {
	q.pzxid = c.Stat.Pzxid
	q.counter.reset(c.Stat, len(c.Names), task.NextSeqAmong(c.Stat.Cversion, c.Stat.NumChildren, q.prefix, c.Names))
	q.emptyScans, q.noWatch, q.sentNext = idleScans, false, false
	q.box.Add(Entries{Whole: true, Names: c.Names, Exists: c.Exists, Stat: c.Stat, Read: read, ReadSince: since})
}

// readList lists the directory and sets a watch on it. A small directory is usually listed because
// a task has arrived, so the same batch also reads the next few tasks.
func (q *sequenceWatch) readList(ctx context.Context) (c Children, fired <-chan struct{}, read map[string]Got, err error) {
	if q.counter.czxid == 0 || q.counter.count > smallDirectory || !q.wantData() {
		c, fired, err = q.reader.watchChildren(ctx, q.path, watchCreation)
		return c, fired, nil, err
	}
	reads := []Read{{op: zkconn.GetChildren, path: q.path, watch: true}}
	for i := range readAhead {
		reads = append(reads, ReadData(q.path+"/"+q.name(q.counter.next+task.Seq(i))))
	}
	all := make([]Got, len(reads))
	q.reader.readAll(ctx, reads, all)
	list := all[0]
	if list.Err != nil {
		c, fired, err = q.reader.watchChildren(ctx, q.path, watchCreation)
		return c, fired, nil, err
	}
	read = make(map[string]Got)
	for i, got := range all[1:] {
		if name := q.name(q.counter.next + task.Seq(i)); got.Err == nil && slices.Contains(list.Names, name) {
			read[name] = got
		}
	}
	return Children{Names: list.Names, Exists: true, Stat: list.Stat}, list.watch.Fired(), read, nil
}

// untilNextListing follows the directory incrementally, and returns when the next full listing is
// due.
//
//	small directory               -> wait for any change
//	child created or deleted      -> scan once
//	awaited number created        -> publish it; scan unless that covers all changes
//	last scan found new children  -> scan again
//	no watch is set               -> scan periodically
//	listing due, reconnected,     -> return
//	or resync timer
func (q *sequenceWatch) untilNextListing(ctx context.Context, refreshed <-chan struct{}) error {
	resync := time.NewTimer(jitter(q.resync.interval()))
	defer resync.Stop()
	timer := time.NewTimer(pollInterval)
	defer timer.Stop()
	settled := false // true if the next scan can be skipped
	for {
		if q.counter.count <= smallDirectory {
			switch known, due := q.awaitList(ctx, refreshed, resync.C); {
			case known:
				continue
			case due:
				return context.Cause(ctx)
			}
			return q.awaitChange(ctx, refreshed, resync.C)
		}
		if !settled {
			if err := q.watchNext(ctx); err != nil {
				return err
			}
			if known, err := q.scan(ctx); err != nil || !known {
				return err
			}
		}
		settled = false
		var err error
		wake, due := q.nextWakeup()
		timer.Reset(wake)
		relist := true
		select {
		case <-timer.C:
			relist = due
		case <-q.changed:
			q.changed, relist = nil, false
			if q.prefetch.await != nil { // The pending prefetch usually reports the same change, so skip the scan.
				q.emptyScans, settled = idleScans-1, true
			}
		case <-q.arrival:
			relist = false
			settled, err = q.handleArrival(ctx)
		case <-refreshed:
		case <-resync.C:
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		if relist || err != nil {
			return err
		}
	}
}

// awaitChange blocks until a small directory must be listed again.
func (q *sequenceWatch) awaitChange(ctx context.Context, refreshed <-chan struct{}, resync <-chan time.Time) error {
	var poll <-chan time.Time
	if q.changed == nil {
		poll = time.After(jitter(pollInterval))
	}
	select {
	case <-q.changed:
		_ = async.Sleep(ctx, time.Until(q.listedAt.Add(readInterval(q.cost))))
	case <-refreshed:
	case <-resync:
	case <-poll:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// nextWakeup returns how long to sleep unless a watch fires, and whether a listing is due after
// that time.
func (q *sequenceWatch) nextWakeup() (wake time.Duration, due bool) {
	now := time.Now()
	switch {
	case q.emptyScans < idleScans:
		wake = rescanDelay
	case q.arrival == nil && !q.noWatch:
		wake = 0
	case q.arrival == nil:
		wake = unwatchedScanInterval
	case q.changed == nil:
		wake = statInterval
	default:
		wake = 2 * resyncInterval
	}
	at := q.listedAt.Add(max(listFactor*q.cost, minRelist))
	switch {
	case q.counter.newNames:
		at = q.listedAt.Add(min(max(listFactor*q.cost, minRelist), maxRelist))
	case q.counter.outdated:
	// The child list is not watched, and only a listing sets that watch again.
	case q.changed == nil && q.emptyScans >= idleScans:
		if quiet := q.lastArrival.Add(idleTime); quiet.After(at) {
			at = quiet
		}
	default:
		return wake, false
	}
	left := max(at.Sub(now), 0)
	return min(wake, left), left <= wake
}
