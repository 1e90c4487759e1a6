package worker

import (
	"context"
	"slices"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// storedAttempts serves attempt records by path.
type storedAttempts struct {
	byPath map[string][]byte
}

func (s storedAttempts) Get(_ context.Context, path string) ([]byte, coordinator.Stat, error) {
	if data, ok := s.byPath[path]; ok {
		return data, coordinator.Stat{}, nil
	}
	return nil, coordinator.Stat{}, coordinator.ErrNoNode
}

// The memory doubles only after an out-of-memory kill, and never exceeds the maximum.
func TestMemoryDoublesAfterEachKill(t *testing.T) {
	spec := task.Spec{Shell: "true", Needs: task.Amounts{task.Memory: 100}, MaxMemory: 500}
	stored := storedAttempts{byPath: make(map[string][]byte)}
	var limits []int64
	for i, wasKilled := range []bool{true, false, true, true, true, false} {
		a := &attempt{task: task.Seq(1).TaskID(), number: i + 1, spec: spec, tasks: stored}
		if err := raiseMemory(t.Context(), a); err != nil {
			t.Fatal(err)
		}
		limits = append(limits, a.spec.Needs[task.Memory])
		r := task.Attempt{Outcome: task.OutcomeFailed}
		if wasKilled {
			requestMemory(&r, a.spec)
		}
		stored.byPath[task.AttemptPath(a.task, a.number)] = r.Encode()
	}
	if want := []int64{100, 200, 200, 400, 500, 500}; !slices.Equal(limits, want) {
		t.Errorf("the limits are %v, want %v", limits, want)
	}
}
