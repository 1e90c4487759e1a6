package submit_test

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// Concurrent updates of different settings all take effect, and preserve a field written by a newer
// version.
func TestConcurrentSetQueueKeepsAllSettings(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	for path, data := range map[string]string{task.QueuesPath: "", task.QueuePath("gpu"): `{"colour":"red"}`} {
		if _, err := s.Create(t.Context(), path, []byte(data), coordinator.Persistent); err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
			t.Fatal(err)
		}
	}
	set := func(name string, change func(*task.Queue)) {
		t.Helper()
		if _, err := c.SetQueue(t.Context(), name, change); err != nil {
			t.Error(err)
		}
	}
	var wg sync.WaitGroup
	for _, change := range []func(*task.Queue){
		func(q *task.Queue) { q.Weight = 3 }, func(q *task.Queue) { q.Most = 7 }, func(q *task.Queue) { q.Paused = true },
	} {
		wg.Go(func() { set("gpu", change) })
	}
	wg.Wait()
	set("web", func(q *task.Queue) { q.Most = 1 })
	set("web", func(q *task.Queue) { q.Most = 0 })
	data, _, err := s.Get(t.Context(), task.QueuePath("gpu"))
	if want := `{"colour":"red","most":7,"paused":true,"weight":3}`; err != nil || string(data) != want {
		t.Errorf("settings = %s (%v), want %s", data, err, want)
	}
	queues, counted, err := c.Queues(t.Context())
	want := []task.QueueState{{Name: "default"}, {Name: "gpu", Queue: task.Queue{Weight: 3, Most: 7, Paused: true}}}
	if err != nil || counted || !slices.Equal(queues, want) {
		t.Errorf("queues = %+v, counted %v (%v), want %+v, not counted", queues, counted, err, want)
	}
}
