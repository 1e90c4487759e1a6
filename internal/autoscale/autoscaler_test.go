package autoscale

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A fixture has a server in virtual time. It is also the provider, and starts no worker by itself.
type fixture struct {
	t   *testing.T
	cfg Config

	mu        sync.Mutex
	waiting   int
	job       Job // the job of every ticket
	startErr  error
	started   []records.Ticket
	cancelled int
}

func withFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		server := zktest.NewServer(t, zktest.InMemory)
		f := &fixture{t: t}
		f.cfg = Config{
			Coordinator: coordinator.Config{Servers: []string{server.Addr()}, Dial: server.Dial, SessionTimeout: 40 * time.Second},
			Pool:        "auto", Max: 3, Worker: task.Registration{Slots: 2},
			Interval: time.Second, IdleTimeout: 20 * time.Second, StartTimeout: 30 * time.Second, Provider: f,
			Startable: func(context.Context, task.Registration) (s placement.Startable, _ error) {
				f.with(func() {
					if f.waiting > 0 {
						s.Groups = []placement.Group{{Count: f.waiting}}
					}
				})
				return s, nil
			},
		}
		test(f)
	})
}

func (f *fixture) with(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fixture) Start(_ context.Context, t records.Ticket) (err error) {
	f.with(func() { f.started, err = append(f.started, t), f.startErr })
	return err
}

func (f *fixture) Jobs(_ context.Context, tickets []records.Ticket) (jobs []Job, _ error) {
	f.with(func() { jobs = slices.Repeat([]Job{f.job}, len(tickets)) })
	return jobs, nil
}

func (f *fixture) Cancel(context.Context, records.Ticket) error {
	f.with(func() { f.cancelled++ })
	return nil
}

// run starts an autoscaler.
func (f *fixture) run() (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := New(f.cfg).Run(ctx); err != nil {
			f.t.Error(err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	f.t.Cleanup(stop)
	return stop
}

// join runs a real worker with the ticket. The channel receives the result of its Run method.
func (f *fixture) join(t records.Ticket) <-chan error {
	w, err := worker.New(worker.Config{
		Coordinator: f.cfg.Coordinator, Name: t.WorkerName(), Ticket: t.String(), Dir: f.t.TempDir(), Listener: zktest.NewListener(), GPUs: []string{},
	})
	if err != nil {
		f.t.Fatal(err)
	}
	result := make(chan error, 1)
	var running sync.WaitGroup
	running.Go(func() { result <- w.Run(f.t.Context(), nil) })
	f.t.Cleanup(running.Wait)
	return result
}

// after lets the seconds pass, and checks the indexes of all starts so far.
func (f *fixture) after(seconds int, want string) (started []records.Ticket) {
	f.t.Helper()
	time.Sleep(time.Duration(seconds)*time.Second + 10*time.Millisecond)
	f.with(func() { started = slices.Clone(f.started) })
	var got []int
	for _, t := range started {
		got = append(got, t.Index)
	}
	if fmt.Sprint(got) != want {
		f.t.Fatalf("started %v, want %s", got, want)
	}
	return started
}

func TestStartingAndIdleWorkersAreCapacity(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.run()
		f.after(3, "[]")
		f.with(func() { f.waiting = 3 })
		for _, t := range f.after(10, "[1 2]") {
			f.join(t)
		}
		f.after(40, "[1 2]")
		f.with(func() { f.waiting = 100 })
		f.after(10, "[1 2 3]")
	})
}

func TestMaximumHoldsAcrossAutoscalers(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.waiting = 100
		stop := f.run()
		started := f.after(3, "[1 2 3]")
		f.join(started[0])
		f.run() // a standby
		f.after(5, "[1 2 3]")
		stop()
		f.after(25, "[1 2 3]")

		// After the start timeout and a backoff, one worker is replaced. The original cannot join.
		f.after(15, "[1 2 3 2]")
		if err := <-f.join(started[1]); err == nil {
			t.Error("a worker joined without a ticket")
		}
	})
}

func TestBackoffAfterFailedStarts(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.waiting, f.startErr = 100, errors.New("quota exceeded")
		f.run()
		f.after(3, "[1]")
		f.after(11, "[1 2]")
		f.after(20, "[1 2 3]")
		f.with(func() { f.startErr = nil })
		f.join(f.after(10, "[1 2 3 1]")[3])
		f.after(3, "[1 2 3 1 2 3]")
	})
}

func TestQueuedJobsWaitUntilNoTaskDoes(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.waiting, f.job = 100, Job{State: Queued}
		f.run()
		f.after(60, "[1 2 3]")
		for _, step := range []struct{ seconds, cancelled int }{{15, 0}, {10, 3}} {
			f.with(func() { f.waiting = 0 })
			f.after(step.seconds, "[1 2 3]")
			f.with(func() {
				if f.cancelled != step.cancelled {
					t.Errorf("cancelled %d jobs, want %d", f.cancelled, step.cancelled)
				}
			})
		}
	})
}

func TestMinimumIsReleasedOnStop(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.cfg.Min = 1
		stop := f.run()
		first := f.after(2, "[1]")[0]
		exited := f.join(first)
		f.after(40, "[1]")
		if !first.Permanent || len(exited) > 0 {
			t.Fatalf("the worker with the ticket %s did not stay", first)
		}
		stop()
		if err := <-exited; err != nil {
			t.Error(err)
		}
	})
}

func TestCommandsOfAnotherOwnerStartNoFurtherWorkers(t *testing.T) {
	withFixture(t, func(f *fixture) {
		ctx, must := f.t.Context(), func(_ string, err error) {
			if err != nil {
				f.t.Fatal(err)
			}
		}
		f.cfg.Startable = func(_ context.Context, w task.Registration) (s placement.Startable, _ error) {
			if bobs := (placement.Requirements{Owner: "bob", IsSealed: true}); !bobs.IsBoundToOther(&w) {
				s.Groups = []placement.Group{{Count: 1}}
			}
			return s, nil
		}
		s, err := coordinator.Connect(ctx, f.cfg.Coordinator)
		must("", err)
		defer s.Close()
		must("", s.EnsureTree(ctx))
		must(inventory.BindAccount(ctx, s, "mw-1000", "ann"))
		f.run()

		ticket := f.after(3, "[1]")[0]
		instance := ticket.WorkerName() + "-0123abcd"
		w := task.Registration{Ticket: ticket.String(), BoundAccount: "mw-1000", BoundOwner: "ann"}
		must(s.Create(ctx, task.AssignmentsPath(instance), nil, coordinator.Persistent))
		must(s.Create(ctx, task.WorkerPath(instance), w.Encode(), coordinator.Ephemeral))
		f.after(3, "[1]")
		must("", s.Delete(ctx, task.WorkerPath(instance), coordinator.AnyVersion))
		must("", s.Delete(ctx, ticket.Path(), coordinator.AnyVersion))
		f.after(60, "[1]")

		must("", inventory.WriteAccounts(ctx, s, inventory.AccountSettings{Mode: inventory.AccountsShared}))
		f.after(5, "[1 1]")
	})
}

func TestShellLine(t *testing.T) {
	t.Parallel()
	out, err := exec.Command("sh", "-c", shellLine([]string{"printf", "[%s]", "--label=a=b c", "", "it's $HOME", "a;b", "a\nb"})).Output()
	if want := "[--label=a=b c][][it's $HOME][a;b][a\nb]"; err != nil || string(out) != want {
		t.Errorf("got %q, %v; want %q", out, err, want)
	}
}

func TestJobsFromBeforeARestoreAreNotCancelled(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.waiting, f.job = 1, Job{State: Running}
		stop := f.run()
		f.after(3, "[1]")
		stop()
		s, err := coordinator.Connect(f.t.Context(), f.cfg.Coordinator)
		if err != nil {
			f.t.Fatal(err)
		}
		defer s.Close()
		if _, err := s.Create(f.t.Context(), records.RestoreLogPath, records.AppendRestore(nil, "r1"), coordinator.Persistent); err != nil {
			f.t.Fatal(err)
		}
		f.run()
		for want, started := range []string{"[1 2]", "[1 2 3]"} { // each worker exceeds the start timeout
			f.after(45, started)
			f.with(func() {
				if f.cancelled != want {
					f.t.Errorf("%d jobs were cancelled, want %d", f.cancelled, want)
				}
			})
		}
	})
}
