package mwtest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwtest"
)

var double = mw.Define[int, int]("double")

// doubling returns a Mux with the given function as the handler of the "double" task kind.
func doubling(handle func(context.Context, int) (int, error)) *mw.Mux {
	mux := mw.NewMux()
	double.Handle(mux, handle)
	return mux
}

// When a worker is killed or loses its session, the handler's context is cancelled before the task
// reruns. Only the second attempt's result is recorded, even though the first attempt returns
// later.
func TestLostHandlerEndsBeforeItsTaskRunsAgain(t *testing.T) {
	for name, lose := range map[string]func(*mwtest.Queue){"killed": (*mwtest.Queue).KillWorker, "lost": (*mwtest.Queue).LoseSession} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				order := make(chan string, 10)
				q := mwtest.New(t, doubling(func(ctx context.Context, n int) (int, error) {
					attempt := mw.FromContext(ctx).Attempt
					order <- fmt.Sprint("begin ", attempt)
					if attempt == 1 {
						<-ctx.Done()
						order <- fmt.Sprint("end ", errors.Is(context.Cause(ctx), mw.ErrLost))
						time.Sleep(time.Minute)
					}
					return attempt, nil
				}))
				task, err := double.Submit(t.Context(), q.Client(), 1)
				if err != nil {
					t.Fatal(err)
				}
				q.Advance(time.Hour)
				lose(q)
				q.Drain()
				q.Advance(time.Hour)
				if result, err := task.Wait(t.Context()); result != 2 || err != nil {
					t.Errorf("got the result of attempt %d, %v; want attempt 2", result, err)
				}
				close(order)
				for _, want := range []string{"begin 1", "end true", "begin 2", ""} {
					if got := <-order; got != want {
						t.Errorf("next event = %q, want %q", got, want)
					}
				}
			})
		})
	}
}

// Requests that clients send directly to workers also work in memory: task progress, and the errors
// of array elements.
func TestClientsReachWorkersInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := mwtest.New(t, doubling(func(ctx context.Context, n int) (int, error) {
			if n == 2 {
				return 0, errors.New("not two")
			}
			mw.Report(ctx, 0.5, "half")
			time.Sleep(time.Hour)
			return 2 * n, nil
		}))
		task, err := double.Submit(t.Context(), q.Client(), 1)
		if err != nil {
			t.Fatal(err)
		}
		q.Advance(time.Minute)
		if part, text, err := task.Progress(t.Context()); part != 0.5 || text != "half" || err != nil {
			t.Errorf("progress is %v, %q, %v", part, text, err)
		}
		array, err := double.SubmitArray(t.Context(), q.Client(), []int{1, 2, 3})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for result, err := range array.Results(t.Context()) {
			failed, _ := errors.AsType[*mw.TaskError](err)
			if failed == nil {
				failed = new(mw.TaskError)
			}
			got = append(got, fmt.Sprint(result, failed.Message))
		}
		if want := []string{"2", "0not two", "6"}; !slices.Equal(got, want) {
			t.Errorf("the elements gave %q, want %q", got, want)
		}
		if args := mwtest.Submitted(q, double); !slices.Equal(args, []int{1}) {
			t.Errorf("submitted: %v", args)
		}
	})
}

// A fatalRecorder is a testing.TB that turns Fatal into a panic, so that a test can inspect the
// message.
type fatalRecorder struct{ testing.TB }

type fatal string

func (fatalRecorder) Fatalf(format string, args ...any) { panic(fatal(fmt.Sprintf(format, args...))) }

func (fatalRecorder) Fatal(args ...any) { panic(fatal(fmt.Sprint(args...))) }

func fatalMessage(do func()) (text fatal) {
	defer func() { text, _ = recover().(fatal) }()
	do()
	return ""
}

func TestMisuseFailsWithClearMessage(t *testing.T) {
	if text := fatalMessage(func() { mwtest.New(fatalRecorder{t}, nil) }); !strings.Contains(string(text), "synctest.Test") {
		t.Errorf("New outside synctest failed with %q", text)
	}
	synctest.Test(t, func(t *testing.T) {
		q := mwtest.New(fatalRecorder{t}, nil)
		if text := fatalMessage(q.KillWorker); !strings.Contains(string(text), "StartWorker") {
			t.Errorf("KillWorker without a worker failed with %q", text)
		}
		if _, err := double.Submit(t.Context(), q.Client(), 1); err != nil {
			t.Fatal(err)
		}
		want := "mwtest: double task-0000000000 cannot start: no worker is registered"
		if text := fatalMessage(q.Drain); !strings.HasPrefix(string(text), want) {
			t.Errorf("Drain failed with %q, want %q", text, want)
		}
	})
}
