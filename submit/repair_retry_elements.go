package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ErrNoElements reports that a selection matches no element.
var ErrNoElements = errors.New("there are no elements")

// An ElementSelection is a set of elements of one array.
type ElementSelection struct {
	ID      task.ID
	Ranges  []array.Range // element positions, sorted and disjoint
	ByState bool          // the elements were selected by state only, as in "42.failed"
}

// RangeName formats a range of elements as users write it: "42.7" or "42.10-20".
func RangeName(id task.ID, shape task.Array, r array.Range) string {
	name := fmt.Sprintf("%s.%d", id.Short(), shape.Number(r.First))
	if r.Len() > 1 {
		name += "-" + strconv.Itoa(shape.Number(r.Last))
	}
	return name
}

// RetryElements submits the selected elements as a new array, with the same numbers and values. A
// selection by state omits the elements that a retry has completed or is still running. If retries
// have included all of its elements, and none was cancelled, the error is a [RetriedError]. A selection by number omits
// the elements that a retry has repaired, and is refused while a retry is running one of them.
//
// If the selection consists of all unsuccessful elements, the array's dependents run too, as in [Repairer.Repair].
//
// RetryElements narrows s to the elements that it submits.
func (c *Repairer) RetryElements(ctx context.Context, s *ElementSelection, how retries.PlanRequest) (*Handle, error) {
	if err := validateRepair(how); err != nil {
		return nil, err
	}
	for requested := *s; ; *s = requested {
		h, err := c.newCall(false).retryElements(ctx, s, how)
		if _, isOutdated := errors.AsType[outdatedPlanError](err); !isOutdated || h != nil {
			return h, err
		}
	}
}

// retryElements implements [Repairer.RetryElements], unless another client adds a run to the array's family.
func (c *repairCall) retryElements(ctx context.Context, s *ElementSelection, how retries.PlanRequest) (*Handle, error) {
	a, err := c.client.Array(ctx, s.ID)
	if err != nil {
		return nil, err
	}
	family, err := c.settledFamily(ctx, s.ID)
	if err != nil {
		return nil, fmt.Errorf("retry %s: %w", s.ID, err)
	}
	c.lastPlanned[family[0].FamilyRoot()] = family[len(family)-1].ID
	selected := func(spans []retries.Span, wanted func(retries.Span) bool) []array.Range {
		return retries.Intersect(s.Ranges, retries.Ranges(spans, wanted))
	}
	own := family[0].Elements
	if unfinished := selected(own, func(x retries.Span) bool { return x.Status == "" }); len(unfinished) > 0 {
		return nil, NotEndedError(RangeName(s.ID, *a.Spec.Array, unfinished[0]))
	}
	// A retry has no values for the elements that it excludes.
	if s.Ranges = selected(own, func(retries.Span) bool { return true }); len(s.Ranges) == 0 {
		return nil, fmt.Errorf("%w to retry: %s includes none of the selected elements", ErrNoElements, s.ID)
	}
	if s.ByState && len(family) > 1 {
		o := family.Outcome()
		done := selected(own, func(x retries.Span) bool { return x.Status == task.StatusDone })
		untried := selected(o.Elements, func(x retries.Span) bool {
			return x.Run == s.ID || x.Status != "" && x.Status != task.StatusDone && !x.Status.IsFailure()
		})
		if len(done)+len(untried) == 0 {
			return nil, &RetriedError{s.ID, cmp.Or(o.ReplacedBy, family[len(family)-1].ID)}
		}
		s.Ranges = retries.Merge(append(done, retries.Intersect(s.Ranges, o.Unsuccessful())...))
	}
	if !s.ByState {
		if err := s.omitRepaired(family, *a.Spec.Array); err != nil {
			return nil, err
		}
	}
	if s.ByState || a.Spec.StepOf == "" {
		if h, err := c.completeArray(ctx, *s, family[0], how); h != nil || err != nil {
			return h, err
		}
	}
	c.choices = newChoices(nil, how)
	if err := c.findLaterUpload(ctx, s.ID, family); err != nil {
		return nil, err
	}
	if err := c.checkElements(ctx, Task{ID: s.ID, Spec: a.Spec}); err != nil {
		return nil, err
	}
	spec, err := Task{ID: s.ID, Spec: a.Spec}.Repeat()
	spec = how.Changes.Apply(spec)
	if err == nil {
		err = newStepResolver(c.Repairer).checkCurrent(ctx, Task{ID: s.ID, Spec: a.Spec})
	}
	if err == nil {
		spec, err = c.withNewestInputs(ctx, spec, true)
	}
	if err == nil {
		spec, err = c.renewDependencies(ctx, spec, make(map[task.ID]task.ID))
	}
	if err != nil {
		return nil, err
	}
	return c.resubmitElements(ctx, a, s.Ranges, spec, family[0])
}

// omitRepaired removes the elements whose failures a retry has repaired. It refuses the elements of an unfinished retry.
func (s *ElementSelection) omitRepaired(family lookup.Family, shape task.Array) error {
	var rest []array.Range
	for _, span := range family.Outcome().Elements {
		ranges := retries.Intersect(s.Ranges, []array.Range{span.Range})
		switch {
		case len(ranges) > 0 && span.Status == "":
			return NotEndedError(RangeName(span.Run, shape, ranges[0]))
		case span.Status != task.StatusDone:
			rest = append(rest, ranges...)
		}
	}
	done := retries.Ranges(family[0].Elements, func(x retries.Span) bool { return x.Status == task.StatusDone })
	if s.Ranges = retries.Merge(append(rest, retries.Intersect(s.Ranges, done)...)); len(s.Ranges) == 0 {
		return fmt.Errorf("a retry of the selected elements of %s %w", s.ID, ErrSucceeded)
	}
	return nil
}

// completeArray repairs an array if s selects exactly its unsuccessful elements, and returns the array's new run. It
// returns nil if the elements have to run on their own, for example because their workflow is unfinished.
func (c *Repairer) completeArray(ctx context.Context, s ElementSelection, run retries.Run, how retries.PlanRequest) (*Handle, error) {
	whole, err := c.wholeFamily(ctx, run)
	if err != nil {
		return nil, err
	}
	if o := lookup.Family(retries.SinceStart(whole, s.ID)).Outcome(); !o.Failed() || !slices.Equal(s.Ranges, o.Unsuccessful()) {
		return nil, nil
	}
	var own Rerun
	var refusal error
	err = c.Repair(ctx, []task.ID{s.ID}, how, func(r Rerun, err error) {
		if len(r.Selected) > 0 {
			own = r
		}
		refusal = cmp.Or(refusal, err)
	})
	switch {
	case own.As == nil && err == nil && (errors.Is(refusal, ErrSucceeded) || errors.Is(refusal, ErrNotEnded)):
		return nil, nil
	case own.As == nil, err != nil, refusal != nil:
		return own.As, cmp.Or(err, refusal)
	}
	o, err := c.Outcome(ctx, s.ID) // The new run of a workflow holds the array's new run.
	return c.client.Handle(o.Decider), err
}

// resubmitElements submits a retry of the selected elements of the run "old".
func (c *repairCall) resubmitElements(ctx context.Context, a *Array, ranges []array.Range, spec task.Spec, old retries.Run) (*Handle, error) {
	whole, err := c.wholeFamily(ctx, old)
	if err != nil {
		return nil, fmt.Errorf("retry %s: %w", a.ID(), err)
	}
	remaining := func(spans []retries.Span) []array.Range {
		return retries.Ranges(spans, func(x retries.Span) bool { return x.Status != task.StatusDone })
	}
	includesRest := func(spans []retries.Span) bool {
		rest := remaining(spans)
		return spans != nil && retries.Count(retries.Intersect(rest, ranges)) == retries.Count(rest)
	}
	if old.Status == "" || !includesRest(old.Elements) {
		spec.RetryOf = "" // The retry does not replace the old array.
	}
	all := whole.Outcome().Elements
	spec.RetryPartial = (spec.RetryOf == "" || old.Partial) && (whole[0].Partial || !includesRest(all))
	spec.RetryRemaining = retries.Count(retries.Intersect(remaining(all), ranges)) == retries.Count(ranges)
	shape, values, err := a.Again(ctx, ranges)
	if err != nil {
		return nil, err
	}
	spec.Array = &shape
	h, err := c.resubmitSpec(ctx, a.Spec, spec, values)
	if unknown, ok := errors.AsType[*UnknownError](err); ok {
		// Hide the UnknownError from the caller. ResolveSubmit might find the array and report
		// success, but the array cannot run because its elements were not stored.
		err = unknown.Unwrap()
	}
	if err != nil {
		return nil, fmt.Errorf("retry %s: %w", a.ID(), err)
	}
	return h, nil
}

// wholeFamily reads all runs of an array's family that still exist.
func (c *Repairer) wholeFamily(ctx context.Context, member retries.Run) (lookup.Family, error) {
	whole, err := c.families.Whole(ctx, member.Link)
	if errors.Is(err, taskstore.ErrNoTask) {
		return c.families.Family(ctx, member.ID, lookup.Everything)
	}
	return whole, err
}

// openArray returns an array and the elements that were submitted to run.
func (c *Repairer) openArray(ctx context.Context, id task.ID) (*Array, []array.Range, error) {
	a, err := c.client.Array(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	progress, err := a.Progress(ctx)
	if err != nil {
		return nil, nil, err
	}
	return a, slices.Collect(progress.Ranges(0, func(l array.Letter) bool { return l != array.NotChosen })), nil
}
