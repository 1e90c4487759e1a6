package library_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A worker's connection goes silent. Its handler's context must be cancelled before the task starts
// on another worker.
func TestLostWorkerCancelsHandlerBeforeReassignment(t *testing.T) {
	inBubble(t, func(b bubble) {
		lost, link := b.openThroughProxy()
		began, ended := make(chan bool), make(chan error, 1)
		b.runWorker(b.ctx, mw.WorkerConfig{Client: lost, Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			began <- true
			<-ctx.Done()
			time.Sleep(100 * time.Millisecond) // The handler has time to react.
			ended <- context.Cause(ctx)
			return 0, ctx.Err()
		})})
		task := b.submit()
		<-began
		silent := time.Now()
		link.SetMode(zktest.Silence)
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			select {
			case cause := <-ended:
				if !errors.Is(cause, mw.ErrLost) {
					b.Errorf("the handler's context ended with %v, want %v", cause, mw.ErrLost)
				}
			default:
				b.Error("the task started on another worker before the first handler's context was cancelled")
			}
			return mw.FromContext(ctx).Attempt, nil
		})})
		if attempt, err := task.Wait(b.ctx); attempt != 2 || err != nil {
			b.Errorf("attempt %d, %v; want the second", attempt, err)
		}
		if took := time.Since(silent); took < 6*time.Second || took > 15*time.Second {
			b.Errorf("the task finished after %v, want 6s to 15s", took)
		}
		link.SetMode(zktest.Pass)
	})
}

// Each way of interrupting a handler has its own context cause and task state.
func TestHandlerContextCause(t *testing.T) {
	tests := []struct {
		name    string
		options []mw.Option
		end     func(b bubble, task *mw.Task[int, int], stop func()) error
		cause   error
		err     error // the expected ctx.Err()
		want    mw.State
	}{
		{name: "timeout", options: []mw.Option{mw.Timeout(time.Minute)}, cause: mw.ErrTimedOut, err: context.DeadlineExceeded, want: mw.TimedOut},
		{name: "expiry", options: []mw.Option{mw.Expire(time.Minute)}, cause: mw.ErrTimedOut, err: context.DeadlineExceeded, want: mw.Expired},
		{name: "cancel", cause: mw.ErrCancelled, err: context.Canceled, want: mw.Cancelled, end: func(b bubble, task *mw.Task[int, int], _ func()) error {
			return task.Cancel(b.ctx)
		}},
		{name: "stop", cause: mw.ErrStopping, err: context.Canceled, want: mw.Waiting, end: func(_ bubble, _ *mw.Task[int, int], stop func()) error {
			stop()
			return nil
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(b bubble) {
				ctx, stop := context.WithCancel(b.ctx)
				defer stop()
				began, ended := make(chan bool), make(chan error, 1)
				b.runWorker(ctx, mw.WorkerConfig{Grace: time.Minute, Mux: countMux(func(ctx context.Context, _ int) (int, error) {
					began <- true
					<-ctx.Done()
					ended <- context.Cause(ctx)
					return 0, ctx.Err()
				})})
				task := b.submit(tt.options...)
				<-began
				if tt.end != nil {
					if err := tt.end(b, task, stop); err != nil {
						b.Fatal(err)
					}
				}
				if cause := <-ended; cause != tt.cause {
					b.Errorf("the cause is %v, want %v", cause, tt.cause)
				}
				time.Sleep(time.Second)
				status, err := task.Status(b.ctx)
				if err != nil || status.State != tt.want {
					b.Errorf("the task is %s, %v; want %s", status.State, err, tt.want)
				}
			})
		})
	}
}

// One task goes through each kind of handler error in turn: it snoozes, is retried with backoff, is
// retried after a requested delay, and fails permanently.
func TestHandlerErrorsControlRetries(t *testing.T) {
	inBubble(t, func(b bubble) {
		var at []time.Duration
		start := time.Now()
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			at = append(at, time.Since(start))
			switch attempt := mw.FromContext(ctx).Attempt; attempt {
			case 1:
				return 0, mw.Snooze(10 * time.Minute)
			case 2:
				return 0, errors.New("not now")
			case 3:
				return 0, mw.RetryAfter(time.Minute, errors.New("not now"))
			default:
				return 0, mw.Permanent(errors.New("never"))
			}
		})})
		task := b.submit(mw.Retry(5, mw.Backoff{First: time.Minute, Max: time.Minute}))
		_, err := task.Wait(b.ctx)
		failed, ok := errors.AsType[*mw.TaskError](err)
		if !ok || failed.Status != mw.Failed || failed.Attempts != 4 || failed.Message != "never" {
			b.Errorf("got error %+v, want a permanent failure after 4 attempts", err)
		}
		after := func(n int) time.Duration { return (at[n] - at[n-1]).Round(time.Second) }
		if len(at) != 4 || after(1) != 10*time.Minute || after(2) < 45*time.Second || after(2) > time.Minute || after(3) != time.Minute {
			b.Errorf("attempts started at %v", at)
		}
	})
}

// Middleware sees the task's Info and the handler's error or panic. The last attempt's error
// becomes the task's error.
func TestMiddlewareSeesHandlerErrors(t *testing.T) {
	tests := []struct {
		name   string
		args   int
		handle func(context.Context, int) (int, error)
		err    string // empty if the handler succeeds
		stack  bool
	}{
		{name: "done", handle: func(_ context.Context, n int) (int, error) { return n + 1, nil }},
		{name: "panic", handle: func(context.Context, int) (int, error) { panic("oh") }, err: "panic: oh", stack: true},
		{name: "error", handle: func(context.Context, int) (int, error) { return 0, errors.New("no") }, err: "no"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(b bubble) {
				mux := countMux(tt.handle)
				var order []string
				mux.Use(func(ctx context.Context, t mw.Info, next mw.Next) error {
					err := next(ctx)
					order = append(order, "outer")
					if t != mw.FromContext(ctx) || t.Kind != "count" || t.Key != "k" || t.Attempt != 1 || t.Fence == 0 || t.Deadline.IsZero() {
						b.Errorf("unexpected Info %+v", t)
					}
					if (err != nil) != (tt.err != "") || err != nil && err.Error() != tt.err {
						b.Errorf("the handler returned %v, want %q", err, tt.err)
					}
					return err
				}, func(ctx context.Context, _ mw.Info, next mw.Next) error {
					defer func() { order = append(order, "inner") }()
					return next(ctx)
				})
				b.runWorker(b.ctx, mw.WorkerConfig{Mux: mux})
				result, err := b.submit(mw.Key("k"), mw.Timeout(time.Minute)).Wait(b.ctx)
				failed, ok := errors.AsType[*mw.TaskError](err)
				if ok != (tt.err != "") || ok && (failed.Message != tt.err || strings.Contains(failed.Stack, "worker_test.go") != tt.stack) {
					b.Errorf("the task's error is %+v, want %q", failed, tt.err)
				}
				if !ok && (err != nil || result != 2) {
					b.Errorf("result %d, %v; want 2", result, err)
				}
				if !slices.Equal(order, []string{"inner", "outer"}) {
					b.Errorf("middleware ended in the order %v", order)
				}
			})
		})
	}
}

func TestOversizedResultFailsPermanently(t *testing.T) {
	inBubble(t, func(b bubble) {
		long := mw.Define[int, string]("long", mw.Retry(3, mw.Backoff{}))
		mux := mw.NewMux()
		long.Handle(mux, func(_ context.Context, n int) (string, error) { return strings.Repeat("x", n), nil })
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: mux})
		remedy := "store the result elsewhere"
		if b.hasTokens() { // The master checks the size of a remote worker's result.
			remedy = "needs the blob store"
		}
		for _, n := range []int{mw.MaxResult - 2, mw.MaxResult - 1} { // JSON adds two quotes
			task, err := long.Submit(b.ctx, b.client, n)
			if err != nil {
				b.Fatal(err)
			}
			result, err := task.Wait(b.ctx)
			failed, refused := errors.AsType[*mw.TaskError](err)
			switch {
			case n+2 <= mw.MaxResult && (err != nil || len(result) != n):
				b.Errorf("%d bytes: %d came back, %v", n, len(result), err)
			case n+2 > mw.MaxResult && (!refused || failed.Attempts != 1 || !strings.Contains(failed.Message, remedy)):
				b.Errorf("%d bytes: %v", n, err)
			}
		}
	})
}

func TestErrSnoozed(t *testing.T) {
	if !errors.Is(fmt.Errorf("not yet: %w", mw.Snooze(time.Second)), mw.ErrSnoozed) {
		t.Error("a wrapped Snooze does not match ErrSnoozed")
	}
	if errors.Is(mw.RetryAfter(time.Second, errors.New("no")), mw.ErrSnoozed) {
		t.Error("RetryAfter matches ErrSnoozed")
	}
}

// The worker logs each event once, through the program's slog logger and with its attributes.
func TestWorkerLogsToSlog(t *testing.T) {
	inBubble(t, func(b bubble) {
		var log bytes.Buffer
		ctx, stop := context.WithCancel(b.ctx)
		logger := slog.New(slog.NewTextHandler(&log, nil)).With("app", "shop")
		b.runWorker(ctx, mw.WorkerConfig{Log: logger, Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			if mw.FromContext(ctx).Attempt == 1 {
				return 0, mw.Snooze(time.Second)
			}
			return 0, errors.New("no")
		})})
		if _, err := b.submit().Wait(b.ctx); err == nil {
			b.Error("the task succeeded, want a failure")
		}
		stop()
		b.wg.Wait()
		wants := []string{`level=INFO msg="worker joined" app=shop worker=`, `msg="worker left"`, `level=WARN msg="attempt failed" app=shop `}
		if !b.hasTokens() { // A remote worker has no address, and logs no exit code.
			wants = append(wants, " peer=", " exit=1 ")
		}
		for _, want := range wants {
			if strings.Count(log.String(), want) != 1 {
				b.Errorf("want exactly one %s in the log:\n%s", want, &log)
			}
		}
	})
}

// lengthCodec encodes the number n as n bytes. Like protobuf for an empty message, it encodes 0 as
// no bytes.
type lengthCodec struct{}

func (lengthCodec) Marshal(v any) ([]byte, error) { return make([]byte, v.(int)), nil }

func (lengthCodec) Unmarshal(data []byte, v any) error {
	*v.(*int) = len(data)
	return nil
}

func TestElementsMayHaveEmptyResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kind, mux := mw.Define[int, int]("bare", mw.Encoding(lengthCodec{})), mw.NewMux()
		kind.Handle(mux, func(_ context.Context, n int) (int, error) { return n, nil })
		q := mwtest.New(t, mux)
		all, err := kind.SubmitArray(t.Context(), q.Client(), []int{1, 0, 2})
		if err != nil {
			t.Fatal(err)
		}
		want := []int{1, 0, 2}
		for n, err := range all.Results(t.Context()) {
			if err != nil || n != want[0] {
				t.Errorf("result %d, %v; want %d", n, err, want[0])
			}
			want = want[1:]
		}
	})
}
