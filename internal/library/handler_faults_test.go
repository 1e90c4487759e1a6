package library_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw"
)

// A brokenError is a function that its Error method calls.
type brokenError func()

func (e brokenError) Error() string { e(); return "" }

// An error value whose methods panic fails its attempt, and the worker keeps running.
func TestBrokenErrorsFailOnlyTheirAttempt(t *testing.T) {
	var typedNil *fs.PathError
	tests := []struct {
		err      error
		attempts int
		want     string
	}{
		{typedNil, 2, "non-nil error that holds a nil *fs.PathError"},
		{fmt.Errorf("save: %w", typedNil), 2, "nil *fs.PathError"},
		{errors.Join(errors.New("first"), typedNil), 2, "nil *fs.PathError"},
		{mw.Permanent(typedNil), 1, "nil *fs.PathError"},
		{mw.RetryAfter(time.Second, typedNil), 2, "nil *fs.PathError"},
		{(*mw.PanicError)(nil), 2, "nil *worker.PanicError"},
		{brokenError(func() { panic("no text") }), 2, "methods panic: no text"},
		{brokenError(runtime.Goexit), 2, "runtime.Goexit"},
	}
	for _, from := range []string{"handler", "middleware"} {
		inBubble(t, func(b bubble) {
			var returned error
			mux := countMux(func(context.Context, int) (int, error) { return 0, returned })
			if from == "middleware" {
				mux.Use(func(context.Context, mw.Info, mw.Next) error { return returned })
			}
			b.runWorker(b.ctx, mw.WorkerConfig{Mux: mux})
			for i, tt := range tests {
				returned = tt.err
				_, err := b.submit(mw.Retry(1, mw.Backoff{})).Wait(b.ctx)
				if e, ok := errors.AsType[*mw.TaskError](err); !ok || e.Status != mw.Failed || e.Attempts != tt.attempts || !strings.Contains(e.Message, tt.want) {
					b.Errorf("%s, case %d: %v; want %d attempts and %q", from, i, err, tt.attempts, tt.want)
				}
			}
		})
	}
}

// Middleware may call next in a goroutine, where the worker cannot recover a panic.
func TestNextRecoversPanicOfInnerMiddleware(t *testing.T) {
	inBubble(t, func(b bubble) {
		mux := countMux(func(context.Context, int) (int, error) { return 0, nil })
		mux.Use(func(ctx context.Context, _ mw.Info, next mw.Next) error {
			result := make(chan error)
			go func() { result <- next(ctx) }()
			return <-result
		}, func(context.Context, mw.Info, mw.Next) error { panic("inner") })
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: mux})
		if _, err := b.submit().Wait(b.ctx); err == nil || !strings.Contains(err.Error(), "panic: inner") {
			b.Errorf("got %v, want the panic", err)
		}
	})
}

func TestRunRejectsNilFunctions(t *testing.T) {
	for name, register := range map[string]func(*mw.Mux){
		"Handle": func(m *mw.Mux) { count.Handle(m, nil) },
		"Do":     func(m *mw.Mux) { count.Do(m, nil) },
		"Use": func(m *mw.Mux) {
			count.Do(m, func(context.Context, int) error { return nil })
			m.Use(nil)
		},
	} {
		mux := new(mw.Mux) // the zero Mux is usable
		register(mux)
		stopped, stop := context.WithCancel(t.Context())
		stop()
		if err := mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux}).Run(stopped); err == nil || !strings.Contains(err.Error(), "is nil") {
			t.Errorf("%s: %v, want an error about the nil function", name, err)
		}
	}
}

func TestSnoozesDoNotLengthenBackoff(t *testing.T) {
	inBubble(t, func(b bubble) {
		const snoozes = 12
		var starts []time.Time
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(context.Context, int) (int, error) {
			if starts = append(starts, time.Now()); len(starts) <= snoozes {
				return 0, mw.Snooze(time.Second)
			}
			return 0, errors.New("failure")
		})})
		_, _ = b.submit(mw.Retry(2, mw.Backoff{Max: time.Hour})).Wait(b.ctx)
		for i, want := range []time.Duration{time.Second, 2 * time.Second} {
			if got := starts[snoozes+i+1].Sub(starts[snoozes+i]); got < want*3/4 || got > want+100*time.Millisecond {
				b.Errorf("the backoff after failure %d is %v, want about %v", i+1, got, want)
			}
		}
	})
}

// Every task and element has its own keys, and a retry keeps them.
func TestKeysAreUniqueAndStable(t *testing.T) {
	inBubble(t, func(b bubble) {
		var mu sync.Mutex
		runs := make(map[string][]mw.Info)
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			info := mw.FromContext(ctx)
			runs[info.ID] = append(runs[info.ID], info)
			return 0, errors.New("failure")
		})})
		retry := mw.Retry(1, mw.Backoff{})
		for range 2 {
			_, _ = b.submit(retry, mw.Unique("reused")).Wait(b.ctx)
		}
		b.submit(retry)
		_, generated := count.SubmitArray(b.ctx, b.client, []int{1, 2}, retry)
		_, keyed := count.SubmitArray(b.ctx, b.client, []int{1, 2}, retry, mw.Key("array"))
		if err := errors.Join(generated, keyed, count.Schedule(b.ctx, b.client, "often", mw.Cron("* * * * *", time.UTC), 1, retry)); err != nil {
			b.Fatal(err)
		}
		time.Sleep(140 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		keys, unique := make(map[string]int), make(map[string]int)
		for id, infos := range runs {
			if len(infos) != 2 || infos[0].Key != infos[1].Key || infos[0].IdempotencyKey != infos[1].IdempotencyKey {
				b.Errorf("%s: want two attempts with the same keys, got %+v", id, infos)
			}
			keys[infos[0].Key]++
			unique[infos[0].IdempotencyKey]++
		}
		if len(runs) != 9 || len(unique) != 9 || unique[""] > 0 {
			b.Errorf("%d tasks and elements have the idempotency keys %v, want 9 different keys", len(runs), unique)
		}
		if len(keys) != 8 || keys["reused"] != 2 || keys["array/1"] != 1 || keys[""] > 0 {
			b.Errorf("the values of Key are %v", keys)
		}
	})
}
