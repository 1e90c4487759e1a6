package master

import (
	"testing"

	"github.com/mwqueue/mw/internal/sys/memoryreport"
)

func TestMemberThatIsDownDoesNotRaiseTheBudget(t *testing.T) {
	var tracker memoryTracker
	for _, step := range []struct {
		name   string
		report memoryreport.Report
		want   int64
	}{
		{"a member has never started", memoryreport.Report{Limit: 900, Members: 3, Unknown: 1}, 900},
		{"all are known", memoryreport.Report{Limit: 100, Members: 3}, 100},
		{"the others restart without the smallest", memoryreport.Report{Limit: 900, Members: 3, Unknown: 1}, 100},
		{"it returns with more memory", memoryreport.Report{Limit: 500, Members: 3}, 500},
	} {
		if tracker.reported(step.report); tracker.report.Limit != step.want {
			t.Errorf("%s: the limit is %d, want %d", step.name, tracker.report.Limit, step.want)
		}
	}
}
