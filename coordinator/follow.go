package coordinator

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator/zkconn"
)

// Children is a state that [Session.FollowChildren] sends.
//
// When Exists is false there was no such znode, hence no children. A znode that was
// deleted and created again has another Stat.Czxid. Its children are new ones, even if
// their names are known from before, and their numbers begin at 0 again. (A follower
// may have skipped the time between.)
type Children struct {
	Names  []string // in no order; shared with other followers: do not modify
	Exists bool
	Stat   Stat // of the znode itself; zero when it does not exist

	// Zxid is of the newest write that the service had made when it made the list. A write of this session
	// is in the list if the Zxid of its [OpResult] is no greater.
	Zxid int64

	// Read is only for [Session.FollowChildrenAndRead].
	Read map[string]Got
}

// Data is a state that [Session.FollowData] sends.
type Data struct {
	Bytes  []byte // shared with other followers: do not modify
	Exists bool
	Stat   Stat
}

// FollowChildren sends the children of a znode: at once, and again after every change,
// after every reconnect, and about once a minute. A missing znode is followed until it
// appears. (If it comes back within a second of its deletion, the follower may learn
// that 50 ms late.)
//
// The newest state wins: a slow receiver skips states and never misses the last. The
// first change after a quiet time is sent at once; while changes keep coming, at most
// a quarter of the time goes into listing them. The channel is closed when ctx or the
// session ends.
func (s *Session) FollowChildren(ctx context.Context, path string) <-chan Children {
	return follow(ctx, s, s.childrenSource(path))
}

// FollowChildrenAtLeisure is [Session.FollowChildren] for a receiver that knows when the next list is of
// use: after a change, the znode is not listed before gather returns. It may block until its ctx ends. Several
// such followers of a path share the gather of the first.
func (s *Session) FollowChildrenAtLeisure(ctx context.Context, path string, gather func(context.Context)) <-chan Children {
	src := s.childrenSource(path)
	src.key.atLeisure, src.gather = true, gather
	return follow(ctx, s, src)
}

// FollowChildrenAndRead is [Session.FollowChildren] for a receiver that reads new children anyway. If the service
// can do that, their data comes with the list, in Children.Read. That may lack some: those of the first list, of the
// first after a reconnect, and now and then others. That this session itself has created or deleted children may be
// told only with the next change by somebody else.
func (s *Session) FollowChildrenAndRead(ctx context.Context, path string) <-chan Children {
	src := s.childrenSource(path)
	src.key.op = zkconn.GetNewChildren
	src.coming = s.comingChildren(path)
	return follow(ctx, s, src)
}

func (s *Session) childrenSource(path string) source[Children] {
	return source[Children]{
		key: feedKey{op: zkconn.GetChildren, path: path}, path: path, read: s.readChildren,
		exists: func(c Children) bool { return c.Exists },
		cost:   func(c Children) time.Duration { return cheap + time.Duration(len(c.Names))*perName },
	}
}

// FollowData sends the data of a znode in the same way.
func (s *Session) FollowData(ctx context.Context, path string) <-chan Data {
	return follow(ctx, s, source[Data]{
		key: feedKey{op: zkconn.GetData, path: path}, path: path, read: s.readData,
		exists: func(d Data) bool { return d.Exists },
		cost:   func(Data) time.Duration { return cheap },
	})
}

// AwaitGone blocks until a znode does not exist. The error is the cause of ctx's or the
// session's end.
func (s *Session) AwaitGone(ctx context.Context, path string) error {
	if err := checkPath(path, false); err != nil {
		return fmt.Errorf("await %s: %w", path, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for d := range s.FollowData(ctx, path) {
		if !d.Exists {
			return nil
		}
	}
	return fmt.Errorf("await %s: %w", path, s.whyEnded(ctx))
}

// whyEnded says what closed a follower's channel.
func (s *Session) whyEnded(ctx context.Context) error {
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	return context.Cause(ctx)
}

// watch makes a read with a watch. Every change after what was read closes the channel, which is nil when there
// is no watch. Only a missing znode is no error.
func (s *Session) watch(ctx context.Context, r Read) (Got, <-chan struct{}, error) {
	all := []Got{{}}
	r.watch = true
	s.readAll(ctx, []Read{r}, all)
	err := all[0].Err
	if errors.Is(err, ErrNoNode) {
		return all[0], all[0].watch.Fired(), nil
	}
	return all[0], all[0].watch.Fired(), s.readError(r, err)
}

// readChildren lists a znode and returns a channel that is closed when the list
// changes, nil when there is no watch.
func (s *Session) readChildren(ctx context.Context, path string, absent absence) (Children, <-chan struct{}, error) {
	got, changed, err := s.watchOrReturn(ctx, ReadChildren(path), absent)
	return Children{Names: got.Names, Exists: got.Err == nil, Stat: got.Stat, Zxid: got.Zxid}, changed, err
}

// readData reads a znode and returns a channel that is closed when it changes,
// nil when there is no watch.
func (s *Session) readData(ctx context.Context, path string, absent absence) (Data, <-chan struct{}, error) {
	got, changed, err := s.watchOrReturn(ctx, ReadData(path), absent)
	return Data{Bytes: got.Bytes, Exists: got.Err == nil, Stat: got.Stat}, changed, err
}

// watchOrReturn is watch, and for a missing znode watches for its return if it is to.
func (s *Session) watchOrReturn(ctx context.Context, r Read, absent absence) (Got, <-chan struct{}, error) {
	got, changed, err := s.watch(ctx, r)
	if err != nil || got.Err == nil || absent == unwatched {
		return got, changed, err
	}
	again, changed, err := s.watch(ctx, ReadExists(r.path))
	if err == nil && again.Err == nil { // it has just appeared: read it at once
		changed = alreadyFired
	}
	return got, changed, err
}

// absence says what a reading does about a missing znode. A watch for its return stays
// as long as the session if the znode never returns, and many never do: every instance
// of a worker and every contender for a lock has a name of its own.
type absence uint8

const (
	unwatched   absence = iota // report it, and set no watch
	watchReturn                // watch for its return
)

var alreadyFired = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

// Pacing of a follower.
const (
	resyncEvery = time.Minute          // even if no watch fires, ±50 %
	pollEvery   = time.Second          // when there are too many watches, ±50 %
	pollSpacing = 2 * time.Millisecond // times the number of feeds that poll
	lingerTime  = time.Second          // after a deletion, before a watch is set for the return
	lingerEvery = 50 * time.Millisecond
	maxGap      = 2 * time.Second // between readings, however much they cost
	costFactor  = 4               // a reading that took d is repeated no sooner than 4 d after it began

	// rest is for how long a follower who was told of several new children at once is told nothing more: many are
	// coming, and to be told of all together costs hardly more than of one.
	rest = 2 * time.Millisecond

	// What a reading costs at most. A short list that takes longer has waited behind
	// other requests, which is no reason to read it less often.
	cheap   = time.Millisecond
	perName = 2 * time.Microsecond

	// perNameAgain is the same where the receiver is told only what is new. Each reading is of a small directory, and a
	// task on an idle queue would wait for the time that it is held against.
	perNameAgain = perName / 10

	// timerCost is what it costs to wait for a timer: a reading that costs no more is not held back.
	timerCost = 4 * time.Microsecond
)

// resyncEvery is less often in a session that may be silent for hours, as in tests in virtual time.
func (s *Session) resyncEvery() time.Duration { return max(resyncEvery, s.Timeout()/24) }

// restAfter returns for how long to rest after as many new children.
func restAfter(news int) time.Duration {
	if news > 1 {
		return rest
	}
	return 0
}

// gap returns the least time from the beginning of a reading with that cost to the next.
func gap(cost time.Duration) time.Duration {
	if cost <= timerCost {
		return 0
	}
	return min(costFactor*cost, maxGap)
}
