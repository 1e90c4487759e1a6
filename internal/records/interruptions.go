package records

import (
	"encoding/json"
	"slices"
)

// This file records the attempts of array elements that were interrupted. Elements have no attempt znodes, and a
// dead worker cannot be asked, so the master keeps these attempts in the array's progress znode.

const (
	// MaxInterruptions is the number of interruptions that an array keeps. They take at most about 120 KB as JSON.
	MaxInterruptions = 200

	// MaxRepeats is the number of workers that [Interruption].Repeats lists.
	MaxRepeats = 3
)

// An Interruption describes consecutive elements that lost their worker, or that their worker stopped so that they run
// again.
//
//mw:record Array interruption: An entry of "interruptions" in an array's progress or in a part.
type Interruption struct {
	First   int    `json:"first"`             // the position of the first element
	Last    int    `json:"last"`              // the position of the last element
	Worker  string `json:"worker"`            // the worker's instance name
	Started int64  `json:"started,omitempty"` // the earliest time at which an element can have started, in Unix milliseconds
	Ended   int64  `json:"ended"`             // when the master received the elements back, in Unix milliseconds on the service's clock
	Zxid    int64  `json:"zxid,omitempty"`    // the transaction that returned the elements to the master
	Died    bool   `json:"died,omitempty"`    // the worker died

	// MayHaveStarted is true if the elements were assigned to a dead worker that did not record their start.
	MayHaveStarted bool `json:"may_have_started,omitempty"`

	Repeats []Repeat `json:"repeats,omitempty"` // the first three workers that have run some of the elements again
}

// A Repeat is a worker's first report about interrupted elements that it has run again.
//
//mw:record Array repeat: An entry of "repeats" in an interruption.
type Repeat struct {
	Worker string `json:"worker"`         // the worker's instance name
	Ended  int64  `json:"ended"`          // the time of the report, in Unix milliseconds
	Zxid   int64  `json:"zxid,omitempty"` // the transaction of the report
}

// Covers reports whether the interruption includes the element at a position.
func (i Interruption) Covers(position int) bool { return i.First <= position && position <= i.Last }

// Interruptions is the part of an array's progress znode that lists the newest interruptions.
type Interruptions struct {
	List    []Interruption `json:"interruptions,omitempty"`         // the newest 200 interruptions, oldest first
	Omitted int            `json:"interruptions_omitted,omitempty"` // the number of older interruptions
}

// ParseInterruptions reads the interruptions from the data of a progress znode. Malformed fields are zero.
func ParseInterruptions(data []byte) (l Interruptions) {
	_ = json.Unmarshal(data, &l)
	return l
}

// Encode is the inverse of [ParseInterruptions].
func (l Interruptions) Encode() []byte {
	data, _ := json.Marshal(l) // strings and integers always encode
	return data
}

// Add appends an interruption. If its elements had started, it is also a repeat of their earlier interruptions.
func (l *Interruptions) Add(i Interruption) {
	if !i.MayHaveStarted {
		l.Repeated(i.First, i.Last, Repeat{i.Worker, i.Ended, i.Zxid})
	}
	if l.List = append(l.List, i); len(l.List) > MaxInterruptions {
		l.List = slices.Delete(l.List, 0, 1)
		l.Omitted++
	}
}

// Repeated records that a worker has run the elements from the position first to the position last.
func (l *Interruptions) Repeated(first, last int, r Repeat) {
	isKnown := func(earlier Repeat) bool { return earlier.Worker == r.Worker }
	for k := range l.List {
		i := &l.List[k]
		if i.First <= last && first <= i.Last && len(i.Repeats) < MaxRepeats && !slices.ContainsFunc(i.Repeats, isKnown) {
			i.Repeats = append(i.Repeats, r)
		}
	}
}

// Withdraw removes an element's newest interruption, because its worker has returned with the result. An interruption
// that includes other elements stays.
func (l *Interruptions) Withdraw(position int) {
	for k, i := range slices.Backward(l.List) {
		if i.First == position && i.Last == position {
			l.List = slices.Delete(l.List, k, k+1)
		}
		if i.Covers(position) {
			return
		}
	}
}
