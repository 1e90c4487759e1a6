package library_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw"
)

// A repairScene runs a function that returns its argument in upper case, unless that argument is broken.
type repairScene struct {
	*apiCluster
	user *mw.Client
	load *mw.Kind[string, string]

	mu     sync.Mutex
	broken string
	calls  []string
}

func withRepairScene(t *testing.T, test func(*repairScene)) {
	onBothConnections(t, func(c *apiCluster, user, worker *mw.Client) {
		s := &repairScene{apiCluster: c, user: user, load: mw.Define[string, string]("load"), broken: "b"}
		mux := mw.NewMux()
		s.load.Handle(mux, func(_ context.Context, table string) (string, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.calls = append(s.calls, table); table == s.broken {
				return "", errors.New("corrupt")
			}
			return strings.ToUpper(table), nil
		})
		c.work(worker, mux)
		test(s)
	})
}

// expectCalls checks the arguments since the last check, and ends the failures.
func (s *repairScene) expectCalls(want string) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Join(s.calls, ""); got != want {
		s.Errorf("the calls were %q, want %q", got, want)
	}
	s.broken, s.calls = "", nil
}

func (s *repairScene) expectResults(a *mw.Array[string, string], want string) {
	s.Helper()
	got := ""
	for result, err := range a.Results(ctx) {
		if got += result; err != nil {
			got += "!"
		}
	}
	if got != want {
		s.Errorf("the results of %s are %q, want %q", a.ID(), got, want)
	}
}

// expectRefusal returns a function that checks the error of a repair.
func (s *repairScene) expectRefusal(want error, text string) func(any, error) {
	return func(_ any, err error) {
		s.Helper()
		if !errors.Is(err, want) || !strings.Contains(fmt.Sprint(err), text) {
			s.Errorf("got %v, want a refusal with %q", err, text)
		}
	}
}

func TestRepairOfTask(t *testing.T) {
	withRepairScene(t, func(s *repairScene) {
		first := orPanic(s.load.Submit(ctx, s.user, "b"))
		s.expect("corrupt")(first.Wait(ctx))
		s.expectCalls("b")
		second := orPanic(first.Retry(ctx))
		s.expect("B <nil>")(second.Wait(ctx))
		s.expectRefusal(mw.ErrSucceeded, "has succeeded")(first.Retry(ctx))
		s.expectRefusal(mw.ErrSucceeded, "has succeeded")(second.Resume(ctx))
		s.expectCalls("b")

		third := orPanic(first.Resume(ctx, mw.FromStart()))
		s.expect("B <nil> false")(orPanic(third.Wait(ctx)), nil, third.ID() == second.ID())
		s.expectCalls("b")
	})
}

func TestRepairOfArray(t *testing.T) {
	withRepairScene(t, func(s *repairScene) {
		first := orPanic(s.load.SubmitArray(ctx, s.user, []string{"a", "b", "c"}))
		s.expectResults(first, "A!C")
		s.expectCalls("abc")
		second := orPanic(first.Retry(ctx))
		s.expectResults(second, "ABC")
		s.expect("3 3 <nil>")(second.Progress(ctx))
		s.expectCalls("b")
		s.expectRefusal(mw.ErrSucceeded, "has succeeded")(second.Resume(ctx))
		s.expectResults(orPanic(second.Retry(ctx)), "ABC")
		s.expectCalls("abc")
	})
}

func TestRepairOfStepReturnsTheStep(t *testing.T) {
	withRepairScene(t, func(s *repairScene) {
		w := mw.NewWorkflow("chain")
		s.load.Step(w, "first", "a")
		s.load.StepEach(w, "middle", []string{"b", "c"}, mw.After("first"))
		s.load.Step(w, "last", "d", mw.After("middle"))
		run := orPanic(w.Submit(ctx, s.user))
		s.expect("middle")(run.Wait(ctx))
		s.expectCalls("abc")
		last := orPanic(s.load.Task(s.user, orPanic(run.StepID(ctx, "last"))))
		s.expect("D <nil>")(orPanic(last.Retry(ctx)).Wait(ctx))
		s.expectCalls("bd")
	})
}

func TestRepairAfterCleanup(t *testing.T) {
	for want, option := range map[string]mw.RepairOption{"bz": mw.Reuse(), "abz": mw.FromSteps("first")} {
		withRepairScene(t, func(s *repairScene) {
			w := mw.NewWorkflow("cleaned")
			s.load.Step(w, "first", "a")
			s.load.Step(w, "second", "b", mw.After("first"))
			s.load.Step(w, "clean", "z", mw.Finally())
			run := orPanic(w.Submit(ctx, s.user))
			s.expect("second")(run.Wait(ctx))
			s.expectCalls("abz")
			s.expectRefusal(mw.ErrCleanedWork, "mw.Reuse()")(run.Retry(ctx))
			run = orPanic(run.Retry(ctx, option))
			s.expect("<nil>")(run.Wait(ctx))
			s.expectCalls(want)
			s.expect("<nil>")(orPanic(run.Retry(ctx)).Wait(ctx))
			s.expectCalls("abz")
		})
	}
}

func TestRepairFollowsUndoes(t *testing.T) {
	for want, undoes := range map[string]mw.Option{"bz": mw.Undoes(), "abz": mw.Undoes("first", "second")} {
		withRepairScene(t, func(s *repairScene) {
			w := mw.NewWorkflow("cleaned")
			s.load.Step(w, "first", "a")
			s.load.Step(w, "second", "b", mw.After("first"))
			s.load.Step(w, "clean", "z", mw.Finally(), mw.After("first"), undoes)
			run := orPanic(w.Submit(ctx, s.user))
			s.expect("second")(run.Wait(ctx))
			s.expectCalls("abz")
			s.expect("<nil>")(orPanic(run.Retry(ctx)).Wait(ctx))
			s.expectCalls(want)
		})
	}
}

func TestRepairAfterScheduleChange(t *testing.T) {
	for want, option := range map[int]mw.RepairOption{1: mw.Original(), 2: mw.Current()} {
		inBubble(t, func(b bubble) {
			report, mux := mw.Define[int, int]("report"), mw.NewMux()
			var isFixed atomic.Bool
			report.Handle(mux, func(_ context.Context, n int) (int, error) {
				if !isFixed.Swap(true) {
					return 0, errors.New("broken")
				}
				return n, nil
			})
			b.runWorker(b.ctx, mw.WorkerConfig{Mux: mux, Slots: 1})
			must := func(err error) { orPanic(0, err) }
			must(report.Schedule(ctx, b.client, "hourly", mw.Cron("@hourly", time.UTC), 1))
			time.Sleep(time.Hour + time.Minute)
			must(report.Schedule(ctx, b.client, "hourly", mw.Cron("@yearly", time.UTC), 2))
			var failed *mw.Task[int, int]
			for run, err := range report.Tasks(ctx, b.client, mw.Failed) {
				failed = orPanic(run, err)
			}
			if _, err := failed.Retry(ctx); !errors.Is(err, mw.ErrDefinitionChanged) || !strings.Contains(err.Error(), "mw.Current()") {
				b.Errorf("without an option: got %v, want ErrDefinitionChanged with a hint", err)
			}
			if got := orPanic(orPanic(failed.Retry(ctx, option)).Wait(ctx)); got != want {
				b.Errorf("the retry had the argument %d, want %d", got, want)
			}
		})
	}
}
