package library_test

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// describeStream describes each item as "attempt/step.try=value".
func describeStream(items iter.Seq2[mw.StreamItem, error]) string {
	var all []string
	for item, err := range items {
		switch {
		case err != nil:
			all = append(all, err.Error())
		case item.Restart:
			all = append(all, "restart")
		case item.Gap:
			all = append(all, "gap")
		case item.Step != "":
			all = append(all, fmt.Sprintf("%d/%s.%d=%s", item.Attempt, item.Step, item.Try, item.Value))
		default:
			all = append(all, fmt.Sprintf("%d=%s", item.Attempt, item.Value))
		}
	}
	return strings.ReplaceAll(strings.Join(all, " "), `"`, "")
}

func (d *declaredTest) expectStream(want string) {
	d.Helper()
	ctx, cancel := context.WithTimeout(d.Context(), time.Hour)
	defer cancel()
	if got := describeStream(d.task.Stream(ctx, "")); got != want {
		d.Errorf("the stream is %s, want %s", got, want)
	}
}

// emitting returns a step that emits a value.
func emitting(value string) func(context.Context) (bool, error) {
	return func(ctx context.Context) (bool, error) {
		mw.Emit(ctx, value)
		return true, nil
	}
}

func TestReplayEmitsNothingAgain(t *testing.T) {
	testDeclared(t, func(_ *declaredTest, ctx context.Context) (string, error) {
		for _, turn := range []string{"a", "b"} {
			mw.Emit(ctx, "ask-"+turn)
			_, _ = mw.Step(ctx, "model", emitting(turn))
			mw.Emit(ctx, "wait-"+turn)
			err := mw.Sleep(ctx, "pause", time.Minute)
			if mw.Emit(ctx, "woken-"+turn); err != nil { // A suspended attempt emits nothing.
				return "", err
			}
		}
		return "", nil
	}, func(d *declaredTest) {
		d.expectStream("1=ask-a 1/model.1=a 1=wait-a 2=woken-a 2=ask-b 2/model#2.1=b 2=wait-b 3=woken-b")
	})
}

func TestInterruptedStepRepeatsOnlyItsOwnItems(t *testing.T) {
	function := func(d *declaredTest, ctx context.Context) (string, error) {
		_, _ = mw.Step(ctx, "load", emitting("loaded"))
		mw.Emit(ctx, "question")
		return mw.Step(ctx, "model", func(ctx context.Context) (string, error) {
			if mw.Emit(ctx, "he"); d.note("model") == 1 {
				<-ctx.Done()
				return "", context.Cause(ctx)
			}
			mw.Emit(ctx, "llo")
			return "hello", nil
		})
	}
	testDeclared(t, function, func(d *declaredTest) {
		d.redeploy(function)
		d.expectStream("1/load.1=loaded 1=question 1/model.1=he 2/model.1=he 2/model.1=llo")
	})
}

func TestTriesOfAStepDifferWithinOneAttempt(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		return mw.StepWithRetry(ctx, "model", 1, mw.Backoff{First: time.Second}, func(ctx context.Context) (string, error) {
			if mw.Emit(ctx, "x"); d.note("model") == 1 {
				return "", errOutage
			}
			return "", nil
		})
	}, func(d *declaredTest) { d.expectStream("1/model.1=x 1/model.2=x") })
}

func TestRetryEmitsWhatFollowsTheStepThatRanAgain(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		mw.Emit(ctx, "start")
		err := d.step(ctx, "charge", 1)
		mw.Emit(ctx, err == nil)
		return "", err
	}, func(d *declaredTest) { d.expectStream("1=start 1=false restart 2=start 2=true") }, mw.Retry(1, mw.Backoff{}))
}

func TestReplayWithOtherItemsRestartsTheStream(t *testing.T) {
	for _, tt := range []struct {
		attempts []string // the items of each attempt
		want     string
	}{
		{[]string{"a b", "a b"}, "1=a 1=b"},
		{[]string{"a b", "a b c"}, "1=a 1=b 2=c"},
		{[]string{"a b", "x b c"}, "1=a 1=b restart 2=x 2=b 2=c"},
		{[]string{"a b", "a"}, "1=a 1=b restart 2=a"},
		{[]string{"a b", ""}, "1=a 1=b restart"},
		{[]string{"a b", "a", "a b c"}, "1=a 1=b 3=c"},
		{[]string{"a", "x", "x y"}, "1=a restart 2=x 3=y"},
	} {
		testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
			run := d.note("run")
			for item := range strings.FieldsSeq(tt.attempts[run-1]) {
				mw.Emit(ctx, item)
			}
			if _ = d.step(ctx, "stored", 0); run < len(tt.attempts) {
				return "", errOutage
			}
			return "", nil
		}, func(d *declaredTest) { d.expectStream(tt.want) }, mw.Retry(3, mw.Backoff{}))
	}
}

func TestSuspendedReplayShowsItsFewerItems(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		if d.note("run") == 1 {
			mw.Emit(ctx, "a")
			mw.Emit(ctx, "b")
			return "", errOutage
		}
		mw.Emit(ctx, "approve?")
		return "", mw.Sleep(ctx, "pause", time.Minute)
	}, func(d *declaredTest) { d.expectStream("1=a 1=b restart 2=approve?") }, mw.Retry(1, mw.Backoff{}))
}

func TestSilentTryLeavesAGap(t *testing.T) {
	for _, stepRetries := range []int{0, 1} {
		testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
			return mw.StepWithRetry(ctx, "model", stepRetries, mw.Backoff{}, func(ctx context.Context) (string, error) {
				if d.note("model") == 1 {
					mw.Emit(ctx, "x")
					return "", errOutage
				}
				return "", nil
			})
		}, func(d *declaredTest) { d.expectStream("1/model.1=x gap") }, mw.Retry(1, mw.Backoff{}))
	}
}

func TestSilentLastAttemptRestartsTheStream(t *testing.T) {
	inBubble(t, func(b bubble) {
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			if mw.FromContext(ctx).Attempt == 1 {
				mw.Emit(ctx, "x")
				return 0, errOutage
			}
			return 0, nil
		})})
		if got := describeStream(b.submit(mw.Retry(1, mw.Backoff{})).Stream(b.ctx, "")); got != "1=x restart" {
			b.Error(got)
		}
	})
}

func TestEmitWithoutATaskFailsInAWorker(t *testing.T) {
	inBubble(t, func(b bubble) {
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(context.Context, int) (int, error) {
			return 0, mw.Emit(context.Background(), "lost")
		})})
		if _, err := b.submit().Wait(b.ctx); err == nil || !strings.Contains(err.Error(), "pass the handler's context") {
			b.Errorf("got %v", err)
		}
	})
}

func TestCancelledTaskKeepsItsLastItems(t *testing.T) {
	inBubble(t, func(b bubble) {
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			mw.Emit(ctx, "started")
			<-ctx.Done()
			mw.Emit(ctx, "stopped")
			return 0, context.Cause(ctx)
		})})
		task, cursor := b.submit(), ""
		for item, err := range task.Stream(b.ctx, "") {
			cursor = orPanic(item, err).Cursor
			break
		}
		orPanic(0, task.Cancel(b.ctx))
		if got := describeStream(task.Stream(b.ctx, cursor)); got != "1=stopped" {
			b.Errorf("after the first item: %s", got)
		}
		for _, cursor := range []string{"x", "9999"} {
			if got := describeStream(task.Stream(b.ctx, cursor)); !strings.Contains(got, "use the cursor of") {
				b.Errorf("after %q: %s", cursor, got)
			}
		}
		time.Sleep(stream.Retention + time.Minute)
		if got := describeStream(task.Stream(b.ctx, "")); got != "gap" {
			b.Errorf("after the retention: %s", got)
		}
	})
}

func TestBadItemsAreGapsAndNeverFailTheTask(t *testing.T) {
	inBubble(t, func(b bubble) {
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			for _, value := range []any{func() {}, nil, strings.Repeat("x", stream.MaxValue), "end"} {
				mw.Emit(ctx, value)
			}
			return 0, nil
		})})
		submitted := b.submit()
		if got := describeStream(submitted.Stream(b.ctx, "")); got != "gap 1=null gap 1=end" {
			b.Error(got)
		}
		var lastGap string
		for item := range submitted.Stream(b.ctx, "") {
			if item.Gap {
				lastGap = item.Cursor
			}
		}
		if got := describeStream(submitted.Stream(b.ctx, lastGap)); got != "1=end" {
			b.Errorf("after the last gap: %s", got)
		}
		if r := orPanic(b.admin.Handle(task.ID(submitted.ID())).Wait(b.ctx)); r.Status != "done" || len(r.Last.Warnings) > 0 {
			b.Errorf("the task is %s with the warnings %v", r.Status, r.Last.Warnings)
		}
	})
}

func TestItemWithASecretBecomesAGap(t *testing.T) {
	inBubble(t, func(b bubble) {
		orPanic(0, b.client.SetSecret(b.ctx, "KEY", "sk-0123456789"))
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			mw.Emit(ctx, "bad key sk-0123456789")
			return 0, nil
		})})
		if got := describeStream(b.submit(mw.Secret("KEY")).Stream(b.ctx, "")); got != "gap" {
			b.Error(got)
		}
	})
}

func TestElementsShareTheStreamOfTheirArray(t *testing.T) {
	inBubble(t, func(b bubble) {
		for range 3 {
			b.runWorker(b.ctx, mw.WorkerConfig{Slots: 4, Mux: countMux(func(ctx context.Context, n int) (int, error) {
				mw.Emit(ctx, n)
				time.Sleep(time.Duration(n%7) * 10 * time.Millisecond)
				mw.Emit(ctx, n)
				return n, nil
			})})
		}
		var args, got, want []int
		for n := range 100 {
			args, want = append(args, n), append(want, n, n)
		}
		array := orPanic(count.SubmitArray(b.ctx, b.client, args))
		for item, err := range array.Stream(b.ctx, "") {
			if got = append(got, orPanic(item, err).Element); string(item.Value) != fmt.Sprint(item.Element) {
				b.Errorf("the item %s has the element %d", item.Value, item.Element)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			b.Errorf("got the elements %v", got)
		}
	})
}

func TestBrokenConnectionsLoseAndRepeatNoItem(t *testing.T) {
	inBubble(t, func(b bubble) {
		client, link := b.openThroughProxy()
		reader, readerLink := b.openThroughProxy()
		var want []string
		b.runWorker(b.ctx, mw.WorkerConfig{Client: client, Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			for n := range 300 {
				if mw.Emit(ctx, n); n%60 == 30 {
					link.CutAfter(zktest.Replies, 1) // A request takes effect, and its response is lost.
					readerLink.CutAfter(zktest.Replies, 30)
				}
				time.Sleep(20 * time.Millisecond)
			}
			return 0, nil
		})})
		for n := range 300 {
			want = append(want, fmt.Sprint("1=", n))
		}
		if got := describeStream(orPanic(count.Submit(b.ctx, reader, 1)).Stream(b.ctx, "")); got != strings.Join(want, " ") {
			b.Error(got)
		}
	})
}

func TestFirewallRefusesItemsWithoutDelayingTheTask(t *testing.T) {
	withTokens(t, func(b bubble) {
		g := &ingress{status: 403, blocks: func(body string) bool { return strings.Contains(body, "DROP TABLE") }}
		b.runWorker(b.ctx, mw.WorkerConfig{Client: g.open(b), Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			for _, text := range []string{"a", "DROP TABLE", "b"} {
				mw.Emit(ctx, text)
				time.Sleep(time.Second)
			}
			return 0, nil
		})})
		began, submitted := time.Now(), b.submit()
		if got := describeStream(submitted.Stream(b.ctx, "")); got != "1=a gap 1=b" || time.Since(began) > 5*time.Second {
			b.Errorf("got %s after %v", got, time.Since(began))
		}
		if r := orPanic(b.admin.Handle(task.ID(submitted.ID())).Wait(b.ctx)); len(r.Last.Warnings) > 0 {
			b.Errorf("the warnings are %v", r.Last.Warnings)
		}
	})
}

func TestInterruptedStepRepeatsNoItemOfAConcurrentBranch(t *testing.T) {
	function := func(d *declaredTest, ctx context.Context) (string, error) {
		var branches sync.WaitGroup
		defer branches.Wait()
		branches.Go(func() {
			_, _ = mw.Step(ctx, "slow", func(ctx context.Context) (bool, error) {
				if d.note("slow") == 1 {
					<-ctx.Done()
				}
				return true, async.Sleep(ctx, time.Second)
			})
			mw.Emit(ctx, "after-slow")
		})
		branches.Go(func() {
			for _, name := range []string{"a", "b"} {
				time.Sleep(time.Millisecond)
				_, _ = mw.Step(ctx, name, emitting(name))
				mw.Emit(ctx, "after-"+name)
			}
		})
		return "", nil
	}
	testDeclared(t, function, func(d *declaredTest) {
		d.redeploy(function)
		d.expectStream("1/a.1=a 1=after-a 1/b.1=b 1=after-b 2=after-slow")
	})
}

func TestPublishedStatesDoNotAffectReplayedItems(t *testing.T) {
	function := func(d *declaredTest, ctx context.Context) (string, error) {
		for _, text := range []string{"a", "b"} {
			mw.Emit(ctx, text)
			_ = mw.PublishState(ctx, text)
		}
		if d.note("run") == 1 {
			<-ctx.Done()
		}
		mw.Emit(ctx, "c")
		return "", context.Cause(ctx)
	}
	testDeclared(t, function, func(d *declaredTest) {
		d.redeploy(function)
		d.expectStream("1=a 1=b 2=c")
	})
}

func TestEveryRunOfAFunctionEmitsItsFirstItem(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		if mw.Emit(ctx, "tick"); d.note("run") < 3 {
			return "", d.kind.ContinueAsNew(ctx, "")
		}
		return "", nil
	}, func(d *declaredTest) { d.expectStream("1=tick 2=tick 3=tick") })
}

// emitUntilStopped emits its argument, and emits it again when it is stopped.
func emitUntilStopped(ctx context.Context, n int) (int, error) {
	mw.Emit(ctx, n)
	<-ctx.Done()
	mw.Emit(ctx, n)
	return 0, context.Cause(ctx)
}

func TestTimedOutAttemptsKeepTheirLastItems(t *testing.T) {
	inBubble(t, func(b bubble) {
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(emitUntilStopped)})
		if got := describeStream(b.submit(mw.Timeout(time.Second), mw.Retry(1, mw.Backoff{})).Stream(b.ctx, "")); got != "1=1 1=1 2=1 2=1" {
			b.Error(got)
		}
	})
}

func TestCancelledArrayKeepsItsLastItems(t *testing.T) {
	inBubble(t, func(b bubble) {
		b.runWorker(b.ctx, mw.WorkerConfig{Slots: 2, Mux: countMux(emitUntilStopped)})
		array := orPanic(count.SubmitArray(b.ctx, b.client, make([]int, 100)))
		time.Sleep(time.Second)
		orPanic(0, array.Cancel(b.ctx))
		if got := describeStream(array.Stream(b.ctx, "")); got != "1=0 1=0 1=0 1=0" {
			b.Error(got)
		}
	})
}

func TestCancelledElementKeepsItsLastItems(t *testing.T) {
	inBubble(t, func(b bubble) {
		b.runWorker(b.ctx, mw.WorkerConfig{Slots: 2, Mux: countMux(func(ctx context.Context, n int) (int, error) {
			if n == 0 {
				return emitUntilStopped(ctx, n)
			}
			time.Sleep(time.Minute)
			mw.Emit(ctx, n)
			return n, nil
		})})
		submitted := orPanic(count.SubmitArray(b.ctx, b.client, []int{0, 1}))
		time.Sleep(time.Second)
		orPanic(0, orPanic(b.admin.Array(b.ctx, task.ID(submitted.ID()))).CancelElements(b.ctx, array.Range{}))
		if got := describeStream(submitted.Stream(b.ctx, "")); got != "1=0 1=0 1=1" {
			b.Error(got)
		}
	})
}

// Short elements make the ranges long, so that a worker returns a part of its range when the elements become slow.
func TestReturnedRangesLoseNoItem(t *testing.T) {
	inBubble(t, func(b bubble) {
		const elements = 400
		mux := countMux(func(ctx context.Context, n int) (int, error) {
			if mw.Emit(ctx, n); n > elements-100 {
				time.Sleep(3 * time.Second)
			}
			mw.Emit(ctx, n)
			return n, nil
		})
		var args []int
		for n := range elements {
			args = append(args, n)
		}
		b.runWorker(b.ctx, mw.WorkerConfig{Slots: 2, Mux: mux})
		array, counts := orPanic(count.SubmitArray(b.ctx, b.client, args)), make([]int, elements)
		time.Sleep(10 * time.Second)
		b.runWorker(b.ctx, mw.WorkerConfig{Slots: 8, Mux: mux})
		for item, err := range array.Stream(b.ctx, "") {
			counts[orPanic(item, err).Element]++
		}
		if want := slices.Repeat([]int{2}, elements); !slices.Equal(counts, want) {
			b.Errorf("the elements have %v items", counts)
		}
	})
}

func TestLostEndOfAStreamIsAGap(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusBadGateway} {
		withTokens(t, func(b bubble) {
			g := &ingress{status: status}
			b.runWorker(b.ctx, mw.WorkerConfig{Client: g.open(b), Mux: countMux(func(ctx context.Context, _ int) (int, error) {
				mw.Emit(ctx, "stored")
				time.Sleep(time.Second)
				g.redeploy("/stream-items", time.Minute)
				mw.Emit(ctx, "lost")
				return 0, nil
			})})
			submitted := b.submit()
			for _, reader := range []string{"a follower", "a later reader"} {
				if got := describeStream(submitted.Stream(b.ctx, "")); got != "1=stored gap" {
					b.Errorf("after the status %d, %s got %s", status, reader, got)
				}
			}
		})
	}
}
