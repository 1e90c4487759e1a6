package attempts

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

const (
	maxRepairs     = 16 // of one report in one call; enough for all conflicts together
	maxSkipNumbers = 64 // sequence numbers that are skipped to create one hook
)

// Session is the part of a [coordinator.Session] that a Writer uses.
type Session interface {
	Commit(ctx context.Context, ops ...coordinator.Op) (zxid int64, err error)
	Exists(ctx context.Context, path string) (coordinator.Stat, bool, error)
	Children(ctx context.Context, path string) ([]string, coordinator.Stat, error)
	Get(ctx context.Context, path string) ([]byte, coordinator.Stat, error)
	Sync(ctx context.Context, path string) error
}

// A Writer commits reports. Any session can write the reports of any instance.
type Writer struct {
	Session Session
	Log     zerolog.Logger
}

// Write commits the reports in as few transactions as possible, and sets the Result of each. It repairs a report
// that conflicts with the stored state. A report that is stale or rejected does not delay the others.
func (w Writer) Write(ctx context.Context, reports []*Report) {
	for _, r := range reports {
		r.ReportResult, r.repairs = ReportResult{}, 0
	}
	todo, limit := slices.Clone(reports), len(reports)
	for len(todo) > 0 {
		n, err := w.commit(ctx, todo[:min(limit, len(todo))])
		switch tooLarge := errors.Is(err, coordinator.ErrTooLarge); {
		case err == nil:
			todo = todo[n:]
		case tooLarge && n > 1:
			limit = n / 2
		case tooLarge:
			todo[0].Err = w.repair(ctx, todo[0], "", err)
		default:
			for _, r := range todo {
				if !r.Stale {
					r.Err = err
				}
			}
		}
		todo = slices.DeleteFunc(todo, func(r *Report) bool { return r.Stale || r.Err != nil })
	}
	for _, r := range reports {
		r.confirmed = r.Stale && r.replyLost && w.hasOwnRecord(ctx, r)
	}
}

// hasOwnRecord reports whether a stale report's attempt has the report's record. Otherwise, the master has taken the
// task away and has written its own record. A report counts as committed if there is no record to compare.
func (w Writer) hasOwnRecord(ctx context.Context, r *Report) bool {
	if r.Attempt == 0 {
		return true
	}
	data, _, err := w.Session.Get(ctx, task.AttemptPath(r.Task, r.Attempt))
	return err != nil || bytes.Equal(data, r.EncodedRecord())
}

// commit sends the first n reports as one transaction. If one of them is rejected, it repairs that report and
// returns 0 and no error.
func (w Writer) commit(ctx context.Context, reports []*Report) (n int, err error) {
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	if err := w.findCompensations(ctx, reports); err != nil {
		return 0, err
	}
	if err := w.readMissingSpecs(ctx, reports); err != nil {
		return 0, err
	}
	ops, ends := pack(reports)
	reports = reports[:len(ends)]
	zxid, err := w.Session.Commit(ctx, ops...)
	refusal, refused := errors.AsType[*coordinator.MultiError](err)
	switch {
	case err == nil:
		for _, r := range reports {
			r.Zxid = zxid
		}
	case refused && refusal.Index < len(ops):
		r := reports[slices.IndexFunc(ends, func(end int) bool { return refusal.Index < end })]
		r.Err = w.repair(ctx, r, ops[refusal.Index].Path(), refusal)
		return 0, nil
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		for _, r := range reports {
			r.replyLost = true
		}
		w.resolveUnknown(ctx, reports)
	}
	return len(reports), err
}

// findCompensations removes the status from the reports of cancelled durable functions that have yet to compensate.
// The master completes their cancellations.
func (w Writer) findCompensations(ctx context.Context, reports []*Report) error {
	for _, r := range reports {
		if !r.cancelled || r.isChecked || r.Status != task.StatusCancelled {
			continue
		}
		restarts, err := w.mustCompensate(ctx, r.Task)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) && !errors.Is(err, coordinator.ErrNoAuth) {
			return err
		}
		r.isChecked = true
		if restarts {
			r.restarts, r.Status = true, ""
		}
	}
	return nil
}

// mustCompensate reports whether a task is a declared function that can run, and has not begun to compensate.
func (w Writer) mustCompensate(ctx context.Context, id task.ID) (bool, error) {
	names, _, err := w.Session.Children(ctx, task.Path(id))
	if err != nil || !slices.Contains(names, journal.DeclaredName) || slices.Contains(names, journal.CancellingName) {
		return false, err
	}
	if !slices.Contains(names, task.HeldName) {
		return true, nil
	}
	data, _, err := w.Session.Get(ctx, task.HeldPath(id))
	return err == nil && !task.ParseHeld(data), err
}

// readMissingSpecs reads the specs of tasks that were cancelled before the worker had read them, because their
// reports must create their webhook deliveries.
func (w Writer) readMissingSpecs(ctx context.Context, reports []*Report) error {
	for _, r := range reports {
		if r.Spec != nil || r.Status == "" {
			continue
		}
		data, _, err := w.Session.Get(ctx, task.Path(r.Task))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) && !errors.Is(err, coordinator.ErrNoAuth) {
			return err
		}
		spec, _ := task.ParseSpec(data) // An invalid spec has no webhook.
		r.Spec = &spec
	}
	return nil
}

// repair adjusts a report whose operation on a path was rejected, or marks it as stale.
func (w Writer) repair(ctx context.Context, r *Report, path string, cause error) error {
	log := w.Log.With().Str("task", string(placement.DisplayID(r.Task, nil))).Int("attempt", r.Attempt).Err(cause).Logger()
	log.Debug().Msg("report was rejected")
	missing, exists := errors.Is(cause, coordinator.ErrNoNode), errors.Is(cause, coordinator.ErrNodeExists)
	isHook := strings.HasPrefix(path, task.TasksPath) && !strings.HasPrefix(path, task.Path(r.Task)+"/")
	switch r.repairs++; {
	case r.repairs > maxRepairs:
		return cause
	case errors.Is(cause, coordinator.ErrTooLarge):
		r.Record.Stdout, r.Record.Stderr, r.encoded = nil, nil, nil
		r.Record.Error = r.Record.Error[:min(len(r.Record.Error), MaxErrorText)]
	case strings.HasPrefix(path, records.WebhooksPath): // No host has ever been allowed, so it could not have been sent.
		log.Error().Msg("webhook delivery was rejected; finishing the task without it")
		r.noWebhook = true
	case isHook && exists: // A znode that was created by hand has the next sequence number.
		r.skip = min(max(1, 2*r.skip), maxSkipNumbers)
	case isHook:
		log.Error().Msg("hook task was rejected; finishing the task without it")
		r.noHook = true
	case missing && path == r.assignmentPath():
		return w.followRename(ctx, r)
	case path == journal.CancellingPath(r.Task):
		r.restarts = false
	case missing: // The task was deleted.
		r.Attempt, r.Status = 0, ""
	case exists && path == task.StatusPath(r.Task):
		r.Status = ""
	case exists:
		return w.renumber(ctx, r)
	default:
		return cause
	}
	return nil
}

// followRename handles a report whose assignment is gone. The report is stale, unless a cancellation has renamed
// the assignment.
func (w Writer) followRename(ctx context.Context, r *Report) error {
	if r.cancelled {
		r.Stale = true
		return nil
	}
	_, renamed, err := w.Session.Exists(ctx, task.CancelPath(r.Instance, r.Task))
	if renamed {
		r.Cancel()
	}
	r.Stale = err == nil && !renamed
	return err
}

// renumber handles a report whose attempt znode exists. If the original assignment exists too, the znode was created
// by hand, and the report takes the next free number. Otherwise the attempt was recorded, and the assignment or
// cancel marker belongs to a later attempt on the same worker.
func (w Writer) renumber(ctx context.Context, r *Report) error {
	stat, exists, err := w.Session.Exists(ctx, r.assignmentPath())
	if err != nil {
		return err
	}
	if !exists || stat.Czxid != r.Fence {
		r.Stale = true
		return nil
	}
	names, _, err := w.Session.Children(ctx, task.Path(r.Task))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	if r.Attempt = 1 + task.LastAttempt(names); r.Attempt > task.MaxAttempts {
		w.Log.Warn().Str("task", string(r.Task)).Msg("attempt limit reached; the attempt is not recorded")
		r.Attempt = 0
	}
	return nil
}

// resolveUnknown marks the reports whose assignments are gone as stale, after a reply was lost. The other reports
// must be written again. The server may still apply the transaction later, in which case it rejects that retry.
func (w Writer) resolveUnknown(ctx context.Context, reports []*Report) {
	if w.Session.Sync(ctx, task.AssignPath) != nil {
		return
	}
	for _, r := range reports {
		stat, exists, err := w.Session.Exists(ctx, r.assignmentPath())
		isAssigned := exists && (r.cancelled || stat.Czxid == r.Fence)
		if err == nil && !isAssigned {
			err = w.followRename(ctx, r)
		}
		if err != nil {
			return
		}
	}
}
