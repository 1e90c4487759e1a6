package placement

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestWorkersNeeded(t *testing.T) {
	now := time.Unix(1e9, 0)
	template := task.Registration{Slots: 4, Offers: task.Amounts{task.Memory: 8}}
	expiring := template
	expiring.Deadline = now.Add(time.Minute)
	for _, tt := range []struct {
		name   string
		groups []Group
		spare  []task.Registration
		want   int
	}{
		{"slots", []Group{{Count: 9}}, nil, 3},
		{"maximum", []Group{{Count: 1e6}}, nil, 10},
		{"memory", []Group{{Needs: task.Amounts{task.Memory: 5}, Count: 3}}, nil, 3},
		{"small tasks fill gaps", []Group{{Count: 2}, {Needs: task.Amounts{task.CPUs: 3}, Count: 2}}, nil, 2},
		{"exclusive", []Group{{Count: 2}, {Exclusive: true, Count: 2}}, nil, 3},
		{"too large", []Group{{Needs: task.Amounts{task.CPUs: 5}, Count: 1}}, nil, 0},
		{"spare worker", []Group{{Count: 5}}, []task.Registration{expiring}, 1},
		{"spare worker lacks time", []Group{{Timeout: task.Duration(time.Hour), Count: 5}}, []task.Registration{expiring}, 2},
	} {
		if got := WorkersNeeded(tt.groups, tt.spare, template, now, 10); got != tt.want {
			t.Errorf("%s: got %d workers, want %d", tt.name, got, tt.want)
		}
	}
}

func TestWorkersNeededForMultiNodeTasks(t *testing.T) {
	template := task.Registration{Slots: 2}
	for _, c := range []struct{ count, spare, most, want int }{
		{count: 1, most: 9, want: 3},
		{count: 2, most: 9, want: 3}, // the tasks share the workers
		{count: 3, most: 5, want: 3}, // the third task cannot get all of its nodes
		{count: 1, spare: 1, most: 2, want: 2},
		{count: 1, most: 2, want: 0},
	} {
		spare := slices.Repeat([]task.Registration{template}, c.spare)
		if got := WorkersNeeded([]Group{{Nodes: 3, Count: c.count}}, spare, template, time.Time{}, c.most); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
