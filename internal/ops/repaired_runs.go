package ops

import (
	"context"
	"errors"
	"io"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// WholeArray follows the runs that s retries, and returns the newest run with the most elements. If the
// search ends at a run whose elements are not stored, the gone result is that run's ID.
func WholeArray(ctx context.Context, q Queue, s Selection) (whole Selection, gone task.ID, err error) {
	isGone := func(err error) bool {
		return errors.Is(err, submit.ErrNoTask) || errors.Is(err, submit.ErrNoArray) || errors.Is(err, ErrElementsGone)
	}
	for whole = s; s.Shape.Chosen && Count(whole.Ranges) < whole.Shape.Count; {
		found, err := q.Lookup(ctx, []task.ID{s.ID})
		if err != nil || len(found) == 0 {
			return whole, "", err
		}
		root, earlier := found[0].Spec.RetryRoot, retries.Earlier(s.ID, found[0].Spec)
		if earlier == "" {
			break
		}
		if s, err = q.Select(ctx, earlier); isGone(err) && root != "" && task.CompareIDs(root, earlier) < 0 {
			s, err = q.Select(ctx, root)
		}
		switch {
		case isGone(err):
			return whole, earlier, nil
		case err != nil:
			return whole, "", err
		case Count(s.Ranges) > Count(whole.Ranges):
			whole = s
		}
	}
	return whole, "", nil
}

// SplitByRun divides a selection among the runs that determine the states of its elements, in element order.
func SplitByRun(ctx context.Context, q Queue, s Selection) (parts []Selection, err error) {
	o, err := q.Outcome(ctx, s.ID)
	if err != nil || o.Elements == nil || len(o.Retries()) == 0 {
		return []Selection{s}, err
	}
	runs := map[task.ID]Selection{s.ID: s}
	for _, span := range o.Elements {
		ranges := retries.Intersect(s.Ranges, []array.Range{span.Range})
		if last := len(parts) - 1; last >= 0 && parts[last].ID == span.Run {
			parts[last].Ranges = append(parts[last].Ranges, ranges...)
		} else if len(ranges) > 0 {
			part, known := runs[span.Run]
			if !known {
				if part, err = q.Select(ctx, span.Run); err != nil {
					return nil, err
				}
			}
			part.Ranges = ranges
			runs[span.Run], parts = part, append(parts, part)
		}
	}
	return parts, nil
}

// mergedFiles implements [FileOptions].Retries.
func (d Direct) mergedFiles(ctx context.Context, s Selection, how FileOptions, read func(submit.File, io.Reader) error) error {
	o, err := d.Outcome(ctx, s.ID)
	if err != nil {
		return err
	}
	if o.Elements == nil {
		return ErrElementsGone
	}
	return s.array.MergedFiles(ctx, o, s.Ranges, how.PerElement, how.Contents, read)
}

// reusedElements returns the number of elements that a resumed step takes from earlier runs, if that is known.
func (d Direct) reusedElements(ctx context.Context, t Task) int {
	if retries.Earlier(t.ID, t.Spec) == "" {
		return 0
	}
	s, err := d.Select(ctx, t.ID)
	if err != nil {
		return 0
	}
	whole, _, _ := WholeArray(ctx, d, s)
	return Count(whole.Ranges) - Count(s.Ranges)
}
