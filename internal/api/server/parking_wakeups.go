package server

import (
	"context"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

const (
	// defaultMaxWatched is the number of parked requests that wake immediately. Each takes a goroutine and one or two
	// watches. One goroutine polls the tasks of all further requests.
	defaultMaxWatched = 1000

	// pollSpacing is the pause after a round of polling, per task.
	pollSpacing  = 100 * time.Microsecond
	minPollPause = 20 * time.Millisecond
	pollBatch    = 500

	// pollingGCPercent replaces GOGC while requests are polled. Their connections are long-lived, so the
	// default would double their memory.
	pollingGCPercent = 15
)

// A sleeper is a parked request between two runs of its handler.
type sleeper struct {
	*call
	ctx     context.Context
	serve   func(context.Context) error
	stop    func() bool // unregisters the request from its token
	request parkRequest
	due     time.Time // when a polled request wakes at the latest
}

func (l *parkingLot) sleepLocked(s *sleeper) {
	if l.watched < s.cfg.maxWatched {
		l.watched++
		go func() {
			waiting, cancel := context.WithDeadline(s.ctx, nextRecheck(s.request.deadline))
			s.await(waiting)
			cancel()
			l.mu.Lock()
			l.watched--
			l.mu.Unlock()
			l.wake(s)
		}()
		return
	}
	s.due, l.polled = nextRecheck(s.request.deadline), append(l.polled, s)
	if !l.polling {
		l.polling = true
		l.wg.Go(func() { l.poll(s.Server) })
	}
}

// await blocks until the request may have something to send, or until ctx is done.
func (s *sleeper) await(ctx context.Context) {
	if s.request.reader == nil {
		s.awaitStatus(ctx, s.request.task)
		return
	}
	session, err := s.queue.Session(ctx)
	if err != nil {
		_ = async.Sleep(ctx, 100*time.Millisecond) // The handler's read reports a lasting error.
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	path, seen := s.request.reader.Head()
	statuses, heads := session.FollowData(ctx, task.StatusPath(s.request.task)), session.FollowData(ctx, path)
	for {
		select {
		case status, ok := <-statuses:
			if !ok || status.Exists {
				return
			}
		case head, ok := <-heads:
			if !ok || head.Stat.Mzxid > seen {
				return
			}
		}
	}
}

// nextRecheck returns when a waiter must read its task, even if the task has no status. The deadline may be zero.
func nextRecheck(deadline time.Time) time.Time {
	at := time.Now().Add(recheckInterval/2 + rand.N(recheckInterval))
	if !deadline.IsZero() && deadline.Before(at) {
		return deadline
	}
	return at
}

// wake runs a request's handler on a new goroutine. It blocks while too many handlers run.
func (l *parkingLot) wake(s *sleeper) {
	l.resuming <- struct{}{}
	go func() {
		again := s.resume(s.ctx, s.serve)
		if again == nil {
			s.stop()
			s.unpark()
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		s.request = *again
		l.sleepLocked(s)
	}()
}

// poll wakes the polled requests that may have something to send, until none is left.
func (l *parkingLot) poll(server *Server) {
	defer limitGarbage()()
	var sleepers []*sleeper
	for {
		l.mu.Lock()
		sleepers, l.polled = append(sleepers, l.polled...), nil
		l.polling = len(sleepers) > 0
		if l.mu.Unlock(); len(sleepers) == 0 {
			return
		}
		_ = async.Sleep(sleepers[0].ctx, max(minPollPause, time.Duration(len(sleepers))*pollSpacing))
		reachable := true // An outage must delay a round only once.
		for batch := range slices.Chunk(sleepers, pollBatch) {
			var hasNews []bool
			if reachable {
				hasNews = server.checkForNews(batch)
				reachable = hasNews != nil
			}
			for i, s := range batch {
				if reachable && hasNews[i] || s.ctx.Err() != nil || !time.Now().Before(s.due) {
					l.wake(s)
					batch[i] = nil
				}
			}
		}
		sleepers = slices.DeleteFunc(sleepers, func(s *sleeper) bool { return s == nil })
	}
}

// checkForNews reports for each request whether its task has a status or new items. It returns nil if ZooKeeper does not
// respond in time.
func (s *Server) checkForNews(batch []*sleeper) []bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	session, err := s.queue.Session(ctx)
	if err != nil {
		return nil
	}
	var reads []coordinator.Read
	for _, sleeper := range batch {
		reads = append(reads, coordinator.ReadExists(task.StatusPath(sleeper.request.task)))
		if reader := sleeper.request.reader; reader != nil {
			path, _ := reader.Head()
			reads = append(reads, coordinator.ReadExists(path))
		}
	}
	got := session.ReadEach(ctx, reads)
	if ctx.Err() != nil {
		return nil
	}
	hasNews := make([]bool, len(batch))
	for i, sleeper := range batch {
		hasNews[i], got = got[0].Err == nil, got[1:]
		if reader := sleeper.request.reader; reader != nil {
			_, seen := reader.Head()
			hasNews[i], got = hasNews[i] || got[0].Stat.Mzxid > seen, got[1:]
		}
	}
	return hasNews
}

// limitGarbage lowers the process's GOGC until the returned function is called. It keeps a lower value, and a
// value that is set in the meantime.
func limitGarbage() (restore func()) {
	before := debug.SetGCPercent(pollingGCPercent)
	if before <= pollingGCPercent {
		debug.SetGCPercent(before)
		return func() {}
	}
	return func() {
		if current := debug.SetGCPercent(before); current != pollingGCPercent {
			debug.SetGCPercent(current)
		}
	}
}
