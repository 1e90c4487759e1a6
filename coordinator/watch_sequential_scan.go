package coordinator

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// maxScan is the maximum number of sequence numbers that are checked in one step.
const maxScan = 512

// scan reads the directory's Stat to determine the newly assigned sequence numbers, and publishes
// the names that exist. It returns false if a full listing is required.
func (q *sequenceWatch) scan(ctx context.Context) (known bool, err error) {
	stat, exists, err := q.reader.exists(ctx, q.path)
	if !exists || err != nil {
		return false, err
	}
	return q.scanWithStat(ctx, stat, nil, time.Now())
}

// scanWithStat is like the scan method, but takes a Stat that has already been read. The "next"
// parameter holds any prefetched results for the next sequence numbers, and "since" is the earliest
// time at which they were read.
func (q *sequenceWatch) scanWithStat(ctx context.Context, stat Stat, next []Got, since time.Time) (known bool, err error) {
	n, ok := q.counter.assigned(stat)
	if !ok || n > maxScan && n > q.counter.count/16 {
		return false, nil
	}
	if n == 0 {
		q.counter.advance(stat, 0, 0, true)
		q.emptyScans = min(q.emptyScans+1, idleScans)
		return true, nil
	}
	q.emptyScans, q.noWatch, q.lastArrival = 0, false, time.Now()
	for n > 0 {
		some := min(n, maxScan)
		names, read, err := q.find(ctx, some, next)
		if err != nil {
			return false, err
		}
		found := len(names)
		if q.sentNext {
			names, q.sentNext = names[1:], false
		}
		q.counter.advance(stat, some, found, some == n)
		q.publish(names, read, since)
		n -= some
		next = nil
	}
	return true, nil
}

// find checks the next n sequence numbers. It returns the names that exist, and their data if data
// was requested. If the first name has already been published, it is included without a read. The
// "next" parameter holds prefetched results for the first few numbers.
func (q *sequenceWatch) find(ctx context.Context, n int, next []Got) (found []string, read map[string]Got, err error) {
	first, readData := 0, q.wantData()
	if q.sentNext {
		found, first = append(found, q.name(q.counter.next)), 1
	}
	next = next[:min(n, len(next))]
	reads := make([]Read, 0, n)
	for i := first + len(next); i < n; i++ {
		reads = append(reads, q.readOf(q.counter.next+task.Seq(i), readData))
	}
	if readData {
		read = make(map[string]Got, n)
	}
	for i, got := range append(next, q.reader.readEach(ctx, reads)...) {
		exists, err := got.exists()
		if err != nil {
			return nil, nil, err
		}
		if !exists {
			continue
		}
		name := q.name(q.counter.next + task.Seq(first+i))
		found = append(found, name)
		if readData {
			read[name] = got
		}
	}
	return found, read, nil
}

// readOf returns the Read for the znode with sequence number n. If the data parameter is true, the
// Read fetches the znode's data. Otherwise it only checks for existence.
func (q *sequenceWatch) readOf(n task.Seq, data bool) Read {
	if data {
		return ReadData(q.path + "/" + q.name(n))
	}
	return ReadExists(q.path + "/" + q.name(n))
}

func (q *sequenceWatch) name(n task.Seq) string { return n.Name(q.prefix) }

// publish puts new names and their prefetched data into the inbox.
func (q *sequenceWatch) publish(names []string, read map[string]Got, since time.Time) {
	if len(names) > 0 {
		q.box.Add(Entries{Names: names, Exists: true, Stat: Stat{Czxid: q.counter.czxid}, Read: read, ReadSince: since})
	}
}

// watchNext arranges to be notified when the znode with the next sequence number is created. It
// uses a prefetch if possible, and otherwise a watch. The watch is set only after several empty
// scans: during a burst the znode would already exist, and a watch on an existing znode remains
// until the znode is deleted.
func (q *sequenceWatch) watchNext(ctx context.Context) error {
	if q.arrival != nil && q.awaited != q.counter.next {
		switch { // A znode with another prefix has taken the awaited sequence number, so stop waiting for it.
		case q.prefetch.await != nil:
			q.prefetch.finish()
		case !isClosed(q.arrival):
			q.reader.unwatch(q.path + "/" + q.name(q.awaited))
		}
		q.arrival = nil
	}
	if q.arrival != nil || q.awaitNext(ctx) || q.emptyScans < idleScans {
		return nil
	}
	q.noWatch = true
	if q.sentNext {
		return nil
	}
	next := q.readOf(q.counter.next, false)
	got, fired, err := q.reader.watch(ctx, next)
	switch {
	case err != nil:
		return err
	case fired == nil:
		return nil
	case got.Err == nil: // the znode was created just before the watch was set
		q.reader.unwatch(next.path)
		q.publishNext()
		return nil
	}
	q.arrival, q.awaited, q.noWatch = fired, q.counter.next, false
	return nil
}

// handleArrival runs when the znode with the awaited sequence number has been created. Usually that
// znode is the only new child. A single round trip then confirms this, reads the znode, and watches
// the next number. In that case the settled result is true, and no scan is needed.
func (q *sequenceWatch) handleArrival(ctx context.Context) (settled bool, err error) {
	q.arrival = nil
	if q.prefetch.await != nil {
		return q.handlePrefetch(ctx)
	}
	if q.awaited != q.counter.next {
		return false, nil
	}
	began, name, readData := time.Now(), q.name(q.awaited), q.wantData()
	after := q.readOf(q.awaited+1, false)
	after.watch = true
	all := make([]Got, 3)
	q.reader.readAll(ctx, []Read{ReadExists(q.path), q.readOf(q.awaited, readData), after}, all)
	directory, arrived, next := all[0], all[1], all[2]
	if exists, err := arrived.exists(); !exists {
		return false, err
	}
	var read map[string]Got
	if readData {
		read = map[string]Got{name: arrived}
	}
	q.publish([]string{name}, read, began)
	nextExists, err := next.exists()
	if n, ok := q.counter.assigned(directory.Stat); directory.Err != nil || !ok || n != 1 || nextExists || err != nil {
		q.sentNext = true
		if next.watch != nil {
			q.reader.unwatch(after.path)
		}
		return false, err
	}
	q.counter.advance(directory.Stat, 1, 1, true)
	q.lastArrival = began
	q.arrival, q.awaited, q.noWatch = next.watch.Fired(), q.counter.next, next.watch == nil
	return true, nil
}

// publishNext publishes the znode with the next sequence number early, before a scan has counted
// that znode.
func (q *sequenceWatch) publishNext() {
	if !q.sentNext {
		q.sentNext = true
		q.publish([]string{q.name(q.counter.next)}, nil, time.Time{})
	}
}

const (
	// maxPrefetch limits how many sequence numbers one await reads, and maxPrefetchBytes limits the
	// size of its requests.
	maxPrefetch      = 100
	maxPrefetchBytes = 7 << 10
)

// A prefetch is an await (see [awaiter]) that reads the znodes with the next few sequence numbers
// as soon as the first of them is created.
type prefetch struct {
	await *pendingAwait // nil if no await is pending
	since time.Time
	data  bool // the reads fetch data, not only the Stat
	n     int  // how many numbers the previous await found
}

// finish ends the await and returns its results, or nil if there are none.
func (c *prefetch) finish() []Got {
	all, _ := c.await.finish()
	c.await = nil
	return all
}

// awaitNext starts a prefetch of the next sequence numbers. It returns false if the caller must
// fall back to a watch.
func (q *sequenceWatch) awaitNext(ctx context.Context) bool {
	if q.sentNext { // The next znode already exists, so every await would complete immediately.
		return false
	}
	c := &q.prefetch
	c.data, c.since = q.wantData(), time.Now()
	reads := []Read{ReadExists(q.path)}
	room := maxPrefetchBytes / (20 + len(q.reader.root.abs(q.path+"/"+q.name(0))))
	for i := range max(min(c.n+c.n/2, maxPrefetch, room), 1) { // a few extra reads cost less than another round trip
		reads = append(reads, q.readOf(q.counter.next+task.Seq(i), c.data))
	}
	c.await = q.awaits.start(ctx, zkconn.UntilExists, reads[1].path, 0, reads)
	if c.await == nil {
		return false
	}
	q.arrival, q.awaited, q.noWatch, q.emptyScans = c.await.done(), q.counter.next, false, idleScans
	return true
}

// handlePrefetch is like handleArrival, but runs when a prefetch has completed. The prefetch's
// results usually cover all new children.
func (q *sequenceWatch) handlePrefetch(ctx context.Context) (settled bool, err error) {
	c := &q.prefetch
	all := c.finish()
	if all == nil || all[0].Err != nil {
		return false, nil
	}
	if errors.Is(all[1].Err, ErrNoNode) {
		q.awaits.disable()
		return false, nil
	}
	if q.awaited != q.counter.next || q.sentNext || c.data != q.wantData() {
		return false, nil
	}
	n, ok := q.counter.assigned(all[0].Stat)
	if !ok {
		return false, nil
	}
	c.n = n
	if n == 0 { // The znode was created manually, before the server assigned its sequence number.
		q.publishNext()
		return false, nil
	}
	if known, err := q.scanWithStat(ctx, all[0].Stat, all[1:], c.since); !known {
		return false, err
	}
	if async.Sleep(ctx, delayAfter(n)) != nil {
		return false, context.Cause(ctx)
	}
	return q.awaitNext(ctx), nil
}

// awaitList asks the server to list a small directory at its next change, and publishes the list.
// The "known" result is true on success. On failure, the "due" result is true if an ordinary
// listing is due, and false if the caller must fall back to a watch.
func (q *sequenceWatch) awaitList(ctx context.Context, refreshed <-chan struct{}, resync <-chan time.Time) (known, due bool) {
	if q.counter.czxid == 0 {
		return false, false
	}
	if async.Sleep(ctx, time.Until(q.listedAt.Add(readInterval(q.cost)))) != nil {
		return false, true
	}
	read := ReadChildren(q.path)
	if q.wantData() {
		read = readNewChildren(q.path, q.pzxid)
	}
	since := time.Now()
	p := q.awaits.start(ctx, zkconn.UntilNewList, q.path, q.pzxid, []Read{read})
	if p == nil {
		return false, false
	}
	select {
	case <-p.done():
	case <-refreshed:
	case <-resync: // The resync timer fires only once, so request a listing even if a reply has also arrived.
		p.finish()
		return false, true
	case <-ctx.Done():
	}
	all, _ := p.finish()
	if all == nil || all[0].Err != nil {
		return false, true
	}
	list := all[0]
	if list.Stat.Pzxid <= q.pzxid {
		q.awaits.disable()
		return false, false
	}
	q.listedAt, q.cost = time.Now(), time.Duration(len(list.Names))*pushedNameCost
	q.publishList(Children{Names: list.Names, Exists: true, Stat: list.Stat}, list.created, since)
	return true, false
}

// A childCounter tracks a directory of sequential znodes without listing it. The directory's Stat
// yields the number of children and the next sequence number; see [task.NextSeq]. From these values
// the counter derives which names to check, and whether the names found account for all changes.
//
// A childCounter does no I/O and stores no names.
type childCounter struct {
	czxid    int64    // Czxid of the directory
	next     task.Seq // the next sequence number that the server will assign
	count    int      // number of known children
	outdated bool     // some changes can be found only by a listing
	// newNames is true if the changes that only a listing can find may include new children with
	// non-sequential names, and not just deletions.
	newNames bool
}

// reset restarts the counter from a full listing. The "next" parameter is the next sequence number
// that the server will assign.
func (t *childCounter) reset(stat Stat, names int, next task.Seq) {
	*t = childCounter{czxid: stat.Czxid, next: next, count: names}
	t.outdated = stat.NumChildren != names
}

// assigned returns how many sequence numbers have been assigned since the last scan, starting at
// t.next. ok is false if the directory was recreated or its counter has decreased.
func (t *childCounter) assigned(stat Stat) (n int, ok bool) {
	d := int32(task.NextSeq(stat.Cversion, stat.NumChildren, t.next) - t.next)
	return int(d), stat.Czxid == t.czxid && d >= 0
}

// advance records a scan of the next n sequence numbers. The "found" parameter is how many of those
// znodes exist, and stat is the directory's Stat from before the scan. The "last" parameter is true
// if the scan covered all remaining numbers that stat shows as assigned.
func (t *childCounter) advance(stat Stat, n, found int, last bool) {
	t.next += task.Seq(n)
	t.count += found
	t.newNames = t.newNames || found < n
	t.outdated = t.outdated || t.newNames || last && stat.NumChildren != t.count
}
