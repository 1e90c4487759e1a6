package board

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestChoose(t *testing.T) {
	tests := []struct {
		name    string
		workers []capacity
		avoid   []string
		want    int
	}{
		{name: "nobody", want: -1},
		{name: "nobody has room", workers: []capacity{{worker: "w1"}, {worker: "w2"}}, want: -1},
		{name: "most free slots", workers: []capacity{{worker: "w1", free: 1}, {worker: "w2", free: 2}}, want: 1},
		{name: "tie goes to the first name", workers: []capacity{{worker: "w1", free: 2}, {worker: "w2", free: 2}}, want: 0},
		{name: "a free slot beats any room ahead", workers: []capacity{{worker: "w1", prefetch: 900}, {worker: "w2", free: 1}}, want: 1},
		{name: "free slots count, room ahead does not", workers: []capacity{{worker: "w1", free: 1, prefetch: 50}, {worker: "w2", free: 2}}, want: 1},
		{name: "most room ahead when no slot is free", workers: []capacity{{worker: "w1", prefetch: 3}, {worker: "w2", prefetch: 4}}, want: 1},
		{name: "away from where it died", workers: []capacity{{worker: "w1", free: 8}, {worker: "w2", prefetch: 1}}, avoid: []string{"w1"}, want: 1},
		{name: "back where it died when nobody else has room", workers: []capacity{{worker: "w1", free: 1}, {worker: "w2"}}, avoid: []string{"w1"}, want: 0},
		{name: "died everywhere", workers: []capacity{{worker: "w1", free: 1}, {worker: "w2", free: 2}}, avoid: []string{"w1", "w2"}, want: 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for i := range tt.workers {
				tt.workers[i].reg = new(task.Registration)
			}
			var avoid func(string) bool
			if tt.avoid != nil {
				avoid = func(w string) bool { return slices.Contains(tt.avoid, w) }
			}
			if got := choose(tt.workers, New(Limits{}, time.Time{}).classes.all[plain], avoid); got != tt.want {
				t.Errorf("choose = %d, want %d", got, tt.want)
			}
		})
	}
}

func TestFreeSlotsAreTakenFirst(t *testing.T) {
	c := capacity{free: 1, prefetch: 1}
	for n, want := range []capacity{{prefetch: 1, load: 1}, {load: 2}} {
		if c.take(New(Limits{}, time.Time{}).classes.all[plain]); c.free != want.free || c.prefetch != want.prefetch || c.load != want.load {
			t.Errorf("after %d = %+v, want %+v", n+1, c, want)
		}
	}
}

func TestRateFollowsCompletionsAndForgets(t *testing.T) {
	var r rate
	now := time.Now()
	if got := r.prefetch(now); got != 0 {
		t.Errorf("ahead before any completion = %d, want 0", got)
	}
	for range 3000 { // 1,000 a second for 3 s
		now = now.Add(time.Millisecond)
		r.add(now)
	}
	if got := r.at(now); got < 900 || got > 1100 {
		t.Errorf("rate at 1,000/s = %.0f", got)
	}
	if got := r.prefetch(now); got < 90 || got > 110 {
		t.Errorf("ahead at 1,000/s = %d, want about 100", got)
	}
	if got := r.prefetch(now.Add(3 * time.Second)); got != 0 {
		t.Errorf("ahead after 3 s without = %d, want 0", got)
	}
	for range 100_000 {
		r.add(now)
	}
	if got := r.prefetch(now); got != maxPrefetch {
		t.Errorf("ahead at any rate = %d, want at most %d", got, maxPrefetch)
	}
}
