package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// The client creates the rest of an array after the master has read it, and before the master follows its znodes.
func TestArrayThatWasCompletedMeanwhileIsReadAtOnce(t *testing.T) {
	parked := time.Now().Add(parkTime)
	for _, tt := range []struct {
		name   string
		others int // below the task, by the first listing
		waits  bool
	}{{"nothing new", 1, true}, {"one more", 2, false}} {
		a := &activeArray{generation: 1, missing: 1, others: 1, parkedUntil: parked}
		b := &Board{arrays: arrayTable{byTask: map[task.Seq]*activeArray{7: a}}}
		b.PartsRead(Unit{Task: 7}, 1, nil, tt.others)
		if a.parkedUntil.IsZero() == tt.waits || a.dirty == tt.waits {
			t.Errorf("%s: waits until %v, touched %v", tt.name, a.parkedUntil, a.dirty)
		}
	}
}
