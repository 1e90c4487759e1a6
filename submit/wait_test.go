package submit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestWaitWithPlainZooKeeper(t *testing.T) {
	plainZooKeeper = true
	defer func() { plainZooKeeper = false }()
	for name, test := range map[string]func(*testing.T){
		"recorded":      TestWaitReturnsRecordedResult,
		"many":          TestMoreHandlesWaitThanThereAreWatches,
		"no task":       TestWaitForMissingTask,
		"cancel":        TestCancelSubmitsControlRequest,
		"few requests":  TestSubmitAndWaitTakeFewRequests,
		"array":         TestArrayFollowReportsEachElementOnce,
		"array, broken": TestSubmitArraySurvivesBrokenConnection,
	} {
		t.Run(name, test)
	}
}

func TestWaitReturnsRecordedResult(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	h, err := c.Submit(t.Context(), task.Spec{Shell: "exit 3"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Result(t.Context()); !errors.Is(err, submit.ErrNotEnded) {
		t.Errorf("result before the end: %v, want ErrNotEnded", err)
	}
	go finish(s, h.ID(), task.StatusFailed,
		task.Attempt{Worker: "w1-0", Outcome: task.OutcomeLost},
		task.Attempt{Worker: "w2-0", Outcome: task.OutcomeFailed, Exit: 3})
	r, err := h.Wait(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if r.Status != task.StatusFailed || r.Attempts != 2 || r.Last.Worker != "w2-0" || r.ExitCode() != 3 {
		t.Errorf("result = %+v, want failed with exit 3 at attempt 2 on w2-0", r)
	}
}

// To a wait, a task that has moved to the history before the watch was set looks like this deletion.
func TestWaitSoonNoticesATaskThatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		h, err := q.c.Submit(t.Context(), task.Spec{Shell: "true"})
		if err == nil {
			_, err = q.s.Multi(t.Context(), coordinator.DeleteOp(task.Path(h.ID()), -1))
		}
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := h.Wait(ctx); !errors.Is(err, submit.ErrNoTask) {
			t.Errorf("got %v, want ErrNoTask", err)
		}
	})
}

func TestWaitSurvivesALostSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		h, err := q.c.Submit(t.Context(), task.Spec{Shell: "true"})
		if err != nil {
			t.Fatal(err)
		}
		results := make(chan error, 1)
		go func() {
			_, err := h.Wait(t.Context())
			results <- err
		}()
		synctest.Wait()
		q.proxy.SetMode(zktest.Silence)
		time.Sleep(2 * sessionTimeout) // the service expires the session
		if err := finish(q.s, h.ID(), task.StatusDone); err != nil {
			t.Fatal(err)
		}
		q.proxy.Cut()
		q.proxy.SetMode(zktest.Pass)
		if err := <-results; err != nil {
			t.Error(err)
		}
	})
}

func TestMoreHandlesWaitThanThereAreWatches(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c, err := submit.Open(submit.Config{
		Coordinator: coordinator.Config{Servers: []string{addr}, Dial: dialer(nil)},
		MaxWatches:  3,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	handles, err := c.SubmitMany(t.Context(), numbered(30))
	if err != nil {
		t.Fatal(err)
	}
	var g errgroup.Group
	for _, h := range handles {
		g.Go(func() error {
			_, err := h.Wait(t.Context())
			return err
		})
	}
	for _, h := range slices.Backward(handles) { // the handles that hold a watch finish last
		if err := finish(s, h.ID(), task.StatusDone); err != nil {
			t.Fatal(err)
		}
	}
	if err := g.Wait(); err != nil {
		t.Error(err)
	}
}

// With thousands of waiting handles, each Wait returns as soon as its task finishes and needs one
// request.
func TestManyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		handles, err := q.c.SubmitMany(t.Context(), numbered(3000))
		if err != nil {
			t.Fatal(err)
		}
		_ = q.requests.String()
		var ended atomic.Int64
		for _, h := range handles {
			go func() {
				if _, err := h.Wait(t.Context()); err != nil {
					t.Error(err)
				}
				ended.Add(1)
			}()
		}
		for i, h := range slices.Backward(handles) {
			if err := finish(q.s, h.ID(), task.StatusDone); err != nil {
				t.Fatal(err)
			}
			if synctest.Wait(); int(ended.Load()) != len(handles)-i {
				t.Fatalf("%d waits have returned, want %d", ended.Load(), len(handles)-i)
			}
		}
		if got := q.requests.String(); got != "3000 await" {
			t.Errorf("requests = %s, want 3000 await", got)
		}
	})
}

func TestWaitForMissingTask(t *testing.T) {
	t.Parallel()
	addr := server(t)
	connect(t, addr)
	_, err := open(t, addr).Handle("task-0000000042").Wait(t.Context())
	if want := "submit: task-0000000042: submit: no such task"; err == nil || err.Error() != want || !errors.Is(err, submit.ErrNoTask) {
		t.Errorf("error = %v, want %s", err, want)
	}
}

// A finished task may be deleted before the client reads its result.
func TestResultOfDeletedTaskReportsAcceptance(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	h, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), task.Path(h.ID()), -1); err != nil {
		t.Fatal(err)
	}
	_, err = h.Result(t.Context())
	if !errors.Is(err, submit.ErrNoTask) || !strings.Contains(err.Error(), "it was accepted, but deleted") {
		t.Errorf("error = %v", err)
	}
}

func TestCancelSubmitsControlRequest(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	h, err := c.Submit(t.Context(), task.Spec{Shell: "sleep 60"})
	if err != nil {
		t.Fatal(err)
	}
	created := taskWaiter(t, s)
	cancelled := make(chan error, 1)
	go func() { cancelled <- h.Cancel(t.Context()) }()
	created(2)
	const control task.ID = "task-0000000001"
	data, _, err := s.Get(t.Context(), task.Path(control))
	if err != nil {
		t.Fatal(err)
	}
	if spec, err := task.ParseSpec(data); err != nil || spec.Control != "cancel" || spec.Task != h.ID() {
		t.Errorf("the control task holds %s, want cancel %s", data, h.ID())
	}
	if err := errors.Join(finish(s, h.ID(), task.StatusCancelled), finish(s, control, task.StatusDone)); err != nil {
		t.Fatal(err)
	}
	if err := <-cancelled; err != nil {
		t.Error(err)
	}
	if err := h.Cancel(t.Context()); !errors.Is(err, submit.ErrFinal) {
		t.Errorf("second cancel: %v, want ErrFinal", err)
	}
}

// A requestCounter counts a client's requests to the service.
type requestCounter struct{ zktest.Tally }

// String returns the request counts since the previous call, such as "2 get, 1 multi". It omits
// syncs, which sessions use to renew their lease.
func (r *requestCounter) String() string {
	n := r.Counts()
	var counts []string
	for _, of := range []struct {
		op   wire.Op
		name string
	}{
		{wire.OpCreate, "create"}, {wire.OpExists, "exists"}, {wire.OpGetData, "get"},
		{wire.OpGetChildren2, "list"}, {wire.OpMulti, "multi"}, {wire.OpSetData, "set"}, {wire.OpAwait, "await"},
	} {
		if n[of.op] > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", n[of.op], of.name))
		}
	}
	return strings.Join(counts, ", ")
}

// Each round trip adds at least 0.1 ms of latency, so the path from submit to result must need few
// requests.
func TestSubmitAndWaitTakeFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		if err := q.c.Connect(t.Context()); err != nil {
			t.Fatal(err)
		}
		wait := "1 await"
		if plainZooKeeper {
			wait = "1 exists, 2 get, 1 list"
		}
		for _, step := range []struct {
			name, submit string
			spec         task.Spec
		}{
			{"the first task", "1 exists, 2 get, 1 multi", task.Spec{Shell: "true"}},
			{"another", "1 multi", task.Spec{Shell: "true"}},
			{"a task that requires a capability", "2 get, 1 multi", task.Spec{Shell: "true", Retries: 1}},
		} {
			_ = q.requests.String()
			h, err := q.c.Submit(t.Context(), step.spec)
			if err != nil {
				t.Fatal(err)
			}
			if got := q.requests.String(); got != step.submit {
				t.Errorf("%s: submit takes %s, want %s", step.name, got, step.submit)
			}
			var ends sync.WaitGroup
			ends.Go(func() {
				time.Sleep(time.Second)
				if err := finish(q.s, h.ID(), task.StatusDone, task.Attempt{Outcome: task.OutcomeDone}); err != nil {
					t.Error(err)
				}
			})
			if r, err := h.Wait(t.Context()); err != nil || r.Last.Outcome != task.OutcomeDone {
				t.Errorf("%s: %+v, %v", step.name, r, err)
			}
			ends.Wait()
			if got := q.requests.String(); got != wait {
				t.Errorf("%s: wait takes %s, want %s", step.name, got, wait)
			}
		}
	})
}
