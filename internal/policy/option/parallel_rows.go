package option

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/values"
)

// A RowShape holds the options that turn input values into the rows of an array.
type RowShape struct {
	Colsep *regexp.Regexp // splits each value into columns; may be nil
	Header bool           // the first value of each input names its columns
	Link   bool           // the inputs are paired by position

	Group  int // rows per command; 0 or 1 for no grouping
	Spread int // if not 0, the rows are spread evenly over at least this many commands

	// Pad fills short rows with empty values, because the command refers to values by position.
	Pad bool
}

// Combine is like [values.Combine], but applies Header and Link. It returns the names in the
// inputs' headers.
func (s RowShape) Combine(inputs []values.Input) (t *values.Table, names []string, err error) {
	inputs = slices.Clone(inputs)
	for i, in := range inputs {
		inputs[i].Step = in.Step || s.Link && i > 0
		if !s.Header {
			continue
		}
		one, err := values.Combine([]values.Input{in})
		if err != nil {
			return nil, nil, err
		}
		rows, err := collect(one, nil)
		if err != nil {
			return nil, nil, err
		}
		if len(rows) == 0 {
			return nil, nil, errors.New("--header: an input is empty, so it has no header")
		}
		names = append(names, split(s.Colsep, rows[0])...)
		inputs[i] = values.Input{Values: slices.Concat(rows[1:]...), Step: inputs[i].Step}
	}
	if t, err = values.Combine(inputs); err != nil && s.Link {
		err = fmt.Errorf("--link works like :::+, and %w", err)
	}
	return t, names, err
}

// Apply splits and groups the rows of t, and names the columns. If no option applies, it returns t
// unread. The first complete columns have a value in every row, except in a last group, which may be short.
func (s RowShape) Apply(t *values.Table, names []string) (_ *values.Table, complete int, _ error) {
	if s.Colsep == nil && names == nil && s.Group < 2 && s.Spread == 0 {
		return t, len(t.Columns), nil
	}
	rows, err := collect(t, s.Colsep)
	if err != nil {
		return nil, 0, err
	}
	if names == nil && s.Colsep == nil {
		names = t.Columns
	}
	if s.Group > 1 || s.Spread > 0 {
		rows, names = s.group(rows), nil
	}
	columns := slices.Clone(names)
	for _, row := range rows {
		columns = append(columns, make([]string, max(len(row)-len(columns), 0))...)
	}
	complete = len(columns)
	// A named column is always a field of the element's value.
	for i := 0; i < len(rows) && (s.Pad || strings.Join(columns, "") != ""); i++ {
		if s.Group < 2 && s.Spread == 0 {
			complete = min(complete, len(rows[i]))
		}
		rows[i] = append(rows[i], make([]string, len(columns)-len(rows[i]))...)
	}
	return values.FromRows(columns, rows), complete, nil
}

// group joins consecutive rows. A spread group ends early at the limits of an element's values.
func (s RowShape) group(rows [][]string) (groups [][]string) {
	size := s.Group
	if even := (len(rows) + s.Spread - 1) / max(s.Spread, 1); s.Spread > 0 && (size < 1 || even < size) {
		size = even
	}
	var n, bytes int // of the last group
	for _, row := range rows {
		more := len(strings.Join(row, " ")) + 1
		last := len(groups) - 1
		if last < 0 || n == size || s.Spread > 0 && (len(groups[last])+len(row) > values.MaxColumns || bytes+more > values.MaxRow/2) {
			groups, n, bytes, last = append(groups, nil), 0, 0, last+1
		}
		groups[last], n, bytes = append(groups[last], row...), n+1, bytes+more
	}
	return groups
}

func collect(t *values.Table, colsep *regexp.Regexp) (rows [][]string, err error) {
	for row, err := range t.Rows() {
		if err != nil {
			return nil, err
		}
		rows = append(rows, split(colsep, row))
	}
	return rows, nil
}

// split returns a copy of the row with its values split into columns. As in GNU parallel, splitting
// trims white space.
func split(colsep *regexp.Regexp, row []string) (columns []string) {
	if colsep == nil {
		return slices.Clone(row)
	}
	for _, value := range row {
		for _, column := range colsep.Split(value, -1) {
			columns = append(columns, strings.TrimSpace(column))
		}
	}
	return columns
}
