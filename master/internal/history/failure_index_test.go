package history

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// An indexedTask is a finished task in a test. Its number is its position in the list.
type indexedTask struct {
	status task.Status
	spec   task.Spec
	last   task.Attempt
	isLive bool
}

func id(n task.Seq) task.ID { return n.TaskID() }

func retryOf(n, root task.Seq) task.Spec { return task.Spec{RetryOf: id(n), RetryRoot: id(root)} }

func after(n task.Seq) task.Spec { return task.Spec{After: []task.After{{Task: id(n)}}} }

func withSteps(own, reused []task.ID) task.Attempt {
	return task.Attempt{Steps: workflow.NewManifest(own, reused).Encode()}
}

// indexOf returns an index of the tasks.
func indexOf(tasks []indexedTask) *failureIndex {
	x := newFailureIndex()
	for i, t := range tasks {
		n := task.Seq(i)
		e := newIndexEntry(id(n), t.status, &t.spec, &t.last)
		if t.isLive {
			x.add(n, e)
		} else {
			x.addArchived(n, e)
		}
		x.selector() // Each addition must invalidate the decisions that depend on it.
	}
	return x
}

func keptBy(x *failureIndex, count int) (kept []task.Seq) {
	keeps := x.selector()
	for n := range task.Seq(count) {
		if keeps(n) {
			kept = append(kept, n)
		}
	}
	return kept
}

func TestFailureIndexKeeps(t *testing.T) {
	const done, failed, skipped, cancelled = task.StatusDone, task.StatusFailed, task.StatusSkipped, task.StatusCancelled
	array := &task.Array{Count: 3}
	tests := []struct {
		name  string
		tasks []indexedTask
		want  []task.Seq
	}{
		{"every state of failure", []indexedTask{
			{status: done}, {status: failed}, {status: cancelled}, {status: task.StatusTimedOut}, {status: task.StatusDead},
			{status: task.StatusLost}, {status: task.StatusExpired}, {status: skipped},
		}, []task.Seq{1, 3, 4, 5, 6}},
		{"a rejected request", []indexedTask{{status: failed, spec: task.Spec{Control: "cancel"}}}, nil},
		{"a successful retry", []indexedTask{{status: failed}, {status: failed}, {status: done, spec: retryOf(0, 0)}}, []task.Seq{1}},
		{"a cancelled retry", []indexedTask{{status: failed}, {status: cancelled, spec: retryOf(0, 0)}}, nil},
		{"a failed retry", []indexedTask{{status: failed}, {status: failed, spec: retryOf(0, 0)}}, []task.Seq{0, 1}},
		{"the second retry succeeds", []indexedTask{
			{status: failed}, {status: failed, spec: retryOf(0, 0)}, {status: done, spec: retryOf(1, 0)},
		}, nil},
		{"some elements are retried", []indexedTask{
			{status: failed, spec: task.Spec{Array: array}},
			{status: done, spec: task.Spec{Array: array, RetryRoot: id(0), RetryPartial: true}},
		}, []task.Seq{0, 1}},
		{"the other elements are retried too", []indexedTask{
			{status: failed, spec: task.Spec{Array: array}},
			{status: done, spec: task.Spec{Array: array, RetryRoot: id(0), RetryPartial: true}},
			{status: done, spec: task.Spec{Array: array, RetryRoot: id(0), RetryRemaining: true}},
		}, nil},
		{"only direct dependencies", []indexedTask{
			{status: done}, {status: done, spec: after(0)}, {status: failed, spec: after(1)},
		}, []task.Seq{1, 2}},
		{"the retry of a dependency", []indexedTask{
			{status: failed}, {status: done, spec: retryOf(0, 0)}, {status: failed, spec: after(0)},
		}, []task.Seq{0, 1, 2}},
		{"the task of a hook", []indexedTask{{status: done}, {status: failed, spec: task.Spec{HookOf: id(0)}}}, []task.Seq{0, 1}},
		{"skipped dependents, with their other dependencies", []indexedTask{
			{status: done}, {status: failed},
			{status: skipped, spec: after(0), last: task.Attempt{SkippedFor: id(1)}},
			{status: skipped, spec: after(2), last: task.Attempt{SkippedFor: id(2)}},
		}, []task.Seq{0, 1, 2, 3}},
		{"the dependent of a cancelled task", []indexedTask{
			{status: cancelled}, {status: skipped, spec: after(0), last: task.Attempt{SkippedFor: id(0)}},
		}, nil},
		{"a workflow", []indexedTask{
			{status: failed, last: withSteps([]task.ID{id(1), id(2), id(4)}, nil)},
			{status: done}, {status: failed}, {status: done}, {status: skipped},
		}, []task.Seq{0, 1, 2, 4}},
		{"a workflow that fails again", []indexedTask{
			{status: failed, last: withSteps([]task.ID{id(1), id(2)}, nil)}, {status: done}, {status: failed},
			{status: failed, spec: retryOf(0, 0), last: withSteps([]task.ID{id(4)}, []task.ID{id(1)})},
			{status: done, spec: retryOf(2, 2)},
		}, []task.Seq{0, 1, 2, 3, 4}},
		{"a resumed workflow", []indexedTask{
			{status: failed, last: withSteps([]task.ID{id(1), id(2)}, nil)}, {status: done}, {status: failed},
			{status: done, spec: retryOf(0, 0), last: withSteps([]task.ID{id(4)}, []task.ID{id(1)})},
			{status: done, spec: retryOf(2, 2)},
		}, nil},
		{"the retry of a failure in /tasks", []indexedTask{
			{status: failed, isLive: true}, {status: done, spec: retryOf(0, 0)},
		}, []task.Seq{0, 1}},
		{"hand-written cycles and invalid IDs", []indexedTask{
			{status: failed, spec: retryOf(1, 1), last: task.Attempt{SkippedFor: id(1)}},
			{status: skipped, spec: retryOf(0, 0), last: task.Attempt{SkippedFor: id(0)}},
			{status: done, spec: task.Spec{RetryOf: "nonsense"}},
		}, []task.Seq{0, 1}},
	}
	for _, tt := range tests {
		if got := keptBy(indexOf(tt.tasks), len(tt.tasks)); !slices.Equal(got, tt.want) {
			t.Errorf("%s: kept %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestFailureIndexFollowsRemovals(t *testing.T) {
	tasks := []indexedTask{
		{status: task.StatusDone}, {status: task.StatusFailed, spec: after(0)},
		{status: task.StatusFailed}, {status: task.StatusDone, spec: retryOf(2, 2)},
	}
	x := indexOf(tasks)
	x.remove(records.TaskSetOf([]uint32{1, 3}))
	if got := keptBy(x, len(tasks)); !slices.Equal(got, []task.Seq{2}) {
		t.Errorf("kept %v, want only the failure whose retry was removed", got)
	}
}

func TestFailureIndexIsEmptyWithoutFailures(t *testing.T) {
	step := task.Spec{StepOf: id(0), After: after(1).After}
	x := indexOf([]indexedTask{
		{status: task.StatusDone, last: withSteps([]task.ID{id(1), id(2)}, nil)}, {status: task.StatusCancelled},
		{status: task.StatusSkipped, spec: step, last: task.Attempt{SkippedFor: id(1)}},
	})
	if len(x.entries) != 0 {
		t.Errorf("the index has %d entries", len(x.entries))
	}
}
