package array

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// Unit is a range of an array's elements that is assigned to one worker. The elements run
// sequentially.
type Unit struct {
	Task task.Seq
	Range
}

// Name returns the name of the unit's assignment znode, such as "task-0000000042.100-199".
func (u Unit) Name() string {
	return fmt.Sprintf("%s.%d-%d", u.Task.TaskID(), u.First, u.Last)
}

// ParseUnit parses the name of a [Unit]'s assignment znode. The "cancelled" result is true if the
// name ends in ".cancel", which instructs the worker to cancel some elements. ok is false for a
// plain task ID, or any other name that [Unit.Name] would not produce.
func ParseUnit(name string) (u Unit, cancelled, ok bool) {
	name, cancelled = task.CutCancel(name)
	id, elements, isRange := strings.Cut(name, ".")
	if !isRange {
		return Unit{}, false, false
	}
	first, last, _ := strings.Cut(elements, "-")
	seq, ok := task.ParseSeq(id)
	from, err1 := strconv.Atoi(first)
	to, err2 := strconv.Atoi(last)
	u = Unit{seq, Range{from, to}}
	if !ok || err1 != nil || err2 != nil || from < 0 || from > to || to >= task.MaxElements || u.Name() != name {
		return Unit{}, false, false
	}
	return u, cancelled, true
}

// Assignment is the data of the znode that assigns a [Unit] to a worker.
type Assignment struct {
	task.Assignment
	Owed
}

// ParseAssignment parses the data of a [Unit]'s assignment znode. If the [Owed] fields are
// malformed, all of the unit's elements count as unreported.
func ParseAssignment(data []byte) Assignment {
	a := Assignment{Assignment: task.ParseAssignment(data)}
	if json.Unmarshal(data, &a.Owed) != nil {
		a.Owed = Owed{}
	}
	return a
}

// Encode is the inverse of [ParseAssignment].
func (a Assignment) Encode() []byte {
	data, _ := json.Marshal(a) // cannot fail for these field types
	return data
}

const (
	// MaxUnit is the maximum number of elements in a unit.
	MaxUnit = 10_000

	// targetUnitTime is the intended run time of a [Unit]. Units get shorter near the end of an
	// array, but not below minUnitTime, so that reporting does not dominate a worker's time.
	targetUnitTime = time.Second
	minUnitTime    = 50 * time.Millisecond

	// paceWindow is the amount of recent run time over which [Pace] averages.
	paceWindow = 10 * time.Second
)

// Pace estimates the duration of an array's elements from recent worker reports. The master uses it
// to choose the size of each new [Unit]. The zero value has no samples.
type Pace struct {
	ended float64 // number of elements sampled
	took  float64 // their total run time, in seconds
}

// Add records a sample: the number of elements that ended, and their total run time.
func (p *Pace) Add(ended int, took task.Duration) {
	if ended <= 0 || took < 0 {
		return
	}
	p.ended += float64(ended)
	p.took += time.Duration(took).Seconds()
	if most := paceWindow.Seconds(); p.took > most { // decay older samples
		p.ended *= most / p.took
		p.took = most
	}
}

// Next returns the number of elements for the next [Unit], given the number of unassigned elements
// and the number of slots that run the array. A unit normally takes one second. Units shrink near
// the end so that all slots finish together. Without samples, the size is 1, so that no element
// waits behind a slow element.
func (p Pace) Next(left, slots int) int {
	if p.ended == 0 {
		return min(left, 1)
	}
	share := left / (2 * max(slots, 1))
	return min(left, max(min(p.Within(targetUnitTime), share), p.Within(minUnitTime), 1))
}

// Within returns the estimated number of elements that one slot runs in d, at most [MaxUnit].
func (p Pace) Within(d time.Duration) int {
	return int(min(d.Seconds()*p.ended/max(p.took, 1e-9), MaxUnit))
}
