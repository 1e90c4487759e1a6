// Package stream defines a task's stream: the values that its handler emits while it runs, such as the tokens of a
// model's answer. It has the items, their stored form, and a worker's queue of unsent items. Package streams stores them.
package stream

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// These limits bound the memory of the coordination servers.
const (
	MaxValue   = 64 << 10 // bytes of one item's JSON text
	MaxTask    = 1 << 20  // bytes of one stream
	MaxCluster = 64 << 20 // bytes of all streams, including the servers' overhead

	Retention = 10 * time.Minute // how long a stream stays after the end of its task
)

// ErrFull reports that gaps were stored in place of the values of a request. The request must not be repeated.
var ErrFull = errors.New("the servers' memory budget is full, so emitted items are dropped")

// An Item is one value of a task's stream, or a gap.
type Item struct {
	Cursor string `json:"cursor" doc:"An opaque position. A reader that passes it as after receives the later items."`
	Origin
	Value json.RawMessage `json:"value,omitempty"` // Any JSON value. Absent in a gap.
	Gap   bool            `json:"gap,omitempty"`   // Items may be missing at this position.

	Restart bool `json:"restart,omitempty"` // Set in a gap if the task has run again and emitted other items. Discard the earlier items outside steps.

	// Cause is "memory" in a gap whose items were refused or deleted early because of the servers' memory budget.
	Cause string `json:"cause,omitempty"`
}

// CauseMemory is the only [Item].Cause.
const CauseMemory = "memory"

// An Origin identifies the code that has emitted an item. It is zero for a gap.
type Origin struct {
	Attempt int    `json:"attempt,omitempty"` // The attempt's number, starting at 1.
	Step    string `json:"step,omitempty"`    // The name of the durable function's step, followed by #2 for its second call.
	Try     int    `json:"try,omitempty"`     // The number of the step's try, starting at 1.
	Element *int   `json:"element,omitempty"` // The element's number, if the task is a job array.
}

// An Emission is an item on its way from a worker to the stream.
type Emission struct {
	Value json.RawMessage `json:"value,omitempty" doc:"Any JSON value of up to 64 KiB."`
	Gap   bool            `json:"gap,omitempty" doc:"The worker has dropped items at this position."`
	Step  string          `json:"step,omitempty" doc:"The name of the running step, followed by #2 for its second call."`
	Try   int             `json:"try,omitempty" doc:"The number of that step's try, starting at 1."`

	Place    string `json:"place,omitempty" doc:"In a durable function: the journal's origin and a colon. Outside steps, the digest of the items so far follows."`
	N        int    `json:"n,omitempty" doc:"Outside the steps of a durable function: the item's number, starting at 1."`
	Replayed bool   `json:"replayed,omitempty" doc:"Set by workers of 1.6.0 if an earlier attempt may have sent the item."`
}

// isRestart reports whether the emission withdraws the earlier items outside steps.
func (e *Emission) isRestart() bool { return e.Gap && e.Place != "" && e.Step == "" && e.N == 0 }

// ForOldMaster returns the emission of a [Replay] for a master of 1.6.0. That release cannot report what the stream has
// received, but drops a replayed item by its number.
func (e *Emission) ForOldMaster() Emission {
	old := *e
	if old.Place = ""; e.N > 0 {
		old.Place, old.Replayed = originOf(e.Place)+"/", true
	}
	return old
}

// Size estimates the bytes that an emission adds to a request.
func (e *Emission) Size() int {
	const fieldNames = 48
	return fieldNames + len(e.Value) + len(e.Step) + len(e.Place)
}

// ParseCursor returns the position of a cursor. An empty cursor is the stream's start.
func ParseCursor(cursor string) (int64, error) {
	if cursor == "" {
		return 0, nil
	}
	position, err := strconv.ParseUint(cursor, 10, 63)
	if err != nil {
		return 0, fmt.Errorf("%.40q is not a cursor: use the cursor of an item, or none to read from the start", cursor)
	}
	return int64(position), nil
}

// RestartAt is like [GapAt], for a restart.
func RestartAt(position int64) Item {
	item := GapAt(position)
	item.Restart = true
	return item
}

// GapAt returns a gap after which the stream continues at the given position.
func GapAt(position int64) Item { return Item{Cursor: strconv.FormatInt(position, 10), Gap: true} }
