package submit_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// submitConcurrently starts n submits while the first request is blocked, and then calls the
// "meanwhile" function. It checks that each submit gets its own task, and returns the total number
// of tasks.
func submitConcurrently(t *testing.T, q *manualQueue, n int, meanwhile func()) int {
	t.Helper()
	q.proxy.SetMode(zktest.Silence)
	handles := make(chan *submit.Handle, n)
	for i := range n {
		go func() {
			h, err := q.c.Submit(t.Context(), task.Spec{Shell: fmt.Sprintf("echo %d", i)})
			if err != nil {
				q.t.Error(err)
			}
			handles <- h
		}()
		synctest.Wait()
	}
	meanwhile()
	ids := make(map[task.ID]bool)
	for range n {
		if h := <-handles; h != nil {
			ids[h.ID()] = true
		}
	}
	names, _, err := q.s.Children(t.Context(), task.TasksPath)
	if err != nil || len(ids) != n {
		t.Errorf("%d tasks for %d submits (%v)", len(ids), n, err)
	}
	return len(names)
}

func TestConcurrentSubmitsShareTransaction(t *testing.T) {
	tests := []struct {
		name      string
		meanwhile func(q *manualQueue)
		tasks     int    // including the initial task
		requests  string // expected request counts; if empty, they are not checked
	}{
		{"no failure", func(q *manualQueue) { q.proxy.SetMode(zktest.Pass) }, 21, "2 multi"},
		{"one create is rejected", func(q *manualQueue) { // a manually created znode occupies its sequence number
			if _, err := q.s.Create(q.t.Context(), "/tasks/task-0000000005", nil, coordinator.Persistent); err != nil {
				q.t.Error(err)
			}
			q.proxy.SetMode(zktest.Pass)
		}, 22, ""},
		{"the replies are lost", func(q *manualQueue) {
			q.proxy.SetMode(zktest.DropReplies)
			synctest.Wait()
			q.proxy.SetMode(zktest.Pass)
		}, 21, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newManualQueue(t)
				if _, err := q.c.Submit(t.Context(), task.Spec{Shell: "true"}); err != nil {
					t.Fatal(err)
				}
				_ = q.requests.String()
				if n := submitConcurrently(t, q, 20, func() { tt.meanwhile(q) }); n != tt.tasks {
					t.Errorf("%d tasks, want %d", n, tt.tasks)
				}
				if got := q.requests.String(); tt.requests != "" && got != tt.requests {
					t.Errorf("requests: %s, want %s", got, tt.requests)
				}
			})
		})
	}
}
