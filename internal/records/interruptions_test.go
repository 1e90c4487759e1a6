package records

import (
	"fmt"
	"testing"
)

func TestInterruptionsAreBounded(t *testing.T) {
	var l Interruptions
	for i := range 3 * MaxInterruptions {
		l.Add(Interruption{First: i, Last: i, Worker: "w"})
	}
	for i := range 3 * MaxRepeats {
		l.Repeated(0, 3*MaxInterruptions, Repeat{Worker: fmt.Sprint("w", i/2)})
	}
	l = ParseInterruptions(l.Encode())
	if len(l.List) != MaxInterruptions || l.Omitted != 2*MaxInterruptions || l.List[0].First != l.Omitted {
		t.Fatalf("got %d interruptions from %+v on, and %d omitted", len(l.List), l.List[0], l.Omitted)
	}
	if got := fmt.Sprint(l.List[0].Repeats); got != "[{w0 0 0} {w1 0 0} {w2 0 0}]" {
		t.Errorf("the repeats are %s, want the first three workers", got)
	}
}
