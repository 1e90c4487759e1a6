package arrays

import (
	"cmp"
	"container/heap"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/minheap"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Found is the state of an array's elements as stored in ZooKeeper. The caller must read the znodes
// in the order of these fields, so that no concurrent worker report is missed.
type Found struct {
	Owed   []array.Range // assigned elements that their workers have not reported yet
	Parts  []Part        // worker reports, in sequence order
	Blocks map[int][]byte
	Counts []byte // nil if the znode does not exist

	Warnings []task.Warning // concern the array as a whole
	Warning  string         // applies if Warnings is empty

	Results     []byte // the data of the last results znode
	ResultsLast int    // the number of that znode, or -1 if there is none
	ResultsSize int    // total bytes of all results znodes

	Missing int // znodes that the client has yet to create
	Others  int // children of the task that are not worker reports
}

// Part is a worker's report, together with its znode's metadata.
type Part struct {
	array.Part        // has no spans if the report is corrupt
	Name       string // the znode's name
	Created    time.Time
	Zxid       int64 // the transaction that created the znode
}

// Array is the state of an active array. It is not safe for concurrent use.
type Array struct {
	spec     task.Spec
	progress *array.Progress
	pace     array.Pace

	// Every entry of backoffs, suspected and alone contains an unfinished element. An entry without
	// one would keep a finished array from becoming idle.
	backoffs  backoffs      // elements in retry backoff
	suspected []array.Range // ranges in which some unidentified element may have killed a worker
	deaths    map[int]int   // worker deaths attributed to each element
	alone     []int         // waiting elements that have an entry in the deaths map; they must run in isolation

	unreported  unreportedRanges
	uncharged   records.UnchargedAttempts
	totals      usageTotals
	warnings    warning.Sample
	ownWarnings []task.Warning // see Found.Warnings

	interruptions records.Interruptions

	// In blocked, the elements that wait for their counterparts are unfinished. It is nil for an array
	// without a task.EachElement dependency.
	blocked *array.Progress

	parts    []Part // reports that are applied, but not deleted yet
	lastPart int64  // sequence number of the latest applied report, or -1
	unsaved  map[int]bool
	dead     map[array.Range]*death
	saving   *Write
	saved    time.Time   // when the last write completed
	saves    int         // number of writes started
	savedIn  map[int]int // for each progress block, the number of the last write that included it
	stored   stored

	isFresh bool // nothing has changed since the state was loaded
}

// New builds an Array from its stored state. It returns an error if the saved progress is corrupt.
func New(spec task.Spec, f Found, now time.Time) (*Array, error) {
	a := &Array{
		spec: spec, progress: array.NewProgress(spec.Array.Count), deaths: make(map[int]int), lastPart: -1,
		unsaved: make(map[int]bool), savedIn: make(map[int]int), dead: make(map[array.Range]*death), stored: storedOf(f), isFresh: true,
		uncharged: parseUncharged(f.Counts), totals: parseUsageTotals(f.Counts), warnings: parseWarnings(f.Counts),
		ownWarnings: warning.ListOrText(f.Warnings, f.Warning), interruptions: records.ParseInterruptions(f.Counts),
	}
	for k, data := range f.Blocks {
		if k >= array.Blocks(spec.Array.Count) {
			continue
		}
		if err := a.progress.Load(k, data); err != nil {
			return nil, fmt.Errorf("progress-%d: %w", k, err)
		}
	}
	busy := slices.Clone(f.Owed)
	for _, p := range f.Parts {
		for _, s := range p.Spans {
			busy = append(busy, rangeOf(s))
		}
	}
	for _, r := range busy {
		a.progress.Hold(r)
	}
	a.restoreBackoffs(busy, now)
	for position, n := range array.ParseCounts(f.Counts).Deaths {
		if position >= 0 && position < spec.Array.Count && !a.progress.At(position).Ended() {
			a.deaths[position] = n
			if !slices.ContainsFunc(busy, func(r array.Range) bool { return contains(r, position) }) {
				a.release(array.Range{First: position, Last: position})
			}
		}
	}
	if isElementWise(spec) {
		a.block(busy)
	}
	for _, r := range f.Owed {
		a.assigned(r)
	}
	a.Reported(f.Parts)
	return a, nil
}

func contains(r array.Range, position int) bool { return r.First <= position && position <= r.Last }

func rangeOf(s array.Span) array.Range {
	return array.Range{First: s.First, Last: s.First + s.Letters.Len() - 1}
}

// restoreBackoffs starts the retry backoff of all failed elements that have retries left. Their
// failure times are not stored, so each backoff starts at the current time. The ranges in the busy
// parameter are skipped, because their elements are assigned to workers or appear in unmerged
// reports.
func (a *Array) restoreBackoffs(busy []array.Range, now time.Time) {
	if a.spec.Retries == 0 {
		return
	}
	busy = slices.SortedFunc(slices.Values(busy), func(r, s array.Range) int { return cmp.Compare(r.First, s.First) })
	for charged := 1; charged <= a.spec.Retries; charged++ {
		failed := task.Attempt{Outcome: task.OutcomeTimedOut}
		again := task.Spec{Retries: task.MaxArrayRetries, Backoff: a.spec.Backoff}
		record, _ := again.Conclude(failed, charged, 0, 0)
		next := 0
		for r := range a.progress.Ranges(0, func(l array.Letter) bool { return l.Charged() == charged }) {
			for r.First <= r.Last {
				for next < len(busy) && busy[next].Last < r.First {
					next++
				}
				free := r
				if next < len(busy) && busy[next].First <= r.Last {
					free.Last = busy[next].First - 1
					r.First = busy[next].Last + 1
				} else {
					r.First = r.Last + 1
				}
				if free.First <= free.Last {
					a.progress.Hold(free)
					a.addBackoff(now.Add(time.Duration(record.Again)), free)
				}
			}
		}
	}
}

// Next is a range of elements to assign to a worker.
type Next struct {
	array.Range
	Letters array.Letters // the elements' state codes, as in [array.Owed]
	Lost    int           // how many workers have died with one of the elements
	Failed  int           // see [array.Owed]

	Uncharged [][3]int // see [array.Owed]
}

// HasNext reports whether any element is waiting for a worker.
func (a *Array) HasNext() bool {
	return len(a.suspected)+len(a.alone) > 0 || a.progress.Free() > 0
}

// Waiting returns the number of elements that are waiting for a worker.
func (a *Array) Waiting() int {
	n := len(a.alone) + a.progress.Free()
	for _, r := range a.suspected {
		for l, count := range a.progress.Letters(r).All() {
			if !l.Ended() {
				n += count
			}
		}
	}
	return n
}

// BackingOff returns the number of elements that are waiting for their retry backoff to end.
func (a *Array) BackingOff() (n int) {
	for _, b := range a.backoffs {
		n += b.Len()
	}
	return n
}

// Alone returns 0 unless all waiting elements must run in isolation. In that case it returns the
// number of workers that have died with the next element.
func (a *Array) Alone() int {
	if len(a.alone) == 0 || len(a.suspected) > 0 || a.progress.Free() > 0 {
		return 0
	}
	return a.deaths[a.alone[0]]
}

// Next removes and returns the next range to assign. The most parameter limits the number of
// elements, and the slots parameter is the number of slots that can run the array. Ranges that may
// contain a poison element go first. Elements that are known to have killed a worker go last, one
// element per range.
func (a *Array) Next(most, slots int) (n Next, ok bool) {
	a.isFresh = false
	if n, ok = a.take(most, slots); ok && a.spec.Array.MaxFails > 0 {
		n.Failed = a.progress.Counts().Failures()
		a.assigned(n.Range)
	}
	if ok {
		n.Uncharged = a.uncharged.Within(n.First, n.Last)
	}
	return n, ok
}

func (a *Array) take(most, slots int) (n Next, ok bool) {
	for len(a.suspected) > 0 {
		r := a.suspected[0]
		r.Last = min(r.Last, r.First+most-1)
		if a.suspected[0].First = r.Last + 1; a.isFinished(a.suspected[0]) {
			a.suspected = a.suspected[1:]
		}
		if letters := a.progress.Letters(r); anyUnfinished(letters) {
			return Next{Range: r, Letters: letters, Lost: 1}, true
		}
	}
	free := a.progress.Free()
	if r, letters, ok := a.progress.Take(min(a.pace.Next(free, slots), most)); ok {
		return Next{Range: r, Letters: letters}, true
	}
	for len(a.alone) > 0 {
		position := a.alone[0]
		a.alone = a.alone[1:]
		r := array.Range{First: position, Last: position}
		if letters := a.progress.Letters(r); anyUnfinished(letters) {
			return Next{Range: r, Letters: letters, Lost: max(a.deaths[position], task.SuspectLost)}, true
		}
	}
	return Next{}, false
}

// isFinished reports whether a range contains no unfinished element.
func (a *Array) isFinished(r array.Range) bool {
	for position := max(r.First, 0); position <= min(r.Last, a.spec.Array.Count-1); position++ {
		if !a.progress.At(position).Ended() {
			return false
		}
	}
	return true
}

// dropFinished removes the queue entries that overlap the ended range and have no unfinished
// element left.
func (a *Array) dropFinished(ended array.Range) {
	isStale := func(r array.Range) bool { return r.First <= ended.Last && ended.First <= r.Last && a.isFinished(r) }
	a.suspected = slices.DeleteFunc(a.suspected, isStale)
	a.alone = slices.DeleteFunc(a.alone, func(position int) bool { return a.progress.At(position).Ended() })
	a.backoffs = slices.DeleteFunc(a.backoffs, func(b backoff) bool { return isStale(b.Range) })
	heap.Init(&a.backoffs)
}

// backoffs is a min-heap of the element ranges that are in retry backoff.
type backoffs = minheap.Of[backoff]

type backoff struct {
	at int64 // Unix milliseconds
	array.Range
}

func (b backoff) Before(other backoff) bool { return b.at < other.at }

func (a *Array) addBackoff(at time.Time, r array.Range) {
	heap.Push(&a.backoffs, backoff{at.UnixMilli() + 1, r})
}

// Resume requeues the elements whose retry backoff has elapsed.
func (a *Array) Resume(now time.Time) {
	for len(a.backoffs) > 0 && a.backoffs[0].at <= now.UnixMilli() {
		a.release(heap.Pop(&a.backoffs).(backoff).Range)
	}
}

// Alarm returns when the next backoff ends or the next save is due, or the zero time if neither is
// pending.
func (a *Array) Alarm() (at time.Time) {
	if len(a.backoffs) > 0 {
		at = time.UnixMilli(a.backoffs[0].at)
	}
	if a.hasUnsaved() && a.saving == nil {
		at = async.Earliest(at, a.saved.Add(saveEvery))
	}
	return at
}

// TakeLost is like [Array.Next] for one element, whose worker has returned with its result. It returns false unless the
// element is waiting, and the given attempt was its last.
func (a *Array) TakeLost(position, attempt int) (n Next, ok bool) {
	if position < 0 || position >= a.spec.Array.Count {
		return Next{}, false
	}
	letter, uncharged := a.progress.At(position), a.uncharged.At(position) // A lost attempt is never charged.
	if letter.Ended() || uncharged == 0 || letter.Charged()+uncharged != attempt {
		return Next{}, false
	}
	r := array.Range{First: position, Last: position}
	n = Next{Range: r, Letters: a.progress.Letters(r), Uncharged: a.uncharged.Within(position, position)}
	free := a.progress.Free()
	a.progress.Hold(r)
	suspected := slices.IndexFunc(a.suspected, func(s array.Range) bool { return contains(s, position) })
	alone := slices.Index(a.alone, position)
	switch {
	case a.progress.Free() < free:
	case suspected >= 0:
		s := a.suspected[suspected]
		a.suspected, n.Lost = slices.Delete(a.suspected, suspected, suspected+1), 1
		for _, rest := range []array.Range{{First: s.First, Last: position - 1}, {First: position + 1, Last: s.Last}} {
			if rest.Len() > 0 {
				a.suspect(rest)
			}
		}
	case alone >= 0:
		a.alone, n.Lost = slices.Delete(a.alone, alone, alone+1), task.SuspectLost
	default: // The element is assigned, blocked or in its retry backoff.
		return Next{}, false
	}
	a.isFresh = false
	a.interruptions.Withdraw(position)
	if a.spec.Array.MaxFails > 0 {
		a.assigned(r)
	}
	return n, true
}

// An array with a [task.EachElement] dependency starts with its elements blocked. Nothing about this
// is stored: after each load, the caller reads the dependency again and calls [Array.Unblock].

// block holds back the elements that have never been assigned. The busy ranges are assigned or appear
// in reports.
func (a *Array) block(busy []array.Range) {
	count := a.spec.Array.Count
	a.blocked = array.NewProgress(count)
	for r := range a.progress.Ranges(0, func(l array.Letter) bool { return l != array.Waiting }) {
		a.blocked.End(r, array.Done)
	}
	for _, r := range busy {
		a.blocked.End(r, array.Done)
	}
	for position := range a.deaths {
		a.blocked.End(array.Range{First: position, Last: position}, array.Done)
	}
	for _, r := range a.blockedIn(array.Range{Last: count - 1}) {
		a.progress.Hold(r)
	}
}

// blockedIn returns the blocked elements within r.
func (a *Array) blockedIn(r array.Range) (found []array.Range) {
	if a.blocked == nil {
		return nil
	}
	for b := range a.blocked.Ranges(r.First, func(l array.Letter) bool { return l == array.Waiting }) {
		if b.First > r.Last {
			break
		}
		found = append(found, array.Range{First: b.First, Last: min(b.Last, r.Last)})
	}
	return found
}

// IsBlocked reports whether any element is waiting for its counterpart in another array.
func (a *Array) IsBlocked() bool { return a.blocked != nil && a.blocked.Free() > 0 }

// Unblock queues the blocked elements in r if their dependency is met, and skips them otherwise.
func (a *Array) Unblock(r array.Range, isMet bool) {
	for _, b := range a.blockedIn(r) {
		if a.isFresh = false; isMet {
			a.blocked.End(b, array.Done)
			a.release(b)
		} else {
			a.End(b, array.Skipped)
		}
	}
}

func isElementWise(spec task.Spec) bool { return spec.Source(task.EachElement) != "" }

// unreportedRanges tracks the assigned ranges whose elements have not all been reported.
//
// A worker deletes an assignment and creates its last report in one transaction, but the master can
// observe the deletion first. The report may hold the failure that reaches the array's limit, so the
// master must read it before it assigns the next range.
type unreportedRanges []unreportedRange

type unreportedRange struct {
	array.Range
	left int // number of unreported elements
}

func overlap(r, s array.Range) int { return max(0, min(r.Last, s.Last)-max(r.First, s.First)+1) }

// reported records that a worker has reported the elements in r. A range that was partly handed
// back can overlap a newer range. Only the newer range's worker can report the shared elements.
func (u *unreportedRanges) reported(r array.Range) {
	for i := len(*u) - 1; i >= 0; i-- {
		if open := &(*u)[i]; overlap(open.Range, r) > 0 {
			if open.left -= overlap(open.Range, r); open.left <= 0 {
				*u = slices.Delete(*u, i, i+1)
			}
			return
		}
	}
}

// assigned starts tracking a range, if the array has a failure limit.
func (a *Array) assigned(r array.Range) {
	if a.spec.Array.MaxFails > 0 && r.Len() > 0 {
		a.unreported = append(a.unreported, unreportedRange{r, r.Len()})
	}
}

// Unreported returns the number of assigned ranges whose last report has not been applied. It is 0
// for an array without a failure limit.
func (a *Array) Unreported() int { return len(a.unreported) }

// TooManyFailed reports whether the array has reached its failure limit, so that the remaining
// elements must be cancelled.
func (a *Array) TooManyFailed() bool {
	most := a.spec.Array.MaxFails
	if most == 0 {
		return false
	}
	c := a.progress.Counts()
	return c.Left > 0 && c.Failures() >= most
}
