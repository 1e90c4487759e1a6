package ops

import (
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// RecentEnds counts the tasks that finished within [submit.OverviewSpan]. Each array element counts as one task.
type RecentEnds struct {
	Ended, Failed int
	IsPartial     bool // more tasks may have failed
}

// An EndCounter derives [RecentEnds] from consecutive overviews. Arrays store no end times for their elements, so
// the counter uses the growth of their counts. The zero value is ready to use.
type EndCounter struct {
	arrays map[task.ID]timedEnds // the totals of each array when it was last seen
	growth []timedEnds
}

type timedEnds struct {
	RecentEnds
	at time.Time
}

// Count adds an overview, and returns the current counts.
func (c *EndCounter) Count(o Overview, now time.Time) RecentEnds {
	since := now.Add(-submit.OverviewSpan)
	sum := RecentEnds{o.Ended, o.Failed, o.Unread > 0}
	var others RecentEnds // the listed tasks that are not arrays
	for _, t := range o.Tasks {
		hasElements := t.Elements != nil && t.Elements.All() > 0
		if hasElements {
			c.observe(t, now)
		}
		if !t.Ended.After(since) || t.Spec.Workflow != nil && !hasElements {
			continue
		}
		failed := 0
		if task.Status(t.State).IsFailure() {
			failed = 1
		}
		if hasElements { // The overview counts the array as one task.
			sum.Ended, sum.Failed = sum.Ended-1, sum.Failed-failed
		} else {
			others.Ended, others.Failed = others.Ended+1, others.Failed+failed
		}
	}
	// The overview has not counted the arrays that are already in the history.
	sum.Ended, sum.Failed = max(sum.Ended, others.Ended), max(sum.Failed, others.Failed)

	maps.DeleteFunc(c.arrays, func(_ task.ID, e timedEnds) bool { return !e.at.After(since) })
	c.growth = slices.DeleteFunc(c.growth, func(e timedEnds) bool { return !e.at.After(since) })
	for _, e := range c.growth {
		sum = RecentEnds{sum.Ended + e.Ended, sum.Failed + e.Failed, sum.IsPartial || e.IsPartial}
	}
	return sum
}

// observe records how many of an array's elements have finished since the last overview.
func (c *EndCounter) observe(t Task, now time.Time) {
	if c.arrays == nil {
		c.arrays = make(map[task.ID]timedEnds)
	}
	total := RecentEnds{Ended: t.Elements.All() - t.Elements.Left, Failed: t.Elements.Failures()}
	before, isKnown := c.arrays[t.ID]
	c.arrays[t.ID] = timedEnds{total, now}
	added := timedEnds{RecentEnds{Ended: total.Ended - before.Ended, Failed: total.Failed - before.Failed}, now}
	if !isKnown && now.Sub(t.Submitted) > submit.OverviewSpan { // Its elements may have finished earlier.
		added.RecentEnds = RecentEnds{IsPartial: total.Failed > 0}
	}
	if !t.Ended.IsZero() {
		added.at = t.Ended
	}
	if added.RecentEnds != (RecentEnds{}) {
		c.growth = append(c.growth, added)
	}
}
