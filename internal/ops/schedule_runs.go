package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
)

// ScheduleRuns yields the tasks that a schedule has submitted and their retries, newest first. The
// schedule may have been deleted. If sameOwner is true, it omits the runs from when the name had another owner.
func ScheduleRuns(ctx context.Context, q Queue, name string, sameOwner bool) iter.Seq2[Task, error] {
	return func(yield func(Task, error) bool) {
		s, missing := q.Schedule(ctx, name)
		if missing != nil && !errors.Is(missing, submit.ErrNoSchedule) {
			yield(Task{}, missing)
			return
		}
		for t, err := range q.All(ctx, submit.Query{Name: cmp.Or(s.Spec.Name, name), NoControl: true}) {
			isForeign := sameOwner && s.Spec.Owner != "" && t.Spec.Owner != "" && t.Spec.Owner != s.Spec.Owner
			if err != nil || t.Spec.Schedule == name && !isForeign {
				if missing = nil; !yield(t, err) {
					return
				}
			}
		}
		if missing != nil {
			yield(Task{}, missing)
		}
	}
}

// A Backfill selects past times of a schedule to run.
type Backfill struct {
	From   time.Time `json:"from"`              // The start of the period to run.
	To     time.Time `json:"to"`                // Inclusive. Times in the future never run.
	All    bool      `json:"all,omitempty"`     // Also run the times that have already succeeded.
	DryRun bool      `json:"dry_run,omitempty"` // Submit nothing.

	// Steps makes the backfill resume the stored run of every time, with the schedule's present definition. These steps
	// and their dependents run again.
	Steps []string `json:"steps,omitempty"`
}

// A BackfillRun reports on one scheduled time of a [Backfill].
type BackfillRun struct {
	At     time.Time `json:"at"`               // The scheduled time.
	Task   task.ID   `json:"task,omitempty"`   // Empty in a dry run, unless Exists is true, and for a run that has left the history.
	Exists bool      `json:"exists,omitempty"` // Nothing was submitted, because Task has succeeded or is unfinished.

	// Stopped is the newest run for a time that was omitted as successful, if that run was cancelled or has never started.
	Stopped task.ID `json:"stopped,omitempty"`

	// Resumes is the stored run whose other steps are reused. Only a backfill of steps sets this field and the following fields.
	Resumes task.ID `json:"resumes,omitempty"`
	// Refused explains why nothing was submitted. Resumes is empty if the reason is that the time has no stored run.
	Refused string `json:"refused,omitempty"`
	// Also names up to 5 further steps that are new or changed, or repeat successful work, each with its reason.
	Also []string `json:"also,omitempty"`
	// KeptParams names up to 5 parameters that keep the stored run's value, although the schedule has another value.
	KeptParams []string `json:"kept_params,omitempty"`
}

// maxBackfill is the maximum number of scheduled times in one backfill.
const maxBackfill = 1000

// Backfill submits one run of a schedule for each selected time that has not succeeded and has no unfinished
// run, oldest first. It is therefore safe to repeat, even concurrently. If the schedule has an overlap policy, each
// run waits for all earlier runs. See [Backfill].Steps for a rerun of some steps.
func (d Direct) Backfill(ctx context.Context, name string, b Backfill, report func(BackfillRun) error) error {
	s, err := d.client.Schedule(ctx, name)
	if err = cmp.Or(err, s.Err); err != nil {
		return err
	}
	times, err := b.times(s, time.Now())
	if err != nil {
		return err
	}
	search := runSearch{d: d, schedule: s, unsuccessful: make(map[int64][]task.ID)}
	if err := search.start(ctx); err != nil {
		return err
	}
	runTime := d.runWhole
	if len(b.Steps) > 0 {
		err = b.checkSteps(s)
		runTime = stepRerun{d.client.Repairer().NewSeries()}.run
	} else {
		err = b.checkOutcomesKnown(&search.runs, times)
	}
	if err != nil {
		return err
	}
	var submitted []task.ID
	defer func() { _ = d.auditTasks(ctx, nil, "cron backfill", name, submitted...) }()
	for _, at := range times {
		run, err := runTime(ctx, b, &search, at)
		if err != nil {
			return fmt.Errorf("backfill %s: %w", at.Format(time.RFC3339), unfinishedIf(len(submitted) > 0, err))
		}
		if run.Task != "" && !run.Exists {
			submitted = append(submitted, run.Task)
		}
		if err := report(run); err != nil {
			return err
		}
	}
	return nil
}

// runWhole submits a complete run for one time, unless the backfill omits that time.
func (d Direct) runWhole(ctx context.Context, b Backfill, search *runSearch, at time.Time) (BackfillRun, error) {
	run := b.plan(&search.runs, at)
	if run.Exists || b.DryRun {
		return run, nil
	}
	extra := submit.ExtraRun{At: at, Queue: true, Repairs: search.unsuccessful[at.Unix()]}
	h, err := d.client.SubmitExtraRunIf(ctx, search.schedule, extra, func(ctx context.Context) error {
		if err := search.refresh(ctx); err != nil {
			return err
		}
		if run = b.plan(&search.runs, at); run.Exists {
			return errRunExists
		}
		return nil
	})
	switch {
	case errors.Is(err, errRunExists):
		return run, nil
	case err == nil:
		run.Task = h.ID()
	}
	return run, err
}

// errRunExists reports that another client has submitted a run for the same time during a backfill.
var errRunExists = errors.New("the scheduled time already has a run")

// plan reports whether the backfill omits a time.
func (b Backfill) plan(runs *lookup.PastRunIndex, at time.Time) BackfillRun {
	state, run := runs.State(at)
	if state == lookup.RunUnfinished || state == lookup.RunSucceeded && !b.All {
		return BackfillRun{At: at, Task: run.ID, Exists: true, Stopped: runs.StoppedRerun(at).ID}
	}
	return BackfillRun{At: at}
}

// checkOutcomesKnown refuses a backfill that could repeat successful times without being asked to.
func (b Backfill) checkOutcomesKnown(runs *lookup.PastRunIndex, times []time.Time) error {
	for _, at := range slices.Backward(times) {
		if state, _ := runs.State(at); state == lookup.RunUnknown && !b.All {
			const format = "the history does not show which runs up to %s have succeeded: start the period after that time, or run all of its times with --all"
			return InvalidError(fmt.Sprintf(format, at.Format(time.RFC3339)))
		}
	}
	return nil
}

// A runSearch keeps the index of a schedule's runs up to date during a backfill.
type runSearch struct {
	d        Direct
	schedule submit.Schedule
	removals seal.OwnerHistory // of the schedule's owner
	runs     lookup.PastRunIndex
	newest   task.ID // the newest run in the index

	unsuccessful map[int64][]task.ID // the finished runs that have not succeeded, by scheduled time
}

// listed yields the runs that a listing shows, newest first. For a verified caller, it omits the runs of other
// owners, including removed owners with the same name.
func (r *runSearch) listed(ctx context.Context) iter.Seq2[Task, error] {
	return func(yield func(Task, error) bool) {
		for t, err := range ScheduleRuns(ctx, r.d, r.schedule.Name, caller.From(ctx).Verified) {
			isForeign := err == nil && t.Spec.Owner != "" && r.removals.HasTask(t.Submitted, seal.OriginOf(t.ID, &t.Spec))
			if !isForeign && !yield(t, err) {
				return
			}
		}
	}
}

// start reads all runs, including the runs that have left the history.
func (r *runSearch) start(ctx context.Context) error {
	if owner := r.schedule.Owner(); caller.From(ctx).Verified && task.CheckOwner(owner) == nil {
		err := r.d.withSession(ctx, func(s *coordinator.Session) (err error) {
			r.removals, err = seal.ReadOwnerHistory(ctx, s, owner, nil)
			return err
		})
		if err != nil {
			return err
		}
	}
	for t, err := range r.listed(ctx) {
		if err != nil {
			return err
		}
		run := pastRunOf(t)
		if run.Status != "" && run.Status != task.StatusDone {
			r.unsuccessful[run.At.Unix()] = append(r.unsuccessful[run.At.Unix()], t.ID)
		}
		r.runs.Add(run)
		r.newest = cmp.Or(r.newest, t.ID)
	}
	s, err := r.d.client.Session(ctx)
	if err == nil {
		r.runs.Expired, err = lookup.ReadPastRuns(ctx, s, r.schedule.Name)
	}
	return err
}

func pastRunOf(t Task) lookup.PastRun {
	run := lookup.NewPastRun(t.ID, &t.Spec)
	if t.Ended.IsZero() {
		return run
	}
	return run.Ended(task.Status(t.State), t.Attempts, t.Last)
}

// refresh adds the runs that were submitted since the last search. They count as unfinished, so that concurrent
// backfills run a time once, however quickly its run ends.
func (r *runSearch) refresh(ctx context.Context) error {
	var newest task.ID
	for t, err := range r.listed(ctx) {
		if err != nil {
			return err
		}
		if r.newest != "" && task.CompareIDs(t.ID, r.newest) <= 0 {
			break
		}
		r.runs.Add(lookup.NewPastRun(t.ID, &t.Spec))
		newest = cmp.Or(newest, t.ID)
	}
	r.newest = cmp.Or(newest, r.newest)
	return nil
}

// times returns the scheduled times that b selects, in the schedule's time zone.
func (b Backfill) times(s submit.Schedule, now time.Time) (times []time.Time, err error) {
	table, err := timetable.Parse(s.Cron, s.Zone)
	if err != nil {
		return nil, err
	}
	b.To = b.To.Truncate(time.Second).Add(time.Second - 1) // The times of an interval have fractions that mw does not print.
	if b.To.After(now) {
		b.To = now
	}
	// A time that is due but unprocessed belongs to the master.
	if len(s.Next) > 0 && !b.To.Before(s.Next[0]) {
		b.To = s.Next[0].Add(-1)
	}
	at := table.Next(b.From.Add(-1))
	if strings.HasPrefix(s.Cron, "@every") { // Align the interval with the schedule's regular runs.
		every, anchor := at.Sub(b.From.Add(-1)), cmp.Or(s.Schedule.Last, b.From)
		if len(s.Next) > 0 {
			anchor = s.Next[0]
		}
		at = b.From.Add((anchor.Sub(b.From)%every + every) % every)
	}
	for ; !at.IsZero() && !at.After(b.To); at = table.Next(at) {
		if len(times) == maxBackfill {
			return nil, InvalidError(fmt.Sprintf("the period has more than %d scheduled times: backfill it in parts", maxBackfill))
		}
		times = append(times, at.In(table.Zone()))
	}
	if len(times) == 0 {
		return nil, InvalidError(fmt.Sprintf("the schedule %s has no past time in this period", s.Name))
	}
	return times, nil
}
