package turns

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/uncharged"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/output"
)

// Tree is the part of a ZooKeeper session that [Turns.Write] uses.
type Tree interface {
	Reader
	Multi(ctx context.Context, ops ...coordinator.Op) ([]coordinator.OpResult, error)
	Sync(ctx context.Context, path string) error
}

// Reader is the part of a ZooKeeper session that [Values] uses.
type Reader interface {
	Get(ctx context.Context, path string) ([]byte, coordinator.Stat, error)
}

// maxReports is the number of reports per transaction. Each needs at most two operations.
const maxReports = coordinator.MaxMultiOps / 2

// minBackoff and maxBackoff bound the delay between retries of ZooKeeper requests.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// A report is a pending write to ZooKeeper. It either updates the progress of one unit (a range of
// array elements) or acknowledges a cancellation.
type report struct {
	turn  *Turn
	spans []array.Span
	ended []End
	kept  bool // the ended elements have been stored on the worker's disk

	uploaded    bool // Turns.Upload has stored the ended elements
	cannotStart bool // see [array.Part]

	record  array.Assignment
	version int32 // expected version of the assignment
	over    bool  // the unit is finished, so its assignment is deleted
	unsure  bool  // a reply was lost, so the report may have been committed

	cancel cancelRequest // the cancellation to acknowledge; used if the turn field is nil
}

// elements returns the records that the worker stores on its disk.
func (r *report) elements() []output.Element {
	elements := make([]output.Element, len(r.ended))
	for i, e := range r.ended {
		elements[i] = e.Element
	}
	return elements
}

// Write commits reports until ctx is done. The next call resumes any uncommitted reports; calls
// must not overlap. Write calls the over function for each closed [Turn] whose assignment has been
// deleted.
func (s *Turns) Write(ctx context.Context, tree Tree, over func(*Turn)) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		if len(s.pending) == 0 {
			var next time.Time
			if s.pending, next = s.take(time.Now()); len(s.pending) == 0 {
				if timer.Stop(); !next.IsZero() {
					timer.Reset(time.Until(next))
				}
				select {
				case <-s.wake:
				case <-timer.C:
				case <-ctx.Done():
				}
				continue
			}
		}
		pause := coordinator.Backoff{First: minBackoff, Most: maxBackoff}
		for len(s.pending) > 0 {
			err := s.tryCommit(ctx, tree, over)
			if err == nil {
				pause.Reset()
				continue
			}
			if ctx.Err() != nil {
				return
			}
			s.log.Warn().Err(err).Msg("cannot report array elements; retrying")
			if pause.Wait(ctx) != nil {
				return
			}
		}
		s.caughtUp()
	}
}

// tryCommit sends the oldest pending reports as one transaction. If the transaction is rejected
// because a report is out of date, tryCommit adjusts the report and returns nil.
func (s *Turns) tryCommit(ctx context.Context, tree Tree, over func(*Turn)) error {
	n := min(len(s.pending), maxReports)
	ops, of := transaction(s.pending[:n])
	for n > 1 && size(ops) > coordinator.MaxMultiBytes {
		n /= 2
		ops, of = transaction(s.pending[:n])
	}
	batch := slices.Clone(s.pending[:n])
	for _, r := range batch { // Store the outcomes on disk first, because the worker may be killed right after the commit.
		if len(r.ended) > 0 && !r.kept {
			s.keep(r.turn, r.elements())
			r.kept = true
		}
	}
	if err := s.upload(ctx, batch); err != nil {
		return err
	}
	results, err := tree.Multi(ctx, ops...)
	refusal, refused := errors.AsType[*coordinator.MultiError](err)
	switch {
	case err == nil:
		first := len(ops) - n // the operations before this index create array.Part znodes
		for i, r := range batch {
			s.finish(r, s.committed(r, results[first+i].Stat.Version), over)
		}
		return nil
	case refused && errors.Is(err, coordinator.ErrNoNode) && len(of[refusal.Index]) > 0:
		s.log.Debug().Str("op", refusal.Op.String()).Msg("task was deleted; dropping the outcomes of its elements")
		for _, r := range of[refusal.Index] {
			r.spans, r.ended = nil, nil
		}
		return nil
	case refused && coordinator.IsOutdated(err) && len(of[refusal.Index]) == 0:
		return s.reconcile(ctx, tree, batch[refusal.Index-(len(ops)-n)], over)
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		if err := tree.Sync(ctx, task.AssignPath); err != nil {
			return err
		}
		for _, r := range batch {
			r.unsure = true
		}
		for _, r := range batch {
			if err := s.reconcile(ctx, tree, r, over); err != nil {
				return err
			}
		}
		return nil
	}
	return err
}

// upload passes the ended elements of the reports to [Turns.Upload], unless that has succeeded before.
func (s *Turns) upload(ctx context.Context, batch []*report) error {
	finished := make(map[*Turn][]output.Element)
	for _, r := range batch {
		if len(r.ended) > 0 && !r.uploaded {
			finished[r.turn] = append(finished[r.turn], r.elements()...)
		}
	}
	if s.Upload == nil || len(finished) == 0 {
		return nil
	}
	err := s.Upload(ctx, finished)
	for _, r := range batch {
		r.uploaded = r.uploaded || err == nil
	}
	return err
}

func size(ops []coordinator.Op) (bytes int) {
	for _, op := range ops {
		bytes += op.Size()
	}
	return bytes
}

// transaction returns the operations that commit the reports. The first operations create
// [array.Part] znodes, and one operation per report follows. The second result maps the index of
// each create operation to the reports in that Part.
func transaction(reports []*report) (ops []coordinator.Op, of [][]*report) {
	type partKey struct {
		instance string
		task     task.Seq
		block    int
	}
	parts := make(map[partKey]int)
	for _, r := range reports {
		if r.turn == nil || len(r.spans) == 0 {
			continue
		}
		a := partKey{r.turn.Instance, r.turn.Unit.Task, r.turn.Unit.First / array.BlockLen}
		if _, ok := parts[a]; !ok {
			parts[a], of = len(of), append(of, nil)
		}
		of[parts[a]] = append(of[parts[a]], r)
	}
	for _, rs := range of {
		ops = append(ops, coordinator.CreateOp(array.PartPrefix(rs[0].turn.Unit.Task.TaskID()), part(rs).Encode(), coordinator.Sequential))
	}
	for _, r := range reports {
		ops = append(ops, r.op())
	}
	return ops, append(of, make([][]*report, len(reports))...)
}

// HandBack returns the operations that hand back a unit in which no element has started.
func HandBack(instance string, u array.Unit) []coordinator.Op {
	part := array.Part{Worker: instance, Spans: []array.Span{{First: u.First, Letters: array.Letters(nil).Add(array.Waiting, u.Len())}}}
	return []coordinator.Op{
		coordinator.CreateOp(array.PartPrefix(u.Task.TaskID()), part.Encode(), coordinator.Sequential),
		coordinator.DeleteOp(Assigned{Unit: u, Instance: instance}.path(), coordinator.AnyVersion),
	}
}

// part merges the reports about one block of an array into an [array.Part].
func part(reports []*report) array.Part {
	p := array.Part{Worker: reports[0].turn.Instance, CPUs: reports[0].turn.CPUs}
	for _, r := range reports {
		p.Spans, p.CannotStart = append(p.Spans, r.spans...), p.CannotStart || r.cannotStart
		for _, e := range r.ended {
			p.Took += task.Duration(e.Took)
			if !e.Letter.Ended() && e.Letter.Charged() < e.Number {
				p.Uncharged = uncharged.Counts(r.turn.Record.Uncharged).Report(p.Uncharged, e.Position)
			}
			result, ok := e.result()
			if ok && e.Letter.Ran() {
				p.ResultsStored++
			}
			if len(result) > 0 {
				if p.Results == nil {
					p.Results = make(map[int]task.Tail)
				}
				p.Results[e.Position] = result
			}
		}
	}
	return p
}

// op returns the operation that updates or deletes the unit's assignment. If the report
// acknowledges a cancellation, the operation deletes the cancellation's znode.
func (r *report) op() coordinator.Op {
	switch {
	case r.turn == nil:
		return coordinator.DeleteOp(r.cancel.path(), coordinator.AnyVersion)
	case r.over:
		return coordinator.DeleteOp(r.turn.path(), r.version)
	}
	return coordinator.SetOp(r.turn.path(), r.data(), r.version)
}

// data returns the assignment's data after the report.
func (r *report) data() []byte {
	return jsonfields.KeepUnknown[array.Assignment]([]byte(r.turn.Data), r.record.Encode())
}

// reconcile rereads a report's znode after a lost reply or a rejection, and then completes or
// adjusts the report.
func (s *Turns) reconcile(ctx context.Context, tree Tree, r *report, over func(*Turn)) error {
	path := r.cancel.path()
	if r.turn != nil {
		path = r.turn.path()
	}
	data, stat, err := tree.Get(ctx, path)
	switch {
	case errors.Is(err, coordinator.ErrNoNode) && r.turn == nil:
		s.finish(r, nil, over)
	case errors.Is(err, coordinator.ErrNoNode) && r.over && r.unsure: // most likely deleted by this report
		s.finish(r, s.committed(r, 0), over)
	case errors.Is(err, coordinator.ErrNoNode) || err == nil && r.turn != nil && r.turn.Fence != 0 && stat.Czxid != r.turn.Fence:
		s.finish(r, s.moved(r.turn), over)
	case err != nil:
		return err
	case r.turn == nil || r.version == neverRead:
	case !r.over && stat.Version != r.version && bytes.Equal(data, r.data()):
		s.finish(r, s.committed(r, stat.Version), over)
	default:
		r.version = stat.Version
	}
	return nil
}

// finish removes a report from the pending list. If t is not nil, it calls over(t).
func (s *Turns) finish(r *report, t *Turn, over func(*Turn)) {
	s.pending = slices.DeleteFunc(s.pending, func(other *report) bool { return other == r })
	if t != nil {
		over(t)
	}
}
