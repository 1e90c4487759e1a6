package submit_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// The output of a lost attempt can still be read from its worker.
func TestOutputOfEachAttemptCanBeRead(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	h, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	w := workerHTTP(t, map[string]string{
		fmt.Sprintf("%s/1/stdout", h.ID()): "first\n",
		fmt.Sprintf("%s/3/stdout", h.ID()): "third, so",
	})
	lost := task.Attempt{Outcome: task.OutcomeLost, Worker: "w1-0"}
	interrupted := task.Attempt{Outcome: task.OutcomeInterrupted, Worker: "w1-0", Stdout: []byte("second\n"), StdoutBytes: 7}
	_, err = s.Multi(t.Context(),
		coordinator.CreateOp(task.AttemptPath(h.ID(), 1), lost.Encode(), coordinator.Persistent),
		coordinator.CreateOp(task.AttemptPath(h.ID(), 2), interrupted.Encode(), coordinator.Persistent),
		coordinator.CreateOp(task.WorkerPath("w1-0"), task.Registration{Addr: w}.Encode(), coordinator.Ephemeral),
		coordinator.CreateOp(task.AssignmentsPath("w1-0"), nil, coordinator.Persistent),
		coordinator.CreateOp(task.AssignmentPath("w1-0", h.ID()), task.Assignment{Attempt: 3}.Encode(), coordinator.Persistent))
	if err != nil {
		t.Fatal(err)
	}
	for number, want := range map[int]string{1: "first\n", 2: "second\n", 3: "third, so"} {
		var got bytes.Buffer
		if err := h.AttemptOutput(t.Context(), number, submit.Stdout, &got); err != nil || got.String() != want {
			t.Errorf("attempt %d printed %q (%v), want %q", number, got.String(), err, want)
		}
	}
	if err := h.AttemptOutput(t.Context(), 4, submit.Stdout, &bytes.Buffer{}); !errors.Is(err, submit.ErrNoAttempt) {
		t.Errorf("attempt 4: %v, want ErrNoAttempt", err)
	}
	none := open(t, addr).Handle("task-0000004711")
	if err := none.AttemptOutput(t.Context(), 1, submit.Stdout, &bytes.Buffer{}); !errors.Is(err, submit.ErrNoTask) {
		t.Errorf("missing task: %v, want ErrNoTask", err)
	}
}

func TestPeekReportsTransferThatCannotBeResumed(t *testing.T) {
	t.Parallel()
	addr := server(t)
	h, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Bool
	w := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Swap(true) {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Length", "100") // The shorter body breaks the connection.
		_, _ = io.WriteString(w, "head")
	}))
	defer w.Close()
	_, err = connect(t, addr).Multi(t.Context(),
		coordinator.CreateOp(task.WorkerPath("w1-0"), task.Registration{Addr: w.Listener.Addr().String()}.Encode(), coordinator.Ephemeral),
		coordinator.CreateOp(task.AssignmentsPath("w1-0"), nil, coordinator.Persistent),
		coordinator.CreateOp(task.AssignmentPath("w1-0", h.ID()), task.Assignment{Attempt: 1}.Encode(), coordinator.Persistent))
	if err != nil {
		t.Fatal(err)
	}
	_, err = h.Peek(t.Context(), submit.Stdout, io.Discard)
	if partial, ok := errors.AsType[*submit.PartialError](err); !ok || partial.Got != 4 {
		t.Errorf("Peek returned %v, want a PartialError after 4 bytes", err)
	}
}

func TestRunningAttemptEndsAndItsWorkerExits(t *testing.T) {
	t.Parallel()
	q := newRacingQueue(t)
	h, err := q.c.Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	assignment := task.AssignmentPath("w1-0", h.ID())
	q.addWorker("w1-0", task.Registration{}, func() (string, error) {
		q.commit(coordinator.DeleteOp(assignment, coordinator.AnyVersion))
		return refusingEndpoint()
	})
	q.commit(coordinator.CreateOp(assignment, task.Assignment{Attempt: 1}.Encode(), coordinator.Persistent))
	if running, err := h.Running(t.Context()); running || err != nil {
		t.Errorf("Running = %v, %v, want false", running, err)
	}
}

// A dead worker's assignments remain until a master recovers them.
func TestAttemptOnUnregisteredWorker(t *testing.T) {
	t.Parallel()
	q := newRacingQueue(t)
	h, err := q.c.Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	q.commit(
		coordinator.CreateOp(task.AssignmentsPath("w1-0"), nil, coordinator.Persistent),
		coordinator.CreateOp(task.AssignmentPath("w1-0", h.ID()), task.Assignment{Attempt: 1}.Encode(), coordinator.Persistent))
	if _, err := h.Progress(t.Context()); !errors.Is(err, submit.ErrNoProgress) {
		t.Errorf("Progress returned %v, want ErrNoProgress", err)
	}
	if _, err := h.Peek(t.Context(), submit.Stdout, io.Discard); err == nil || !strings.Contains(err.Error(), "its worker is gone") {
		t.Errorf("Peek returned %v, want an error about the worker", err)
	}
}

// Only the worker can report whether a command has started.
func TestRunningQueriesWorker(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	const started, queued, elsewhere = task.ID("task-0000000000"), task.ID("task-0000000001"), task.ID("task-0000000002")
	const w1, w2 = "w1-0a0a0a0a", "w2-0b0b0b0b"
	create := func(path string, data []byte) {
		t.Helper()
		if _, err := s.Create(t.Context(), path, data, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.SubmitMany(t.Context(), numbered(4)); err != nil {
		t.Fatal(err)
	}
	serves := workerHTTP(t, map[string]string{string(started) + "/1/stdout": ""})
	create(task.WorkerPath(w1), task.Registration{Addr: serves}.Encode())
	create(task.WorkerPath(w2), task.Registration{Addr: deadAddr(t)}.Encode())
	create(task.AssignmentsPath(w1), nil)
	create(task.AssignmentsPath(w2), nil)
	create(task.AssignmentPath(w1, started), nil) // a manual assignment has no attempt number
	create(task.AssignmentPath(w1, queued), task.Assignment{Attempt: 1}.Encode())
	create(task.AssignmentPath(w2, elsewhere), task.Assignment{Attempt: 1}.Encode())
	tests := []struct {
		id      task.ID
		running bool
		asked   bool // the worker is reachable
	}{
		{id: started, running: true, asked: true},
		{id: queued, asked: true},
		{id: elsewhere},
		{id: "task-0000000003", asked: true}, // not assigned
	}
	for _, tt := range tests {
		running, err := c.Handle(tt.id).Running(t.Context())
		if running != tt.running || (err == nil) != tt.asked {
			t.Errorf("%s runs: %v (%v), want %v", tt.id, running, err, tt.running)
		}
	}
}

// Follow requests stdout and stderr just as the attempt starts, so one request is too early and
// gets a 404. Follow must deliver both streams while the attempt runs, because the attempt may
// never end.
func TestFollowRetriesStreamRequestedTooEarly(t *testing.T) {
	t.Parallel()
	for _, early := range []submit.Stream{submit.Stdout, submit.Stderr} {
		t.Run(string(early), func(t *testing.T) {
			addr := server(t)
			s := connect(t, addr)
			h, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "yes"})
			if err != nil {
				t.Fatal(err)
			}
			began := make(chan struct{}) // closed once the early request has been rejected
			ended := make(chan struct{})
			end := sync.OnceFunc(func() { close(ended) })
			var refused atomic.Bool
			w := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.HasSuffix(r.URL.Path, string(early)) && refused.CompareAndSwap(false, true) {
					http.NotFound(w, r)
					close(began)
					return
				}
				<-began
				_, _ = io.WriteString(w, "y\n")
				_ = http.NewResponseController(w).Flush()
				<-ended
			}))
			defer w.Close()
			defer end()
			_, err = s.Multi(t.Context(),
				coordinator.CreateOp(task.WorkerPath("w1-0"), task.Registration{Addr: w.Listener.Addr().String()}.Encode(), coordinator.Ephemeral),
				coordinator.CreateOp(task.AssignmentsPath("w1-0"), nil, coordinator.Persistent),
				coordinator.CreateOp(task.AssignmentPath("w1-0", h.ID()), task.Assignment{Attempt: 1}.Encode(), coordinator.Persistent))
			if err != nil {
				t.Fatal(err)
			}
			stdout, stderr := make(chanWriter, 8), make(chanWriter, 8)
			done := make(chan error, 1)
			go func() {
				_, err := h.Follow(t.Context(), submit.Follower{Stdout: stdout, Stderr: stderr})
				done <- err
			}()
			for name, shown := range map[string]chanWriter{"stdout": stdout, "stderr": stderr} {
				select {
				case got := <-shown:
					if got != "y\n" {
						t.Errorf("%s begins with %q, want y", name, got)
					}
				case <-time.After(10 * time.Second):
					t.Errorf("%s is not shown while the attempt runs", name)
				}
			}
			last := task.Attempt{Worker: "w1-0", Stdout: []byte("y\n"), StdoutBytes: 2, Stderr: []byte("y\n"), StderrBytes: 2}
			if err := finish(s, h.ID(), task.StatusDone, last); err != nil {
				t.Fatal(err)
			}
			end()
			if err := <-done; err != nil || len(stdout)+len(stderr) > 0 {
				t.Errorf("Follow returned %v with %d extra writes, want nil and 0", err, len(stdout)+len(stderr))
			}
		})
	}
}

// A chanWriter sends each write to a channel.
type chanWriter chan string

func (l chanWriter) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}
