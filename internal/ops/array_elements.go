package ops

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ErrNoElements is returned when a selection matches no element.
var ErrNoElements = submit.ErrNoElements

// A Selection is a set of elements of one array.
type Selection struct {
	Ref
	Shape   task.Array    `json:"shape"`
	Ranges  []array.Range `json:"ranges"`             // Element positions, sorted and disjoint.
	ByState bool          `json:"by_state,omitempty"` // The elements were selected by state only, as in "42.failed".

	ConfirmWithin task.Duration `json:"-"` // Like [Targets].ConfirmWithin, for [Direct.CancelElements].

	// These fields cache the array and a snapshot of its element states. See [Direct.load].
	array    *submit.Array
	progress *array.Progress
}

// NewSelection returns a selection that identifies an array but selects no elements.
func NewSelection(a *submit.Array) Selection {
	return Selection{Ref: NewRef(a.Handle), Shape: *a.Spec.Array, array: a}
}

// Name formats a range of elements as users write it: "42.7" or "42.10-20".
func (s Selection) Name(r array.Range) string { return submit.RangeName(s.ID, s.Shape, r) }

// ElementName formats one element as users write it.
func (s Selection) ElementName(position int) string {
	return s.Name(array.Range{First: position, Last: position})
}

// Head returns the first n elements of the selection.
func (s Selection) Head(n int) Selection {
	all := s.Ranges
	s.Ranges = nil
	for i := 0; i < len(all) && n > 0; i++ {
		s.Ranges = append(s.Ranges, array.Range{First: all[i].First, Last: min(all[i].Last, all[i].First+n-1)})
		n -= all[i].Len()
	}
	return s
}

// Count returns the number of elements in the ranges.
func Count(ranges []array.Range) int { return retries.Count(ranges) }

// open reads the selection's array, unless it is cached.
func (d Direct) open(ctx context.Context, s *Selection) (err error) {
	if s.array == nil {
		if s.array, err = d.client.Array(ctx, s.ID); err == nil {
			s.Shape = *s.array.Spec.Array
		}
	}
	return err
}

// OpenArray returns a selection that identifies an array but selects no elements.
func (d Direct) OpenArray(ctx context.Context, ref Ref) (Selection, error) {
	s := Selection{Ref: d.Attach(ref)}
	if ref.Stamp != "" { // Only a read through the Ref verifies the stamp.
		if _, err := d.Result(ctx, s.Ref); err != nil && !errors.Is(err, submit.ErrNotEnded) {
			return s, err
		}
	}
	err := d.open(ctx, &s)
	return s, err
}

// load reads the selection's array and its element states, unless they are cached.
func (d Direct) load(ctx context.Context, s *Selection) (err error) {
	if err = d.open(ctx, s); err == nil && s.progress == nil {
		s.progress, err = s.array.Progress(ctx)
	}
	return err
}

// Select returns the elements of an array that match any of the given selections. If no selection
// is given, it returns all elements that were submitted to run. The error wraps [submit.ErrNoArray]
// if the task is not an array.
func (d Direct) Select(ctx context.Context, id task.ID, which ...array.Selection) (Selection, error) {
	s := Selection{Ref: Ref{ID: id}}
	if err := d.load(ctx, &s); err != nil {
		return Selection{}, err
	}
	return s.matching(s.progress, which)
}

// matching implements [Direct.Select] for the given element states.
func (s Selection) matching(progress *array.Progress, which []array.Selection) (Selection, error) {
	if len(which) == 0 {
		s.Ranges = slices.Collect(progress.Ranges(0, func(l array.Letter) bool { return l != array.NotChosen }))
		return s, nil
	}
	seen := make(map[array.Selection]bool) // Each selection by state scans the whole array.
	for _, w := range which {
		if seen[w] {
			continue
		}
		seen[w] = true
		found := w.Of(s.Shape, progress)
		if len(found) == 0 {
			text := cmp.Or(w.State, strconv.Itoa(w.First))
			if w.State == "" && w.Last != w.First {
				text += "-" + strconv.Itoa(w.Last)
			}
			return Selection{}, fmt.Errorf("%w %s.%s", ErrNoElements, s.ID.Short(), text)
		}
		s.Ranges = append(s.Ranges, found...)
	}
	s.Ranges = MergeRanges(s.Ranges)
	s.ByState = !slices.ContainsFunc(which, func(w array.Selection) bool { return w.State == "" })
	return s, nil
}

// MergeRanges sorts ranges in place and returns them with overlapping and adjacent ranges merged.
func MergeRanges(ranges []array.Range) []array.Range { return retries.Merge(ranges) }

// An Element is the view of an array element.
type Element struct {
	ID       string         `json:"id"`                 // The array's ID and the element's number.
	State    string         `json:"state"`              // The element's state. Only done means success.
	Value    string         `json:"value,omitempty"`    // The text that replaces {} in the command. Hidden from other owners.
	Exit     *int           `json:"exit,omitempty"`     // The exit code, if there is one.
	Worker   string         `json:"worker,omitempty"`   // The worker instance of the latest attempt.
	Progress *task.Progress `json:"progress,omitempty"` // Set while the element is running.
	Record   *task.Attempt  `json:"record,omitempty"`   // The last attempt, if a worker still has it.

	// Arguments holds the JSON arguments of a Python call without their envelope, for display. Hidden from other owners.
	Arguments string `json:"arguments,omitempty"`

	Disconnected bool `json:"disconnected,omitempty"` // The element may still be running on a worker that has lost its session.

	Interruptions []Interruption `json:"interruptions,omitempty"` // The attempts that were interrupted, oldest first.
}

// An ElementList holds the views of selected elements.
type ElementList struct {
	Elements []Element `json:"elements"`          // The selected elements.
	Warning  string    `json:"warning,omitempty"` // Explains why the record of some elements is missing.
}

// Elements returns the selected elements. Use [Selection.Head] to bound the result.
func (d Direct) Elements(ctx context.Context, s Selection) (l ElementList, err error) {
	running, err := d.loadWithRunning(ctx, &s)
	if err != nil {
		return l, err
	}
	index := make(map[int]int) // index maps a position to its entry in the list.
	for _, r := range s.Ranges {
		for position := r.First; position <= r.Last; position++ {
			value, err := s.array.Value(ctx, position)
			if err != nil {
				return l, err
			}
			status := s.progress.At(position).Status()
			e := Element{ID: s.ElementName(position), State: cmp.Or(string(status), submit.StateWaiting)}
			if value != nil {
				e.Value = valueText(s.Shape, position, value)
			}
			if text := workflow.ArgumentsText(value); s.array.Spec.Handler != "" && text != string(value) {
				e.Arguments = text
			}
			index[position] = len(l.Elements)
			l.Elements = append(l.Elements, e)
		}
	}
	if _, err := s.array.Records(ctx, s.Ranges, func(r submit.Element) error {
		if i, ok := index[r.Position]; ok && s.progress.At(r.Position).Matches(r.Attempt) {
			e := &l.Elements[i]
			e.Record, e.Exit, e.Worker = &r.Attempt, exitCode(r.Attempt), r.Worker
		}
		return nil
	}); err != nil {
		l.Warning = err.Error()
	}
	for position, r := range running {
		i, ok := index[position]
		if !ok {
			continue
		}
		switch e := &l.Elements[i]; {
		case e.State == submit.StateWaiting: // Replace the whole entry, because its Record field would describe an earlier attempt.
			*e = Element{ID: e.ID, State: submit.StateRunning, Value: e.Value, Arguments: e.Arguments,
				Worker: r.Worker, Progress: &r.Progress, Disconnected: r.Disconnected}
		case e.State == string(task.StatusCancelled) && r.Disconnected:
			*e = Element{ID: e.ID, State: submit.StateCancelling, Value: e.Value, Arguments: e.Arguments, Worker: r.Worker, Disconnected: true}
		}
	}
	return l, s.addElementInterruptions(ctx, l.Elements, index)
}

// loadWithRunning is like load, but also returns the running elements by position, because they are stored as waiting.
// It queries the workers only if a selected element is unfinished, or is cancelled and may still be running.
func (d Direct) loadWithRunning(ctx context.Context, s *Selection) (map[int]submit.RunningElement, error) {
	if err := d.load(ctx, s); err != nil {
		return nil, err
	}
	if !s.hasUnfinished() {
		if workers, err := d.disconnectedHolders(ctx, *s); len(workers) == 0 {
			return nil, err
		}
	}
	running, err := s.array.RunningElements(ctx)
	if err != nil {
		return nil, err
	}
	// The states are read last, so that an element that finishes in between does not appear to wait.
	s.progress, err = s.array.Progress(ctx)
	return running, err
}

// disconnectedHolders returns the disconnected workers of an array, if a selected element is cancelled.
func (d Direct) disconnectedHolders(ctx context.Context, s Selection) (map[string]time.Duration, error) {
	if !s.has(task.StatusCancelled) {
		return nil, nil
	}
	return d.client.Disconnected(ctx, s.ID)
}

func (s Selection) hasUnfinished() bool { return s.has("") }

func (s Selection) has(status task.Status) bool {
	for _, r := range s.Ranges {
		for state := range s.progress.Letters(r).All() {
			if state.Status() == status {
				return true
			}
		}
	}
	return false
}

// ElementCounts counts all elements of the array by their current state. It uses only the
// selection's Ref and Shape.
func (d Direct) ElementCounts(ctx context.Context, s Selection) (array.Counts, error) {
	a := submit.Array{Handle: d.handleOf(s.Ref), Spec: task.Spec{Array: &s.Shape}}
	return a.Counts(ctx)
}

// ElementValue returns the text that replaces {} in the command of an element.
func (d Direct) ElementValue(ctx context.Context, s Selection, position int) (string, error) {
	if err := d.open(ctx, &s); err != nil {
		return "", err
	}
	value, err := s.array.Value(ctx, position)
	return valueText(s.Shape, position, value), err
}

func valueText(shape task.Array, position int, value json.RawMessage) string {
	spec, err := array.Fill(task.Spec{Argv: []string{"{}"}, Array: &shape}, position, value)
	if err != nil {
		return ""
	}
	return strings.Join(spec.Argv, " ")
}

// An ElementResult is one row of an array's result table.
type ElementResult struct {
	ID      string          `json:"id"`                // The array's ID and the element's number.
	Element int             `json:"element"`           // The element's number.
	Value   json.RawMessage `json:"value,omitempty"`   // The element's input value.
	State   string          `json:"state"`             // The element's state. Only done means success.
	Exit    *int            `json:"exit,omitempty"`    // The exit code, if there is one.
	Seconds *float64        `json:"seconds,omitempty"` // The run time of the last attempt.
	Worker  string          `json:"worker,omitempty"`  // The worker instance of the last attempt.
	Result  task.Tail       `json:"result,omitempty"`  // The data that the element returned.

	CPUMillis  int64        `json:"cpu_ms,omitempty"`      // User and system time, in milliseconds.
	PeakMemory int64        `json:"peak_memory,omitempty"` // Peak resident memory, in bytes.
	Needs      task.Amounts `json:"needs,omitempty"`       // The resources that the element requested.

	// ResultMissing is true if the element may have a result that is not available.
	ResultMissing bool `json:"result_missing,omitempty"`

	ResultMasked bool `json:"result_masked,omitempty"` // The result is missing, because 1.6.0 or an older release replaced the value of a secret in it.
}

// RecordMissing reports whether the element ran, but no worker provided its exit code and duration.
func (r ElementResult) RecordMissing() bool { return r.Seconds == nil && hasRun(task.Status(r.State)) }

// hasRun reports whether an element in the given state is certain to have run.
func hasRun(s task.Status) bool {
	return s == task.StatusDone || s == task.StatusFailed || s == task.StatusTimedOut
}

// ElementResults calls the read function for each selected element, in order. If a worker cannot be
// reached, ElementResults delivers all rows anyway, and then returns an error that wraps
// [submit.ErrNoRecords].
func (d Direct) ElementResults(ctx context.Context, s Selection, read func(ElementResult) error) error {
	running, err := d.loadWithRunning(ctx, &s)
	if err != nil {
		return err
	}
	return s.array.Rows(ctx, s.progress, s.Ranges, func(row submit.Row) error {
		r := ElementResult{
			ID: s.ElementName(row.Position), Element: s.Shape.Number(row.Position),
			Value: row.Value, State: cmp.Or(string(row.Status), submit.StateWaiting), Result: row.Result, ResultMissing: row.ResultMissing,
		}
		if now, ok := running[row.Position]; ok && row.Status == "" { // Its record would describe an earlier attempt.
			r = ElementResult{ID: r.ID, Element: r.Element, Value: r.Value, State: submit.StateRunning, Worker: now.Worker}
		} else if ok && now.Disconnected && row.Status == task.StatusCancelled {
			r = ElementResult{ID: r.ID, Element: r.Element, Value: r.Value, State: submit.StateCancelling, Worker: now.Worker}
		} else if a := row.Record; a != nil {
			r.Exit, r.Worker, r.ResultMasked = exitCode(*a), a.Worker, a.ResultMasked
			r.CPUMillis, r.PeakMemory, r.Needs = a.CPUMillis, a.PeakMemory, AttemptNeeds(a, s.array.Spec.Needs)
			r.Seconds = new(math.Round(a.Ended.Sub(a.Started).Seconds()*1000) / 1000)
		}
		if r.ResultMasked {
			r.Result, r.ResultMissing = nil, true
		}
		return read(r)
	})
}

// ElementRows is like [Direct.ElementResults], but includes the whole record of each attempt.
func (d Direct) ElementRows(ctx context.Context, s Selection, read func(submit.Row) error) error {
	if err := d.load(ctx, &s); err != nil {
		return err
	}
	return s.array.Rows(ctx, s.progress, s.Ranges, read)
}

// An ElementOutput describes the attempt that produced an element's output.
type ElementOutput struct {
	submit.Element
	Failed bool `json:"failed"` // The element ended in a failure state.
}

// ElementOutputs calls the read function with the output of each selected element, in order. It
// returns the elements that ran, but whose output no worker provided.
func (d Direct) ElementOutputs(ctx context.Context, s Selection, read func(e ElementOutput, stdout, stderr io.Reader) error) (missing []array.Range, err error) {
	if err := d.load(ctx, &s); err != nil {
		return nil, err
	}
	absent, err := s.array.Outputs(ctx, s.Ranges, func(e submit.Element, stdout, stderr io.Reader) error {
		if !s.progress.At(e.Position).Matches(e.Attempt) { // Only an earlier attempt's output is left.
			missing = append(missing, array.Range{First: e.Position, Last: e.Position})
			return nil
		}
		return read(ElementOutput{e, s.progress.At(e.Position).Failure()}, stdout, stderr)
	})
	for _, r := range absent {
		for state, n := range s.progress.Letters(r).All() {
			if hasRun(state.Status()) {
				missing = append(missing, array.Range{First: r.First, Last: r.First + n - 1})
			}
			r.First += n
		}
	}
	return MergeRanges(missing), err
}

// LiveOutput reads the output of a running element; see [submit.Array.LiveOutput]. [Direct.Elements]
// provides the worker and the attempt. The selection only identifies the array.
func (d Direct) LiveOutput(ctx context.Context, s Selection, q submit.LiveQuery, read func(offset int64, data []byte) error) (found bool, err error) {
	if err := d.open(ctx, &s); err != nil {
		return false, err
	}
	return s.array.LiveOutput(ctx, q, read)
}

// FollowElements waits for the whole array. It passes each element to the callback once, as soon as
// the element has finished. If the ordered parameter is true, an element is delayed until all
// earlier elements have finished.
func (d Direct) FollowElements(ctx context.Context, s Selection, ordered bool, finished func(Selection) error) (r submit.Result, err error) {
	if err := d.open(ctx, &s); err != nil {
		return r, err
	}
	next := 0
	return s.array.Follow(ctx, func(progress *array.Progress, ranges []array.Range) error {
		if s.progress, s.Ranges = progress, ranges; ordered {
			s.Ranges, next = finishedPrefix(progress, next, s.Shape.Count)
		}
		return finished(s)
	})
}

// finishedPrefix returns the run of finished elements that starts at the given position, and the
// position of the first unfinished element. If all elements have finished, that position equals the
// count parameter.
func finishedPrefix(p *array.Progress, from, count int) (ranges []array.Range, end int) {
	end = count
	for r := range p.Ranges(from, func(l array.Letter) bool { return !l.Ended() }) {
		end = r.First
		break
	}
	for r := range p.Ranges(from, func(l array.Letter) bool { return l.Ended() && l != array.NotChosen }) {
		if r.First >= end {
			break
		}
		ranges = append(ranges, array.Range{First: r.First, Last: min(r.Last, end-1)})
	}
	return ranges, end
}

// A Span is a range of elements with the same final state.
type Span struct {
	array.Range
	Status task.Status `json:"status"`
}

// WaitElements blocks until the selected elements have finished. It passes each finished element to
// the callback once.
func (d Direct) WaitElements(ctx context.Context, s Selection, finished func([]Span) error) error {
	return FollowSelected(ctx, d, s, func(batch Selection) error {
		var spans []Span
		for _, r := range batch.Ranges {
			for state, n := range batch.progress.Letters(r).All() {
				spans = append(spans, Span{array.Range{First: r.First, Last: r.First + n - 1}, state.Status()})
				r.First += n
			}
		}
		return finished(spans)
	})
}

// FollowSelected is like [Direct.FollowElements], but passes only the selected elements to the
// callback, and returns as soon as these elements have finished.
func FollowSelected(ctx context.Context, q Arrays, s Selection, finished func(Selection) error) error {
	errComplete, left := errors.New("all selected elements have finished"), Count(s.Ranges)
	_, err := q.FollowElements(ctx, s, false, func(batch Selection) error {
		batch.Ranges = retries.Intersect(batch.Ranges, s.Ranges)
		if len(batch.Ranges) > 0 {
			if err := finished(batch); err != nil {
				return err
			}
		}
		if left -= Count(batch.Ranges); left > 0 {
			return nil
		}
		return errComplete
	})
	if errors.Is(err, errComplete) {
		return nil
	}
	return err
}

// CancelElements cancels the selected elements range by range, and calls the report function for
// each range. A range that has already finished is reported with [submit.ErrFinal].
func (d Direct) CancelElements(ctx context.Context, s Selection, report func(name string, err error) error) error {
	err := d.load(ctx, &s)
	if err != nil || len(s.Ranges) == 0 {
		return err
	}
	e := audit.ForTasks("cancel", s.ID)
	e.Detail = elementsText(s)
	return d.auditRequest(ctx, e, func() error {
		return s.array.CancelRanges(ctx, s.Ranges, time.Duration(s.ConfirmWithin), func(r array.Range, err error) error {
			return report(s.Name(r), err)
		})
	})
}
