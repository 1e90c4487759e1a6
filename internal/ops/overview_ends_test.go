package ops

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestRecentEndsCountEachElementOnce(t *testing.T) {
	start := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	at := func(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }
	running := func(id task.ID, submitted int, c array.Counts) Task {
		return Task{TaskStatus: TaskStatus{ID: id, State: "assigned", Submitted: at(submitted), Elements: &c}}
	}
	failed := running("new", -5, array.Counts{Done: 6, Failed: 4})
	failed.State, failed.Ended = "failed", at(19)
	command := Task{TaskStatus: TaskStatus{ID: "command", State: "failed", Ended: at(18)}}
	old := func(failures int) Task {
		return running("old", -3600, array.Counts{Left: 100 - failures, Failed: failures})
	}

	var c EndCounter
	for _, step := range []struct {
		name     string
		second   int
		overview Overview
		want     RecentEnds
	}{
		{"a new array", 0, Overview{Tasks: []Task{running("new", -5, array.Counts{Left: 7, Done: 1, Failed: 2})}}, RecentEnds{3, 2, false}},
		{"the array and a command end", 20, Overview{Tasks: []Task{failed, command}, Ended: 2, Failed: 2}, RecentEnds{11, 5, false}},
		{"the array is in the history", 30, Overview{Tasks: []Task{failed, command}, Ended: 1, Failed: 1}, RecentEnds{11, 5, false}},
		{"the first elements expire", 70, Overview{Tasks: []Task{failed, command}, Ended: 1, Failed: 1}, RecentEnds{8, 3, false}},
		{"everything expires", 90, Overview{Tasks: []Task{failed, command}}, RecentEnds{}},
		{"an old array has failures of unknown age", 100, Overview{Tasks: []Task{old(50)}}, RecentEnds{0, 0, true}},
		{"the old array has new failures", 130, Overview{Tasks: []Task{old(52)}}, RecentEnds{2, 2, true}},
		{"a whole minute was observed", 161, Overview{Tasks: []Task{old(53)}}, RecentEnds{3, 3, false}},
	} {
		if got := c.Count(step.overview, at(step.second)); got != step.want {
			t.Errorf("%s: counts = %+v, want %+v", step.name, got, step.want)
		}
	}
}
