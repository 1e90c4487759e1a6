package ops

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	// maxFailureGroups and maxFailureRanges limit the groups in a list, and the ranges in a group.
	maxFailureGroups, maxFailureRanges = 100, 1000

	// maxFailedValues limits the elements that are named by their value.
	maxFailedValues = 10

	// maxFailureLine is the number of bytes at the end of stderr that are searched for the last line.
	maxFailureLine = 4096

	// rareFailuresTimeout limits the time spent on downloading the output of failed elements.
	rareFailuresTimeout = 3 * time.Second
)

// Failures groups the failed elements of an array by cause.
type Failures struct {
	Failed int            `json:"failed"` // The number of failed elements.
	Looked int            `json:"looked"` // The number of failed elements that were examined.
	Ways   []FailureGroup `json:"ways"`   // The 100 most common exact causes, in descending order.
	Others int            `json:"others"` // The number of examined elements that are not in the Ways list.

	Groups    []FailureGroup `json:"groups"`    // Like the Ways list, but similar causes are merged.
	Ungrouped int            `json:"ungrouped"` // The number of examined elements that are not in the Groups list.

	Cancelled int `json:"cancelled,omitempty"` // The number of cancelled elements, which also need a retry.

	Values []FailedValue `json:"values,omitempty"` // The first 10 failed elements, if the array has values.
}

// A FailedValue names a failed element by its value.
type FailedValue struct {
	ID    string `json:"id"`    // The array's ID and the element's number.
	Value string `json:"value"` // The value as text.
}

// A FailureGroup holds elements that failed in the same way.
type FailureGroup struct {
	Count    int      `json:"count"`              // The number of elements in the group.
	How      string   `json:"how"`                // How the elements ended, in words.
	Exit     int      `json:"exit,omitempty"`     // The elements' exit code.
	Text     string   `json:"text,omitempty"`     // The last line on stderr, with {} for the element's value if the group has several elements.
	Variants int      `json:"variants,omitempty"` // The number of distinct lines in a merged group.
	Elements []string `json:"elements"`           // The first 1,000 ranges.
}

// numbers matches the numbers in a failure message. It also matches the placeholder {}, because a
// number that equals the element's value has been replaced with {}.
var numbers = lazyregexp.New(`0x[[:xdigit:]]+|-?\d+(\.\d+)?|\{\}`)

// FailureKey returns the same key for failures whose messages differ only in numbers. The how
// parameter describes the exit code or signal, and must match exactly.
func FailureKey(how, text string) string { return how + "\n" + numbers().ReplaceAllString(text, "0") }

// LastLine returns the last line that is not blank. The result is a copy, so storing it does not
// keep the whole text in memory.
func LastLine(text string) string {
	text = strings.TrimSpace(text)
	return strings.Clone(text[strings.LastIndexAny(text, "\r\n")+1:])
}

// ElementFailures asks the workers why elements failed. If a worker cannot be reached, it returns
// both a partial result and an error.
func (d Direct) ElementFailures(ctx context.Context, id task.ID) (*Failures, error) {
	a, err := d.client.Array(ctx, id)
	if err != nil {
		return nil, err
	}
	f, err := a.Failures(ctx)
	positions := make(map[string]int) // of the elements that are alone in a group, by name
	view := func(w submit.Failure) FailureGroup {
		if w.Count() == 1 {
			positions[NewSelection(a).Name(w.Elements[0])] = w.Elements[0].First
		}
		return FailureGroup{Count: w.Count(), How: w.How, Exit: w.Exit, Text: w.Text, Elements: views(w.Elements[:min(len(w.Elements), maxFailureRanges)], NewSelection(a).Name)}
	}
	v := &Failures{Failed: f.Failed, Looked: f.Looked, Others: f.Others, Ungrouped: f.Looked}
	counts, countsErr := a.Counts(ctx)
	v.Cancelled, err = counts.Cancelled, cmp.Or(err, countsErr)
	for _, w := range f.Ways {
		v.Ways = append(v.Ways, view(w))
	}
	similar := make(map[string][]submit.Failure)
	var keys []string // in order of appearance
	for _, w := range slices.Concat(f.Ways, rareFailures(ctx, a, f)) {
		key := FailureKey(w.How, w.Text)
		if similar[key] == nil {
			keys = append(keys, key)
		}
		similar[key] = append(similar[key], w)
	}
	v.Groups = views(keys, func(key string) FailureGroup {
		merged, texts := similar[key][0], make(map[string]bool)
		merged.Elements = nil
		for _, w := range similar[key] {
			merged.Elements = append(merged.Elements, w.Elements...)
			texts[w.Text] = true
		}
		merged.Elements = MergeRanges(merged.Elements)
		g := view(merged)
		g.Variants = len(texts)
		return g
	})
	slices.SortStableFunc(v.Groups, func(a, b FailureGroup) int { return b.Count - a.Count })
	v.Groups = v.Groups[:min(len(v.Groups), maxFailureGroups)]
	for _, g := range v.Groups {
		v.Ungrouped -= g.Count
	}
	restoreLines(ctx, a, positions, v.Ways, v.Groups)
	var valuesErr error
	v.Values, valuesErr = failedValues(ctx, a)
	return v, cmp.Or(err, valuesErr)
}

// failedValues returns the values of the first failed elements. It needs no worker.
func failedValues(ctx context.Context, a *submit.Array) (values []FailedValue, _ error) {
	if len(a.Spec.Array.Values) == 0 {
		return nil, nil
	}
	progress, err := a.Progress(ctx)
	if err != nil {
		return nil, err
	}
	for r := range progress.Ranges(0, array.Letter.Failure) {
		for position := r.First; position <= r.Last; position++ {
			value, err := a.Value(ctx, position)
			if err != nil || len(values) == maxFailedValues {
				return values, err
			}
			id := NewSelection(a).Name(array.Range{First: position, Last: position})
			arguments := []byte(workflow.ArgumentsText(value))
			values = append(values, FailedValue{id, valueText(*a.Spec.Array, position, arguments)})
		}
	}
	return values, nil
}

// restoreLines gives each group of one element its original line, which has the element's value
// instead of {}. A group stays unchanged if the element's output cannot be read in time.
func restoreLines(ctx context.Context, a *submit.Array, positions map[string]int, lists ...[]FailureGroup) {
	groups := make(map[int][]*FailureGroup)
	var wanted []array.Range
	for _, list := range lists {
		for i, g := range list {
			if g.Count == 1 && strings.Contains(g.Text, "{}") {
				at := positions[g.Elements[0]]
				groups[at], wanted = append(groups[at], &list[i]), append(wanted, array.Range{First: at, Last: at})
			}
		}
	}
	if len(wanted) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, rareFailuresTimeout)
	defer cancel()
	_, _ = a.Outputs(ctx, MergeRanges(wanted), func(e submit.Element, _, stderr io.Reader) error {
		line, err := failureLine(e, stderr)
		if err == nil && line != "" {
			for _, g := range groups[e.Position] {
				g.Text = line
			}
		}
		return err
	})
}

// failureLine returns the last line of an element's stderr, or else the element's error.
func failureLine(e submit.Element, stderr io.Reader) (string, error) {
	_, skipErr := io.CopyN(io.Discard, stderr, max(0, e.StderrBytes-maxFailureLine))
	tail, readErr := io.ReadAll(stderr)
	return cmp.Or(LastLine(string(tail)), e.Error), cmp.Or(skipErr, readErr)
}

// rareFailures returns the causes of the failed elements that are not among the common causes in
// f.Ways, up to f.Others of them. If every message contains a different number, most failures are
// rare in this sense. The causes are read from the elements' output. Elements whose output cannot
// be read in time are omitted, and so remain ungrouped.
func rareFailures(ctx context.Context, a *submit.Array, f submit.Failures) (rare []submit.Failure) {
	if f.Others == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, rareFailuresTimeout)
	defer cancel()
	progress, err := a.Progress(ctx)
	if err != nil {
		return nil
	}
	var listed []array.Range
	for _, w := range f.Ways {
		listed = append(listed, w.Elements...)
	}
	failed := slices.Collect(progress.Ranges(0, array.Letter.Failure))
	unlisted := Selection{Ranges: retries.Subtract(failed, MergeRanges(listed))}
	_, _ = a.Outputs(ctx, unlisted.Head(f.Others).Ranges, func(e submit.Element, _, stderr io.Reader) error {
		line, readErr := failureLine(e, stderr)
		value, err := a.Value(ctx, e.Position)
		if err = cmp.Or(readErr, err); err == nil {
			text := array.Unfill(line, *a.Spec.Array, e.Position, value)
			rare = append(rare, submit.Failure{How: e.How(), Exit: e.Exit, Text: text, Elements: []array.Range{{First: e.Position, Last: e.Position}}})
		}
		return err
	})
	return rare
}
