package board

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/master/internal/arrays"
	"github.com/mwqueue/mw/task/array"
)

const (
	// excludeFor is how long an array avoids a worker that has declined one of its elements. The
	// exclusion expires because the cause may have been specific to that element.
	excludeFor = 30 * time.Second

	// maxFailedRanges is the number of recent failures per array whose workers are remembered.
	maxFailedRanges = 1000
)

// arrayFailures records on which workers an array's elements have failed. It is kept in memory only:
// after a failover, a worker declines one more element.
type arrayFailures struct {
	lastPart   string // name of the latest report that was observed
	declinedBy []string
	declinedAt time.Time     // when declinedBy last grew
	retries    []failedRange // oldest first
}

// A failedRange contains an element that has failed on a worker and will be retried.
type failedRange struct {
	array.Range
	worker string
}

// excludedWorkers returns the workers that have recently declined an element.
func (f *arrayFailures) excludedWorkers(now time.Time) []string {
	if now.Sub(f.declinedAt) >= excludeFor {
		f.declinedBy = nil
	}
	return f.declinedBy
}

// failedOn returns the workers on which elements of the range have failed.
func (f *arrayFailures) failedOn(r array.Range) (workers []string) {
	for _, failed := range f.retries {
		if failed.First <= r.Last && r.First <= failed.Last && !slices.Contains(workers, failed.worker) {
			workers = append(workers, failed.worker)
		}
	}
	return workers
}

// observeParts passes the outcomes in new worker reports to the monitor, and updates the workers
// that the array excludes.
func (b *Board) observeParts(u Unit, a *activeArray, parts []arrays.Part) {
	f, now := &a.failures, b.clock.now
	for _, p := range parts {
		w := b.workers.byName[p.Worker]
		if p.Name <= f.lastPart || w == nil {
			continue
		}
		f.lastPart = p.Name
		w.changed()
		succeeded, failed := b.workers.observeSpans(w, u, p.Spans, f)
		b.workers.health.monitor.Observe(&w.health, succeeded, failed, now)
		if w.reg.Fault != "" && succeeded+failed == 0 {
			b.workers.unitHandedBack(w.name, false)
		}
		switch i := slices.Index(f.declinedBy, w.name); {
		case p.CannotStart && i < 0:
			f.declinedBy, f.declinedAt = append(f.declinedBy, w.name), now
		case !p.CannotStart && i >= 0 && succeeded > 0:
			f.declinedBy = slices.Delete(f.declinedBy, i, i+1)
		default:
			continue
		}
		if r := b.units.get(u); r != nil { // a new read moves the array to its new class
			r.readAt = 0
			b.reads.addUrgent(Question{Unit: u})
		}
	}
}

// observeSpans counts the outcomes in one report. It also records the elements that will be retried,
// and the result of the worker's trial.
func (t *workerTable) observeSpans(w *worker, u Unit, spans []array.Span, f *arrayFailures) (succeeded, failed int) {
	for _, s := range spans {
		position := s.First
		for l, n := range s.Letters.All() {
			switch {
			case l == array.Done:
				succeeded += n
				for at := position; at < position+n && len(t.health.lostTrials) > 0; at++ {
					t.health.unitSucceeded(w, Unit{u.Task, uint32(at), uint32(at + 1)})
				}
			case l == array.Failed:
				failed += n
			case l.Charged() > 0 && s.Again > 0:
				failed += n
				f.retries = append(f.retries[max(0, len(f.retries)+1-maxFailedRanges):], failedRange{array.Range{First: position, Last: position + n - 1}, w.name})
			}
			if at := int(w.trial.From); w.onTrial && w.trial.Task == u.Task && position <= at && at < position+n {
				t.endTrial(w, l != array.Done)
			}
			position += n
		}
	}
	return succeeded, failed
}

// chooseForRetries reconsiders the chosen worker for a range that contains retries. It returns the worker to
// use, or nil if the range must wait.
func (p *planner) chooseForRetries(u Unit, of *class, elements array.Range, chosen *capacity) *capacity {
	failedOn := p.b.arrays.get(u).failures.failedOn(elements)
	if c := p.chooseWorker(of, true, matchNames(failedOn)); c != nil && c.free > 0 && !p.b.isAtWorkerLimit(u, c.worker) {
		return c
	}
	if chosen.isTrial(of) {
		chosen.trial = false
		chosen.reduced()
		return nil
	}
	return chosen
}
