package submit

import (
	"fmt"
	"testing"

	"github.com/mwqueue/mw/task/array"
)

func TestFailuresSortedByCount(t *testing.T) {
	ways := make(map[string]*Failure)
	at := 0
	for i := range maxFailureGroups + 2 { // group i has i+1 elements, so the last group is the largest
		ways[fmt.Sprint(i)] = &Failure{Text: fmt.Sprint(i), Elements: []array.Range{{First: at, Last: at + i}}}
		at += i + 1
	}
	var f Failures
	f.rank(ways)
	if len(f.Ways) != maxFailureGroups || f.Ways[0].Text != fmt.Sprint(maxFailureGroups+1) || f.Others != 1+2 {
		t.Errorf("got %d groups, the first is %+v, and %d other elements", len(f.Ways), f.Ways[0], f.Others)
	}
}
