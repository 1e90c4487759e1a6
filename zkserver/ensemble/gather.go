package ensemble

import "time"

// This file implements the group commit delay of a standalone server.
//
// Closed-loop clients wait for a reply and then write again. Without a delay they split into two groups that take
// turns at the disk, so each write takes the time of two batches. If the writer waits for the clients that it has just
// answered, one sync serves both groups. With six clients and a sync of 1 ms, a write takes 1.1 ms instead of 1.9 ms
// (TestClientsThatAreBackAtOnceShareOneSync, in virtual time). The delay turns itself off if clients return too slowly.
const (
	// leastGathered is for how many commands the writer waits at least. Fewer are often those of clients that take
	// turns, as a task's submitter, master and worker do.
	leastGathered = 4

	longestGather = 2 * time.Millisecond  // also when the disk takes longer
	mostCredit    = 10 * time.Millisecond // so much may be lost when the clients change their ways
	mostSkipped   = 1000                  // waits

	// timerLate is how late a timer may be: the runtime of an idle process sleeps for whole milliseconds (func
	// netpoll in runtime/netpoll_epoll.go).
	timerLate = time.Millisecond
)

// A gatherer decides whether the writer of a standalone server waits for more commands before it makes the next
// batch. When its waits have lost more time than they have saved, it skips the next ones, twice as many each time.
type gatherer struct {
	credit  time.Duration // what the waits have saved
	skip    int           // waits that are still to be skipped
	skipped int           // how many that were the last time
}

// plan gives how many commands to wait for, and for how long at most; want is 0 for no wait. The last batch had
// answered commands and took so long to write and apply. By the end of its sync, waiting others had arrived.
func (g *gatherer) plan(answered, waiting int, took time.Duration) (want int, limit time.Duration) {
	all := answered + waiting
	if all < leastGathered || answered == 0 || took <= 0 {
		return 0, 0
	}
	if g.skip > 0 {
		g.skip--
		return 0, 0
	}
	// The wait delays every command, and saves those that were just answered the time of a batch.
	limit = took * time.Duration(answered) / time.Duration(all)
	return all - all/8, min(limit, longestGather) // a few may have been their clients' last
}

// learn records how long a wait took, and whether the commands came.
func (g *gatherer) learn(limit, waited time.Duration, came bool) {
	g.credit -= min(waited, limit+timerLate) // for the rest the process has stood still
	if came {
		g.credit += limit
	}
	switch {
	case g.credit < 0:
		g.credit, g.skipped = 0, min(2*g.skipped+1, mostSkipped)
		g.skip = g.skipped
	case g.credit >= mostCredit:
		g.credit, g.skipped = mostCredit, 0
	}
}

// gather waits until want commands are in the backlog, or for the limit.
func (s *standalone) gather(want int, limit time.Duration) {
	if want == 0 {
		return
	}
	began := time.Now()
	s.alarm.Reset(limit)
	s.backlog.wakeAt(want)
	for s.backlog.waiting() < want && time.Since(began) < limit {
		<-s.backlog.wake
	}
	s.gatherer.learn(limit, time.Since(began), s.backlog.waiting() >= want)
	s.alarm.Stop()
	s.backlog.wakeAt(1)
	s.wakeWriter() // a token that was taken here may have had another reason, such as the end
}
