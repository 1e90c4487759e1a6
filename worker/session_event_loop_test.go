package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// bubble is a test setup in virtual time: a server, a worker without commands or HTTP, and a client
// session. The worker connects to the server through the link field.
type bubble struct {
	t    *testing.T
	link *zktest.Proxy
	s    *coordinator.Session // the test's own session
	w    *Worker
	wait untilCancelled
	end  func() error // stops the worker and returns its error

	requests *zktest.Tally // counts the worker's requests
}

// inBubble runs the test function in virtual time. The worker gets two handlers in addition to
// those in cfg: "wait" is the bubble's untilCancelled handler, and "stuck" blocks until the test
// ends.
func inBubble(t *testing.T, cfg Config, test func(b bubble)) { inBubbleOn(t, nil, false, cfg, test) }

// inBubbleOn is like inBubble, but stores the server's files on the given simulated disk. If the
// plain parameter is true, the server hides mw's protocol extensions from the worker.
func inBubbleOn(t *testing.T, disk *waltest.Disk, plain bool, cfg Config, test func(b bubble)) {
	synctest.Test(t, func(t *testing.T) {
		// Channels must be created inside the bubble, or blocking on them keeps virtual time from
		// advancing.
		wait := untilCancelled{make(chan Task, 10), make(chan error, 10)}
		over := make(chan struct{})
		defer close(over)
		handlers := map[string]Handler{
			"wait":  wait.handle,
			"stuck": func(context.Context, Task) ([]byte, error) { <-over; return nil, nil },
		}
		maps.Copy(handlers, cfg.Handlers)
		cfg.Handlers = handlers
		if disk == nil {
			disk = waltest.New(1)
		}
		server := zktest.NewServer(t, zktest.OnDisk(disk), zktest.InMemory)
		front := zktest.NewListener()
		link := zktest.NewMemoryProxy(t, front, server.Listener())
		s, err := coordinator.Connect(t.Context(), coordinator.Config{
			Servers: []string{server.Addr()}, Dial: server.Dial, SessionTimeout: 30 * time.Second,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()

		asked := new(zktest.Tally)
		dial := front.Dial
		if plain {
			dial = zktest.Plain(dial)
		}
		cfg.Name, cfg.Dir = "w1", t.TempDir()
		cfg.Coordinator = coordinator.Config{
			Servers: []string{server.Addr()}, Dial: asked.Through(dial), SessionTimeout: cmp.Or(cfg.Coordinator.SessionTimeout, 5*time.Second),
		}
		w, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer w.dir.close()
		defer w.listener.Close()
		ctx, stop := context.WithCancel(t.Context())
		done, over := make(chan error, 1), make(chan struct{})
		go func() {
			defer close(over)
			done <- w.runSessions(ctx, nil)
		}()
		test(bubble{t, link, s, w, wait, func() error {
			stop()
			return <-done
		}, asked})
		stop()
		<-over
	})
}

// instance waits for a worker registration whose name differs from the not parameter, and returns
// its name.
func (b bubble) instance(not string) string {
	b.t.Helper()
	ctx, cancel := context.WithCancel(b.t.Context())
	defer cancel()
	for c := range b.s.FollowChildren(ctx, task.WorkersPath) {
		for _, name := range c.Names {
			if name != not {
				return name
			}
		}
	}
	b.t.Fatal("no worker")
	return ""
}

func (b bubble) create(path, data string) string {
	b.t.Helper()
	mode := coordinator.Persistent
	if strings.HasSuffix(path, "-") {
		mode = coordinator.Sequential
	}
	made, err := b.s.Create(b.t.Context(), path, []byte(data), mode)
	if err != nil {
		b.t.Fatal(err)
	}
	return made
}

func (b bubble) children(path string) []string {
	b.t.Helper()
	names, _, err := b.s.Children(b.t.Context(), path)
	if err != nil {
		b.t.Fatal(err)
	}
	return names
}

// untilCancelled is a handler that blocks until its context is cancelled. It sends its Task on the
// began channel, and the cancellation cause on the ended channel.
type untilCancelled struct {
	began chan Task
	ended chan error
}

func (u untilCancelled) handle(ctx context.Context, t Task) ([]byte, error) {
	u.began <- t
	<-ctx.Done()
	u.ended <- context.Cause(ctx)
	return nil, context.Cause(ctx)
}

func TestHandBackAfterAQuarterOfASecond(t *testing.T) {
	inBubble(t, Config{Slots: 1}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(inst, taskNumber(0)), "")
		<-b.wait.began
		b.create(task.AssignmentPath(inst, taskNumber(1)), "")
		began := time.Now()
		if err := b.s.AwaitGone(b.t.Context(), task.AssignmentPath(inst, taskNumber(1))); err != nil {
			b.t.Fatal(err)
		}
		if took := time.Since(began); took < 250*time.Millisecond || took > 300*time.Millisecond {
			b.t.Errorf("handed back after %v", took)
		}
		if names := b.children(task.Path(taskNumber(1))); len(names) > 0 {
			b.t.Errorf("a task that was handed back has %v", names)
		}
	})
}

// After a network partition, the attempt is cancelled before the session can expire. The worker
// records it as interrupted in its next session.
func TestAttemptEndsBeforeTheSessionCanExpire(t *testing.T) {
	inBubble(t, Config{Slots: 1}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(inst, taskNumber(0)), "")
		<-b.wait.began
		time.Sleep(10 * time.Second)
		cut := time.Now()
		b.link.SetMode(zktest.Silence)
		cause := <-b.wait.ended
		if took := time.Since(cut); !errors.Is(cause, coordinator.ErrSessionLost) || took > 3*time.Second {
			b.t.Errorf("the attempt ended after %v: %v", took, cause)
		}
		if err := b.s.AwaitGone(b.t.Context(), task.WorkerPath(inst)); err != nil {
			b.t.Fatal(err)
		}
		if took := time.Since(cut); took < 4*time.Second {
			b.t.Errorf("the session of 5 s expired after %v", took)
		}

		b.link.SetMode(zktest.Pass)
		next := b.instance(inst)
		if err := b.s.AwaitGone(b.t.Context(), task.AssignmentPath(inst, taskNumber(0))); err != nil {
			b.t.Fatal(err)
		}
		data, _, err := b.s.Get(b.t.Context(), task.AttemptPath(taskNumber(0), 1))
		if a := task.ParseAttempt(data); err != nil || a.Outcome != task.OutcomeInterrupted || a.Worker != inst {
			b.t.Errorf("attempt = %+v, %v", a, err)
		}
		if names := b.children(task.Path(taskNumber(0))); len(names) != 1 {
			b.t.Errorf("the task has %v, want one attempt", names)
		}
		b.create(task.AssignmentPath(next, taskNumber(0)), `{"attempt":2}`)
		if task := <-b.wait.began; task.Attempt != 2 || task.Worker != next {
			b.t.Errorf("second attempt = %+v", task)
		}
	})
}

// A worker that reconnects before its old session expires deletes its old registration and hands
// back that instance's assignments. Otherwise they would be stuck until the expiry.
func TestFormerRegistrationIsDeleted(t *testing.T) {
	inBubble(t, Config{Slots: 1, Coordinator: coordinator.Config{SessionTimeout: 40 * time.Second}}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(inst, taskNumber(0)), "")
		<-b.wait.began
		b.link.SetMode(zktest.Silence)
		cut := time.Now()
		<-b.wait.ended
		b.create(task.AssignmentPath(inst, taskNumber(1)), "")
		b.link.SetMode(zktest.Pass)
		ctx, cancel := context.WithDeadline(b.t.Context(), cut.Add(35*time.Second)) // before the session expires
		defer cancel()
		for _, path := range []string{task.WorkerPath(inst), task.AssignmentsPath(inst)} {
			if err := b.s.AwaitGone(ctx, path); err != nil {
				b.t.Fatal(err)
			}
		}
		if names := b.children(task.Path(taskNumber(0))); len(names) != 1 {
			b.t.Errorf("the task has %v, want one attempt", names)
		}
		if names := b.children(task.Path(taskNumber(1))); len(names) > 0 {
			b.t.Errorf("a task that was never started has %v", names)
		}
	})
}

// If the master has already moved the task, the report of the old attempt is rejected.
func TestMovedTaskIsNotReported(t *testing.T) {
	inBubble(t, Config{Slots: 1}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(inst, taskNumber(0)), "")
		<-b.wait.began
		b.link.SetMode(zktest.Silence)
		<-b.wait.ended
		if _, err := b.s.Multi(b.t.Context(),
			coordinator.DeleteOp(task.AssignmentPath(inst, taskNumber(0)), coordinator.AnyVersion),
			coordinator.CreateOp(task.AttemptPath(taskNumber(0), 1), []byte("lost"), coordinator.Persistent)); err != nil {
			b.t.Fatal(err)
		}
		time.Sleep(6 * time.Second)
		b.link.SetMode(zktest.Pass)
		b.instance(inst)
		time.Sleep(time.Minute)
		data, _, err := b.s.Get(b.t.Context(), task.AttemptPath(taskNumber(0), 1))
		if string(data) != "lost" || err != nil || len(b.children(task.Path(taskNumber(0)))) != 1 {
			b.t.Errorf("attempt = %q, %v", data, err)
		}
	})
}

// Handlers compare the cancellation cause with ErrMoved.
func TestCancelCauseIsErrMoved(t *testing.T) {
	inBubble(t, Config{Slots: 1}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(inst, taskNumber(0)), "")
		<-b.wait.began
		if _, err := b.s.Multi(b.t.Context(),
			coordinator.DeleteOp(task.AssignmentPath(inst, taskNumber(0)), coordinator.AnyVersion),
			coordinator.CreateOp(task.CancelPath(inst, taskNumber(0)), nil, coordinator.Persistent)); err != nil {
			b.t.Fatal(err)
		}
		if cause := <-b.wait.ended; cause != ErrMoved {
			b.t.Errorf("the handler's cause = %v, want %v", cause, ErrMoved)
		}
		if err := b.s.AwaitExists(b.t.Context(), task.StatusPath(taskNumber(0))); err != nil {
			b.t.Fatal(err)
		}
		data, _, err := b.s.Get(b.t.Context(), task.AttemptPath(taskNumber(0), 1))
		if a := task.ParseAttempt(data); err != nil || a.Outcome != task.OutcomeCancelled {
			b.t.Errorf("attempt = %+v, %v", a, err)
		}
	})
}

// A stopped worker records each attempt as interrupted and exits promptly.
func TestStopEndsHandlers(t *testing.T) {
	inBubble(t, Config{Slots: 2}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(inst, taskNumber(0)), "")
		<-b.wait.began
		began := time.Now()
		if err := b.end(); !errors.Is(err, context.Canceled) || time.Since(began) > time.Second {
			b.t.Errorf("the worker ended after %v: %v", time.Since(began), err)
		}
		if cause := <-b.wait.ended; !errors.Is(cause, ErrStopped) {
			b.t.Errorf("the handler's cause = %v, want %v", cause, ErrStopped)
		}
		data, _, err := b.s.Get(b.t.Context(), task.AttemptPath(taskNumber(0), 1))
		if a := task.ParseAttempt(data); err != nil || a.Outcome != task.OutcomeInterrupted {
			b.t.Errorf("attempt = %+v, %v", a, err)
		}
		if names := b.children(task.WorkersPath); len(names) != 0 {
			b.t.Errorf("workers = %v", names)
		}
	})
}

// At the drain deadline, the worker interrupts its tasks but stays registered.
func TestDrainDeadlineInterruptsTasks(t *testing.T) {
	inBubble(t, Config{Slots: 1}, func(b bubble) {
		instance := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(instance, taskNumber(0)), "")
		<-b.wait.began
		drain := task.Drain{Draining: true, HandBack: task.Duration(time.Minute)}
		began := time.Now()
		if _, err := b.s.Set(b.t.Context(), task.AssignmentsPath(instance), drain.Update(nil), coordinator.AnyVersion); err != nil {
			b.t.Fatal(err)
		}
		if err := <-b.wait.ended; !errors.Is(err, ErrStopped) || time.Since(began).Round(time.Second) != time.Minute {
			b.t.Errorf("ended after %s because of %v, want a minute and ErrStopped", time.Since(began), err)
		}
		if err := b.s.AwaitExists(b.t.Context(), task.AttemptPath(taskNumber(0), 1)); err != nil {
			b.t.Fatal(err)
		}
		if names := b.children(task.WorkersPath); len(names) != 1 || names[0] != instance {
			b.t.Errorf("workers = %v, want %s still", names, instance)
		}
	})
}

func TestAttemptsAreLogged(t *testing.T) {
	var log bytes.Buffer
	inBubble(t, Config{Slots: 1, Log: zerolog.New(&log)}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait","timeout":2}`)
		b.create(task.AssignmentPath(inst, taskNumber(0)), "")
		if err := b.s.AwaitExists(b.t.Context(), task.StatusPath(taskNumber(0))); err != nil {
			b.t.Fatal(err)
		}
		_ = b.end()
		about := `{"level":"debug","worker":"` + inst + `","task":"task-0000000000","attempt":1,`
		for _, want := range []string{`"message":"attempt started"`, `"outcome":"timed_out","took":2000,"message":"attempt ended"`} {
			if !strings.Contains(log.String(), about+want) {
				b.t.Errorf("no %s in the log:\n%s", want, log.String())
			}
		}
		if last := `{"level":"info","worker":"` + inst + `","message":"worker left"}` + "\n"; !strings.HasSuffix(log.String(), last) {
			b.t.Errorf("the log does not end with %s:\n%s", last, log.String())
		}
	})
}

// A handler that ignores cancellation delays shutdown only for a bounded time.
func TestStopDoesNotWaitForeverForHandler(t *testing.T) {
	inBubble(t, Config{Slots: 1, StopGrace: time.Second}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"stuck"}`)
		b.create(task.AssignmentPath(inst, taskNumber(0)), "")
		time.Sleep(time.Second)
		asked := time.Now()
		_ = b.end()
		if took := time.Since(asked); took < 5*time.Second || took > 7*time.Second {
			b.t.Errorf("the worker ended after %v", took)
		}
	})
}

// The server's disk is full for a minute. Meanwhile the worker finishes attempts, loses its session
// and reconnects. It must resume once the disk has space.
func TestWorkerWaitsWhileTheDiskOfTheServerIsFull(t *testing.T) {
	disk := waltest.New(1)
	inBubbleOn(t, disk, false, Config{Slots: 2}, func(b bubble) {
		inst := b.instance("")
		for n := range 2 {
			b.create(task.PathPrefix, `{"handler":"wait","timeout":20}`)
			b.create(task.AssignmentPath(inst, taskNumber(n)), "")
			<-b.wait.began
		}
		disk.SetCapacity(1)
		for filler := make([]byte, coordinator.MaxDataBytes); ; {
			// Wait until the server has failed to preallocate the next log segment, before the
			// current one fills up.
			synctest.Wait()
			_, err := b.s.Create(b.t.Context(), "/filler-", filler, coordinator.Sequential)
			if errors.Is(err, coordinator.ErrTryLater) {
				break
			}
			if err != nil {
				b.t.Fatal(err)
			}
		}
		for range 2 {
			if cause := <-b.wait.ended; !errors.Is(cause, ErrTimedOut) {
				b.t.Errorf("the attempt ended because of %v", cause)
			}
		}
		time.Sleep(20 * time.Second)
		b.link.SetMode(zktest.Silence)
		time.Sleep(20 * time.Second)
		b.link.SetMode(zktest.Pass)
		time.Sleep(20 * time.Second)
		disk.SetCapacity(0)

		next := b.instance(inst)
		for n := range 2 {
			if err := b.s.AwaitGone(b.t.Context(), task.AssignmentPath(inst, taskNumber(n))); err != nil {
				b.t.Fatal(err)
			}
			data, _, err := b.s.Get(b.t.Context(), task.AttemptPath(taskNumber(n), 1))
			if a := task.ParseAttempt(data); err != nil || a.Outcome != task.OutcomeTimedOut {
				b.t.Errorf("attempt = %+v, %v", a, err)
			}
		}
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(next, taskNumber(2)), "")
		<-b.wait.began
	})
}
