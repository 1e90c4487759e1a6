package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Result is the result that a remote worker reports. A string or {"base64":"…"} stands for its bytes. Any
// other JSON value is stored as its text.
type Result []byte

// MarshalJSON implements [json.Marshaler].
func (r Result) MarshalJSON() ([]byte, error) { return task.Tail(r).MarshalJSON() }

// UnmarshalJSON implements [json.Unmarshaler].
func (r *Result) UnmarshalJSON(data []byte) error {
	if data[0] == '"' || data[0] == 'n' || isBinary(data) {
		return (*task.Tail)(r).UnmarshalJSON(data)
	}
	*r = bytes.Clone(data)
	return nil
}

// A Text is a string, or a number or a boolean in its original spelling.
type Text string

// UnmarshalJSON implements [json.Unmarshaler].
func (t *Text) UnmarshalJSON(data []byte) error {
	switch data[0] {
	case '"':
		return json.Unmarshal(data, (*string)(t))
	case '{', '[', 'n':
		return fmt.Errorf("got %.40s, want a string or a number", data)
	}
	*t = Text(data)
	return nil
}

// A List is one [Text] or a list of them.
type List []string

// UnmarshalJSON implements [json.Unmarshaler].
func (l *List) UnmarshalJSON(data []byte) (err error) {
	texts := make([]Text, max(1, countItems(data)))
	if data[0] == '[' || data[0] == 'n' {
		err = json.Unmarshal(data, &texts)
	} else {
		err = texts[0].UnmarshalJSON(data)
	}
	*l = convert(texts, func(t Text) string { return string(t) })
	return err
}

// A Duration is a string such as "90s" or "1d12h", or a number of seconds. It is not negative.
type Duration time.Duration

// MarshalJSON implements [json.Marshaler].
func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(time.Duration(d).String()) }

// UnmarshalJSON implements [json.Unmarshaler].
func (d *Duration) UnmarshalJSON(data []byte) error {
	if data[0] == 'n' {
		return nil
	}
	if parsed, err := time.ParseDuration(strings.Trim(string(data), `"`)); err == nil && parsed >= 0 { // as in every report
		*d = Duration(parsed)
		return nil
	}
	var text Text
	if err := text.UnmarshalJSON(data); err != nil {
		return err
	}
	parsed, err := notation.ParseDuration(string(text))
	if err != nil || parsed < 0 {
		return fmt.Errorf("%.40q is not a duration such as 30s or 3d", text)
	}
	*d = Duration(parsed)
	return nil
}

// IDs lists tasks, each as 42, "42" or "task-0000000042".
type IDs []task.ID

// UnmarshalJSON implements [json.Unmarshaler].
func (ids *IDs) UnmarshalJSON(data []byte) error {
	var texts List
	err := texts.UnmarshalJSON(data)
	*ids = make(IDs, len(texts))
	for i := 0; i < len(texts) && err == nil; i++ {
		(*ids)[i], err = task.ParseID(texts[i])
	}
	return err
}

// Positions lists ranges of array elements. Each pair holds the first and the last position of a
// range. Positions start at 0, whatever the elements' numbers are.
type Positions [][2]int

// NewPositions converts ranges to their JSON form.
func NewPositions(ranges []array.Range) Positions {
	return append(Positions{}, convert(ranges, func(r array.Range) [2]int { return [2]int{r.First, r.Last} })...)
}

// Ranges is the inverse of [NewPositions].
func (p Positions) Ranges() []array.Range {
	return convert(p, func(pair [2]int) array.Range { return array.Range{First: pair[0], Last: pair[1]} })
}

// Check returns an error unless the ranges are ascending, disjoint, and within an array of the given
// size.
func (p Positions) Check(count int) error {
	next := 0
	for _, pair := range p {
		if pair[0] < next || pair[1] < pair[0] || pair[1] >= count {
			return fmt.Errorf("invalid range %v: ranges must ascend without overlap, from position 0 to %d", pair, count-1)
		}
		next = pair[1] + 1
	}
	return nil
}

// RangesFrom returns the parts of sorted ranges that lie at or after a position. It does not modify
// its argument.
func RangesFrom(ranges []array.Range, position int) []array.Range {
	for len(ranges) > 0 && ranges[0].Last < position {
		ranges = ranges[1:]
	}
	if len(ranges) > 0 && ranges[0].First < position {
		return append([]array.Range{{First: position, Last: ranges[0].Last}}, ranges[1:]...)
	}
	return ranges
}

// convert applies f to each item. The result is nil if there are no items.
func convert[A, B any](items []A, f func(A) B) (out []B) {
	out = slices.Grow(out, len(items))
	for _, item := range items {
		out = append(out, f(item))
	}
	return out
}
