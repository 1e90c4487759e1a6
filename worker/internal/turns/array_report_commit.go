package turns

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/attempts"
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
	attempts.Range
	turn *Turn      // nil if the report acknowledges a cancellation
	owed array.Owed // the unit's progress after the report

	ended    []output.Element
	kept     bool // the ended elements have been stored on the worker's disk
	uploaded bool // Turns.Upload has stored the ended elements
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
	batch := slices.Clone(s.pending[:min(len(s.pending), maxReports)])
	for _, r := range batch { // Store the outcomes on disk first, because the worker may be killed right after the commit.
		if len(r.ended) > 0 && !r.kept {
			s.keep(r.turn, r.ended)
			r.kept = true
		}
	}
	if err := s.upload(ctx, batch); err != nil {
		return err
	}
	ranges := make([]*attempts.Range, len(batch))
	for i, r := range batch {
		ranges[i] = &r.Range
	}
	results, err := attempts.CommitRanges(ctx, tree, ranges)
	for _, result := range results {
		s.apply(batch[result.Index], result, over)
	}
	return err
}

// apply removes a report from the pending list, or adjusts it for the next try.
func (s *Turns) apply(r *report, result attempts.RangeResult, over func(*Turn)) {
	var finished *Turn
	switch {
	case result.Committed, result.Stale && r.turn == nil:
		finished = s.committed(r, result.Version)
	case result.Stale:
		finished = s.moved(r.turn)
	case r.Version == neverRead:
		return
	case r.Data != nil && result.Version != r.Version && bytes.Equal(result.Data, r.Data): // the reply was lost
		finished = s.committed(r, result.Version)
	default:
		r.Version = result.Version
		return
	}
	s.pending = slices.DeleteFunc(s.pending, func(other *report) bool { return other == r })
	if finished != nil {
		over(finished)
	}
}

// upload passes the ended elements of the reports to [Turns.Upload], unless that has succeeded before.
func (s *Turns) upload(ctx context.Context, batch []*report) error {
	finished := make(map[*Turn][]output.Element)
	for _, r := range batch {
		if len(r.ended) > 0 && !r.uploaded {
			finished[r.turn] = append(finished[r.turn], r.ended...)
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

// HandBack returns the operations that hand back a unit in which no element has started.
func HandBack(instance string, u array.Unit) []coordinator.Op {
	r := Assigned{Unit: u, Instance: instance}.newRange(neverRead)
	r.Spans = []array.Span{{First: u.First, Letters: array.Letters(nil).Add(array.Waiting, u.Len())}}
	return r.Ops()
}
