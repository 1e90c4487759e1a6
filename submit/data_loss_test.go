package submit_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// The server restarts with an empty directory, so a new task reuses the number of a task that a
// client is waiting for. The client must get ErrGone promptly even with a long session timeout: the
// server rejects the old session, because the client has seen a later zxid.
func TestDataLossReturnsErrGone(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	connect(t, s.Addr())
	c, err := submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: []string{s.Addr()}, SessionTimeout: 40 * time.Second}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	submitted, err := c.Submit(ctx, task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	for _, spec := range numbered(50) {
		if _, err := c.Submit(ctx, spec); err != nil {
			t.Fatal(err)
		}
	}
	found := c.Handle(submitted.ID())
	if _, err := found.Result(ctx); !errors.Is(err, submit.ErrNotEnded) {
		t.Fatal(err)
	}
	ended := make(chan error, 2)
	for _, h := range []*submit.Handle{submitted, found} {
		go func() {
			_, err := h.Wait(ctx)
			ended <- err
		}()
	}

	s.Stop()
	if err := os.RemoveAll(s.Dir()); err != nil {
		t.Fatal(err)
	}
	s.Restart()
	other, err := open(t, s.Addr()).Submit(ctx, task.Spec{Shell: "another"})
	if err != nil || other.ID() != submitted.ID() {
		t.Fatalf("the other task is %v (%v), want %s", other, err, submitted.ID())
	}
	if err := finish(connect(t, s.Addr()), other.ID(), task.StatusDone); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := <-ended; !errors.Is(err, submit.ErrGone) || !errors.Is(err, submit.ErrNoTask) {
			t.Errorf("Wait: %v, want ErrGone", err)
		}
	}
	if err := submitted.Cancel(ctx); !errors.Is(err, submit.ErrGone) {
		t.Errorf("Cancel: %v, want ErrGone", err)
	}
	if _, err := c.Submit(ctx, task.Spec{Shell: "next"}); err != nil {
		t.Errorf("submit to the new generation: %v", err)
	}
}

// After an interrupted submit, Resolve either finds the task or ensures that the task is never
// created.
func TestResolveUnknownOutcome(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		mode zktest.Mode
		want []string
	}{
		{"the answer was lost", zktest.DropReplies, []string{"first", "second"}},
		{"the request was lost", zktest.Silence, []string{"first"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			addr := server(t)
			s := connect(t, addr)
			proxy := zktest.NewProxy(t, addr)
			c := open(t, proxy.Addr())
			if _, err := c.Submit(t.Context(), task.Spec{Shell: "first"}); err != nil {
				t.Fatal(err)
			}
			created := taskWaiter(t, s)
			proxy.SetMode(tt.mode)
			var unknown *submit.UnknownError
			// Retry until the request is sent before the timeout.
			for timeout := 10 * time.Millisecond; unknown == nil; timeout *= 2 {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				_, err := c.Submit(ctx, task.Spec{Shell: "second"})
				cancel()
				unknown, _ = errors.AsType[*submit.UnknownError](err)
			}
			created(len(tt.want))
			proxy.Cut()
			proxy.SetMode(zktest.Pass)
			handles, err := unknown.Resolve(t.Context())
			if err != nil || len(handles) != len(tt.want)-1 {
				t.Errorf("resolved to %d tasks (%v), want %d", len(handles), err, len(tt.want)-1)
			}
			if got := shellCommands(t, s); !slices.Equal(got, tt.want) {
				t.Errorf("tasks = %q, want %q", got, tt.want)
			}
		})
	}
}
