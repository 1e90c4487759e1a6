package board

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/task"
)

// Counts holds the number of tasks in each state. In Waiting, Delayed, Held and Behind, each array
// element counts as one task.
type Counts struct {
	Waiting    int `json:"waiting"`    // waiting for a worker
	Unexamined int `json:"unexamined"` // waiting tasks whose spec has not been read; included in Waiting
	Assigned   int `json:"assigned"`   // assigned to a worker; each range of an array counts once
	Cancelling int `json:"cancelling"` // tasks that their workers are stopping; included in Assigned
	Moving     int `json:"moving"`     // a write is in flight
	Retiring   int `json:"retiring"`   // finished tasks that are being archived or deleted; included in Moving
	Delayed    int `json:"delayed"`    // waiting for a start time or a retry backoff
	Held       int `json:"held"`       // waiting to be released
	Behind     int `json:"behind"`     // blocked by dependencies
	Directives int `json:"directives"` // pending control requests
	Parked     int `json:"parked"`     // ZooKeeper rejected a read or write, which will be retried
	Spread     int `json:"spread"`     // arrays whose runnable elements are all assigned
	Final      int `json:"final"`
	Foreign    int `json:"foreign"` // children of /tasks that are not task IDs
}

// Counts returns the number of tasks in each state.
func (b *Board) Counts() Counts {
	cancelling := 0
	for _, w := range b.workers.byName {
		for _, a := range w.assigned {
			if a.cancelled {
				cancelling++
			}
		}
	}
	count := b.units.count
	for s, n := range b.arrays.countElements().byState {
		count[s] = max(0, count[s]+n)
	}
	return Counts{
		Cancelling: cancelling,
		Waiting:    count[waiting] + count[unresolved],
		Unexamined: b.classes.all[unread].pending,
		Assigned:   count[assigned],
		Moving:     count[moving],
		Retiring:   b.retention.retiring,
		Delayed:    count[delayed],
		Held:       count[held],
		Behind:     count[awaitingDeps],
		Directives: count[directive],
		Parked:     count[parked],
		Spread:     count[dispatched],
		Final:      count[ended],
		Foreign:    b.units.foreign,
	}
}

// WorkerView describes one worker instance, dead or alive.
type WorkerView struct {
	Worker  string  `json:"worker"`
	Name    string  `json:"name,omitempty"`
	Addr    string  `json:"addr,omitempty"`
	Alive   bool    `json:"alive"`
	Ready   bool    `json:"ready"`             // has an assignment list under /assign
	Drained bool    `json:"drained,omitempty"` // drained by an operator
	Slots   int     `json:"slots"`
	Load    int     `json:"load"`  // units that are assigned or being stopped
	Ahead   int     `json:"ahead"` // the current prefetch limit
	Rate    float64 `json:"rate"`  // recent completions per second
}

// Workers returns all workers, sorted by name.
func (b *Board) Workers() []WorkerView {
	out, now := make([]WorkerView, 0, len(b.workers.byName)), b.clock.now
	for _, w := range b.workers.sorted() {
		ahead := 0
		if w.mayPrefetch() {
			ahead = w.rate.prefetch(now)
		}
		out = append(out, WorkerView{
			Worker: w.name, Name: w.reg.Name, Addr: w.reg.Addr,
			Alive: w.alive, Ready: w.hasList, Drained: w.drained, Slots: w.reg.Slots,
			Load: len(w.assigned) + b.workers.slotsStopping(w), Ahead: ahead, Rate: w.completed.at(now),
		})
	}
	return out
}

// Alive returns the number of live workers that accept tasks, and the number that are draining or
// drained. The other live workers are counted by [Board.Sick].
func (b *Board) Alive() (taking, drained int) {
	for _, w := range b.workers.byName {
		switch {
		case !w.alive:
		case w.reg.Draining:
			drained++
		case w.record.State == "":
			taking++
		}
	}
	return taking, drained
}

// Sick returns the number of workers in each state of package workerhealth, except drained workers.
func (b *Board) Sick() map[string]int {
	counts := make(map[string]int)
	for _, w := range b.workers.byName {
		if w.record.State != "" && !w.reg.Draining {
			counts[string(w.record.State)]++
		}
	}
	return counts
}

// Slots counts the slots of all live workers. Prefetched units and lent slots do not count as busy. The idle slots of
// workers that are drained, unhealthy or quarantined count as drained.
func (b *Board) Slots() (busy, free, drained int) {
	for _, w := range b.workers.byName {
		if !w.alive || !w.registered {
			continue
		}
		idle := b.workers.usageOf(w).FreeSlots(&w.reg)
		busy += w.reg.Slots - idle
		if w.acceptsUnits() && w.record.State != workerhealth.Quarantined {
			free += idle
		} else {
			drained += idle
		}
	}
	return busy, free, drained
}

// Load describes the waiting and assigned work of one queue.
type Load struct {
	Queue    string
	Paused   bool
	Waiting  int           // tasks and array elements that are ready to start
	Oldest   time.Duration // the longest waiting time among them, in whole seconds
	Assigned int           // assigned units
}

// Loads returns the load of the default queue and of every queue that has settings, ready units or assigned
// units, sorted by name. It visits every class and every array, but no other tasks. The counts omit units
// whose specs have not been read.
func (b *Board) Loads() []Load {
	b.ready.sort()
	budget, elements := maxArraysCounted, b.arrays.countElements()
	byQueue := make(map[*queue]*Load, len(b.queues.byName))
	for name, q := range b.queues.byName {
		if name != "" {
			byQueue[q] = &Load{Queue: name, Paused: q.Paused, Waiting: elements.ready[q], Assigned: q.assigned}
		}
	}
	for _, c := range b.classes.all[plain:] {
		l := byQueue[c.queue]
		if l == nil || c.ready == 0 {
			continue
		}
		for _, q := range []*readyQueue{&c.waiting, &c.suspects} {
			switch {
			case !b.ready.trim(q):
			case c.isArray:
				n := min(budget, len(q.units))
				l.Oldest = max(l.Oldest, b.arrays.longestWait(q, n))
				budget -= n
			default:
				l.Oldest = max(l.Oldest, b.units.waited(q.first()))
			}
		}
		l.Waiting += c.ready
	}
	loads := []Load{}
	for q, l := range byQueue {
		l.Waiting = max(0, l.Waiting) // the element counts may be cached
		if q.name == task.DefaultQueue || q.zxid != 0 || l.Waiting+l.Assigned > 0 {
			loads = append(loads, *l)
		}
	}
	slices.SortFunc(loads, func(k, l Load) int { return cmp.Compare(k.Queue, l.Queue) })
	return loads
}

// longestWait returns the longest waiting time among the first n arrays in q. An array's waiting
// time restarts whenever one of its ranges is assigned, because an array that runs for days is not
// necessarily late.
func (t *arrayTable) longestWait(q *readyQueue, n int) (longest time.Duration) {
	for i := range n {
		u := q.at(i)
		if t.ready.isStale(u, q) {
			continue
		}
		waited := t.units.waited(u)
		if a := t.byTask[u.Task]; a != nil && a.Array != nil && !a.lastAssigned.IsZero() {
			waited = min(waited, t.clock.now.Sub(a.lastAssigned))
		}
		longest = max(longest, waited)
	}
	return longest
}

// QueueOf returns the name of a unit's queue, or "" if it is unknown.
func (b *Board) QueueOf(u Unit) string {
	if q := b.units.classOf(u).queue; q != nil {
		return q.name
	}
	return ""
}

// Ends returns the tasks that have finished since the given time on ZooKeeper's clock. It scans all tasks,
// which takes 5 ms per million.
func (b *Board) Ends(since time.Time) task.Ends {
	e := task.Ends{Tree: b.roots[task.TasksPath], Settled: b.leading && b.units.listing > 0 && len(b.reads.unchecked) == 0}
	e.Ended = b.retention.early.recent(b.clock.now)
	e.Archived = len(e.Ended) > 0 || b.clock.now.Sub(b.ledSince) <= minRetention || b.retention.maxAge < minRetention
	earlier := make(map[Unit]bool) // tasks that are known to have finished before the given time
	for _, x := range slices.Concat(b.retention.order, b.retention.results.order) {
		earlier[x.unit] = x.since != 0 && x.since < since.UnixMilli()
	}
	for u, t := range b.retention.reserved.tasks {
		earlier[u] = t.since < since.UnixMilli()
	}
	for u, ended := range b.retention.keptArrays {
		earlier[u] = ended < since.UnixMilli()
	}
	for u, p := range b.deps.predecessors {
		if p.isPinned {
			earlier[u] = p.since != 0 && p.since < since.UnixMilli()
		}
	}
	for seq, a := range b.arrays.byTask {
		if a.Array != nil && a.WasInterrupted() {
			e.Interrupted = append(e.Interrupted, seq)
		}
	}
	for u, r := range b.units.all() {
		switch {
		case r.state == ended && !earlier[u]:
			e.Ended = append(e.Ended, u.Task)
		case r.isFinal():
		case r.state == waiting && r.class == unread && !r.isNew:
			e.Settled = false
			return e
		case r.question != 0 || r.state == moving || r.state == assigned || r.state == unresolved || r.state == dispatched:
			e.Open = append(e.Open, u.Task)
		}
	}
	return e
}

// A Minute holds one minute of the throughput history. Done and Failed exclude control requests,
// except those that finished before the board was created: in ZooKeeper, these look like any other
// finished task.
type Minute struct {
	At      time.Time `json:"at"`      // the start of the minute
	Waiting int       `json:"waiting"` // the peak number of waiting tasks
	Done    int       `json:"done"`    // tasks that succeeded
	Failed  int       `json:"failed"`  // tasks whose final status is a failure
}

const (
	// throughputMinutes is the length of the throughput history.
	throughputMinutes = 60

	// throughputWarmup is how long a new board waits before it records the number of waiting tasks.
	// Until the first reads complete, finished tasks appear to be waiting.
	throughputWarmup = 10 * time.Second
)

// throughput is a ring buffer of per-minute counters that are updated as events occur.
type throughput struct {
	ring        [throughputMinutes]minuteCounts
	lastWaiting int // waiting tasks at the last tick
}

type minuteCounts struct {
	number       int64 // minutes since the Unix epoch
	done, failed int
	peakWaiting  int // -1 if the minute had no tick
	lastWaiting  int // waiting tasks at the minute's last tick
}

// minute returns the counters for the given time, or nil if the time is too far in the past.
func (t *throughput) minute(at time.Time) *minuteCounts {
	number := at.Unix() / 60
	if number < 0 {
		return nil
	}
	m := &t.ring[number%throughputMinutes]
	if m.number > number {
		return nil
	}
	if m.number < number {
		*m = minuteCounts{number: number, peakWaiting: -1}
	}
	return m
}

// tick records the number of waiting tasks, which is assumed to stay constant until the next tick.
func (t *throughput) tick(now time.Time, waiting int) {
	if m := t.minute(now); m != nil {
		if m.peakWaiting < 0 {
			m.peakWaiting = t.lastWaiting
		}
		m.peakWaiting, m.lastWaiting = max(m.peakWaiting, waiting), waiting
	}
	t.lastWaiting = waiting
}

// ended counts a finished task. It ignores control requests.
func (t *throughput) ended(r *record, s task.Status, since time.Time) {
	if r.state == moving && r.class == unread {
		return
	}
	switch m := t.minute(since); {
	case m == nil:
	case s == task.StatusDone:
		m.done++
	case s.IsFailure():
		m.failed++
	}
}

// Minutes returns the throughput history of the last hour, oldest minute first.
func (b *Board) Minutes() []Minute {
	last := b.clock.now.Unix() / 60
	minutes, waiting := make([]Minute, 0, throughputMinutes), 0
	for number := last - throughputMinutes + 1; number <= last; number++ {
		out := Minute{At: time.Unix(number*60, 0).UTC(), Waiting: waiting}
		if m := b.throughput.ring[max(0, number)%throughputMinutes]; m.number == number {
			out.Done, out.Failed = m.done, m.failed
			if m.peakWaiting >= 0 {
				out.Waiting, waiting = m.peakWaiting, m.lastWaiting
			}
		}
		minutes = append(minutes, out)
	}
	return minutes
}

// elementCounts holds what must be added to the counts of tasks so that each unassigned array
// element counts as one task.
type elementCounts struct {
	byState [stateCount]int // dispatched arrays are listed as waiting
	ready   map[*queue]int  // corresponds to class.ready
	pending map[*queue]int  // corresponds to class.pending

	at time.Time // when the elements were counted
}

// Counting visits every unfinished array. With more than maxArraysCounted arrays, the counts are
// therefore cached for elementCountsTime.
const (
	maxArraysCounted  = 2000
	elementCountsTime = 5 * time.Second
)

// countElements counts the unassigned elements of all arrays whose specs have been read.
func (t *arrayTable) countElements() *elementCounts {
	c := &t.counted
	if len(t.sizes) > maxArraysCounted && t.clock.now.Sub(c.at) < elementCountsTime {
		return c
	}
	*c = elementCounts{ready: make(map[*queue]int), pending: make(map[*queue]int), at: t.clock.now}
	for seq, n := range t.sizes {
		r, backingOff := t.units.get(Unit{Task: seq}), 0
		if r == nil {
			continue
		}
		switch a := t.byTask[seq]; {
		case a != nil && a.Array != nil:
			n, backingOff = a.Waiting(), a.BackingOff()
		case a != nil && a.wasRead:
			n = a.lastWaiting
		case r.state == dispatched: // the number of elements that are left is unknown
			continue
		}
		q := t.units.classes.of(r).queue
		switch r.state {
		case dispatched: // not included in any count of waiting tasks
			c.byState[waiting] += n
			c.ready[q] += n
			c.pending[q] += n + backingOff
		case waiting:
			c.byState[waiting] += n - 1
			c.ready[q] += n - 1
			c.pending[q] += n - 1 + backingOff
		case delayed, awaitingDeps:
			c.byState[r.state] += n - 1
			c.pending[q] += n - 1
		case held:
			c.byState[held] += n - 1
		}
		c.byState[delayed] += backingOff
	}
	return c
}

// recentWaiting is like countElements, but returns only the correction for waiting tasks. The
// value may be a second old, because the scheduler needs it in every round.
func (t *arrayTable) recentWaiting() int {
	if len(t.sizes) == 0 {
		return 0
	}
	if t.clock.now.Sub(t.counted.at) >= time.Second {
		t.countElements()
	}
	return t.counted.byState[waiting]
}
