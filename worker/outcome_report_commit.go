package worker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/webhook"
	"github.com/mwqueue/mw/task"
)

// maxAmends limits how often a rejected report is adjusted and retried without a backoff.
const maxAmends = 4

// reportClient is the part of a session that reportWriter uses.
type reportClient interface {
	Commit(ctx context.Context, ops ...coordinator.Op) (zxid int64, err error)
	Exists(ctx context.Context, path string) (coordinator.Stat, bool, error)
	Children(ctx context.Context, path string) ([]string, coordinator.Stat, error)
	Get(ctx context.Context, path string) ([]byte, coordinator.Stat, error)
	Sync(ctx context.Context, path string) error
}

// reportWriter commits batches of reports.
type reportWriter struct {
	s   reportClient
	log zerolog.Logger
}

// write commits a batch, using several transactions if necessary. The done result holds the reports
// that were committed, or that are obsolete because their task was reassigned. The rest result
// holds the reports that must be retried, in this session or the next.
func (w reportWriter) write(ctx context.Context, batch []*report) (done, rest []*report) {
	todo := slices.Clone(batch)
	for len(todo) > 0 {
		if ctx.Err() != nil {
			return done, append(rest, todo...)
		}
		nowDone, later := w.tryCommit(ctx, todo)
		done, rest = append(done, nowDone...), append(rest, later...)
		if len(nowDone) == len(todo) { // the common case
			break
		}
		todo = slices.DeleteFunc(todo, func(r *report) bool { return slices.Contains(nowDone, r) || slices.Contains(later, r) })
	}
	return done, rest
}

// tryCommit sends the reports as one transaction. It returns the reports that are finished (done)
// and the reports to retry after a delay (later). The caller should retry all other reports
// immediately.
func (w reportWriter) tryCommit(ctx context.Context, todo []*report) (done, later []*report) {
	if err := w.readMissingSpecs(ctx, todo); err != nil {
		return nil, postpone(todo)
	}
	ops := make([]coordinator.Op, 0, reportOps*len(todo))
	of := make([]int, 0, cap(ops)) // maps each operation to the index of its report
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
	case refused && refusal.Index < len(of) && strings.HasPrefix(refusal.Op.Path(), webhook.Path):
		w.dropDelivery(todo[of[refusal.Index]], refusal.Err)
		return nil, nil
	case refused && refusal.Index < len(of):
		i := of[refusal.Index]
		return w.amend(ctx, todo[i], refusal.Index-slices.Index(of, i), refusal.Err)
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		return w.resolveUnknown(ctx, todo)
	case errors.Is(err, coordinator.ErrTooLarge):
		return w.shrink(todo)
	}
	if ctx.Err() == nil {
		log := w.log.Warn()
		if todo[0].pause > 0 { // an earlier try already logged a warning
			log = w.log.Debug()
		}
		log.Err(err).Msg("cannot write reports; retrying")
	}
	return nil, postpone(todo)
}

// amend adjusts a rejected report so that it matches the state in ZooKeeper. op is the index of the
// rejected operation within the report, and err is its error. The caller retries the report
// immediately, unless amend returns it in one of the two results.
func (w reportWriter) amend(ctx context.Context, r *report, op int, err error) (done, later []*report) {
	one := []*report{r}
	log := w.log.Debug().Str("task", string(r.task)).Int("attempt", r.attempt).Err(err)
	if r.amends++; r.amends > maxAmends {
		r.amends = 0
		w.log.Error().Str("task", string(r.task)).Err(err).Msg("report was rejected; retrying")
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
		return w.handleMissing(ctx, r)
	case op > deleteAssignment && errors.Is(err, coordinator.ErrNoNode):
		log.Msg("task is gone, result dropped")
		r.attempt, r.status = 0, ""
		return nil, nil
	case op == createAttempt && errors.Is(err, coordinator.ErrNodeExists):
		return w.renumber(ctx, r)
	case op == createStatus && errors.Is(err, coordinator.ErrNodeExists):
		log.Msg("task already has a status; recording only the attempt")
		r.status = ""
		return nil, nil
	}
	w.log.Error().Str("task", string(r.task)).Err(err).Msg("report was rejected; retrying")
	return nil, postpone(one)
}

// handleMissing handles a report whose assignment does not exist. Either the task was cancelled and
// the assignment was renamed, or the task was reassigned and the assignment was deleted.
func (w reportWriter) handleMissing(ctx context.Context, r *report) (done, later []*report) {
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

// isRenamed reports whether the task was cancelled after the report was built. If so, it marks the
// report as cancelled.
func (w reportWriter) isRenamed(ctx context.Context, r *report) (bool, error) {
	if r.cancelled {
		return false, nil
	}
	_, renamed, err := w.s.Exists(ctx, task.CancelPath(r.instance, r.task))
	if renamed {
		r.cancel()
	}
	return renamed, err
}

// renumber handles a report whose attempt znode already exists. If the master took the task away
// and then assigned it to this worker again, the report is stale and is dropped. Otherwise the
// znode was created manually, and the report takes the next attempt number. If no number is left,
// only the status is written.
func (w reportWriter) renumber(ctx context.Context, r *report) (done, later []*report) {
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
		w.log.Warn().Str("task", string(r.task)).Msg("attempt limit reached; the attempt is not recorded")
		r.attempt = 0
	}
	return nil, nil
}

// resolveUnknown determines the outcome of a transaction whose reply was lost. A report was not
// committed if its assignment still exists, under the normal name or the cancelled name. The server
// may still apply the transaction later, in which case it rejects the retry.
func (w reportWriter) resolveUnknown(ctx context.Context, todo []*report) (done, later []*report) {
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

// isOurs reports whether the report's assignment still exists and has not been recreated.
func (w reportWriter) isOurs(ctx context.Context, r *report) (bool, error) {
	stat, exists, err := w.s.Exists(ctx, r.path())
	return exists && (r.cancelled || stat.Czxid == r.fence), err
}

// shrink handles a transaction that was too large. It defers half of the reports. If there is only
// one report, it removes the stdout and stderr tails from that report's record.
func (w reportWriter) shrink(todo []*report) (done, later []*report) {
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

// postpone schedules the reports for a retry with exponential backoff.
func postpone(reports []*report) []*report {
	for _, r := range reports {
		r.pause = min(max(2*r.pause, minBackoff), maxBackoff)
		r.notBefore = time.Now().Add(r.pause)
	}
	return reports
}
