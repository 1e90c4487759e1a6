package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
)

// An ExtraRun describes a run of a schedule that a client submits.
type ExtraRun struct {
	At     time.Time         // the scheduled time; default: the present
	Params map[string]string // overrides parameters of the schedule's workflow
	Queue  bool              // wait for unfinished runs instead of failing

	// Repairs lists the unsuccessful runs for the same time. The new run takes their places in the order of an order key.
	Repairs []task.ID
}

// SubmitExtraRun submits a schedule's task without jitter. If the schedule has an overlap policy and an unfinished
// run, the error is a *[RunningError], unless run.Queue is set.
func (c *Client) SubmitExtraRun(ctx context.Context, s Schedule, run ExtraRun) (*Handle, error) {
	return c.submitExtraRun(ctx, s, run)
}

// SubmitExtraRunIf is like [Client.SubmitExtraRun], but fails with the error of the "holds" function. That function
// is atomic with the submit, with respect to other calls of this method and to resumes. It may be called several
// times.
func (c *Client) SubmitExtraRunIf(ctx context.Context, s Schedule, run ExtraRun, holds func(context.Context) error) (*Handle, error) {
	return c.submitExtraRun(ctx, s, run, newCondition(holds))
}

func (c *Client) submitExtraRun(ctx context.Context, s Schedule, run ExtraRun, guards ...guard) (*Handle, error) {
	if run.At.IsZero() {
		run.At = time.Now().Truncate(time.Second)
	}
	spec, err := s.specAt(run.At)
	if err == nil && len(run.Params) > 0 {
		spec, err = c.overrideParams(ctx, spec, run.Params)
	}
	if err == nil {
		spec, err = c.replaceBlockers(ctx, spec, run.Repairs)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("submit: run schedule %s: %w", s.Name, err)
	case s.Overlap == "":
		h, err := c.submitBehind(ctx, spec, nil, guards...)
		if err != nil {
			return nil, err
		}
		return h, c.recordRun(ctx, spec.Schedule, h.ID())
	}
	for {
		h, err := c.submitClaimedRun(ctx, s.Name, spec, run.Queue, guards)
		if !errors.Is(err, errScheduleChanged) {
			return h, err
		}
	}
}

// submitClaimedRun submits a run under the schedule's overlap policy. A queued run lists the unfinished runs in its
// sealed spec, so the error is errScheduleChanged if another run is submitted in the meantime.
func (c *Client) submitClaimedRun(ctx context.Context, schedule string, spec task.Spec, queue bool, guards []guard) (*Handle, error) {
	var awaited []task.ID
	isSealed := false
	claim, err := c.claimRun(ctx, schedule, func(_ context.Context, pending []task.ID) error {
		if len(pending) > 0 && !queue || len(pending) >= task.MaxAfter {
			return &RunningError{schedule, pending[0]}
		}
		if isSealed && !slices.Equal(pending, awaited) {
			return errScheduleChanged
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	awaited, isSealed = claim.pendingRuns(), true
	ahead, err := c.Repairer().withoutBlockedRuns(ctx, spec, awaited)
	if err == nil {
		spec, err = c.extendExpiry(ctx, spec, ahead)
	}
	if err != nil {
		return nil, err
	}
	return c.submitBehind(ctx, spec, ahead, append(slices.Clip(guards), claim)...)
}

// extendExpiry adds the time that the last of the given runs may take to the deadline of a run that waits for them.
// The run therefore has at least its own Expire left when its turn comes.
func (c *Client) extendExpiry(ctx context.Context, spec task.Spec, ahead []task.ID) (task.Spec, error) {
	if spec.Expire == 0 || len(ahead) == 0 {
		return spec, nil
	}
	last := ahead[len(ahead)-1]
	found, err := c.SpecsByID(ctx, last)
	spec.Expire += found[last].Spec.Delay + found[last].Spec.Expire
	return spec, err
}

// replaceBlockers applies [Repairer.replaceBlockers] to a run, and keeps its valid seals valid.
func (c *Client) replaceBlockers(ctx context.Context, spec task.Spec, earlier []task.ID) (task.Spec, error) {
	changed, changedStep, err := c.Repairer().replaceBlockers(ctx, spec, earlier)
	if err != nil || !changedStep || spec.Seal == "" {
		return changed, err
	}
	key, err := c.sealKey(ctx)
	if errors.Is(err, coordinator.ErrNoAuth) {
		return spec, errors.New("the schedule has a verified owner, so repairing its blocked order key requires a token")
	}
	return key.Amend(changed, spec), err
}

// specAt returns the spec of the run for a scheduled time, without jitter.
func (s Schedule) specAt(at time.Time) (task.Spec, error) {
	if table, err := timetable.Parse(s.Cron, s.Zone); err == nil {
		at = at.In(table.Zone())
	}
	s.Jitter = 0
	spec, err := task.ParseSpec(s.RunAt(s.Name, at))
	// Reject a spec that needs unknown capabilities, because parsing dropped their fields.
	if unknown := spec.Unknown(task.Words()); err == nil && len(unknown) > 0 {
		err = errors.New(task.UnknownText("this mw", unknown))
	}
	return spec, err
}

// overrideParams changes the parameters of a run, and keeps its valid seals valid.
func (c *Client) overrideParams(ctx context.Context, spec task.Spec, params map[string]string) (task.Spec, error) {
	changed, err := workflow.OverrideParams(spec, params)
	if err != nil || spec.Seal == "" {
		return changed, err
	}
	key, err := c.sealKey(ctx)
	if errors.Is(err, coordinator.ErrNoAuth) {
		return spec, errors.New("the schedule has a verified owner, so changing its parameters requires a token")
	}
	return key.Amend(changed, spec), err
}

// submitBehind submits a run that waits for the given runs, which must be sorted oldest first.
// Waiting for the newest run is not enough, because cancelling that run ends it immediately.
func (c *Client) submitBehind(ctx context.Context, spec task.Spec, runs []task.ID, guards ...guard) (h *Handle, err error) {
	if last := len(runs) - 1; last >= 0 {
		chained := spec
		chained.After = append(slices.Clip(spec.After), task.After{Task: runs[last], If: task.IfAny})
		chained.Behind = task.NewIDList(runs[:last]...)
		if spec, err = c.renewSeal(ctx, chained, spec); err != nil {
			return nil, fmt.Errorf("submit: run schedule %s: %w", spec.Schedule, err)
		}
	}
	return c.submitOne(caller.Inheriting(ctx), spec, submitOptions{Guards: guards})
}

// recordRun adds a task to the runs of a schedule, so that the overlap policy applies to it.
func (c *Client) recordRun(ctx context.Context, schedule string, id task.ID) error {
	_, _, err := c.SetSchedule(ctx, schedule, func(record *task.Schedule, exists bool) error {
		runs := record.Runs()
		switch {
		case !exists:
			return ErrNoSchedule
		case slices.Contains(runs, id):
			return nil
		case record.Overlap == "":
			runs = nil
		}
		return c.withSession(ctx, func(s *coordinator.Session) error {
			pending, err := lookup.TrimFinished(ctx, s, runs)
			pending = append(slices.Clone(pending), id)
			slices.SortFunc(pending, task.CompareIDs) // another client may have recorded a newer run
			last := len(pending) - 1
			record.Task, record.Earlier = pending[last], task.NewIDList(pending[:last]...)
			return err
		})
	})
	if errors.Is(err, ErrNoSchedule) { // the schedule was deleted in the meantime
		return nil
	}
	return err
}
