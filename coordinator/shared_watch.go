package coordinator

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
	"github.com/mwqueue/mw/internal/sys/async"
)

// A feedSet holds the feeds of a session. Subscribers that follow the same path with the same kind
// of read share one feed, and therefore one watch.
type feedSet struct {
	tr     *transport
	reader *reader
	awaits *awaiter
	resync *resyncPacer

	mu    sync.Mutex      // protects byKey and each feed's list of subscribers
	byKey map[feedKey]any // values are *feed[T]
}

// A feedKey identifies a feed by its path and the kind of read.
type feedKey struct {
	op        zkconn.Op
	path      string
	debounced bool // see [Session.FollowChildrenAtLeisure]
}

// A feed rereads one path whenever it changes, and publishes each state to its subscribers.
type feed[T any] struct {
	source[T]
	wake chan struct{} // signalled by a new subscriber, which needs a fresh read
	stop context.CancelFunc

	mu          sync.Mutex // protects the fields below; lock feedSet.mu first
	readSeq     int        // sequence number of the latest read, which may be in flight
	subscribers []*subscriber[T]
	ended       bool // the session has ended, or the last subscriber has left
}

// A subscriber holds the latest state of a feed for one receiver.
type subscriber[T any] struct {
	out      chan T // capacity 1; sends and the close happen under feed.mu
	joinedAt int    // the feed's readSeq at subscription; only later reads are delivered
	stop     func() bool
}

// A source defines how a feed reads its path.
type source[T any] struct {
	key  feedKey
	path string

	// read returns the current state and a channel that is closed when the state changes. The
	// channel is nil if no watch was set.
	read func(ctx context.Context, path string, missing missingPolicy) (T, <-chan struct{}, error)

	// exists reports whether the znode exists in the given state.
	exists func(T) bool

	// cost returns an upper bound for the time that reading the given state should take. A read's
	// measured duration is capped at this bound.
	cost func(T) time.Duration

	// debounce, if not nil, is called after a change and delays the next read until it returns.
	debounce func(context.Context)

	push *pushSource[T] // if nil, the feed uses only watches
}

// follow returns a channel that receives the states of a source until ctx or the session ends.
func follow[T any](ctx context.Context, set *feedSet, src source[T]) <-chan T {
	out := make(chan T, 1)
	if err := checkPath(src.path, false); err != nil {
		set.tr.log.Error().Str("path", src.path).Err(err).Msg("cannot follow an invalid path")
		close(out)
		return out
	}
	if !subscribe(ctx, set, src, out) {
		close(out)
	}
	return out
}

// subscribe adds a subscriber to the source's feed, and starts the feed if necessary. It returns
// false if the feed has ended because the session has ended. The caller must then close the out
// channel.
func subscribe[T any](ctx context.Context, set *feedSet, src source[T], out chan T) bool {
	set.mu.Lock()
	defer set.mu.Unlock()
	f, ok := set.byKey[src.key].(*feed[T])
	if ok {
		defer async.Wake(f.wake)
		return f.add(ctx, set, out)
	}
	running, stop := context.WithCancel(set.tr.life.ctx)
	f = &feed[T]{source: src, stop: stop, wake: make(chan struct{}, 1)}
	set.byKey[src.key] = f
	f.add(ctx, set, out)
	if !set.tr.life.spawn(func() { f.run(running, set) }) {
		f.close()
	}
	return true
}

// add registers a subscriber until ctx ends. It returns false if the feed has ended.
func (f *feed[T]) add(ctx context.Context, set *feedSet, out chan T) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return false
	}
	sub := &subscriber[T]{out: out, joinedAt: f.readSeq}
	f.subscribers = append(f.subscribers, sub)
	sub.stop = context.AfterFunc(ctx, func() { unsubscribe(set, f, sub) })
	return true
}

// unsubscribe removes a subscriber and closes its channel. It stops the feed when the last
// subscriber leaves.
func unsubscribe[T any](set *feedSet, f *feed[T], sub *subscriber[T]) {
	set.mu.Lock()
	defer set.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return
	}
	f.subscribers = slices.DeleteFunc(f.subscribers, func(one *subscriber[T]) bool { return one == sub })
	sub.close()
	if len(f.subscribers) == 0 {
		f.stop()
		f.ended = true
		delete(set.byKey, f.key)
	}
}

// run is the feed's read loop. subscribe starts it, and it returns when ctx ends.
//
//	watch fired             -> read, rate-limited by the cost of the last read
//	server pushed a state   -> publish it; see receivePushes
//	znode deleted           -> poll for a second, then watch for its creation
//	reconnected and synced  -> read
//	new subscriber          -> read
//	resync timer            -> read
func (f *feed[T]) run(ctx context.Context, set *feedSet) {
	defer f.close()
	var pause Backoff
	missing := watchCreation // This policy applies until the znode has been seen for the first time.
	for {
		refreshed := set.tr.conns.refreshed()
		_, connection := set.tr.conns.current()
		number, began := f.nextRead(), time.Now()
		state, fired, err := f.read(ctx, f.path, missing)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			set.tr.log.Warn().Str("path", f.path).Err(err).Msg("cannot read path, retrying")
			if pause.Wait(ctx) != nil {
				return
			}
			continue
		}
		pause = Backoff{}
		cost := min(time.Since(began), f.cost(state))
		if _, now := set.tr.conns.current(); now != connection {
			cost = 0 // The read spent most of its time reconnecting, so its duration is meaningless.
		}
		f.publish(state, number)
		gone := !f.exists(state)
		if gone && missing == noCreationWatch {
			missing = watchCreation
			if !f.pollDeleted(ctx, set, refreshed) {
				return
			}
			continue
		}
		if !gone {
			missing = noCreationWatch
			if f.push != nil && f.receivePushes(ctx, set, state, refreshed, began.Add(readInterval(cost))) {
				continue
			}
		}
		if !f.waitForChange(ctx, set, fired, refreshed, began.Add(readInterval(cost))) {
			return
		}
	}
}

// waitForChange blocks until the next read is due. If a watch fires, the read is not due before the
// time in the "earliest" parameter. waitForChange returns false if ctx has ended.
func (f *feed[T]) waitForChange(ctx context.Context, set *feedSet, fired, refreshed <-chan struct{}, earliest time.Time) bool {
	resync, stop := set.resync.start(fired != nil)
	defer stop()
	select {
	case <-fired:
		if f.debounce != nil {
			f.debounce(ctx)
		}
		return f.delay(ctx, time.Until(earliest))
	case <-refreshed:
	case <-resync:
	case <-f.wake:
	case <-ctx.Done():
		return false
	}
	return true
}

// pollDeleted briefly polls for the recreation of a deleted znode, before the feed sets a creation
// watch. Most subscribers leave once their znode is deleted, so a watch that was set immediately
// would leak. pollDeleted returns false if ctx has ended.
func (f *feed[T]) pollDeleted(ctx context.Context, set *feedSet, refreshed <-chan struct{}) bool {
	end := time.NewTimer(deletedPollTime)
	defer end.Stop()
	poll := time.NewTicker(deletedPollInterval)
	defer poll.Stop()
	for {
		select {
		case <-poll.C:
			if _, exists, err := set.reader.exists(ctx, f.path); exists || err != nil {
				return ctx.Err() == nil
			}
		case <-end.C:
			return true
		case <-refreshed:
			return true
		case <-f.wake:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

// delay blocks for d, or until a new subscriber arrives. It returns false if ctx has ended.
func (f *feed[T]) delay(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	select {
	case <-time.After(d):
	case <-f.wake:
	case <-ctx.Done():
		return false
	}
	return true
}

// nextRead returns the sequence number for a new read.
func (f *feed[T]) nextRead() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readSeq++
	return f.readSeq
}

// publish delivers a state to every subscriber that subscribed before the read began.
func (f *feed[T]) publish(state T, readSeq int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, sub := range f.subscribers {
		if readSeq > sub.joinedAt {
			sub.put(state, f.push)
		}
	}
}

// close ends the feed and closes the channels of all subscribers.
func (f *feed[T]) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ended = true
	for _, sub := range f.subscribers {
		sub.stop()
		sub.close()
	}
	f.subscribers = nil
}

// put delivers a state, and replaces any state that the receiver has not consumed yet.
func (sub *subscriber[T]) put(state T, push *pushSource[T]) {
	select {
	case missed := <-sub.out:
		if push != nil {
			state = push.merge(missed, state)
		}
	default:
	}
	sub.out <- state
}

func (sub *subscriber[T]) close() {
	select {
	case <-sub.out:
	default:
	}
	close(sub.out)
}

// A pushSource lets the server push new states to a feed, by means of awaits (see [awaiter]). That
// saves the round trip between a watch event and the next read.
type pushSource[T any] struct {
	// await asks the server to read the path at the first change after the given state. It returns
	// nil if awaits are unavailable.
	await func(context.Context, T) *pendingAwait

	// newCount returns the number of new children whose data came with the state.
	newCount func(T) int

	// apply converts a pushed result into the next state. The changed result is false if the server
	// replied although nothing had changed.
	apply func(before T, arrived Got) (now T, changed bool)

	// merge combines a state that the receiver has not consumed yet (missed) with a newer state,
	// and returns the state to deliver.
	merge func(missed, state T) T
}

// receivePushes publishes the states that the server pushes after the given state. It sends the
// first await no sooner than the time in the "earliest" parameter. It returns true when an ordinary
// read is due, and false if the feed must fall back to its watch.
func (f *feed[T]) receivePushes(ctx context.Context, set *feedSet, state T, refreshed <-chan struct{}, earliest time.Time) (due bool) {
	resync, stop := set.resync.start(true)
	defer stop()
	for {
		if async.Sleep(ctx, time.Until(earliest)) != nil {
			return true
		}
		number := f.nextRead()
		p := f.push.await(ctx, state)
		if p == nil {
			return ctx.Err() != nil
		}
		arrived := false
		select {
		case <-p.done():
			arrived = true
		case <-refreshed:
		case <-resync:
		case <-f.wake:
		case <-ctx.Done():
		}
		all, _ := p.finish()
		// Fall back to an ordinary read. In particular, a new subscriber needs a read that starts
		// after it subscribed.
		if !arrived || all == nil || all[0].Err != nil {
			return true
		}
		changed := false
		if state, changed = f.push.apply(state, all[0]); !changed {
			set.awaits.disable()
			return false
		}
		f.publish(state, number)
		// Subtract baseReadCost, because a push has no request latency.
		earliest = time.Now().Add(max(readInterval(f.cost(state)-baseReadCost), delayAfter(f.push.newCount(state))))
	}
}

// childrenPushSource returns the pushSource for child lists that include the data of new children.
func (aw *awaiter) childrenPushSource(path string) *pushSource[Children] {
	return &pushSource[Children]{
		await: func(ctx context.Context, c Children) *pendingAwait {
			return aw.start(ctx, zkconn.UntilOthersList, path, c.Stat.Pzxid, []Read{readNewChildren(path, c.Stat.Pzxid)})
		},
		newCount: func(c Children) int { return len(c.Read) },
		apply: func(before Children, arrived Got) (Children, bool) {
			return Children{Names: arrived.Names, Exists: true, Stat: arrived.Stat, Zxid: arrived.Zxid, Read: arrived.created}, arrived.Stat.Pzxid > before.Stat.Pzxid
		},
		merge: func(missed, now Children) Children {
			// The receiver has not consumed the older state, "missed". Keep the child data in missed.Read only
			// if now.Read covers every child that was created between the two states. Otherwise, a child may
			// have been deleted and recreated, and its entry in missed.Read would be stale.
			if len(missed.Read) > 0 && len(now.Read) == createdSince(missed.Stat, now.Stat) {
				read := maps.Clone(missed.Read)
				maps.Copy(read, now.Read)
				now.Read = read
			}
			return now
		},
	}
}

// createdSince returns the number of children created between two Stats of a znode. Cversion counts
// both creations and deletions.
func createdSince(before, now Stat) int {
	return (int(now.Cversion-before.Cversion) + now.NumChildren - before.NumChildren) / 2
}
