package submit

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// A runClaim is the state of a schedule on which a new run is conditional.
//
// Clients create a run as the master does: one transaction creates the task and clears the schedule's Task field
// at a known version. Until the field is filled in, the run is the task with the zxid of that write.
type runClaim struct {
	name    string
	data    []byte
	version int32
	record  task.Schedule
	pending []task.ID // the runs from the first to the last unfinished run
}

// claimKey is the context key for the *runClaim of a submit.
type claimKey struct{}

// submitExclusive calls the submit function with the schedule's unfinished runs, and records the new run. If
// the schedule changes in between, no task is created and the function is called again.
func (c *Client) submitExclusive(ctx context.Context, name string, submit func(context.Context, []task.ID) (*Handle, error)) (*Handle, error) {
	for {
		claim, err := c.readClaim(ctx, name)
		if err != nil {
			return nil, err
		}
		h, err := submit(context.WithValue(ctx, claimKey{}, claim), claim.pending)
		if errors.Is(err, errScheduleChanged) {
			continue
		}
		if h != nil && !h.joined {
			claim.record.Task, claim.record.Earlier = h.id, task.NewIDList(claim.pending...)
			// If this write fails, the master or the next client fills in the field.
			_ = c.withSession(ctx, func(s *coordinator.Session) error {
				return writeSchedule(ctx, s, name, claim.record.Update(claim.data), claim.version+1, true)
			})
		}
		return h, err
	}
}

func (c *Client) readClaim(ctx context.Context, name string) (claim *runClaim, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		data, stat, err := s.Get(ctx, task.SchedulePath(name))
		if err != nil {
			return err
		}
		claim = &runClaim{name: name, data: data, version: stat.Version}
		claim.record, _ = task.ParseSchedule(data) // an invalid schedule can still have runs
		if err = saveImplied(ctx, s, &claim.record, stat); err == nil {
			claim.pending, err = lookup.TrimFinished(ctx, s, claim.record.Runs())
		}
		return err
	})
	if errors.Is(err, coordinator.ErrNoNode) {
		err = ErrNoSchedule
	}
	return claim, err
}

// op returns the write that must share a transaction with the creation of the run.
func (r *runClaim) op() coordinator.Op {
	record, earlier := r.record, r.pending
	if len(earlier) == 0 && record.Task != "" { // The master must not mistake its own last run for the new run.
		earlier = []task.ID{record.Task}
	}
	// The master does not search for a task after an error or a skipped run.
	record.Task, record.Earlier, record.Error = "", task.NewIDList(earlier...), ""
	if record.Skipped.Equal(record.Last) {
		record.Skipped = time.Time{}
	}
	return coordinator.SetOp(task.SchedulePath(r.name), record.Update(r.data), r.version)
}

// transact sends the transaction that creates the run.
func (r *runClaim) transact(ctx context.Context, s *coordinator.Session, ops []coordinator.Op) ([]coordinator.OpResult, error) {
	results, err := s.Multi(ctx, append(ops, r.op())...)
	m, rejected := errors.AsType[*coordinator.MultiError](err)
	if rejected && m.Index == len(ops) && (errors.Is(err, coordinator.ErrBadVersion) || errors.Is(err, coordinator.ErrNoNode)) {
		return nil, errScheduleChanged
	}
	return results, err
}

// saveImplied fills in the fields that follow from the schedule's last modification, which a write would erase.
func saveImplied(ctx context.Context, s *coordinator.Session, record *task.Schedule, stat coordinator.Stat) (err error) {
	if record.Last.IsZero() {
		record.Last = stat.Mtime
	} else if record.Task == "" && record.Overlap != "" {
		record.Task, err = lookup.CreatedAt(ctx, s, stat.Mzxid)
	}
	return err
}
