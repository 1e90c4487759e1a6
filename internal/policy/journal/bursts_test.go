package journal

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestSortBurstsRestoresTheOrderOfDelivery(t *testing.T) {
	step := func(name string, burst, ended task.Duration) Entry {
		return Entry{Key: Key{Step, name, 1}, Done: true, Overlap: Overlap{Burst: burst, Ended: ended}}
	}
	entries := []Entry{
		step("a", 0, 0), step("d", 50, 52), step("b", 0, 50), step("c", 50, 51),
		step("f", 7, 9), step("e", 0, 7), // A later attempt has its own clock.
	}
	sortBursts(entries)
	var got string
	for _, e := range entries {
		got += e.Name
	}
	if got != "abcdef" {
		t.Errorf("order = %s, want abcdef", got)
	}
}
