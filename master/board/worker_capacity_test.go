package board

import (
	"slices"
	"strconv"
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
		{name: "no worker has capacity", workers: []capacity{{worker: "w1"}, {worker: "w2"}}, want: -1},
		{name: "most free slots", workers: []capacity{{worker: "w1", free: 1}, {worker: "w2", free: 2}}, want: 1},
		{name: "tie goes to the first name", workers: []capacity{{worker: "w1", free: 2}, {worker: "w2", free: 2}}, want: 0},
		{name: "a free slot outranks prefetch capacity", workers: []capacity{{worker: "w1", prefetch: 900}, {worker: "w2", free: 1}}, want: 1},
		{name: "only free slots are compared", workers: []capacity{{worker: "w1", free: 1, prefetch: 50}, {worker: "w2", free: 2}}, want: 1},
		{name: "most prefetch capacity when no slot is free", workers: []capacity{{worker: "w1", prefetch: 3}, {worker: "w2", prefetch: 4}}, want: 1},
		{name: "avoids the worker that died with it", workers: []capacity{{worker: "w1", free: 8}, {worker: "w2", prefetch: 1}}, avoid: []string{"w1"}, want: 1},
		{name: "uses an avoided worker as a last resort", workers: []capacity{{worker: "w1", free: 1}, {worker: "w2"}}, avoid: []string{"w1"}, want: 0},
		{name: "all workers are avoided", workers: []capacity{{worker: "w1", free: 1}, {worker: "w2", free: 2}}, avoid: []string{"w1", "w2"}, want: 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			now, workers := time.Unix(1000, 0), make(map[string]task.Registration)
			for i, c := range tt.workers {
				workers[c.worker] = task.Registration{Slots: 8 + i} // each worker has its own pool
			}
			b := boardWithWorkers(now, workers)
			for _, c := range tt.workers {
				w := b.workers.byName[c.worker]
				w.capacity.free, w.capacity.prefetch = c.free, c.prefetch
				b.workers.capacityChanged(w)
			}
			var avoid func(string) bool
			if tt.avoid != nil {
				avoid = func(w string) bool { return slices.Contains(tt.avoid, w) }
			}
			chosen := b.workers.choose(b.classes.all[plain], avoid)
			if got := slices.IndexFunc(tt.workers, func(c capacity) bool { return chosen != nil && c.worker == chosen.worker }); got != tt.want {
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

func TestRateTracksCompletionsAndDecays(t *testing.T) {
	var r rate
	now := time.Now()
	if got := r.prefetch(now); got != 0 {
		t.Errorf("prefetch before any completion = %d, want 0", got)
	}
	for range 3000 { // 1,000 per second for 3 s
		now = now.Add(time.Millisecond)
		r.add(now)
	}
	if got := r.at(now); got < 900 || got > 1100 {
		t.Errorf("rate at 1,000/s = %.0f", got)
	}
	if got := r.prefetch(now); got < 90 || got > 110 {
		t.Errorf("prefetch at 1,000/s = %d, want about 100", got)
	}
	if got := r.prefetch(now.Add(3 * time.Second)); got != 0 {
		t.Errorf("prefetch after 3 idle seconds = %d, want 0", got)
	}
	for range 100_000 {
		r.add(now)
	}
	if got := r.prefetch(now); got != maxPrefetch {
		t.Errorf("prefetch at a very high rate = %d, want %d", got, maxPrefetch)
	}
}

// The worker has 10 slots and an estimated rate of 1000 tasks per second, so it starts with 110
// units: 10 running and 100 prefetched.
func TestPrefetchDoublesForStarvedWorker(t *testing.T) {
	tests := []struct {
		name   string
		rate   float64
		left   []int // units in each successive listing
		ahead  int
		noMore bool // no other task waits
	}{
		{name: "has done all", rate: 1000.5, left: []int{110, 0}, ahead: 200},
		{name: "has done all before a list showed them", rate: 1000.5, left: []int{0}, ahead: 200},
		{name: "has one free slot", rate: 1000.5, left: []int{110, 9}, ahead: 200},
		{name: "has all slots busy", rate: 1000.5, left: []int{110, 10}, ahead: 100},
		{name: "has done them a few at a time", rate: 1000.5, left: []int{110, 70, 30, 0}, ahead: 100},
		{name: "has done all that there is", rate: 1000.5, left: []int{110, 0}, noMore: true, ahead: 100},
		{name: "had nothing prefetched", rate: 5, left: []int{10, 0}, ahead: 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tasks := task.Seq(200)
			if tt.noMore {
				tasks = 110
			}
			b, names := boardWithBusyWorker(tasks, tt.rate)
			for i, left := range tt.left {
				b.AssignmentsListed("w", names[:left], int64(3+i))
			}
			if got := b.Workers()[0]; got.Ahead != tt.ahead || got.Rate != 0 {
				t.Errorf("prefetch = %d, want %d; displayed rate = %v, want 0", got.Ahead, tt.ahead, got.Rate)
			}
		})
	}
}

func TestDisabledPrefetchIsShownAsZero(t *testing.T) {
	b, _ := boardWithBusyWorker(200, 1000.5)
	b.workers.noPrefetch = true
	if got := b.Workers()[0].Ahead; got != 0 {
		t.Errorf("prefetch = %d, want 0", got)
	}
}

// boardWithIdleWorker returns a leading board and its current time. The board has no tasks and one
// worker, w, with 10 slots.
func boardWithIdleWorker() (*Board, time.Time) {
	now := time.Unix(1_800_000_000, 0)
	b := New(Limits{MaxLost: 5}, now)
	b.AssignListed([]string{"w"}, 1)
	b.WorkersListed([]string{"w"}, 1)
	b.AssignmentsListed("w", nil, 1)
	b.WorkerRegistered("w", task.Registration{Slots: 10}.Encode())
	b.TasksListed(nil, 1)
	b.Lead(now, nil)
	return b, now
}

// boardWithBusyWorker returns a board with the given number of tasks and one worker, w. The worker
// is assigned as many tasks as the given completion rate allows. The second result lists those
// assignments.
func boardWithBusyWorker(tasks task.Seq, perSecond float64) (b *Board, names []string) {
	b, now := boardWithIdleWorker()
	for n := range tasks {
		b.TasksAdded([]string{string(n.TaskID())})
	}
	for questions := b.Questions(); len(questions) > 0; questions = b.Questions() {
		for _, q := range questions {
			b.Answered(q, Answer{Inline: "true"})
		}
	}
	b.workers.get("w").rate = rate{value: perSecond, updated: now}
	for _, m := range b.Moves(1000) {
		m.Zxid = 2
		b.MoveEnded(m, Done)
		names = append(names, m.Unit.Name())
	}
	return b, names
}

// A worker that completes 1000 tasks per second prefetches up to 100 tasks. It is refilled in
// batches of at least 25, and counts as busy until half of the prefetched tasks are expected to be
// done.
func TestPrefetchIsRefilledInBatches(t *testing.T) {
	b, now := boardWithIdleWorker()
	w := b.workers.get("w")
	next := task.Seq(0)
	assign := func() (n int) {
		for range 200 {
			b.TasksAdded([]string{string(next.TaskID())})
			next++
		}
		for questions := b.Questions(); len(questions) > 0; questions = b.Questions() {
			for _, q := range questions {
				b.Answered(q, Answer{Inline: "true", Ended: q.Worker != "", Status: task.StatusDone})
			}
		}
		w.rate = rate{value: 1000.5, updated: now}
		w.changed()
		for _, m := range b.Moves(1000) {
			b.MoveEnded(m, Done)
			n++
		}
		return n
	}
	if n := assign(); n != 110 {
		t.Fatalf("%d are assigned to an idle worker, want 110", n)
	}
	if d := b.BusyFor("w"); d != maxBusyTime {
		t.Errorf("with 100 prefetched tasks, BusyFor = %v", d)
	}
	list := func(n int) (names []string) {
		for u := range w.assigned {
			if len(names) < n {
				names = append(names, u.Name())
			}
		}
		return names
	}
	b.AssignmentsListed("w", list(110), 2)
	b.AssignmentsListed("w", list(90), 3)
	if n := assign(); n != 0 {
		t.Errorf("%d are assigned after 20 have left the list", n)
	}
	b.AssignmentsListed("w", list(80), 4)
	if n := assign(); n != 30 {
		t.Errorf("%d are assigned after 30 have left the list", n)
	}
	b.AssignmentsListed("w", list(110), 5)
	b.AssignmentsListed("w", list(9), 6)
	if d := b.BusyFor("w"); d != 0 {
		t.Errorf("with a free slot, BusyFor = %v", d)
	}
}

func TestRoundTimeGrowsWithWorkers(t *testing.T) {
	for _, tt := range []struct {
		workers int
		want    time.Duration
	}{{2, 0}, {99, 0}, {1000, time.Millisecond}, {20_000, time.Millisecond}} {
		b := New(Limits{}, time.Now())
		for i := range tt.workers {
			b.workers.get(strconv.Itoa(i))
		}
		if got := b.RoundTime(); got != tt.want {
			t.Errorf("with %d workers a round may begin after %v, want %v", tt.workers, got, tt.want)
		}
	}
}
