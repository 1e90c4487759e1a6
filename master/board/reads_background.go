package board

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// appendBackground starts low-priority reads if few reads are in flight. These reads cover units
// that are not about to be assigned. The newest unread units come first, so that a control request
// does not wait behind older tasks.
func (rq *readQueue) appendBackground(out []Question) []Question {
	if rq.inFlight >= backgroundThreshold {
		return out
	}
	for range backgroundBatch {
		q, ok := rq.nextArrival()
		if !ok {
			q, ok = rq.nextUnchecked()
		}
		if !ok {
			break
		}
		out = append(out, rq.start(q))
	}
	return out
}

// A span is an inclusive range of units that arrived in the same listing and have not been read
// yet.
type span struct{ next, last Unit }

func (s *span) include(u Unit) {
	if u.compare(s.next) < 0 {
		s.next = u
	}
	if u.compare(s.last) > 0 {
		s.last = u
	}
}

// maxArrivals caps the number of spans. Beyond it, the two oldest spans are merged.
const maxArrivals = 64

// addArrivals records unread units that arrived in one listing.
func (rq *readQueue) addArrivals(s span) {
	if len(rq.arrivals) == maxArrivals {
		rq.arrivals[0].include(rq.arrivals[1].next)
		rq.arrivals[0].include(rq.arrivals[1].last)
		rq.arrivals = slices.Delete(rq.arrivals, 1, 2)
	}
	rq.arrivals = append(rq.arrivals, s)
	rq.warmup.due = true
}

// nextArrival returns a read of the oldest unread unit in the newest span.
func (rq *readQueue) nextArrival() (Question, bool) {
	q := rq.ready.unread()
	for len(rq.arrivals) > 0 {
		s := &rq.arrivals[len(rq.arrivals)-1]
		for _, seq := range q.units[q.olderThan(s.next):] {
			u := Unit{Task: seq}
			if u.compare(s.last) > 0 {
				break
			}
			if r := rq.readable(u, q); r != nil {
				s.next = u
				return Question{Unit: u, Read: rq.strategy(r)}, true
			}
		}
		rq.arrivals = rq.arrivals[:len(rq.arrivals)-1]
	}
	return Question{}, false
}

// nextUnchecked returns a read of a unit that was last read before this term, and was unfinished
// then. The unit may have finished since, or may have been released or edited. Without this read, the
// board would never notice such a change in a unit that does not reach the head of its ready queue.
func (rq *readQueue) nextUnchecked() (Question, bool) {
	for len(rq.unchecked) > 0 {
		u := shift(&rq.unchecked)
		switch r := rq.units.get(u); {
		case r == nil || r.readAt != 0 || r.question != 0:
		case r.isPending():
			return Question{Unit: u, Read: SpecFirst}, true
		}
	}
	return Question{}, false
}

// A backlog tracks the units that were unread when the term began. After a cold start, all units
// are unread. Most of them may have finished, and most of the rest may have no eligible worker.
//
// The backlog is therefore read in two phases. The first phase reads evenly spaced samples. The
// second phase reads sequentially, starting where the samples indicate that the oldest waiting
// units are.
type backlog struct {
	since    time.Duration // clock.elapsed when the term began; 0 if there is no backlog
	first    Unit          // the oldest unit of the backlog
	last     Unit          // the newest unit of the backlog
	next     Unit          // the read position; it moves backward while sampling and forward afterwards
	step     task.Seq      // distance between samples; 0 once all samples have been requested
	left     int           // units to read in the sequential phase
	inFlight int           // unanswered reads of either phase
}

const (
	// backlogBlockTime is the minimum time for which the backlog blocks younger units of known classes.
	backlogBlockTime = 300 * time.Millisecond

	// backlogSamples is the number of evenly spaced samples, starting at the newest unit. It is enough to
	// discover 200 classes of equal size.
	backlogSamples = 2048
)

func newBacklog(s span, now time.Duration) *backlog {
	// The step is odd, because submitted tasks often repeat with an even period.
	step := (s.last.Task-s.next.Task)/backlogSamples | 1
	return &backlog{since: now, first: s.next, last: s.last, next: s.last, step: step, left: readAhead}
}

// isOver reports whether the backlog has stopped blocking other units. That requires both
// backlogBlockTime to have passed and both read phases to be complete. On a busy machine the phases
// may take longer, and assigning earlier would pick arbitrary units instead of the oldest.
func (s *backlog) isOver(now time.Duration) bool {
	return s.since != 0 && s.step == 0 && s.left == 0 && s.inFlight == 0 && now-s.since > backlogBlockTime
}

// nextOfBacklog returns the next read of the backlog. The finished parameter lists the units that
// are known to have finished.
func (rq *readQueue) nextOfBacklog(finished []endedUnit) (q Question, ok bool) {
	s := rq.backlog
	if s.step > 0 {
		q, ok = rq.nextSample()
	}
	if s.step == 0 && s.left > 0 && !ok && (s.left < readAhead || s.inFlight == 0) {
		if s.left == readAhead {
			s.next = rq.lastFinishedBeforeWaiting(finished)
		}
		q, ok = rq.nextOldest()
	}
	if ok {
		q.backlog = s
		s.inFlight++
	}
	return q, ok
}

func (rq *readQueue) nextSample() (Question, bool) {
	q, s := rq.ready.unread(), rq.backlog
	for s.step > 0 {
		at := q.olderThan(Unit{Task: s.next.Task + 1}) - 1
		if at < 0 {
			break
		}
		u := q.at(at)
		offset := u.Task - s.first.Task
		if offset > s.next.Task-s.first.Task { // the unit is outside the range that is left to sample
			break
		}
		if offset < s.step {
			s.step = 0
		}
		s.next = Unit{Task: u.Task - s.step}
		if r := rq.readable(u, q); r != nil {
			return Question{Unit: u, Read: rq.strategy(r), soon: true}, true
		}
	}
	s.step = 0
	return Question{}, false
}

// nextOldest returns the next read of the backlog's second, sequential phase.
func (rq *readQueue) nextOldest() (Question, bool) {
	q, s := rq.ready.unread(), rq.backlog
	for s.left > 0 {
		at := q.olderThan(s.next)
		if at == len(q.units) {
			break
		}
		u := q.at(at)
		s.next = Unit{Task: u.Task + 1}
		s.left--
		if rq.readable(u, q) != nil {
			return Question{Unit: u, Read: SpecFirst, soon: true}, true
		}
	}
	s.left = 0
	return Question{}, false
}

// lastFinishedBeforeWaiting returns the newest finished unit that is older than every known waiting unit.
// If there is none, it returns the backlog's oldest unit.
func (rq *readQueue) lastFinishedBeforeWaiting(finished []endedUnit) Unit {
	first, last := rq.backlog.last, rq.backlog.first
	for _, c := range rq.classes.all[plain:] {
		if rq.ready.trim(&c.waiting) && c.waiting.first().compare(first) < 0 {
			first = c.waiting.first()
		}
	}
	for _, e := range finished {
		if e.unit.compare(first) < 0 && e.unit.compare(last) > 0 {
			last = e.unit
		}
	}
	return last
}

// oldestUnread returns the oldest unread unit. That unit blocks younger units, except those with a
// positive priority. Units of the [backlog] are ignored once [backlog.isOver] is true, because a
// cold start may have a million units to read.
func (rq *readQueue) oldestUnread() (Unit, bool) {
	q := rq.ready.unread()
	if !rq.ready.trim(q) {
		return Unit{}, false
	}
	if rq.units.get(q.first()).question == 0 {
		q.cursor = 0
	}
	n := 0
	if rq.backlog.isOver(rq.clock.elapsed()) {
		n = q.olderThan(Unit{Task: rq.backlog.last.Task + 1})
	}
	if n == len(q.units) {
		return Unit{}, false
	}
	return q.at(n), true
}

// A warmup is a standby's background scan of the ready queues, which saves reads at takeover. The
// scan reads the spec of every unread unit. In each known class, it also rereads the oldest units
// until it has found enough that are waiting. It can stop there, because the leader assigns the
// oldest units of a class first.
type warmup struct {
	active  bool
	due     bool      // something has changed since the last scan began
	next    time.Time // earliest start of the next scan
	newest  Unit      // the newest unit when the scan began
	class   int       // ID of the class that is being scanned
	waiting int       // units of that class that were found waiting
}

const (
	warmupWaiting  = 64          // how many waiting units a scan must find, summed over all classes
	warmupInterval = time.Second // pause between scans
)

// nextWarmup starts and returns a standby's next reads.
func (rq *readQueue) nextWarmup() []Question {
	w := &rq.warmup
	if !w.active {
		if !w.due || rq.clock.waitUntil(w.next) {
			return nil
		}
		*w = warmup{active: true}
		found := false
		for _, c := range rq.classes.all {
			c.waiting.cursor = 0
			if n := len(c.waiting.units); n > 0 && (!found || c.waiting.at(n-1).compare(w.newest) > 0) {
				w.newest, found = c.waiting.at(n-1), true
			}
		}
	}
	var out []Question
	for rq.inFlight < backgroundThreshold || classID(w.class) == unread && rq.inFlight < backgroundBatch {
		q, ok := w.nextRead(rq.ready)
		if !ok {
			break
		}
		out = append(out, rq.start(q))
	}
	if rq.inFlight == 0 {
		w.active, w.next = false, rq.clock.now.Add(warmupInterval)
	}
	return out
}

func (w *warmup) nextRead(ready *readySet) (Question, bool) {
	classes := ready.classes.all
	enough := max(warmupWaiting/max(1, len(classes)-1), 4)
	for w.class < len(classes) {
		q := &classes[w.class].waiting
		u, ok := q.next(len(q.units))
		isUnread := classID(w.class) == unread
		switch {
		case !ok || u.compare(w.newest) > 0 || !isUnread && w.waiting >= enough:
			w.class, w.waiting = w.class+1, 0
		case ready.isStale(u, q):
		case !isUnread && ready.units.get(u).readAt != 0:
			return Question{Unit: u, Read: StatusOnly}, true
		case w.waiting < enough:
			return Question{Unit: u, Read: StatusFirst}, true
		default:
			return Question{Unit: u, Read: SpecFirst}, true
		}
	}
	return Question{}, false
}
