package integration

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// newYear returns a time of the schedule "@yearly".
func newYear(year int) time.Time { return time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC) }

// backfillYears backfills the schedule "s", and returns the years that it has submitted with their tasks.
func backfillYears(ctx context.Context, q ops.Queue, from, to int, all bool) (years []int, ids []task.ID) {
	must(0, q.Backfill(ctx, "s", ops.Backfill{From: newYear(from), To: newYear(to), All: all}, func(r ops.BackfillRun) error {
		if !r.Exists {
			years, ids = append(years, r.At.Year()), append(ids, r.Task)
		}
		return nil
	}))
	return years, ids
}

func TestConcurrentBackfillsSubmitEachTimeOnce(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	for i, overlap := range []string{"", task.OverlapQueue} {
		must(q.PutSchedule(ctx, "s", task.Schedule{Cron: "@yearly", Overlap: overlap, Spec: `{"handler":"work"}`}))
		var submitted [3][]int
		var clients sync.WaitGroup
		first := 1980 + 10*i
		for n := range submitted {
			clients.Go(func() { submitted[n], _ = backfillYears(ctx, q, first, first+4, false) })
		}
		clients.Wait()
		got := slices.Sorted(slices.Values(slices.Concat(submitted[:]...)))
		if want := []int{first, first + 1, first + 2, first + 3, first + 4}; !slices.Equal(got, want) {
			t.Errorf("overlap %q: submitted %v, want %v", overlap, got, want)
		}
	}
}

// runYears backfills a period, ends its runs with the given outcome, and fails unless they are for the wanted years.
func (c *steppedCluster) runYears(from, to int, all bool, outcome error, want ...int) []task.ID {
	c.t.Helper()
	years, ids := backfillYears(c.t.Context(), c.queue, from, to, all)
	if !slices.Equal(years, want) {
		c.t.Fatalf("the backfill of %d to %d submitted %v, want %v", from, to, years, want)
	}
	c.settle()
	c.finishAttempts(outcome)
	c.settle()
	return ids
}

func TestBackfillRemembersRunsBeyondTheHistory(t *testing.T) {
	for name, history := range map[string]time.Duration{"short history": time.Minute, "no history": -1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startSteppedCluster(t, func(cfg *master.Config) { cfg.Retention, cfg.History = time.Minute, history })
				deployAndExpire := func() {
					time.Sleep(3 * time.Hour)
					must(c.queue.PutSchedule(t.Context(), "s", task.Schedule{Cron: "@yearly", Spec: `{"handler":"step"}`}))
					for run, err := range ops.ScheduleRuns(t.Context(), c.queue, "s", false) {
						t.Fatalf("%s is still listed: %v", run.ID, err)
					}
				}
				must(c.queue.PutSchedule(t.Context(), "s", task.Schedule{Cron: "@yearly", Spec: `{"handler":"step"}`}))
				c.runYears(1991, 1993, false, nil, 1991, 1992, 1993)
				c.runYears(1994, 1994, false, errors.New("broken"), 1994)
				deployAndExpire()
				c.runYears(1990, 1994, false, nil, 1990, 1994)
				c.runYears(1992, 1992, true, errors.New("broken"), 1992)
				deployAndExpire()
				c.runYears(1990, 1994, false, nil, 1992)
			})
		})
	}
}

func TestResumeDoesNotRepeatABackfilledTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		ctx, broken := t.Context(), errors.New("broken")
		must(c.queue.PutSchedule(ctx, "s", task.Schedule{Cron: "@yearly", Spec: `{"handler":"step"}`}))
		expectResume := func(id task.ID, want error) {
			t.Helper()
			if _, err := ops.RepairTask(ctx, c.queue, id, retries.PlanRequest{}); !errors.Is(err, want) {
				t.Fatalf("the resume of %s returned %v, want %v", id, err, want)
			}
			c.settle()
			c.finishAttempts(nil)
			c.settle()
		}
		failed := c.runYears(1990, 1990, false, broken, 1990)[0]
		backfillYears(ctx, c.queue, 1990, 1990, false)
		expectResume(failed, submit.ErrNotEnded)
		expectResume(failed, submit.ErrNotAgain)

		// After a failed repetition, both a backfill and a resume can repair the time.
		c.runYears(1990, 1990, true, broken, 1990)
		expectResume(c.runYears(1990, 1990, false, broken, 1990)[0], nil)
		c.runYears(1990, 1990, false, nil)
	})
}

func TestLedgerNeverGuessesAnOutcome(t *testing.T) {
	t.Parallel()
	daily, day := task.Schedule{Cron: "@daily"}, func(n int) time.Time { return newYear(1990).AddDate(0, 0, n) }
	var runs lookup.PastRunIndex
	for n := 0; n < 220; n += 2 {
		runs.Expired = runs.Expired.With(daily, lookup.PastRun{ID: task.Seq(n).TaskID(), At: day(n), Status: task.StatusDone})
	}
	for at, want := range map[time.Time]lookup.RunState{
		day(-1): lookup.RunMissing, day(0): lookup.RunUnknown, day(1): lookup.RunUnknown,
		day(200): lookup.RunSucceeded, day(200).Add(time.Hour): lookup.RunMissing, day(201): lookup.RunMissing,
	} {
		if got, _ := runs.State(at); got != want {
			t.Errorf("the state of %s is %d, want %d", at, got, want)
		}
	}
}
