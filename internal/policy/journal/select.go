package journal

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/task"
)

// A Case is one event that a select waits for. It has exactly one field.
type Case struct {
	Topic   string   `json:"topic,omitempty"`   // A message arrives on this topic.
	Task    task.ID  `json:"task,omitempty"`    // This task finishes.
	Seconds *float64 `json:"seconds,omitempty"` // This time passes after the select has begun.
}

// Label describes the event for people.
func (c Case) Label() string {
	switch {
	case c.Seconds != nil:
		return fmt.Sprintf("a timer of %v", Duration(*c.Seconds))
	case c.Task != "":
		return "the end of " + string(c.Task)
	}
	return fmt.Sprintf("a message on %q", c.Topic)
}

func (c Case) isNoTask() bool { return c.Task == "" }

func checkCases(cases []Case) error {
	if len(cases) == 0 || len(cases) > MaxCases {
		return Refusef("a select needs 1 to %d cases", MaxCases)
	}
	for i, c := range cases {
		_, isTask := c.Task.Seq()
		switch {
		case c.Topic != "" && c.Task == "" && c.Seconds == nil:
			if err := CheckName(c.Topic); err != nil {
				return err
			}
		case c.Topic == "" && isTask && c.Seconds == nil:
		case c.Topic == "" && c.Task == "" && c.Seconds != nil && *c.Seconds <= MaxWait.Seconds():
		default:
			return Refusef("case %d needs one of a topic, a task's ID, or a timer of at most 100 years", i)
		}
	}
	return nil
}

// FirstTimer returns the index of the shortest timer, or -1.
func FirstTimer(cases []Case) int {
	first := -1
	for i, c := range cases {
		if c.Seconds != nil && (first < 0 || *c.Seconds < *cases[first].Seconds) {
			first = i
		}
	}
	return first
}

// FirstEvent returns the index of the case that has won a select, or -1. The events map holds the times of the cases
// whose message or task is there. All earlier events are known up to the time in now.
func (e *Entry) FirstEvent(events map[int]time.Time, now time.Time) int {
	first := -1
	for i := range e.Cases {
		if at, ok := events[i]; ok && (first < 0 || at.Before(events[first])) {
			first = i
		}
	}
	timer := FirstTimer(e.Cases)
	if first < 0 && e.IsDue(now) {
		return timer
	}
	if at := events[first]; first >= 0 && e.IsDue(at) && (at.After(e.Until) || timer < first) {
		return timer
	}
	return first
}
