package submit

import (
	"time"

	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// addInterruptions queues the events of an array's interrupted elements, unless earlier polls have found them.
func (v *eventPoll) addInterruptions(t taskstore.Snapshot) {
	if t.Spec.Array == nil {
		return
	}
	for _, i := range t.Interruptions.List {
		e := Event{Task: t.ID, Name: t.Spec.Name, Queue: t.Spec.Queue, Elements: RangeName(t.ID, *t.Spec.Array, array.Range{First: i.First, Last: i.Last})}
		for _, r := range i.Repeats {
			e.Event, e.Worker = EventRepeated, r.Worker
			v.addOnce(e, r.Zxid, r.Ended)
		}
		e.Event, e.Worker, e.Outcome, e.MayHaveStarted = EventInterrupted, i.Worker, task.OutcomeInterrupted, i.MayHaveStarted
		if i.Died {
			e.Outcome = task.OutcomeLost
		}
		v.addOnce(e, i.Zxid, i.Ended)
	}
}

// addOnce is like add for an event that every poll finds again. The time is in Unix milliseconds.
func (v *eventPoll) addOnce(e Event, zxid, at int64) {
	key := keyOf(e, zxid)
	v.mu.Lock()
	if v.l.interruptions[e.Task] == nil {
		v.l.interruptions[e.Task] = make(map[eventKey]bool)
	}
	isKnown := v.l.interruptions[e.Task][key]
	v.l.interruptions[e.Task][key] = true
	v.mu.Unlock()
	if !isKnown && zxid != 0 {
		v.add(e, zxid, time.UnixMilli(at))
	}
}
