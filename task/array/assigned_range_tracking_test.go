package array

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/mwqueue/mw/task"
)

// arrayModel simulates the array protocol of docs/internals/znodes.md in memory: the znodes, the workers, and a
// master that can lose its state.
type arrayModel struct {
	count    int
	once     bool // the elements run at most once
	assigned map[Unit]Owed
	parts    []Part
	stored   []byte // data of the znode progress-0

	master  *Progress // nil after a failover, until it is rebuilt
	turns   map[Unit]*Turn
	running map[Unit]int // position of the running element plus 1; 0 if none

	begun    []int // number of times that each element has started
	recorded []int // number of times that the master has recorded each element as finished
}

func (q *arrayModel) read() *Progress {
	if q.master == nil { // rebuild the state as a new master does
		q.master = NewProgress(q.count)
		if q.stored != nil {
			if err := q.master.Load(0, q.stored); err != nil {
				panic(err)
			}
		}
		for u, o := range q.assigned {
			q.master.Hold(o.Left(u))
		}
		for _, part := range q.parts {
			for _, s := range part.Spans {
				q.master.Hold(Range{s.First, s.First + s.Letters.Len() - 1})
			}
		}
	}
	return q.master
}

// assign creates a [Unit] and assigns it. The argument limits the number of elements.
func (q *arrayModel) assign(most int) {
	r, letters, ok := q.read().Take(most)
	if !ok {
		return
	}
	u, o := Unit{Task: 42, Range: r}, Owed{Letters: letters}
	q.assigned[u], q.turns[u], q.running[u] = o, NewTurn(u, o, q.once), 0
}

// fold simulates the master's transaction that merges the workers' [Part] reports and writes the
// progress.
func (q *arrayModel) fold(parts []Part) {
	p := q.read()
	for _, part := range parts {
		before := make([]Letter, q.count)
		for i := range before {
			before[i] = p.At(i)
		}
		p.Fold(part)
		for i, l := range before {
			if !l.Ended() && p.At(i).Ended() {
				q.recorded[i]++
			}
		}
		for _, s := range part.Spans {
			p.Release(Range{s.First, s.First + s.Letters.Len() - 1})
		}
	}
	q.stored = p.Block(0)
}

// report simulates a worker's report on a [Unit].
func (q *arrayModel) report(u Unit) {
	spans, o, over := q.turns[u].Report()
	if len(spans) > 0 {
		q.parts = append(q.parts, Part{Spans: spans})
	}
	if over {
		delete(q.assigned, u)
		delete(q.turns, u)
		return
	}
	q.assigned[u] = o
	q.turns[u].Written(o)
}

// Under any sequence of worker and master crashes, each element is recorded exactly once, and no
// at-most-once element starts twice.
func TestEachElementIsRecordedOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		count := rapid.IntRange(1, 30).Draw(t, "count")
		q := &arrayModel{
			count: count, once: rapid.Bool().Draw(t, "once"), assigned: make(map[Unit]Owed), turns: make(map[Unit]*Turn), running: make(map[Unit]int),
			begun: make([]int, count), recorded: make([]int, count),
		}
		cancelled := make([]bool, count)
		unit := func(t *rapid.T) (Unit, bool) {
			var units []Unit
			for u := range q.turns {
				units = append(units, u)
			}
			if len(units) == 0 {
				return Unit{}, false
			}
			slices.SortFunc(units, func(a, b Unit) int { return a.First - b.First })
			return rapid.SampledFrom(units).Draw(t, "unit"), true
		}
		end := func(t *rapid.T, u Unit) {
			l := Done
			if !q.once && rapid.Bool().Draw(t, "fails") {
				l = max(Again(q.read().At(q.running[u]-1).Charged()+1), Waiting)
				if l == Again(3) {
					l = Failed
				}
			}
			q.turns[u].End(l, 0)
			q.running[u] = 0
		}
		step := func(t *rapid.T, u Unit) {
			if q.running[u] > 0 {
				end(t, u)
			} else if i, _, ok := q.turns[u].Begin(); ok {
				q.running[u] = i + 1
				q.begun[i]++
			} else {
				q.turns[u].Mark(2)
				q.report(u)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"assign": func(t *rapid.T) { q.assign(rapid.IntRange(1, 10).Draw(t, "most")) },
			"run": func(t *rapid.T) {
				if u, ok := unit(t); ok {
					step(t, u)
				}
			},
			"report": func(t *rapid.T) {
				if u, ok := unit(t); ok {
					q.report(u)
				}
			},
			"give back": func(t *rapid.T) {
				if u, ok := unit(t); ok {
					q.turns[u].GiveBack()
				}
			},
			"worker dies": func(t *rapid.T) {
				if u, ok := unit(t); ok {
					s := q.assigned[u].Died(u, q.once)
					delete(q.assigned, u)
					delete(q.turns, u)
					q.fold([]Part{{Spans: []Span{s}}})
				}
			},
			"fold": func(*rapid.T) {
				parts := q.parts
				q.parts = nil
				q.fold(parts)
			},
			"master dies": func(*rapid.T) { q.master = nil },
			"cancel": func(t *rapid.T) {
				first := rapid.IntRange(0, count-1).Draw(t, "first")
				r := Range{first, min(count-1, first+2)}
				for i := r.First; i <= r.Last; i++ {
					if !q.read().At(i).Ended() {
						cancelled[i] = true
						q.recorded[i]++
					}
				}
				q.read().End(r, Cancelled)
				q.stored = q.read().Block(0)
				if u, ok := unit(t); ok { // at most one worker is notified of the cancellation before it starts the elements
					q.turns[u].Cancel(r)
				}
			},
		})
		for range 10_000 { // run until every element has finished
			q.assign(10)
			for u := range q.turns {
				step(t, u)
			}
			parts := q.parts
			q.parts = nil
			q.fold(parts)
			if q.read().Counts().Left == 0 {
				break
			}
		}
		for i := range count {
			if q.recorded[i] != 1 || q.begun[i] == 0 && !q.once && !cancelled[i] || q.begun[i] > 1 && q.once {
				t.Fatalf("element %d of %d has begun %d times and was recorded %d times; once: %v", i, count, q.begun[i], q.recorded[i], q.once)
			}
		}
	})
}

func TestCancelledElementsDoNotBegin(t *testing.T) {
	turn := NewTurn(Unit{Range: Range{10, 19}}, Owed{Letters: Letters("8.2d")}, false)
	turn.Cancel(Range{11, 15})
	var ran []int
	for {
		i, _, ok := turn.Begin()
		if !ok {
			break
		}
		ran = append(ran, i)
		turn.End(Done, 0)
	}
	spans, _, over := turn.Report()
	if want := []Span{{First: 10, Letters: Letters("d5cdd..")}}; !slices.Equal(ran, []int{10, 16, 17}) || !over || !cmp.Equal(spans, want) {
		t.Errorf("ran %v, over %v; reported:\n%s", ran, over, cmp.Diff(want, spans))
	}
}

// For any element duration, Pace chooses unit sizes so that all slots finish at about the same
// time, without creating too many units.
func TestUnitsEndTogether(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for _, each := range []time.Duration{20 * time.Microsecond, time.Millisecond, 100 * time.Millisecond, 10 * time.Second} {
		const slots = 8
		left := int(time.Minute/each) + 100
		var pace Pace
		var free [slots]time.Duration // the time at which each slot becomes free
		units := 0
		for left > 0 {
			slot := 0
			for i := range free {
				if free[i] < free[slot] {
					slot = i
				}
			}
			n := pace.Next(left, slots)
			took := time.Duration(float64(n) * float64(each) * (0.8 + 0.4*random.Float64()))
			free[slot] += took
			pace.Add(n, task.Duration(took))
			left, units = left-n, units+1
		}
		if spread := slices.Max(free[:]) - slices.Min(free[:]); spread > max(2*minUnitTime, 2*each) || units > 1000 {
			t.Errorf("elements of %s: slots end within %s after %d units", each, spread, units)
		}
	}
}

// A slot that reports according to [ReportAfter] and [Unreported] loses at most 100 ms of work in a
// crash, however slow ZooKeeper is.
func TestCrashLosesLittleWork(t *testing.T) {
	for _, each := range []time.Duration{100 * time.Microsecond, time.Millisecond, 10 * time.Millisecond} {
		for _, service := range []time.Duration{time.Millisecond, 30 * time.Millisecond, time.Second} {
			var now, written time.Duration // the current time, and the time at which the report in flight commits
			var ends []time.Duration       // end times of uncommitted elements, oldest first
			reported, most, reports := 0, 0, 0
			for ran := 0; ran < 2000; {
				switch {
				case reported > 0 && written <= now:
					ends, reported = ends[reported:], 0
				case reported == 0 && len(ends) > 0 && now-ends[0] >= ReportAfter:
					reported, written, reports = len(ends), now+service, reports+1
				case len(ends) > 0 && now-ends[0] > Unreported:
					now = written
				default:
					now, ran = now+each, ran+1
					ends = append(ends, now)
					most = max(most, len(ends))
				}
			}
			if lost := time.Duration(most) * each; lost > 100*time.Millisecond || reports > int(now/ReportAfter)+1 {
				t.Errorf("elements of %s, ZooKeeper latency %s: lost %s of work, with %d reports in %s", each, service, lost, reports, now)
			}
		}
	}
}
