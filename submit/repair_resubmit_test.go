package submit_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A resubmitted task depends on the retries of its original dependencies.
func TestRenew(t *testing.T) {
	withoutMaster(t, func(t *testing.T, q *queue) {
		finished := func(retryOf task.ID, status task.Status) task.ID {
			id := q.submit(task.Spec{Shell: "true", RetryOf: retryOf})
			q.finish(id, status, task.Attempt{})
			return id
		}
		failed, done := finished("", task.StatusFailed), finished("", task.StatusDone)
		twice := finished(finished(failed, task.StatusFailed), task.StatusDone)
		waits, cancelled := q.submit(task.Spec{Shell: "true"}), finished("", task.StatusCancelled)
		met := []task.After{{Task: done}, {Task: waits}, {Task: failed, If: task.IfFailed}}
		tests := []struct {
			name    string
			after   []task.After
			renewed map[task.ID]task.ID
			want    []task.After
			why     string
		}{
			{name: "unchanged", after: met, want: met},
			{name: "retried twice", after: []task.After{{Task: failed}}, want: []task.After{{Task: twice}}},
			{name: "retried by the caller", after: []task.After{{Task: done}}, renewed: map[task.ID]task.ID{done: waits}, want: []task.After{{Task: waits}}},
			{name: "not retried", after: []task.After{{Task: done}, {Task: cancelled}}, why: "its dependency task-0000000005 had to succeed, but it ended as cancelled"},
			{name: "missing dependency", after: []task.After{{Task: "task-0000000099"}}, why: "no such task"},
		}
		for _, tt := range tests {
			if tt.renewed == nil {
				tt.renewed = make(map[task.ID]task.ID)
			}
			got, why, err := q.Renew(t.Context(), tt.after, tt.renewed)
			if err != nil || !slices.Equal(got, tt.want) || !strings.Contains(why, tt.why) || (why == "") != (tt.why == "") {
				t.Errorf("%s: Renew = %v, %q, %v; want %v, %q", tt.name, got, why, err, tt.want, tt.why)
			}
		}
	})
}

// A partial retry has no RetryOf, but its seal must cover its updated dependencies too.
func TestPartialRetryKeepsVerifiedOwner(t *testing.T) {
	withoutMaster(t, func(t *testing.T, q *queue) {
		ctx := caller.With(t.Context(), caller.Identity{Name: "alice", Verified: true})
		input := q.submit(task.Spec{Shell: "true"})
		id := must(q.client.Submit(ctx, task.Spec{Shell: "true", Array: &task.Array{Count: 2}, After: []task.After{{Task: input}}})).ID()
		original := q.task(id).Spec
		spec := original.Again(id)
		spec.RetryOf, spec.After = "", []task.After{{Task: input, If: task.IfAny}}

		retry := must(q.Resubmit(ctx, original, spec, submit.Elements{}))

		check(t, must(new(seal.KeyCache).Get(ctx, q.session)).Verify(q.task(retry.ID()).Spec))
	})
}

func TestRetryIsRefusedWhileUniqueKeyIsHeld(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		spec := job("sync")
		spec.Key, spec.Unique = "sync", true
		id := q.submit(spec)
		q.wantRuns("sync")

		first := must(q.retry(id))
		if holder := must(q.client.TaskWithKey(t.Context(), "sync")); holder != first[0] {
			t.Errorf("%s holds the key, want the retry %s", holder, first[0])
		}
		if as, err := q.retry(id); !errors.Is(err, submit.ErrNotEnded) {
			t.Errorf("a second retry = %v, %v, want %v", as, err, submit.ErrNotEnded)
		}
		q.wantRuns("sync")
	})
}

// newYear returns a scheduled time of the schedule of [queue.runFor]. Virtual time starts in 2000.
func newYear(year int) time.Time { return time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC) }

// runFor runs the job "report" for a scheduled time of a schedule that allows no overlap.
func (q *queue) runFor(at time.Time) task.ID {
	q.t.Helper()
	ctx := q.t.Context()
	_, _, err := q.client.SetSchedule(ctx, "report", func(s *task.Schedule, _ bool) error {
		s.Cron, s.Zone, s.Overlap, s.Spec = "@yearly", "UTC", task.OverlapSkip, task.Inline(job("report").WithRequires().Encode())
		return nil
	})
	check(q.t, err)
	run := must(q.client.SubmitExtraRun(ctx, must(q.client.Schedule(ctx, "report")), submit.ExtraRun{At: at}))
	q.wantRuns("report")
	return run.ID()
}

func TestRunsOfOneCallQueueUpDespiteOverlapPolicy(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("report")
		runs := []task.ID{q.runFor(newYear(1997)), q.runFor(newYear(1998)), q.runFor(newYear(1999))}

		retries := must(q.resume(runs[0], runs[1]))

		if as, err := q.resume(runs[2]); !errors.Is(err, submit.ErrNotEnded) {
			t.Errorf("another call = %v, %v, want %v", as, err, submit.ErrNotEnded)
		}
		q.wantRuns("report", "report")
		if first, second := q.task(retries[0]), q.task(retries[1]); second.Last.Started.Before(first.Last.Ended) {
			t.Errorf("the second retry started at %v, before the first ended at %v", second.Last.Started, first.Last.Ended)
		}
	})
}

func TestOnlyFromStartRepeatsTimeThatHasSinceSucceeded(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("report")
		failed := []task.ID{q.runFor(newYear(1999))}
		q.fail()
		q.runFor(newYear(1999))

		if as, err := q.resume(failed...); !errors.Is(err, submit.ErrNotAgain) {
			t.Errorf("resume = %v, %v, want %v", as, err, submit.ErrNotAgain)
		}
		if as, err := q.retry(failed...); !errors.Is(err, submit.ErrNotAgain) {
			t.Errorf("retry = %v, %v, want %v", as, err, submit.ErrNotAgain)
		}
		q.wantRuns()
		must(q.repair(retries.PlanRequest{FromStart: true}, failed...))
		q.wantRuns("report")
	})
}
