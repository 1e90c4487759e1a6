package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator/zkconn"
	"github.com/mwqueue/mw/task"
)

// Pacing of a sequence.
const (
	smallDirectory = 100 // children; up to that many are listed at each change

	// Listings for deletions take at most one part in listFactor of the time: the receiver and the
	// service spend as much again on each. One for a name out of sequence comes after maxRelist at
	// the latest.
	listFactor = 100
	minRelist  = 100 * time.Millisecond
	maxRelist  = time.Second

	readWithList = 4 // tasks that are read together with a list

	lookAgain  = time.Millisecond       // after new numbers
	blindEvery = 20 * time.Millisecond  // while no watch tells of the next number
	lookEvery  = 250 * time.Millisecond // while no watch tells of other changes
	quietLooks = 4                      // without new numbers, before the next number is watched for
	quietTime  = time.Second            // without new numbers, before a listing that only sets a watch
)

// run lists the directory and follows it until the next listing is due, again and
// again until ctx ends. Started by deliver.
func (q *sequence) run(ctx context.Context) {
	defer func() { q.coming.take() }()
	var pause Backoff
	for ctx.Err() == nil {
		refreshed := q.s.refreshed()
		err := q.list(ctx)
		if err == nil {
			err = q.untilNextListing(ctx, refreshed)
		}
		if err == nil {
			pause.Reset()
			continue
		}
		if ctx.Err() == nil {
			q.s.log.Warn().Str("path", q.path).Err(err).Msg("path not read")
		}
		_ = pause.Wait(ctx)
	}
}

// list sends all the children, and sets the watch for any change of them.
func (q *sequence) list(ctx context.Context) error {
	began := time.Now()
	_, connection := q.s.connection()
	c, fired, read, err := q.readList(ctx)
	if err != nil {
		return err
	}
	q.listed, q.changed = began, fired
	q.cost = min(time.Since(began), cheap+time.Duration(len(c.Names))*perName)
	if _, now := q.s.connection(); now != connection {
		q.cost = 0 // most of the time went into reconnecting
	}
	q.enter(c, read, began)
	return nil
}

// enter counts and sends a whole list.
func (q *sequence) enter(c Children, read map[string]Got, since time.Time) {
	q.pzxid = c.Stat.Pzxid
	q.tally.listed(c.Stat, len(c.Names), task.NextSeqAmong(c.Stat.Cversion, c.Stat.NumChildren, q.prefix, c.Names))
	q.quiet, q.noWatch, q.sentNext = quietLooks, false, false
	q.box.put(Entries{Whole: true, Names: c.Names, Exists: c.Exists, Stat: c.Stat, Read: read, ReadSince: since})
}

// readList lists the directory with a watch for the next change. If it was small, the next tasks are read
// together with that: it is listed because one has come.
func (q *sequence) readList(ctx context.Context) (c Children, fired <-chan struct{}, read map[string]Got, err error) {
	if q.tally.czxid == 0 || q.tally.count > smallDirectory || !q.reads() {
		c, fired, err = q.s.readChildren(ctx, q.path, watchReturn)
		return c, fired, nil, err
	}
	reads := []Read{{op: zkconn.GetChildren, path: q.path, watch: true}}
	for i := range readWithList {
		reads = append(reads, ReadData(q.path+"/"+q.name(q.tally.next+task.Seq(i))))
	}
	all := make([]Got, len(reads))
	q.s.readAll(ctx, reads, all)
	list := all[0]
	if list.Err != nil {
		c, fired, err = q.s.readChildren(ctx, q.path, watchReturn)
		return c, fired, nil, err
	}
	read = make(map[string]Got)
	for i, got := range all[1:] {
		if name := q.name(q.tally.next + task.Seq(i)); got.Err == nil && slices.Contains(list.Names, name) {
			read[name] = got
		}
	}
	return Children{Names: list.Names, Exists: true, Stat: list.Stat}, list.watch.Fired(), read, nil
}

// untilNextListing follows the directory and returns when the next listing is due.
//
//	a small directory             -> wait for any change
//	any child created or deleted  -> look, once
//	the awaited number was given  -> send it; look, unless that tells of all
//	the last look found something -> look again
//	no watch would tell           -> look now and then
//	listing due, reconnected,     -> return
//	resync timer
func (q *sequence) untilNextListing(ctx context.Context, refreshed <-chan struct{}) error {
	resync := time.NewTimer(jitter(q.s.resyncEvery()))
	defer resync.Stop()
	timer := time.NewTimer(pollEvery)
	defer timer.Stop()
	settled := false // there is no need for a look
	for {
		if q.tally.count <= smallDirectory {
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
			if known, err := q.look(ctx); err != nil || !known {
				return err
			}
		}
		settled = false
		var err error
		wake, due := q.pause()
		timer.Reset(wake)
		relist := true
		select {
		case <-timer.C:
			relist = due
		case <-q.changed:
			q.changed, relist = nil, false
			if q.coming.await != nil { // mostly that tells of the same, and a look is not needed
				q.quiet, settled = quietLooks-1, true
			}
		case <-q.arrival:
			relist = false
			settled, err = q.arrived(ctx)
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

// awaitChange blocks until a small directory is to be listed again.
func (q *sequence) awaitChange(ctx context.Context, refreshed <-chan struct{}, resync <-chan time.Time) error {
	var poll <-chan time.Time
	if q.changed == nil {
		timer := time.NewTimer(jitter(pollEvery))
		defer timer.Stop()
		poll = timer.C
	}
	select {
	case <-q.changed:
		sleep(ctx, time.Until(q.listed.Add(gap(q.cost))))
	case <-refreshed:
	case <-resync:
	case <-poll:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// pause returns how long there is nothing to do unless a watch fires, and whether a
// listing is due then.
func (q *sequence) pause() (wake time.Duration, due bool) {
	now := time.Now()
	switch {
	case q.quiet < quietLooks:
		wake = lookAgain
	case q.arrival == nil && !q.noWatch:
		wake = 0
	case q.arrival == nil:
		wake = blindEvery
	case q.changed == nil:
		wake = lookEvery
	default:
		wake = 2 * resyncEvery
	}
	at := q.listed.Add(max(listFactor*q.cost, minRelist))
	switch {
	case q.tally.newNames:
		at = q.listed.Add(min(max(listFactor*q.cost, minRelist), maxRelist))
	case q.tally.outdated:
	case q.changed == nil && q.quiet >= quietLooks: // list to set the watch again
		if quiet := q.lastNews.Add(quietTime); quiet.After(at) {
			at = quiet
		}
	default:
		return wake, false
	}
	left := max(at.Sub(now), 0)
	return min(wake, left), left <= wake
}
