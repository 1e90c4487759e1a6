package library

import (
	"slices"
	"time"
)

const (
	maxPrefetch      = 500
	maxPrefetchBytes = 8 << 20
	maxLoansPerSlot  = 16 // the master's limit

	// The master assigns as many single tasks as a worker should prefetch, but about a second of array elements. A worker
	// that has received an element within elementMemory takes only what it should finish within prefetchTime.
	prefetchTime  = 100 * time.Millisecond
	elementMemory = 10 * time.Second

	// slotWait is how long a job waits for a slot before it is returned to the master. After a shorter wait, the master
	// still expects short tasks, and refills the worker with newer tasks before it has requeued the returned job.
	slotWait = time.Second
)

// A slotQueue decides when a worker's jobs start, and how many more jobs the worker needs. It reads no clock, and is
// not safe for concurrent use.
type slotQueue struct {
	size int // the worker's slots
	busy int // the slots of the running jobs
	lent int // the busy slots whose jobs wait for other tasks

	waiting []*remoteJob  // oldest first
	bytes   int           // the inputs of the waiting jobs
	average time.Duration // a moving average of the run times; 0 if it is unknown

	lastElement time.Time // when the last array element was received
}

func (q *slotQueue) slotsOf(j *remoteJob) int { return min(max(1, j.CPUs), q.size) }

func (q *slotQueue) add(j *remoteJob) {
	q.waiting, q.bytes = append(q.waiting, j), q.bytes+j.inputBytes()
	if j.Index != nil {
		q.lastElement = j.received
	}
}

// next gives slots to the oldest job. It returns nil if that job does not fit.
func (q *slotQueue) next() *remoteJob {
	if len(q.waiting) == 0 || q.busy+q.slotsOf(q.waiting[0]) > q.size+q.lent {
		return nil
	}
	j := q.waiting[0]
	q.waiting[0], q.waiting = nil, q.waiting[1:]
	q.busy, q.bytes = q.busy+q.slotsOf(j), q.bytes-j.inputBytes()
	return j
}

// lend lends a running job's slots. At the limit of waiting parents, it takes the jobs that are not children out of the
// queue, because the master has assigned them before it could apply that limit.
func (q *slotQueue) lend(j *remoteJob) (removed []*remoteJob) {
	if q.lent += q.slotsOf(j); q.lent < maxLoansPerSlot*q.size {
		return nil
	}
	return q.remove(func(j *remoteJob) bool { return j.Depth == 0 })
}

// release frees a job's slots.
func (q *slotQueue) release(j *remoteJob) { q.busy -= q.slotsOf(j) }

// ended is like release, for a job that has run.
func (q *slotQueue) ended(j *remoteJob, took time.Duration) {
	q.release(j)
	took = max(took, time.Microsecond)
	if q.average == 0 {
		q.average = took
	}
	q.average += (took - q.average) / 8
}

// remove takes the matching jobs out of the queue.
func (q *slotQueue) remove(matches func(*remoteJob) bool) (removed []*remoteJob) {
	q.waiting = slices.DeleteFunc(q.waiting, func(j *remoteJob) bool {
		if !matches(j) {
			return false
		}
		removed, q.bytes = append(removed, j), q.bytes-j.inputBytes()
		return true
	})
	return removed
}

// due returns when the oldest job has waited too long. The queue must not be empty.
func (q *slotQueue) due() time.Time { return q.waiting[0].received.Add(slotWait) }

// removeOverdue takes the jobs that have waited too long out of the queue. It discards the average run time,
// which the running jobs exceed.
func (q *slotQueue) removeOverdue(now time.Time) []*remoteJob {
	if len(q.waiting) == 0 || now.Before(q.due()) {
		return nil
	}
	q.average = 0
	return q.remove(func(j *remoteJob) bool { return now.Sub(j.received) >= slotWait })
}

// room returns the number of jobs to fetch.
func (q *slotQueue) room(now time.Time) int {
	room := q.size + q.lent - q.busy
	switch {
	case q.bytes >= maxPrefetchBytes: // No further job is prefetched.
	case now.Sub(q.lastElement) > elementMemory:
		room += maxPrefetch
	case q.average > 0:
		room += min(q.size*int(prefetchTime/q.average), maxPrefetch)
	}
	for _, j := range q.waiting {
		room -= q.slotsOf(j)
	}
	return max(0, room)
}
