package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// maxAmends bounds how often a report is changed to fit what is in the tree.
const maxAmends = 4

// reportTree is what a reporter needs of a session.
type reportTree interface {
	Commit(ctx context.Context, ops ...coordinator.Op) (zxid int64, err error)
	Exists(ctx context.Context, path string) (coordinator.Stat, bool, error)
	Children(ctx context.Context, path string) ([]string, coordinator.Stat, error)
	Sync(ctx context.Context, path string) error
}

// reporter writes reports, many in one transaction.
type reporter struct {
	s   reportTree
	log zerolog.Logger
}

// write writes a batch, over as many transactions as it takes. done are written, or not
// wanted any more because the task is not ours; rest are to be tried again, in this session
// or the next.
func (w reporter) write(ctx context.Context, batch []*report) (done, rest []*report) {
	todo := slices.Clone(batch)
	for len(todo) > 0 {
		if ctx.Err() != nil {
			return done, append(rest, todo...)
		}
		nowDone, later := w.writeSome(ctx, todo)
		done, rest = append(done, nowDone...), append(rest, later...)
		if len(nowDone) == len(todo) { // nearly always
			break
		}
		todo = slices.DeleteFunc(todo, func(r *report) bool { return slices.Contains(nowDone, r) || slices.Contains(later, r) })
	}
	return done, rest
}

// writeSome makes one transaction of the reports. Those that it returns neither as done
// nor as later are to be tried again at once.
func (w reporter) writeSome(ctx context.Context, todo []*report) (done, later []*report) {
	ops := make([]coordinator.Op, 0, reportOps*len(todo))
	of := make([]int, 0, cap(ops)) // the report that each operation belongs to
	for i, r := range todo {
		ops = r.appendOps(ops)
		for len(of) < len(ops) {
			of = append(of, i)
		}
	}
	zxid, err := w.s.Commit(ctx, ops...)
	refusal, refused := errors.AsType[*coordinator.MultiError](err)
	switch {
	case err == nil:
		for _, r := range todo {
			r.zxid = zxid
		}
		return todo, nil
	case refused && refusal.Index < len(of):
		i := of[refusal.Index]
		return w.amend(ctx, todo[i], refusal.Index-slices.Index(of, i), refusal.Err)
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		return w.findOutcome(ctx, todo)
	case errors.Is(err, coordinator.ErrTooLarge):
		return w.shrink(todo)
	}
	if ctx.Err() == nil {
		log := w.log.Warn()
		if todo[0].pause > 0 { // logged before
			log = w.log.Debug()
		}
		log.Err(err).Msg("reports not written, will be tried again")
	}
	return nil, postpone(todo)
}

// amend changes a report because of which a transaction was refused, at the report's
// operation op, to fit what is in the tree. Then it is tried again at once, unless it is
// returned.
func (w reporter) amend(ctx context.Context, r *report, op int, err error) (done, later []*report) {
	one := []*report{r}
	log := w.log.Debug().Str("task", string(r.task)).Int("attempt", r.attempt).Err(err)
	if r.amends++; r.amends > maxAmends {
		r.amends = 0
		w.log.Error().Str("task", string(r.task)).Err(err).Msg("report refused, will be tried again")
		return nil, postpone(one)
	}
	const deleteAssignment, createAttempt, createStatus = 0, 1, 2
	if op >= createAttempt && r.attempt == 0 {
		op++
	}
	switch {
	case op > createStatus:
		w.amendHook(r, err)
		return nil, nil
	case op == deleteAssignment && errors.Is(err, coordinator.ErrNoNode):
		return w.gone(ctx, r)
	case op > deleteAssignment && errors.Is(err, coordinator.ErrNoNode):
		log.Msg("task is gone, result dropped")
		r.attempt, r.status = 0, ""
		return nil, nil
	case op == createAttempt && errors.Is(err, coordinator.ErrNodeExists):
		return w.renumber(ctx, r)
	case op == createStatus && errors.Is(err, coordinator.ErrNodeExists):
		log.Msg("task has a status already, attempt added")
		r.status = ""
		return nil, nil
	}
	w.log.Error().Str("task", string(r.task)).Err(err).Msg("report refused, will be tried again")
	return nil, postpone(one)
}

// gone handles a report whose assignment is not there. If the task was cancelled meanwhile,
// the assignment has another name now. Else the task was moved.
func (w reporter) gone(ctx context.Context, r *report) (done, later []*report) {
	one := []*report{r}
	renamed, err := w.isRenamed(ctx, r)
	switch {
	case err != nil:
		return nil, postpone(one)
	case renamed:
		return nil, nil
	}
	w.log.Debug().Str("task", string(r.task)).Int("attempt", r.attempt).Msg("task was moved, result dropped")
	return one, nil
}

// isRenamed reports whether the task was cancelled since the report was made, and notes it
// there.
func (w reporter) isRenamed(ctx context.Context, r *report) (bool, error) {
	if r.cancelled {
		return false, nil
	}
	_, renamed, err := w.s.Exists(ctx, task.CancelPath(r.instance, r.task))
	if renamed {
		r.cancel()
	}
	return renamed, err
}

// renumber handles a report whose attempt exists already. Either the task was moved and
// then assigned to us again, and the report is about the earlier assignment; or somebody
// wrote that attempt by hand, and ours gets the next number. If there is none, only the
// status is kept.
func (w reporter) renumber(ctx context.Context, r *report) (done, later []*report) {
	one := []*report{r}
	ours, err := w.isOurs(ctx, r)
	if err != nil {
		return nil, postpone(one)
	}
	if !ours {
		w.log.Debug().Str("task", string(r.task)).Msg("task was moved, result dropped")
		return one, nil
	}
	names, _, err := w.s.Children(ctx, task.Path(r.task))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return nil, postpone(one)
	}
	if r.attempt = 1 + task.LastAttempt(names); r.attempt > task.MaxAttempts {
		w.log.Warn().Str("task", string(r.task)).Msg("attempt limit reached, this one is not recorded")
		r.attempt = 0
	}
	return nil, nil
}

// findOutcome finds out what a transaction did whose answer was lost: it did not delete
// an assignment that is still there, under either name. NB: the service may still carry it
// out. Then the next transaction is refused because of that.
func (w reporter) findOutcome(ctx context.Context, todo []*report) (done, later []*report) {
	if err := w.s.Sync(ctx, task.AssignPath); err != nil {
		return nil, postpone(todo)
	}
	for i, r := range todo {
		ours, err := w.isOurs(ctx, r)
		if err == nil && !ours {
			ours, err = w.isRenamed(ctx, r)
		}
		switch {
		case err != nil:
			return done, append(later, postpone(todo[i:])...)
		case ours:
			later = append(later, postpone(todo[i:i+1])...)
		default:
			done = append(done, r)
		}
	}
	return done, later
}

// isOurs reports whether the assignment is still the one that the report is about.
func (w reporter) isOurs(ctx context.Context, r *report) (bool, error) {
	stat, exists, err := w.s.Exists(ctx, r.path())
	return exists && (r.cancelled || stat.Czxid == r.fence), err
}

// shrink makes a transaction smaller that was too large: half of the reports wait, or a
// single one goes without its output.
func (w reporter) shrink(todo []*report) (done, later []*report) {
	if len(todo) > 1 {
		return nil, todo[len(todo)/2:]
	}
	r := todo[0]
	r.record.Stdout, r.record.Stderr = nil, nil
	r.record.Error = r.record.Error[:min(len(r.record.Error), maxErrorText)]
	r.encoded = nil
	if r.amends++; r.amends > maxAmends {
		return nil, postpone(todo)
	}
	return nil, nil
}

// postpone sets when to try the reports again.
func postpone(reports []*report) []*report {
	for _, r := range reports {
		r.pause = min(max(2*r.pause, firstPause), lastPause)
		r.after = time.Now().Add(r.pause)
	}
	return reports
}
