package journal

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A freezingStore loses the worker's lease while a reply is on its way.
type freezingStore struct {
	Store
	leaseErr error
}

func (*freezingStore) Open(context.Context) (Listing, error) { return Listing{}, nil }

func (s *freezingStore) Apply(_ context.Context, r Request) (Reply, error) {
	s.leaseErr = errors.New("the lease has ended")
	reply := Reply{Entry: Entry{Key: r.Key}}
	if r.Seconds != nil {
		reply.Awaits = r.Key.String()
	}
	return reply, nil
}

// The attempt's context is still live, because the timers of a frozen process fire late.
func TestNoEffectStartsAfterTheLease(t *testing.T) {
	for kind, wantRuns := range map[string]int{Step: 1, Child: 0, Send: 0} {
		store := new(freezingStore)
		run := NewRun(store, false)
		run.CheckLease = func(context.Context) error { return store.leaseErr }
		f, err := run.Declare(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		runs := 0
		_, err = f.Do(t.Context(), kind, "charge", func(Key, int) Outcome {
			if runs++; runs > wantRuns {
				return Outcome{Err: errors.New("the effect has started")}
			}
			return Outcome{Failure: Failure{Failed: true}, Backoff: time.Millisecond}
		})
		if halt, _ := errors.AsType[*Halt](err); halt == nil || !halt.Stopped || runs != wantRuns {
			t.Errorf("%s: got %d runs and the error %v, want %d runs and a stop", kind, runs, err, wantRuns)
		}
	}
}

// A pausingStore asks for a pause in every reply.
type pausingStore struct{ Store }

func (pausingStore) Open(context.Context) (Listing, error) { return Listing{}, nil }

func (pausingStore) Apply(_ context.Context, r Request) (Reply, error) {
	return Reply{Entry: Entry{Key: r.Key, Done: !r.Begin}, Pause: true}, nil
}

func TestNoPauseWhileAStepRuns(t *testing.T) {
	f, err := NewRun(pausingStore{}, false).Declare(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	step := func(name string, run func()) error {
		_, err := f.Do(t.Context(), Step, name, func(Key, int) Outcome { run(); return Outcome{} })
		return err
	}
	started, released, slow := make(chan struct{}), make(chan struct{}), make(chan error)
	go func() { slow <- step("slow", func() { close(started); <-released }) }()
	<-started
	err = errors.Join(step("a", func() {}), step("b", func() {}))
	for _, kind := range []string{Child, Send} {
		_, callErr := f.Do(t.Context(), kind, "call", func(Key, int) Outcome { return Outcome{} })
		err = errors.Join(err, callErr)
	}
	close(released)
	if err = errors.Join(err, <-slow); err != nil {
		t.Errorf("while a step was running: %v", err)
	}
	err = step("c", func() { t.Error("a step has run instead of the pause") })
	if halt, _ := errors.AsType[*Halt](err); halt == nil || halt.Awaits != Pause.String() {
		t.Errorf("got %v, want a pause", err)
	}
}
