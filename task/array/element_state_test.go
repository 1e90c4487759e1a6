package array

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestRecordOfAnEarlierAttemptDoesNotMatch(t *testing.T) {
	for _, tt := range []struct {
		state  Letter
		record task.Attempt
		want   bool
	}{
		{Done, task.Attempt{Outcome: task.OutcomeDone}, true},
		{Done, task.Attempt{Outcome: task.OutcomeFailed}, false},
		{Failed, task.Attempt{Outcome: task.OutcomeFailed}, true},
		{Failed, task.Attempt{Outcome: task.OutcomeFailed, Again: 1}, false},
		{Cancelled, task.Attempt{Outcome: task.OutcomeFailed, Again: 1}, true},
	} {
		if got := tt.state.Matches(tt.record); got != tt.want {
			t.Errorf("%c.Matches(%+v) = %t, want %t", tt.state, tt.record, got, tt.want)
		}
	}
}
