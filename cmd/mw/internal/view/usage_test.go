package view

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestPeakMemoryIsShownAgainstTheAttemptsLimit(t *testing.T) {
	for want, allocation := range map[string]*task.Allocation{
		"100M of 1G":   nil,
		"100M of 200M": {Memory: 200 << 20, Nodes: 1},
		"100M of 300M": {Memory: 900 << 20, Nodes: 3},
		"100M":         {Nodes: 1}, // --mem was added for a later attempt
	} {
		got := UsageText(task.Attempt{PeakMemory: 100 << 20, Allocation: allocation}, task.Amounts{task.Memory: 1 << 30})
		if !strings.HasSuffix(got, "peak memory "+want) {
			t.Errorf("got %q, want the peak memory %s", got, want)
		}
	}
}
