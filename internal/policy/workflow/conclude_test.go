package workflow

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestSkipAfterSuccess(t *testing.T) {
	const first, second, third = "task-0000000001", "task-0000000002", "task-0000000003"
	tests := []struct {
		name      string
		after     task.After
		tolerated bool
		want      task.Status
	}{
		{"ordinary step", task.After{}, false, task.StatusFailed},
		{"ordinary step after an allowed failure", task.After{If: task.IfDone}, true, task.StatusFailed},
		{"failure handler", task.After{If: task.IfFailed}, false, task.StatusDone},
		{"fan-out", task.After{Each: task.EachItem}, false, task.StatusFailed},
		{"fan-out over an allowed failure", task.After{Each: task.EachItem}, true, task.StatusDone},
		{"elements after an allowed failure", task.After{Each: task.EachElement}, true, task.StatusDone},
	}
	for _, tt := range tests {
		tt.after.Task = first
		steps := []FinishedStep{
			{ID: first, Status: task.StatusDone, Tolerated: tt.tolerated},
			{ID: second, Status: task.StatusSkipped, Last: task.Attempt{SkippedFor: first}, After: []task.After{tt.after}},
			{ID: third, Status: task.StatusSkipped, Last: task.Attempt{SkippedFor: second}, After: []task.After{{Task: second}}},
		}
		if got, a := Conclude(steps, func(id task.ID) bool { return id == first }); got != tt.want {
			t.Errorf("%s: status = %s (%s), want %s", tt.name, got, a.Error, tt.want)
		}
	}
}
