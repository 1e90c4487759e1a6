package seal

import (
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestTaskWithoutTokenHasTheOwnerOfItsSource(t *testing.T) {
	removed := NewTokenID("removed")
	all := OwnerHistory{
		{Tokens: []string{removed.String()}, NextTask: new(task.Seq(10)), standIn: NewTokenID("1")},
		{NextTask: new(task.Seq(20)), standIn: NewTokenID("2")},
	}
	id := task.Seq.TaskID
	large := task.Spec{Shell: strings.Repeat("x", 4096), RetryOf: id(9), Seal: Unsigned(removed)}
	shortened, _ := task.Finished{Spec: task.Inline(large.Encode())}.Short().Known()
	tests := []struct {
		name   string
		number task.Seq
		spec   task.Spec
		want   string
	}{
		{"hook", 10, task.Spec{HookOf: id(9)}, "bob"},
		{"step", 30, task.Spec{StepOf: id(10)}, "bob#2"},
		{"retry of a retry", 30, task.Spec{RetryOf: id(25), RetryRoot: id(0)}, "bob"},
		{"shortened spec", 30, shortened, "bob"},
		{"new task", 30, task.Spec{}, "bob#3"},
		{"retry of a new task", 30, task.Spec{RetryOf: id(20)}, "bob#3"},
		{"numbers that have wrapped around", 1<<31 + 200, task.Spec{RetryOf: id(1<<31 + 100)}, "bob#3"},
	}
	for _, tt := range tests {
		if got := all.HolderOfTask("bob", time.Now(), OriginOf(id(tt.number), &tt.spec)); got != tt.want {
			t.Errorf("%s belongs to %s, want %s", tt.name, got, tt.want)
		}
	}
}
