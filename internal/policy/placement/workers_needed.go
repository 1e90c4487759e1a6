package placement

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// Startable describes the waiting tasks that would start if there were enough workers of one kind.
type Startable struct {
	Groups []Group `json:"groups,omitempty"`
	Unfit  int     `json:"unfit,omitempty"` // ready tasks that such a worker cannot run
}

// A Group is a number of interchangeable tasks or array elements.
type Group struct {
	Queue   string        `json:"queue"`
	Needs   task.Amounts  `json:"needs,omitempty"` // excluding cluster-wide limits
	Timeout task.Duration `json:"timeout,omitzero"`
	Nodes   int           `json:"nodes,omitempty"` // set if each task needs several workers
	Count   int           `json:"count"`

	Exclusive bool `json:"exclusive,omitempty"` // each task needs a whole worker
}

// Slots returns the number of slots that each task of the group occupies.
func (g Group) Slots() int { return task.Demand{Needs: g.Needs}.Slots() }

// slotsOn returns the number of slots that each task occupies on a worker with the given number of slots.
func (g Group) slotsOn(slots int) int {
	if g.Exclusive {
		return max(slots, g.Slots())
	}
	return g.Slots()
}

// WorkersNeeded returns how many new workers like the template it takes to start all tasks
// concurrently, but no more than the given maximum. The tasks fill the spare workers first, which are
// idle or still starting. All workers must be eligible for all groups, apart from their deadlines.
func WorkersNeeded(groups []Group, spare []task.Registration, template task.Registration, now time.Time, most int) int {
	groups = slices.Clone(groups)
	slices.SortStableFunc(groups, func(g, h Group) int { // largest first
		return cmp.Or(cmp.Compare(h.slotsOn(math.MaxInt), g.slotsOn(math.MaxInt)), cmp.Compare(len(h.Needs), len(g.Needs)), cmp.Compare(h.Needs[task.Memory], g.Needs[task.Memory]))
	})
	workers := slices.Clone(spare)
	for i := range groups {
		if g := &groups[i]; g.Nodes > 1 {
			for ; g.Count > 0 && g.placeOnNodes(&workers, template, now, len(spare)+most); g.Count-- {
			}
			g.Count = 0
		}
	}
	fill := func(w *task.Registration) (placed bool) {
		free, left := w.Slots, w.Offers
		for i := range groups {
			g := &groups[i]
			for g.Count > 0 && HasTime(w, time.Duration(g.Timeout), now) && Fits(task.Demand{Needs: g.Needs}, free, left) {
				free, left, placed = free-g.slotsOn(free), left.Less(g.Needs), true
				g.Count--
			}
		}
		return placed
	}
	for i := range workers {
		fill(&workers[i])
	}
	n := len(workers) - len(spare)
	for n < most && fill(&template) {
		n++
	}
	return n
}

// placeOnNodes deducts one multi-node task from the workers, and adds workers like the template as
// necessary. It changes nothing and returns false if there would be more than the given number of workers.
func (g *Group) placeOnNodes(workers *[]task.Registration, template task.Registration, now time.Time, most int) bool {
	var chosen []int
	for i := 0; i < most && len(chosen) < g.Nodes; i++ {
		w := &template
		if i < len(*workers) {
			w = &(*workers)[i]
		}
		if HasTime(w, time.Duration(g.Timeout), now) && Fits(task.Demand{Needs: g.Needs}, w.Slots, w.Offers) {
			chosen = append(chosen, i)
		}
	}
	if len(chosen) < g.Nodes {
		return false
	}
	for _, i := range chosen {
		if i == len(*workers) {
			*workers = append(*workers, template)
		}
		w := &(*workers)[i]
		w.Slots, w.Offers = w.Slots-g.slotsOn(w.Slots), w.Offers.Less(g.Needs)
	}
	return true
}
