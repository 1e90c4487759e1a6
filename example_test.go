package mw_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/gob"
	"errors"
	"expvar"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwotel"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/task"
)

type Greeting struct{ Name string }

// Greet defines a kind of task. Clients and workers share this definition.
var Greet = mw.Define[Greeting, string]("greet", mw.Timeout(time.Minute), mw.Retry(3, mw.Backoff{}))

func work(ctx context.Context, client *mw.Client) error {
	mux := mw.NewMux()
	Greet.Handle(mux, func(ctx context.Context, g Greeting) (string, error) {
		return "hello " + g.Name, nil
	})
	return mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux}).Run(ctx) // drains when ctx is cancelled
}

func greet(ctx context.Context, client *mw.Client) error {
	task, err := Greet.Submit(ctx, client, Greeting{Name: "world"})
	if err != nil {
		return err
	}
	greeting, err := task.Wait(ctx)
	fmt.Println(greeting) // hello world
	return err
}

func Example() {
	client, err := mw.Open(mw.ClientConfig{}) // connects to $MW_SERVERS, or else to 127.0.0.1:2181
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, stop := context.WithCancel(context.Background())
	var worker sync.WaitGroup
	worker.Go(func() {
		if err := work(ctx, client); err != nil {
			log.Fatal(err)
		}
	})
	if err := greet(ctx, client); err != nil {
		log.Fatal(err)
	}
	stop()
	worker.Wait()
	// Output: hello world
}

type Image struct{ File string }

type Thumb struct {
	File          string
	Width, Height int
}

// Resize has default options for all its tasks. Submit can add options for a single task.
var Resize = mw.Define[Image, Thumb]("image:resize",
	mw.Queue("media"), mw.Timeout(time.Minute), mw.Expire(24*time.Hour),
	mw.Retry(8, mw.Backoff{First: time.Second, Max: time.Hour}))

func resizer() *mw.Mux {
	mux := mw.NewMux()
	Resize.Handle(mux, func(_ context.Context, i Image) (Thumb, error) {
		if i.File == "" {
			return Thumb{}, mw.Permanent(errors.New("no file"))
		}
		return Thumb{"small-" + i.File, 64, 48}, nil
	})
	return mux
}

func ExampleKind_Submit() {
	soon := []mw.Option{mw.Priority(5), mw.In(10 * time.Millisecond), mw.Unique("cat.png")}
	t, err := Resize.Submit(ctx, client, Image{"cat.png"}, soon...)
	if err != nil {
		fmt.Println(err)
		return
	}
	again, err := Resize.Submit(ctx, client, Image{"cat.png"}, soon...) // the first task is unfinished, so it holds the key
	fmt.Println(again.ID() == t.ID(), again.Found(), err)

	defer serve(resizer())()
	fmt.Println(t.Wait(ctx))
	// Output:
	// true true <nil>
	// {small-cat.png 64 48} <nil>
}

// This example lists one tenant's tasks of the last hour.
func ExampleKind_TasksMatching() {
	defer serve(resizer())()
	for _, tenant := range []string{"acme", "globex"} {
		t, err := Resize.Submit(ctx, client, Image{"logo.png"}, mw.Label("tenant", tenant))
		if err == nil {
			_, err = t.Wait(ctx)
		}
		if err != nil {
			fmt.Println(err)
			return
		}
	}
	filter := mw.Filter{Labels: map[string]string{"tenant": "acme"}, Since: time.Now().Add(-time.Hour)}
	for t, err := range Resize.TasksMatching(ctx, client, filter) {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(t.Labels(ctx))
	}
	// Output: map[tenant:acme] <nil>
}

// This example lists the failed tasks and retries them.
func ExampleKind_Tasks() {
	defer serve(resizer())()
	submitted, err := Resize.SubmitMany(ctx, client, []Image{{"a.png"}, {""}, {"b.png"}})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, t := range submitted {
		thumb, err := t.Wait(ctx)
		if failed, ok := errors.AsType[*mw.TaskError](err); ok {
			fmt.Println(failed.Kind, failed.Status, failed.Message)
			continue
		}
		fmt.Println(thumb.File, err)
	}
	for t, err := range Resize.Tasks(ctx, client, mw.Failed, mw.TimedOut, mw.Dead) {
		if err != nil {
			fmt.Println(err)
			return
		}
		args, err := t.Args(ctx)
		fmt.Printf("%+v %v\n", args, err)
		again, err := t.Retry(ctx)
		if err != nil {
			fmt.Println(err)
			return
		}
		_, err = again.Wait(ctx)
		fmt.Println(err != nil)
	}
	// Output:
	// small-a.png <nil>
	// image:resize failed no file
	// small-b.png <nil>
	// {File:} <nil>
	// true
}

// A web server looks up a task by the ID in a request.
func ExampleKind_Task() {
	t, err := Resize.Task(client, "2000000000")
	if err != nil {
		fmt.Println(err)
		return
	}
	status, err := t.Status(ctx)
	switch {
	case errors.Is(err, mw.ErrNoTask):
		fmt.Println("404", Resize.Name(), "has no", t.ID())
	case err != nil:
		fmt.Println("503", err)
	default:
		fmt.Println("200", status.State, status.Part)
	}
	// Output: 404 image:resize has no task-2000000000
}

// An idempotency key makes it safe to repeat a submit.
func ExampleKey() {
	var charge = mw.Define[int, string]("charge", mw.AtMostOnce())
	at := time.Now().Add(time.Hour)
	first, err := charge.Submit(ctx, client, 100, mw.Key("order-1"), mw.At(at))
	if err != nil {
		fmt.Println(err)
		return
	}
	second, err := charge.Submit(ctx, client, 100, mw.Key("order-1"), mw.At(at))
	fmt.Println(second.ID() == first.ID(), second.Found(), err)
	_, err = charge.Submit(ctx, client, 200, mw.Key("order-1"), mw.At(at))
	fmt.Println(errors.Is(err, mw.ErrKeyUsed))
	_, err = first.Retry(ctx)
	fmt.Println(errors.Is(err, mw.ErrNotEnded))

	// If the context ends before the server replies, the task may or may not exist. This context
	// ends before the request is sent.
	ended, cancel := context.WithCancel(ctx)
	cancel()
	_, err = charge.Submit(ended, client, 100, mw.Key("order-2"))
	fmt.Println(err != nil, errors.Is(err, mw.ErrUnknown))
	// Output:
	// true true <nil>
	// true
	// true
	// true false
}

// The tasks of one account run in submit order. A failed debit blocks the account, but a failed receipt does not.
func ExampleOrderKey() {
	var debit = mw.Define[int, mw.None]("debit")
	var receipt = mw.Define[int, mw.None]("receipt", mw.OrderContinue())
	account := mw.OrderKey("account-7")
	_, err := debit.Submit(ctx, client, 100, account)
	if err == nil {
		_, err = receipt.Submit(ctx, client, 100, account)
	}
	fmt.Println(err)
	// Output: <nil>
}

// A debounced submit replaces the waiting task, so only the last arguments run.
func ExampleDebounce() {
	var reindex = mw.Define[string, mw.None]("reindex", mw.Debounce("reindex", time.Minute, time.Hour))
	first, _ := reindex.Submit(ctx, client, "draft")
	last, err := reindex.Submit(ctx, client, "final")
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = first.Wait(ctx)
	replaced, _ := errors.AsType[*mw.TaskError](err)
	fmt.Println(replaced.Status, replaced.Message == "replaced by "+last.ID())

	// Successor never replaces a task. It returns the waiting task, or queues one behind the running task.
	var backup = mw.Define[string, mw.None]("backup", mw.Successor("backup"))
	_, _ = backup.Submit(ctx, client, "/home")
	again, err := backup.Submit(ctx, client, "/home")
	fmt.Println(again.Found(), err)
	// Output:
	// cancelled true
	// true <nil>
}

// A waiting task can be changed, and keeps its ID.
func ExampleTask_Edit() {
	var remind = mw.Define[string, mw.None]("remind")
	t, err := remind.Submit(ctx, client, "alice", mw.In(24*time.Hour))
	if err != nil {
		fmt.Println(err)
		return
	}
	err = t.Edit(ctx, mw.Priority(10), mw.In(time.Hour))
	if errors.Is(err, mw.ErrStarted) {
		fmt.Println("too late")
	}
	status, _ := t.Status(ctx)
	fmt.Println(err, time.Until(status.Next).Round(time.Hour))
	// Output: <nil> 1h0m0s
}

// Settings that have no option, such as resource requirements, are set in the spec.
func ExampleSpec() {
	var train = mw.Define[string, string]("train", mw.Spec(func(s *task.Spec) { s.Needs = task.Amounts{task.GPUs: 2} }))
	t, err := train.Submit(ctx, client, "model")
	if err != nil {
		fmt.Println(err)
		return
	}
	status, err := t.Status(ctx)
	fmt.Println(status.State, err) // the task waits for a worker with two GPUs
	// Output: waiting <nil>
}

func ExampleState() {
	describe := func(s mw.State) string {
		switch s {
		case mw.Waiting, mw.Held:
			return "has not started"
		case mw.Running, mw.Cancelling:
			return "is running"
		case mw.Done:
			return "is done"
		case mw.Cancelled, mw.Retried:
			return "needs no attention"
		case mw.Failed, mw.TimedOut, mw.Expired:
			return "failed"
		case mw.Dead, mw.Lost, mw.Skipped:
			return "failed because of its worker or a dependency"
		}
		return string(s) // a state that a later version added
	}
	t, err := Resize.Submit(ctx, client, Image{"cat.png"}, mw.In(time.Hour))
	if err != nil {
		fmt.Println(err)
		return
	}
	status, err := t.Status(ctx)
	fmt.Println(describe(status.State), err)
	// Output: has not started <nil>
}

// The master submits a task every night at 03:00 UTC.
func ExampleKind_Schedule() {
	var night mw.Times = mw.Cron("0 3 * * *", time.UTC)
	fmt.Println(Resize.Schedule(ctx, client, "nightly", night, Image{"cat.png"}, mw.NoOverlap()))
	fmt.Println(client.DeleteSchedule(ctx, "nightly"))
	fmt.Println(errors.Is(client.DeleteSchedule(ctx, "nightly"), mw.ErrNoSchedule))
	// Output:
	// <nil>
	// <nil>
	// true
}

// This workflow lists files, counts the letters of each in parallel, and adds up the counts. After one
// element has failed, Resume runs only that element and the last step.
func ExampleWorkflow() {
	list := mw.Define[string, []string]("list")
	count := mw.Define[string, int]("count")
	total := mw.Define[mw.None, int]("total")
	var fixed atomic.Bool
	var counted atomic.Int32

	mux := mw.NewMux()
	list.Handle(mux, func(ctx context.Context, day string) ([]string, error) { return []string{"a", "bb", "ccc"}, nil })
	count.Handle(mux, func(ctx context.Context, file string) (int, error) {
		if counted.Add(1); file == "bb" && !fixed.Load() {
			return 0, errors.New("unreadable")
		}
		return len(file), nil
	})
	total.Handle(mux, func(ctx context.Context, _ mw.None) (sum int, err error) {
		counts, err := count.StepResults(ctx, "count")
		for _, n := range counts {
			sum += n
		}
		return sum, err
	})
	defer serve(mux)()

	w := mw.NewWorkflow("letters")
	list.Step(w, "list", "2027-01-05")
	count.StepEachFrom(w, "count", "list")
	total.Step(w, "total", mw.None{}, mw.After("count"))
	run, err := w.Submit(ctx, client)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("failed:", run.Wait(ctx) != nil)

	fixed.Store(true)
	if run, err = run.Resume(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("failed:", run.Wait(ctx) != nil)
	id, _ := run.StepID(ctx, "total")
	last, _ := total.Task(client, id)
	sum, _ := last.Wait(ctx)
	fmt.Println(sum, "letters,", counted.Load(), "counts")
	// Output:
	// failed: true
	// failed: false
	// 6 letters, 4 counts
}

// A retry refuses to guess. This function answers each refusal with an option.
func ExampleRepairOption() {
	retry := func(run *mw.WorkflowRun, isFixed, keepsFiles bool) (*mw.WorkflowRun, error) {
		var options []mw.RepairOption
		for {
			next, err := run.Retry(ctx, options...)
			switch {
			case errors.Is(err, mw.ErrDefinitionChanged) && isFixed:
				options = append(options, mw.Current())
			case errors.Is(err, mw.ErrDefinitionChanged):
				options = append(options, mw.Original())
			case errors.Is(err, mw.ErrCleanedWork) && keepsFiles:
				options = append(options, mw.Reuse())
			case errors.Is(err, mw.ErrCleanedWork):
				options = append(options, mw.FromSteps("download"))
			default:
				return next, err
			}
		}
	}

	stage := mw.Define[string, mw.None]("stage")
	var fixed atomic.Bool
	mux := mw.NewMux()
	stage.Do(mux, func(_ context.Context, name string) error {
		if fmt.Println(name); name == "publish" && !fixed.Swap(true) {
			return errors.New("the site is down")
		}
		return nil
	})
	defer serve(mux)()
	w := mw.NewWorkflow("release")
	stage.Step(w, "download", "download")
	stage.Step(w, "publish", "publish", mw.After("download"))
	stage.Step(w, "clean", "clean", mw.Finally())
	run, err := w.Submit(ctx, client)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("failed:", run.Wait(ctx) != nil)
	if run, err = retry(run, true, false); err != nil {
		log.Fatal(err)
	}
	fmt.Println("failed:", run.Wait(ctx) != nil)
	if _, err = run.Resume(ctx); errors.Is(err, mw.ErrSucceeded) {
		fmt.Println("nothing is left to run")
	}
	// Output:
	// download
	// publish
	// clean
	// failed: true
	// download
	// publish
	// clean
	// failed: false
	// nothing is left to run
}

// FromStart also repeats the elements that have succeeded.
func ExampleFromStart() {
	invert := mw.Define[int, int]("invert")
	var calls atomic.Int32
	mux := mw.NewMux()
	invert.Handle(mux, func(_ context.Context, n int) (int, error) {
		if calls.Add(1); n == 0 {
			return 0, errors.New("division by zero")
		}
		return 100 / n, nil
	})
	defer serve(mux)()
	array, err := invert.SubmitArray(ctx, client, []int{0, 1, 2})
	for _, options := range [][]mw.RepairOption{nil, {mw.FromStart()}} {
		if err != nil {
			log.Fatal(err)
		}
		for range array.Results(ctx) {
		}
		fmt.Println(calls.Swap(0), "calls")
		array, err = array.Retry(ctx, options...)
	}
	if err != nil {
		log.Fatal(err)
	}
	for range array.Results(ctx) {
	}
	fmt.Println(calls.Load(), "calls")
	// Output:
	// 3 calls
	// 1 calls
	// 3 calls
}

// A step reads the result of an earlier step by name. The cleanup step runs only after a failure.
func ExampleKind_StepResult() {
	square := mw.Define[int, int]("square")
	report := mw.Define[string, mw.None]("report")
	mux := mw.NewMux()
	square.Handle(mux, func(ctx context.Context, n int) (int, error) { return n * n, nil })
	report.Do(mux, func(ctx context.Context, title string) error {
		one, err1 := square.StepResult(ctx, "one")
		many, err2 := square.StepResults(ctx, "many")
		if errors.Is(err2, mw.ErrNoResult) {
			title, err2 = title+" (incomplete)", nil
		}
		fmt.Println(title, one, many)
		return errors.Join(err1, err2)
	})
	defer serve(mux)()

	var w *mw.Workflow = mw.NewWorkflow("squares")
	square.Step(w, "one", 9)
	square.StepEach(w, "many", []int{1, 2, 3})
	report.Step(w, "report", "squares:", mw.After("one", "many"))
	report.Step(w, "cleanup", "failed:", mw.AfterFailed("many"))
	submitted, err := w.Submit(ctx, client)
	if err != nil {
		log.Fatal(err)
	}
	var run *mw.WorkflowRun
	if run, err = client.WorkflowRun(ctx, submitted.ID()); err != nil { // another program can do this
		log.Fatal(err)
	}
	fmt.Println(run.Wait(ctx))
	fmt.Println(errors.Is(run.Cancel(ctx), mw.ErrEnded))
	fmt.Println(w.Schedule(ctx, client, "squares", mw.Cron("0 3 1 1 *", time.UTC), mw.NoOverlap(), mw.RunMissed(), mw.AnyOwner()))
	fmt.Println(client.DeleteSchedule(ctx, "squares"))
	// Output:
	// squares: 81 [1 4 9]
	// <nil>
	// true
	// <nil>
	// <nil>
}

// This worker shuts down gracefully on SIGINT or SIGTERM.
func ExampleWorker() {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := mw.Open(mw.ClientConfig{
		Servers: os.Getenv("MW_SERVERS"), // also the default
		Access:  os.Getenv("MW_ACCESS"),  // also the default
		Log:     slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()
	time.AfterFunc(50*time.Millisecond, stop) // simulates Ctrl-C
	worker := mw.NewWorker(mw.WorkerConfig{
		Client: c, Mux: resizer(),
		Slots: 20, Queues: []string{"media"}, Grace: 30 * time.Second,
	})
	fmt.Println(worker.Run(ctx))
	// Output: <nil>
}

// A handler postpones its task until the input is available.
func ExampleSnooze() {
	var summary = mw.Define[string, string]("summary")
	mux := mw.NewMux()
	summary.Handle(mux, func(ctx context.Context, day string) (string, error) {
		if mw.FromContext(ctx).Attempt < 3 { // the day's data has not arrived yet
			return "", mw.Snooze(10 * time.Millisecond)
		}
		return "summary of " + day, nil
	})
	defer serve(mux)()

	task, err := summary.Submit(ctx, client, "monday")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(task.Wait(ctx))
	// Output: summary of monday <nil>
}

// A handler honors a server's Retry-After header, and gives up on a 404.
func ExampleRetryAfter() {
	var fetch = mw.Define[string, int]("fetch", mw.Retry(5, mw.Backoff{First: time.Minute, Max: time.Hour}))
	mux := mw.NewMux()
	fetch.Handle(mux, func(ctx context.Context, url string) (int, error) {
		if mw.FromContext(ctx).Attempt == 1 {
			return 0, mw.RetryAfter(10*time.Millisecond, errors.New("429 too many requests"))
		}
		return 0, mw.Permanent(errors.New("404 not found"))
	})
	defer serve(mux)()

	task, err := fetch.Submit(ctx, client, "https://example.com")
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = task.Wait(ctx)
	if failed, ok := errors.AsType[*mw.TaskError](err); ok {
		fmt.Println(failed.Status, failed.Attempts, failed.Message)
	}
	// Output: failed 2 404 not found
}

var failures = expvar.NewMap("failures")

// timed is middleware that measures each attempt, counts failures, and turns panics into permanent
// errors, which are not retried.
var timed mw.Middleware = func(ctx context.Context, t mw.Info, next mw.Next) error {
	began := time.Now()
	err := next(ctx)
	_ = time.Since(began) // record this in a histogram, labelled with t.Kind
	if err != nil && !errors.Is(err, mw.ErrSnoozed) {
		failures.Add(t.Kind, 1)
	}
	if panicked, ok := errors.AsType[*mw.PanicError](err); ok {
		return mw.Permanent(fmt.Errorf("%s: %v", t.Kind, panicked.Value))
	}
	return err
}

func ExampleMux_Use() {
	var divide = mw.Define[int, int]("divide")
	mux := mw.NewMux()
	divide.Handle(mux, func(_ context.Context, n int) (int, error) { return 100 / n, nil })
	mux.Use(timed)
	defer serve(mux)()

	task, err := divide.Submit(ctx, client, 0)
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = task.Wait(ctx)
	if failed, ok := errors.AsType[*mw.TaskError](err); ok {
		fmt.Println(failed.Message)
	}
	// Output: divide: runtime error: integer divide by zero
}

// A long-running handler reports its progress, and returns when its context is cancelled.
func ExampleEmit() {
	var answer = mw.Define[string, string]("answer")
	mux := mw.NewMux()
	answer.Handle(mux, func(ctx context.Context, question string) (string, error) {
		for _, word := range []string{"Hello", "world"} {
			mw.Emit(ctx, word)
		}
		return "Hello world", nil
	})
	defer serve(mux)()

	task, err := answer.Submit(ctx, client, "Hi?")
	if err != nil {
		fmt.Println(err)
		return
	}
	var last mw.StreamItem
	for item, err := range task.Stream(ctx, last.Cursor) { // A reader continues after the last item that it has seen.
		fmt.Println(item.Attempt, string(item.Value), err)
		last = item
	}
	// Output:
	// 1 "Hello" <nil>
	// 1 "world" <nil>
}

func ExampleReport() {
	var scan = mw.Define[int, int]("scan", mw.Timeout(time.Hour))
	half := make(chan bool)
	mux := mw.NewMux()
	scan.Handle(mux, func(ctx context.Context, pages int) (int, error) {
		for page := range pages {
			mw.Report(ctx, float64(page)/float64(pages), fmt.Sprintf("page %d of %d", page, pages))
			if page == pages/2 {
				half <- true
				<-ctx.Done()
			}
			if ctx.Err() != nil {
				switch cause := context.Cause(ctx); cause {
				case mw.ErrCancelled, mw.ErrTimedOut: // the remaining work is not needed
				case mw.ErrStopping, mw.ErrLost: // the task will run again; save a checkpoint here
				}
				return page, context.Cause(ctx)
			}
		}
		return pages, nil
	})
	defer serve(mux)()

	task, err := scan.Submit(ctx, client, 6)
	if err != nil {
		fmt.Println(err)
		return
	}
	<-half
	part, text, err := task.Progress(ctx)
	for part == 0 && err == nil { // reports become visible after a short delay
		time.Sleep(10 * time.Millisecond)
		part, text, err = task.Progress(ctx)
	}
	fmt.Println(part, text, err)
	status, err := task.Status(ctx)
	fmt.Println(status.State == mw.Running, err)
	fmt.Println(task.Cancel(ctx))
	_, err = task.Wait(ctx)
	failed, _ := errors.AsType[*mw.TaskError](err)
	fmt.Println(failed.Status == mw.Cancelled, errors.Is(task.Cancel(ctx), mw.ErrEnded))
	// Output:
	// 0.5 page 3 of 6 <nil>
	// true <nil>
	// <nil>
	// true true
}

// These tasks have no result. They are submitted twice with the same idempotency key, and each runs
// once.
func ExampleKind_Do() {
	var welcome = mw.Define[string, mw.None]("mail:welcome")
	sent := make(chan string, 4)
	mux := mw.NewMux()
	welcome.Do(mux, func(_ context.Context, to string) error {
		sent <- to
		return nil
	})
	defer serve(mux)()

	for range 2 {
		tasks, err := welcome.SubmitMany(ctx, client, []string{"ann@example.com", "bob@example.com"}, mw.Key("import-7"))
		if err != nil {
			fmt.Println(err)
			return
		}
		for _, t := range tasks {
			_, err := t.Wait(ctx)
			fmt.Println(t.Found(), err)
		}
	}
	fmt.Println(len(sent), "mails")
	// Output:
	// false <nil>
	// false <nil>
	// true <nil>
	// true <nil>
	// 2 mails
}

// Gob is a codec for kinds that only Go programs use.
type Gob struct{}

func (Gob) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (Gob) Unmarshal(data []byte, v any) error {
	return gob.NewDecoder(bytes.NewReader(data)).Decode(v)
}

func ExampleCodec() {
	var sum = mw.Define[[]complex128, complex128]("sum", mw.Encoding(Gob{})) // JSON cannot encode complex numbers
	mux := mw.NewMux()
	sum.Handle(mux, func(_ context.Context, all []complex128) (total complex128, _ error) {
		for _, n := range all {
			total += n
		}
		return total, nil
	})
	defer serve(mux)()

	task, err := sum.Submit(ctx, client, []complex128{1, 2i})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(task.Wait(ctx))
	// Output: (1+2i) <nil>
}

// A handler stores a large result elsewhere and returns a reference to it.
func ExampleMaxResult() {
	var render = mw.Define[int, string]("render")
	mux := mw.NewMux()
	render.Handle(mux, func(_ context.Context, bytes int) (string, error) {
		if image := strings.Repeat("x", bytes); len(image) < mw.MaxResult-2 { // JSON adds two quotes
			return image, nil
		}
		return "s3://renders/1", nil
	})
	defer serve(mux)()

	task, err := render.Submit(ctx, client, 10<<20)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(task.Wait(ctx))
	// Output: s3://renders/1 <nil>
}

// This example runs a job array and sums its results.
func ExampleArray() {
	var square = mw.Define[int, int]("square", mw.Retry(2, mw.Backoff{}))
	mux := mw.NewMux()
	square.Handle(mux, func(ctx context.Context, n int) (int, error) {
		if n == 13 {
			return 0, mw.Permanent(errors.New("unlucky number"))
		}
		return n * n, nil
	})
	defer serve(mux)()
	numbers := make([]int, 100)
	for i := range numbers {
		numbers[i] = i + 1
	}

	batch, err := square.SubmitArray(ctx, client, numbers)
	if err != nil {
		fmt.Println(err)
		return
	}
	sum := 0
	for n, err := range batch.Results(ctx) {
		if failed, ok := errors.AsType[*mw.TaskError](err); ok {
			fmt.Println(failed.Message)
			continue
		}
		if err != nil {
			fmt.Println(err)
			return
		}
		sum += n
	}
	fmt.Println(sum)
	same, err := square.Array(ctx, client, batch.ID()) // another program can find the array by its ID
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(same.Progress(ctx))
	fmt.Println(errors.Is(same.Cancel(ctx), mw.ErrEnded))
	// Output:
	// unlucky number
	// 338181
	// 100 100 <nil>
	// true
}

type Mail struct{ To string }

var Welcome = mw.Define[Mail, mw.None]("mail:welcome", mw.Queue("mail"), mw.Retry(5, mw.Backoff{}))

func signUp(ctx context.Context, client *mw.Client, to string) error {
	_, err := Welcome.Submit(ctx, client, Mail{To: to}, mw.In(time.Minute))
	return err
}

func sendMails(ctx context.Context, client *mw.Client) error {
	mux := mw.NewMux()
	Welcome.Do(mux, send)
	return mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 10, Queues: []string{"mail"}}).Run(ctx)
}

func send(_ context.Context, m Mail) error {
	fmt.Println("welcome", m.To)
	return nil
}

func ExampleNone() {
	defer inBackground(func(ctx context.Context) error { return sendMails(ctx, client) })()
	if err := signUp(ctx, client, "ann@example.com"); err != nil { // the mail is sent in a minute
		fmt.Println(err)
	}
	t, err := Welcome.Submit(ctx, client, Mail{To: "bob@example.com"})
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = t.Wait(ctx)
	fmt.Println(err)
	// Output:
	// welcome bob@example.com
	// <nil>
}

// docs/guides/go-library.md quotes the following test verbatim.

func TestThumbnailsAreTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := mwtest.New(t, newMux())
		task, err := Resize.Submit(t.Context(), q.Client(), Image{"cat.png"})
		if err != nil {
			t.Fatal(err)
		}
		q.Drain() // lets time pass until all tasks have ended
		if _, err := task.Wait(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// newMux returns a Mux whose handler fails until the last retry.
func newMux() *mw.Mux {
	mux := mw.NewMux()
	Resize.Handle(mux, func(ctx context.Context, i Image) (Thumb, error) {
		if mw.FromContext(ctx).Attempt <= 8 {
			return Thumb{}, errors.New("the disk is full")
		}
		return Thumb{}, nil
	})
	return mux
}

// A handler uses a stored password, which must not occur in its result.
func ExampleSecret() {
	var login = mw.Define[string, string]("login", mw.Secret("DB_PASSWORD"))
	mux := mw.NewMux()
	login.Handle(mux, func(ctx context.Context, user string) (string, error) {
		password := mw.SecretValue(ctx, "DB_PASSWORD")
		return fmt.Sprintf("the password of %s has %d bytes", user, len(password)), nil
	})
	defer serve(mux)()

	if err := client.SetSecret(ctx, "DB_PASSWORD", "correct-horse"); err != nil { // or: mw secret set DB_PASSWORD
		fmt.Println(err)
		return
	}
	task, err := login.Submit(ctx, client, "ann")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(task.Wait(ctx))
	// Output: the password of ann has 13 bytes <nil>
}

// Middleware reads the labels of a task.
func ExampleLabels() {
	var greet = mw.Define[string, string]("greet", mw.Label("team", "web"))
	mux := mw.NewMux()
	mux.Use(func(ctx context.Context, _ mw.Info, next mw.Next) error {
		fmt.Println(mw.Labels(ctx))
		return next(ctx)
	})
	greet.Handle(mux, func(_ context.Context, name string) (string, error) { return "hello " + name, nil })
	defer serve(mux)()

	task, err := greet.Submit(ctx, client, "ann", mw.Label("tenant", "acme"))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(task.Wait(ctx))
	// Output:
	// map[team:web tenant:acme]
	// hello ann <nil>
}

// A hook labels every task of a client.
func ExampleSubmitHook() {
	client, err := mw.Open(mw.ClientConfig{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	client.BeforeSubmit(func(_ context.Context, s mw.PendingSubmit) error {
		s.Labels["tenant"] = "acme"
		return nil
	})
	var tenant = mw.Define[mw.None, string]("tenant")
	mux := mw.NewMux()
	tenant.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) { return mw.Labels(ctx)["tenant"], nil })

	// Tracing consists of a hook and middleware.
	client.BeforeSubmit(mwotel.Inject)
	mux.Use(mwotel.Middleware(nil)) // or pass a TracerProvider
	defer serve(mux)()

	task, err := tenant.Submit(ctx, client, mw.None{})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(task.Wait(ctx))
	// Output: acme <nil>
}

// A webhook needs a host that an administrator has allowed.
func ExampleWebhook() {
	defer serve(newMux())()
	_, err := Resize.Submit(ctx, client, Image{}, mw.Webhook("https://hooks.example.com/mw"))
	fmt.Println(strings.Contains(err.Error(), "mw webhook allow hooks.example.com"))
	// Output: true
}

// Each element of the second step waits only for its counterpart in the first step.
func ExampleAfterEach() {
	list, double, add := mw.Define[int, []int]("range"), mw.Define[int, int]("double"), mw.Define[int, mw.None]("add")
	var sums [3]int
	mux := mw.NewMux()
	list.Handle(mux, func(context.Context, int) ([]int, error) { return []int{10, 20, 30}, nil })
	double.Handle(mux, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	add.Do(mux, func(ctx context.Context, i int) error {
		counterpart, err := double.StepResults(ctx, "double")
		for _, n := range counterpart {
			sums[i] += n + i
		}
		return err
	})
	defer serve(mux)()

	w := mw.NewWorkflow("pairs")
	list.Step(w, "list", 0)
	double.StepEachFrom(w, "double", "list")
	add.StepEach(w, "add", []int{0, 1, 2}, mw.AfterEach("double"))
	run, err := w.Submit(ctx, client)
	if err != nil {
		log.Fatal(err)
	}
	err = run.Wait(ctx)
	fmt.Println(sums, err)
	// Output: [20 41 62] <nil>
}

// A workflow can branch, tolerate a failure, and always clean up.
func ExampleIf() {
	stage := mw.Define[string, int]("stage")
	w := mw.NewWorkflow("load")
	stage.Step(w, "lint", "lint", mw.AllowFailure())
	stage.Step(w, "count", "count", mw.After("lint"))
	stage.Step(w, "reindex", "reindex", mw.After("count"), mw.If("int(steps.count.result) > 1000"))
	stage.Step(w, "publish", "publish", mw.AfterAny("reindex"))
	stage.Step(w, "clean", "clean", mw.Finally(), mw.Undoes("count"))

	mux := mw.NewMux()
	stage.Handle(mux, func(_ context.Context, name string) (int, error) {
		fmt.Println(name)
		return 12, nil
	})
	defer serve(mux)()

	ctx := context.Background()
	run, err := w.Submit(ctx, client)
	if err == nil {
		err = run.Wait(ctx)
	}
	fmt.Println(err)
	// Output:
	// lint
	// count
	// publish
	// clean
	// <nil>
}

func ExampleWithoutReuse() {
	poll := mw.Define[string, string]("poll")
	poll.Handle(mw.NewMux(), func(ctx context.Context, name string) (string, error) {
		child, err := Greet.Submit(mw.WithoutReuse(ctx), client, Greeting{Name: name}) // a new child after every snooze
		if err != nil {
			return "", err
		}
		answer, err := child.Wait(ctx)
		if err == nil && answer == "" {
			return "", mw.Snooze(time.Minute)
		}
		return answer, err
	})
}

func ExampleKeyFor() {
	_, err := Greet.Submit(ctx, client, Greeting{Name: "Ada"}, mw.Key("welcome-ada"), mw.KeyFor(24*time.Hour))
	if err != nil {
		log.Print(err)
	}
}

func ExampleOutbox() {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL")) // The program imports the driver.
	if err != nil {
		log.Fatal(err)
	}
	outbox, err := startOutbox(ctx, db, client)
	if err == nil {
		err = addUser(ctx, db, outbox, "Ada")
	}
	if err == nil {
		err = approve(ctx, outbox, client, os.Getenv("ORDER_KEY")) // an earlier result of EnqueueTx
	}
	if err != nil {
		log.Fatal(err)
	}
}

func startOutbox(ctx context.Context, db *sql.DB, client *mw.Client) (*mw.Outbox, error) {
	outbox, err := mw.OpenOutbox(ctx, db, mw.OutboxConfig{}) // creates the table mw_outbox
	if err == nil {
		go outbox.Relay(ctx, client)
	}
	return outbox, err
}

func addUser(ctx context.Context, db *sql.DB, outbox *mw.Outbox, name string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, "INSERT INTO users (name) VALUES ($1)", name); err != nil {
		return err
	}
	if err := Greet.Enqueue(ctx, outbox, tx, Greeting{Name: name}); err != nil {
		return err
	}
	return tx.Commit()
}

func approve(ctx context.Context, outbox *mw.Outbox, client *mw.Client, key string) error {
	id, err := outbox.TaskID(ctx, client, key) // waits for a relay
	if err != nil {
		return err
	}
	return client.Send(ctx, id, "approval", "alice", "")
}

// pgxTx stands for pgx.Tx, which this module does not import.
type pgxTx interface {
	Exec(ctx context.Context, query string, args ...any) (fmt.Stringer, error)
	Commit(ctx context.Context) error
}

func enqueueGreeting(ctx context.Context, outbox *mw.Outbox, tx mw.Tx) (key string, err error) {
	return Greet.EnqueueTx(ctx, outbox, tx, Greeting{Name: "Ada"})
}

func ExamplePgxTx() {
	var outbox *mw.Outbox // from mw.OpenOutbox(ctx, stdlib.OpenDBFromPool(pool), mw.OutboxConfig{})
	var tx pgxTx          // from pool.Begin(ctx)
	key, err := enqueueGreeting(ctx, outbox, mw.PgxTx(tx))
	if err != nil {
		log.Fatal(err)
	}
	if _, err := tx.Exec(ctx, "INSERT INTO users (name, greeting) VALUES ($1, $2)", "Ada", key); err != nil {
		log.Fatal(err)
	}
	if err := tx.Commit(ctx); err != nil {
		log.Fatal(err)
	}
}

// This example withdraws a task, unless that would interrupt it.
func ExampleTask_CancelUnlessRunning() {
	t, err := Resize.Submit(ctx, client, Image{"cover.png"}, mw.In(time.Hour))
	if err != nil {
		fmt.Println(err)
		return
	}
	if err := t.CancelUnlessRunning(ctx); errors.Is(err, mw.ErrRunning) {
		fmt.Println("too late")
	} else {
		fmt.Println(err)
	}
	// Output: <nil>
}

// This example withdraws an array, unless that would interrupt an element.
func ExampleArray_CancelUnlessRunning() {
	a, err := Resize.SubmitArray(ctx, client, []Image{{"a.png"}, {"b.png"}}, mw.In(time.Hour))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(a.CancelUnlessRunning(ctx))
	// Output: <nil>
}

// This example reads the results of the elements that have succeeded.
func ExampleKind_StepResultsByIndex() {
	half, report := mw.Define[int, int]("half"), mw.Define[mw.None, mw.None]("report-halves")
	mux := mw.NewMux()
	half.Handle(mux, func(_ context.Context, n int) (int, error) {
		if n%2 != 0 {
			return 0, errors.New("odd")
		}
		return n / 2, nil
	})
	report.Do(mux, func(ctx context.Context, _ mw.None) error {
		halves, err := half.StepResultsByIndex(ctx, "halves")
		fmt.Println(halves)
		return err
	})
	defer serve(mux)()
	w := mw.NewWorkflow("halves")
	half.StepEach(w, "halves", []int{10, 15, 20}, mw.AllowFailure())
	report.Step(w, "report", mw.None{}, mw.After("halves"))
	run, err := w.Submit(ctx, client)
	if err != nil {
		fmt.Println(err)
		return
	}
	run.Wait(ctx)
	// Output: map[1:5 3:10]
}

// This example cancels a task together with the child that it has left behind.
func ExampleTask_CancelTree() {
	album := mw.Define[mw.None, mw.None]("album")
	mux := resizer()
	album.Do(mux, func(ctx context.Context, _ mw.None) error {
		_, err := Resize.Submit(ctx, client, Image{"cover.png"}, mw.In(time.Hour))
		return err
	})
	defer serve(mux)()
	t, err := album.Submit(ctx, client, mw.None{})
	if err != nil {
		fmt.Println(err)
		return
	}
	t.Wait(ctx)

	fmt.Println(t.CancelTree(ctx))
	for child, err := range Resize.ChildrenOf(ctx, client, t.ID(), mw.Cancelled) {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(child.Args(ctx))
	}
	// Output:
	// <nil>
	// {cover.png} <nil>
}
