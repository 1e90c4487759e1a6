package attempts

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Range holds the writes that report elements of one assigned range. The change of the assignment fences the
// other writes.
type Range struct {
	Instance string
	Unit     array.Unit
	Path     string // of the assignment, or of a cancel marker that the report acknowledges
	Fence    int64  // the zxid that created the assignment; 0 if unknown
	Version  int32  // the expected version of the assignment
	Data     []byte // the assignment's new data; nil deletes the assignment

	Spans       []array.Span
	Attempts    []ElementAttempt
	Uncharged   records.UnchargedAttempts // as of the assignment
	CPUs        int                       // see [array.Part]
	CannotStart bool                      // see [array.Part]
	Records     map[string][]byte         // attempt records that get their own znodes, by path
}

// An ElementAttempt is a finished attempt of an element.
type ElementAttempt struct {
	Position int
	Number   int          // omits the earlier uncharged attempts
	Letter   array.Letter // the element's state after the attempt
	Took     time.Duration
	Record   *task.Attempt // may be nil if there is no result
}

// Result returns the result to store in ZooKeeper, which may be empty. ok is false if the result is
// too long, or if the element will run again and produce another result.
func (a ElementAttempt) Result() (result []byte, ok bool) {
	switch {
	case !a.Letter.Ended():
		return nil, false
	case a.Record == nil:
		return nil, true
	case len(a.Record.Result) > array.MaxResult || a.Record.ResultBytes > 0:
		return nil, false
	}
	return a.Record.Result, true
}

// interruption returns the record of an attempt that started, and was stopped for a reason outside the element.
func (a ElementAttempt) interruption(worker string) (i records.Interruption, ok bool) {
	r := a.Record
	if r == nil || r.Declined || r.Outcome != task.OutcomeInterrupted && r.Outcome != task.OutcomeLost {
		return i, false
	}
	started := cmp.Or(r.Started, r.Ended)
	return records.Interruption{First: a.Position, Last: a.Position, Worker: worker, Started: started.UnixMilli(), Ended: r.Ended.UnixMilli()}, true
}

// A RangeResult is the state of an assignment after [CommitRanges].
type RangeResult struct {
	Index     int  // of the report
	Committed bool // otherwise the report was rejected or its reply was lost, and the assignment was read again
	ReplyLost bool // the report may have been committed
	Stale     bool // the assignment is gone: the range was moved, or an earlier try was committed
	Version   int32
	Data      []byte
}

// RangeSession is the part of a [coordinator.Session] that [CommitRanges] uses.
type RangeSession interface {
	Get(ctx context.Context, path string) ([]byte, coordinator.Stat, error)
	Multi(ctx context.Context, ops ...coordinator.Op) ([]coordinator.OpResult, error)
	Sync(ctx context.Context, path string) error
}

// CommitRanges sends the first reports that fit in one transaction. A report without a result has not been written.
// CommitRanges drops the outcomes of an array that was deleted, and the records that exist already.
func CommitRanges(ctx context.Context, s RangeSession, reports []*Range) (results []RangeResult, _ error) {
	for {
		t := newRangeTransaction(reports)
		if len(reports) > 1 && (len(t.ops) > coordinator.MaxMultiOps || sizeOf(t.ops) > coordinator.MaxMultiBytes) {
			reports = reports[:len(reports)/2]
			continue
		}
		done, err := s.Multi(ctx, t.ops...)
		refusal, refused := errors.AsType[*coordinator.MultiError](err)
		switch parts := len(t.parts); {
		case err == nil:
			for i, r := range reports {
				results = append(results, RangeResult{Index: i, Committed: true, Version: done[parts+i].Stat.Version, Data: r.Data})
			}
			return results, nil
		case errors.Is(err, coordinator.ErrUnknownOutcome):
			if err := s.Sync(ctx, task.AssignPath); err != nil {
				return nil, err
			}
			results, err = reread(ctx, s, reports, 0, len(reports))
			for i := range results {
				results[i].ReplyLost = true
			}
			return results, err
		case !refused || !coordinator.IsOutdated(err):
			return nil, err
		case refusal.Index >= parts+len(reports):
			for _, r := range reports {
				delete(r.Records, t.ops[refusal.Index].Path())
			}
		case refusal.Index >= parts:
			return reread(ctx, s, reports, refusal.Index-parts, 1)
		case errors.Is(err, coordinator.ErrNoNode):
			for _, r := range t.parts[refusal.Index] {
				r.Spans, r.Records = nil, nil
			}
		default:
			return nil, err
		}
	}
}

// reread reads the assignments of n consecutive reports.
func reread(ctx context.Context, s RangeSession, reports []*Range, first, n int) (results []RangeResult, _ error) {
	for i, r := range reports[first : first+n] {
		data, stat, err := s.Get(ctx, r.Path)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return results, err
		}
		isStale := err != nil || r.Fence != 0 && stat.Czxid != r.Fence
		results = append(results, RangeResult{Index: first + i, Stale: isStale, Version: stat.Version, Data: data})
	}
	return results, nil
}

// Ops returns the report's operations, for use in a larger transaction.
func (r *Range) Ops() []coordinator.Op { return newRangeTransaction([]*Range{r}).ops }

// A rangeTransaction creates the [array.Part] znodes, changes one assignment per report, and creates the records, in
// that order.
type rangeTransaction struct {
	ops   []coordinator.Op
	parts [][]*Range // the reports in each Part
}

func newRangeTransaction(reports []*Range) rangeTransaction {
	t := rangeTransaction{parts: groupByBlock(reports)}
	for _, group := range t.parts {
		prefix := array.PartPrefix(group[0].Unit.Task.TaskID())
		t.ops = append(t.ops, coordinator.CreateOp(prefix, newPart(group).Encode(), coordinator.Sequential))
	}
	for _, r := range reports {
		if r.Data == nil {
			t.ops = append(t.ops, coordinator.DeleteOp(r.Path, r.Version))
		} else {
			t.ops = append(t.ops, coordinator.SetOp(r.Path, r.Data, r.Version))
		}
	}
	for _, r := range reports {
		for path, record := range r.Records {
			t.ops = append(t.ops, coordinator.CreateOp(path, record, coordinator.Persistent))
		}
	}
	return t
}

// groupByBlock groups the reports that have spans by worker instance, array and block.
func groupByBlock(reports []*Range) (groups [][]*Range) {
	type key struct {
		instance string
		task     task.Seq
		block    int
	}
	index := make(map[key]int)
	for _, r := range reports {
		if len(r.Spans) == 0 {
			continue
		}
		k := key{r.Instance, r.Unit.Task, r.Unit.First / array.BlockLen}
		if _, ok := index[k]; !ok {
			index[k], groups = len(groups), append(groups, nil)
		}
		groups[index[k]] = append(groups[index[k]], r)
	}
	return groups
}

// newPart merges the reports about one block of an array.
func newPart(reports []*Range) array.Part {
	p := array.Part{Worker: reports[0].Instance, Results: make(map[int]task.Tail)}
	var warned warning.Sample
	for _, r := range reports {
		p.Spans = append(p.Spans, r.Spans...)
		p.CPUs, p.CannotStart = cmp.Or(p.CPUs, r.CPUs), p.CannotStart || r.CannotStart
		for _, a := range r.Attempts {
			p.Took += task.Duration(a.Took)
			if !a.Letter.Ended() && a.Letter.Charged() < a.Number {
				p.Uncharged = r.Uncharged.Report(p.Uncharged, a.Position)
			}
			if i, ok := a.interruption(r.Instance); ok {
				p.Interruptions = append(p.Interruptions, i)
			}
			if a.Letter == array.Done && a.Record != nil {
				warned.Add(a.Position, warning.Of(*a.Record))
			}
			result, ok := a.Result()
			if ok && a.Letter.Ran() {
				p.ResultsStored++
			}
			if len(result) > 0 {
				p.Results[a.Position] = result
			}
		}
	}
	p.Warned, p.WarningLists, p.Warnings = warned.Warned, warned.Lists, warned.Texts
	return p
}

func sizeOf(ops []coordinator.Op) (bytes int) {
	for _, op := range ops {
		bytes += op.Size()
	}
	return bytes
}
