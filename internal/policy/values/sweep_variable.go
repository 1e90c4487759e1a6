package values

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// ParseVar parses a sweep variable, such as lr=0.01,0.02 or seed=1-20, into a one-column table.
// Each comma-separated item has one of these forms:
//
//	1-20      the integers from 1 to 20
//	0-100:10  0, 10, 20, … 100
//	01-12     01, 02, … 12
//	"1-20"    a literal string, which may be empty or contain commas and spaces
//	a-b       any other text, taken literally
//
// Invalid ranges such as 0.1-0.5 and 20-1 are errors.
func ParseVar(text string) (*Table, error) {
	name, list, ok := strings.Cut(text, "=")
	name = strings.TrimSpace(name)
	if !ok || name == "" || !identifier().MatchString(name) {
		return nil, fmt.Errorf("%.60q has to be a name and its values, as in lr=0.01,0.02 or seed=1-20", text)
	}
	if err := checkText(list); err != nil {
		return nil, fmt.Errorf("%.60q %w", text, err)
	}
	c := &csvReader{lines: newLineReader(name, strings.NewReader("")), separator: ',', maxCells: task.MaxElements}
	if err := c.split(list); err != nil {
		return nil, fmt.Errorf("%.60q has a quote that is not closed, or text after a closing quote", text)
	}
	// Each item is a range or a literal. The entry for a literal stays the zero intRange.
	ranges := make([]intRange, len(c.row))
	t := &Table{Columns: []string{name}, name: name}
	for i, cell := range c.row {
		if cell == "" && !c.quoted[i] {
			return nil, fmt.Errorf(`%.60q has nothing at position %d: write "" for an empty value`, text, i+1)
		}
		if s, is, err := parseRange(cell); is && !c.quoted[i] {
			if err != nil {
				return nil, fmt.Errorf("%.60q: %s: %w; if it is text, put it into quotes: '%s=\"%[2]s\"'", text, cell, err, name)
			}
			ranges[i] = s
			t.count += s.count()
			continue
		}
		t.count++
	}
	t.start = func() rowIter { return expandRanges(c.row, ranges) }
	return t, nil
}

// expandRanges iterates over texts, replacing each item that is a range with its numbers.
func expandRanges(texts []string, ranges []intRange) rowIter {
	i, n := 0, 0
	row := make([]string, 1)
	return func() ([]string, error) {
		if i == len(texts) {
			return nil, io.EOF
		}
		s := ranges[i]
		if s.step == 0 {
			row[0] = texts[i]
			i++
			return row, nil
		}
		row[0] = s.text(n)
		if n++; n == s.count() {
			i, n = i+1, 0
		}
		return row, nil
	}
}

// An intRange is the sequence first, first+step, …, last.
type intRange struct {
	first, last, step int
	width             int // zero-padded width when formatted; 0 means no padding
}

// count returns the length of the sequence.
func (s intRange) count() int { return (s.last-s.first)/s.step + 1 }

// text formats the number at zero-based index i.
func (s intRange) text(i int) string { return fmt.Sprintf("%0*d", s.width, s.first+i*s.step) }

var (
	rangePattern        = lazyregexp.New(`^(-?[0-9]+)-(-?[0-9]+)(?::([0-9]+))?$`)
	decimalRangePattern = lazyregexp.New(`^-?[0-9]*\.?[0-9]+--?[0-9]*\.?[0-9]+(:[0-9]*\.?[0-9]+)?$`)
)

// parseRange parses a range such as 1-20, 0-100:10 or 01-12. isRange is false if text does not look
// like a range.
func parseRange(text string) (s intRange, isRange bool, err error) {
	m := rangePattern().FindStringSubmatch(text)
	if m == nil {
		if decimalRangePattern().MatchString(text) {
			return s, true, errors.New("a range needs whole numbers: list fractions individually, as in 0.1,0.2")
		}
		return s, false, nil
	}
	s.step = 1
	var err1, err2, err3 error
	s.first, err1 = strconv.Atoi(m[1])
	s.last, err2 = strconv.Atoi(m[2])
	if m[3] != "" {
		s.step, err3 = strconv.Atoi(m[3])
	}
	const limit = 1 << 53 // numbers below this limit are exact in JSON and JavaScript, and cannot overflow
	switch {
	case errors.Join(err1, err2, err3) != nil, max(s.first, -s.first, s.last, -s.last, s.step) > limit:
		return s, true, fmt.Errorf("numbers must not exceed %d", limit)
	case s.step == 0:
		return s, true, errors.New("the step after the colon is 0")
	case s.last < s.first:
		return s, true, errors.New("the range is descending: put the smaller number first")
	}
	if padded(m[1]) || padded(m[2]) {
		if s.width = len(m[1]); s.width != len(m[2]) {
			return s, true, errors.New("with leading zeros, both numbers need the same length, as in 001-100")
		}
	}
	s.last -= (s.last - s.first) % s.step
	return s, true, nil
}

func padded(number string) bool { return len(number) > 1 && strings.TrimPrefix(number, "-")[0] == '0' }
