package arrays

import (
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task/array"
)

// interruptedBy returns the unfinished elements that a dead worker may have started. It must be called before the
// death changes their states.
func (a *Array) interruptedBy(l Loss, d *death) (all []records.Interruption) {
	isMarked := a.spec.AtMostOnce || l.Assignment.Marked() // The worker records each start beforehand.
	i := records.Interruption{
		Started: max(0, l.From.UnixMilli(), l.Assignment.Started), Died: true, MayHaveStarted: !isMarked,
	}
	for _, owed := range d.owed {
		if isMarked {
			owed.Last = min(owed.Last, l.Owed.Begun-1)
		}
		for r := range a.progress.Ranges(owed.First, func(l array.Letter) bool { return !l.Ended() }) {
			if r.First > owed.Last {
				break
			}
			i.First, i.Last = r.First, min(r.Last, owed.Last)
			all = append(all, i)
		}
	}
	return all
}

// RecordDeath records the elements that a worker's death has interrupted. The zxid and the time belong to the transaction
// that deleted the range's assignment. Call it before [Array.Returned].
func (a *Array) RecordDeath(unit array.Range, worker string, zxid int64, at time.Time) {
	if d := a.dead[unit]; d != nil {
		for _, i := range d.interrupted {
			i.Worker, i.Zxid, i.Ended = worker, zxid, at.UnixMilli()
			a.interruptions.Add(i)
			a.unsaved[i.First/array.BlockLen] = true
		}
	}
}

// addInterruptions adds the interruptions and repeats in a report. They must be saved in the transaction that deletes
// the report. It moves the worker's times to the service's clock, by which events are ordered.
func (a *Array) addInterruptions(p Part) {
	for _, s := range p.Spans {
		for l, n := range s.Letters.All() {
			if l.Ran() {
				a.interruptions.Repeated(s.First, s.First+n-1, records.Repeat{Worker: p.Worker, Ended: p.Created.UnixMilli(), Zxid: p.Zxid})
			}
			s.First += n
		}
	}
	for _, i := range p.Interruptions {
		i.Started, i.Ended, i.Zxid = p.Created.UnixMilli()-max(0, i.Ended-i.Started), p.Created.UnixMilli(), p.Zxid
		a.interruptions.Add(i)
	}
}

// WasInterrupted reports whether any element has been interrupted.
func (a *Array) WasInterrupted() bool { return len(a.interruptions.List) > 0 }
