package workflow

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ItemsFor returns the checked items that a fan-out takes from the result of its source.
func ItemsFor(spec task.Spec, result []byte) ([]json.RawMessage, error) {
	switch {
	case spec.Version < 2:
		return guessItems(spec, result)
	case !utf8.Valid(result) || bytes.IndexByte(result, 0) >= 0:
		return nil, errors.New("it is not UTF-8 text")
	case spec.ItemFormat == "json":
		return jsonItems(trimResult(result))
	case spec.ItemFormat == "jsonl":
		return jsonLines(result)
	case spec.ItemFormat == "":
		if err := checkLines(trimResult(result)); err != nil {
			return nil, err
		}
	}
	return linesOf(result)
}

// listStart matches the start of a list that may be truncated, or in the syntax of Python.
var listStart = lazyregexp.New(`^\[\s*(["'{]|$)`)

// checkLines rejects the result of a source without a format if it is a JSON document instead of lines. A line that is
// a whole object is an item, however many such lines there are.
func checkLines(text []byte) error {
	const orLines = "; if its lines are the items, write format: lines instead"
	first, _, _ := bytes.Cut(text, []byte("\n"))
	switch {
	case bytes.HasPrefix(text, []byte("[")) && json.Valid(text):
		return errors.New("it is one JSON array: write each-from: {step: NAME, format: json}" + orLines)
	case listStart().Match(first) && !json.Valid(first):
		return errors.New("it starts like a list: make it one JSON array, and write each-from: {step: NAME, format: json}" + orLines)
	case startsWithFormattedObject(text):
		return errors.New("it has a JSON object that spans several lines: make it one object per line, as with jq -c, " +
			"and write each-from: {step: NAME, format: jsonl}" + orLines)
	case string(text) == "null":
		return errors.New("it is null, which jq prints for a missing field: write an empty result if there are no items" + orLines)
	}
	return nil
}

// linesOf returns each line that is not blank as a string.
func linesOf(result []byte) (items []json.RawMessage, _ error) {
	for line := range bytes.Lines(bytes.TrimPrefix(result, byteOrderMark)) {
		if len(items) > maxItems {
			break
		}
		if len(bytes.TrimSpace(line)) > 0 {
			item, _ := json.Marshal(string(bytes.TrimRight(line, "\r\n"))) // a string always has an encoding
			items = append(items, item)
		}
	}
	return withinLimit(items)
}

func jsonItems(text []byte) ([]json.RawMessage, error) {
	if !bytes.HasPrefix(text, []byte("[")) {
		return nil, fmt.Errorf("format json needs a JSON array, but got %.40q; write [] if there are no items", text)
	}
	if err := json.Unmarshal(text, new([0]json.RawMessage)); err != nil {
		return nil, fmt.Errorf("it is not one JSON array: %w", err)
	}
	return entriesOf(text)
}

func jsonLines(result []byte) (items []json.RawMessage, _ error) {
	number := 0
	for line := range bytes.Lines(bytes.TrimPrefix(result, byteOrderMark)) {
		number++
		switch line = bytes.TrimSpace(line); {
		case len(items) > maxItems:
			return withinLimit(items)
		case len(line) == 0:
		case !json.Valid(line):
			return nil, fmt.Errorf("format jsonl needs one JSON value per line, but line %d is %.40q", number, line)
		default:
			items = append(items, line)
		}
	}
	return withinLimit(items)
}

var byteOrderMark = []byte("\ufeff")

func trimResult(result []byte) []byte {
	return bytes.TrimSpace(bytes.TrimPrefix(result, byteOrderMark))
}

// entriesOf splits a valid JSON array.
func entriesOf(list []byte) (items []json.RawMessage, err error) {
	in := json.NewDecoder(bytes.NewReader(list))
	for _, err = in.Token(); err == nil && in.More() && len(items) <= maxItems; {
		items = append(items, nil)
		err = in.Decode(&items[len(items)-1])
	}
	if err != nil {
		return nil, err
	}
	return withinLimit(items)
}

// maxItems limits the memory that a fan-out takes on the master.
const maxItems = 1_000_000

func withinLimit(items []json.RawMessage) ([]json.RawMessage, error) {
	if len(items) > maxItems {
		return nil, fmt.Errorf("it has more than %d items; put several into one item", maxItems)
	}
	return items, nil
}

// FirstElement is the number of the first element of a fan-out. It matches "mw each".
const FirstElement = 1

// Pack returns the array that has one element per item, and the data of its values znodes.
func Pack(items []json.RawMessage) (shape task.Array, blocks [][]byte, err error) {
	var values array.Values
	for _, item := range items {
		if err := values.Add(item); err != nil {
			return shape, nil, err
		}
	}
	shape.First, shape.Count = FirstElement, len(items)
	blocks, shape.Values = values.Blocks()
	return shape, blocks, nil
}

// WithArray returns the spec of a fan-out with its array replaced. A nil array restores the spec that
// was submitted.
func WithArray(spec task.Spec, shape *task.Array) task.Spec {
	derived := spec
	derived.Requires = nil
	old := derived.WithRequires().Requires
	spec.Requires = slices.DeleteFunc(slices.Clone(spec.Requires), func(word string) bool { return slices.Contains(old, word) })
	spec.Array = shape
	return spec.WithRequires()
}

// SameItems reports whether two lists have the same items, in any order and with any JSON spacing. An empty list
// matches nothing, because it may stand for a result that is unavailable.
func SameItems(first, second []json.RawMessage) bool {
	sorted := func(items []json.RawMessage) (texts []string) {
		var text bytes.Buffer
		for _, item := range items {
			text.Reset()
			json.Compact(&text, item) // an item is valid JSON
			texts = append(texts, text.String())
		}
		slices.Sort(texts)
		return texts
	}
	return len(first) > 0 && slices.Equal(sorted(first), sorted(second))
}
