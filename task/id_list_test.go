package task_test

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestIDListIsCompact(t *testing.T) {
	const want = "4294967295,0-2,7"
	if got := task.NewIDList(task.IDList("4294967295,0,1-2,x,9-8,7").IDs()...); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzIDList(f *testing.F) {
	f.Add("41,45-48")
	f.Add("0-4294967295")
	f.Fuzz(func(t *testing.T, text string) {
		ids := task.IDList(text).IDs()
		if again := task.NewIDList(ids...); len(ids) > task.MaxAfter || !slices.Equal(again.IDs(), ids) {
			t.Errorf("%q has %d tasks, and is encoded as %q", text, len(ids), again)
		}
	})
}
