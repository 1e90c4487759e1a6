package values

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"math/bits"
	"slices"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Size limits. The number of rows is limited by [task.MaxElements].
const (
	MaxColumns = 1000
	MaxRow     = array.MaxValue // total bytes of one element's values

	maxCached = 256 << 20 // bytes of an input that has to be cached for a Cartesian product
)

// A Table is a stream of rows, with one row of values per array element. It is not safe for
// concurrent use.
type Table struct {
	// Columns holds the column names. An unnamed column has the name "".
	Columns []string

	// Header is true if the column names come from the first row of a CSV file.
	Header bool

	name  string         // file name or separator such as ":::", for error messages
	count int            // number of rows, or -1 if unknown
	start func() rowIter // returns an iterator at the first row
	once  bool           // the rows come from a reader, so the start function works only once
	blank func() int     // returns the number of blank lines skipped; may be nil

	objects *jsonLinesReader // set if the first columns are streamed from a JSON Lines file
}

// A rowIter returns the next row, or [io.EOF]. The row is valid until the next call. For a blank
// line it returns a *blankLineError, and iteration can continue.
type rowIter func() ([]string, error)

// A blankLineError reports the location of a blank input line.
type blankLineError struct{ where string }

func (b *blankLineError) Error() string { return b.where + " is empty" }

// Count returns the number of rows. The known result is false if the rows would have to be read in
// order to count them.
func (t *Table) Count() (n int, known bool) { return max(t.count, 0), t.count >= 0 }

// Blank returns the number of blank lines that Rows has skipped so far.
func (t *Table) Blank() int {
	if t.blank == nil {
		return 0
	}
	return t.blank()
}

// Rows yields the rows, and stops after the first error. Each row is valid only until the next
// iteration. If any input is a reader, Rows can be called only once.
func (t *Table) Rows() iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		if t.count > task.MaxElements {
			yield(nil, tooMany(fmt.Sprint(t.count)))
			return
		}
		next := t.start()
		for n := 0; ; {
			row, err := next()
			if _, blank := errors.AsType[*blankLineError](err); blank {
				continue
			}
			if err == io.EOF {
				return
			}
			if n++; err == nil {
				err = checkLimits(row, n)
			}
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// checkLimits returns an error if a row exceeds a limit. n is the row's number in its table.
func checkLimits(row []string, n int) error {
	size := 0
	for _, value := range row {
		size += len(value)
	}
	switch {
	case n > task.MaxElements:
		return tooMany("more")
	case len(row) > MaxColumns:
		return fmt.Errorf("an element would have %d values, but at most %d are allowed", len(row), MaxColumns)
	case size > MaxRow:
		return fmt.Errorf("element %d would have %d bytes of values, but at most %d are allowed: put them into a file and pass its name", n, size, MaxRow)
	}
	return nil
}

func tooMany(n string) error {
	return fmt.Errorf("an array has at most %d elements, but this one would have %s: split it into several arrays", task.MaxElements, n)
}

// listTable returns a table with one unnamed column that holds values.
func listTable(name string, values []string) *Table {
	t := FromRows([]string{""}, slices.Collect(slices.Chunk(values, 1)))
	t.name = name
	return t
}

// FromRows returns a table with the given rows. If no column has a name, a row may have fewer values
// than there are columns.
func FromRows(columns []string, rows [][]string) *Table {
	return &Table{Columns: columns, count: len(rows), start: func() rowIter {
		rest := rows
		return func() (row []string, err error) {
			if len(rest) == 0 {
				return nil, io.EOF
			}
			row, rest = rest[0], rest[1:]
			return row, nil
		}
	}}
}

// Cross returns the Cartesian product of the tables, with the last table varying fastest. The first
// table is streamed and may have any length. Later tables that come from a reader are held in
// memory.
func Cross(tables ...*Table) *Table {
	if len(tables) == 0 {
		return listTable("", nil)
	}
	all := tables[0]
	for _, t := range tables[1:] {
		all = product(all, t)
	}
	return all
}

// product returns the Cartesian product of a and b.
func product(a, b *Table) *Table {
	t := joinColumns(a, b)
	t.objects = a.objects
	if a.count >= 0 && b.count >= 0 {
		high, low := bits.Mul64(uint64(a.count), uint64(b.count))
		if t.count = int(low); high > 0 || low > math.MaxInt {
			t.count = math.MaxInt
		}
	}
	t.start = func() rowIter {
		var row []string
		var right rowIter
		left, again := a.start(), replayable(b)
		return func() ([]string, error) {
			for {
				if right != nil {
					values, err := right()
					if err == nil {
						return append(row[:len(a.Columns)], values...), nil
					}
					if err != io.EOF {
						return nil, err
					}
				}
				values, err := left()
				if err != nil {
					return nil, err
				}
				row, right = append(row[:0], values...), again()
			}
		}
	}
	return t
}

// joinColumns returns a table that has the columns of both a and b. The caller must set the table's
// start field.
func joinColumns(a, b *Table) *Table {
	return &Table{
		Columns: append(a.Columns[:len(a.Columns):len(a.Columns)], b.Columns...),
		name:    b.name, count: -1, once: a.once || b.once,
		blank: func() int { return a.Blank() + b.Blank() },
	}
}

// replayable returns a version of t.start that can be called repeatedly. If t's rows come from a
// reader, they are cached during the first pass.
func replayable(t *Table) func() rowIter {
	if !t.once {
		return t.start
	}
	var kept [][]string
	size, source := 0, t.start()
	ended := false
	return func() rowIter {
		i := 0
		return func() ([]string, error) {
			if i == len(kept) {
				if ended {
					return nil, io.EOF
				}
				row, err := source()
				if err != nil {
					ended = err == io.EOF
					return nil, err
				}
				for _, value := range row {
					size += len(value) + 16
				}
				if size > maxCached {
					return nil, fmt.Errorf("%s is too large to be combined with the inputs before it: make it the first input", t.name)
				}
				kept = append(kept, append([]string(nil), row...))
			}
			i++
			return kept[i-1], nil
		}
	}
}

// zipTables pairs the rows of a and b by position. The tables must have the same length.
func zipTables(a, b *Table) (*Table, error) {
	if a.count >= 0 && b.count >= 0 && a.count != b.count {
		return nil, fmt.Errorf("%s has %d values, but %s before it has %d: paired inputs must have the same length", b.name, b.count, a.name, a.count)
	}
	t := joinColumns(a, b)
	t.count = max(a.count, b.count)
	t.start = func() rowIter {
		var row []string
		left, right := rejectBlankLines(a.start()), rejectBlankLines(b.start())
		return func() ([]string, error) {
			values, leftErr := left()
			others, rightErr := right()
			switch {
			case leftErr != nil && leftErr != io.EOF:
				return nil, leftErr
			case rightErr != nil && rightErr != io.EOF:
				return nil, rightErr
			case leftErr == io.EOF && rightErr == io.EOF:
				return nil, io.EOF
			case leftErr == io.EOF:
				return nil, fmt.Errorf("%s has more values than %s before it: paired inputs must have the same length", b.name, a.name)
			case rightErr == io.EOF:
				return nil, fmt.Errorf("%s has fewer values than %s before it: paired inputs must have the same length", b.name, a.name)
			}
			row = append(append(row[:0], values...), others...)
			return row, nil
		}
	}
	return t, nil
}

// rejectBlankLines turns a blank line into an error, unless only blank lines follow it. Skipping
// the line would misalign all later rows of paired inputs.
func rejectBlankLines(next rowIter) rowIter {
	return func() ([]string, error) {
		row, err := next()
		blank, is := errors.AsType[*blankLineError](err)
		for is && err != io.EOF {
			if row, err = next(); err == nil {
				return nil, fmt.Errorf("%v, but paired files must match line by line: delete the line, or merge the files into one CSV file for --rows", blank)
			}
			_, is = errors.AsType[*blankLineError](err)
		}
		return row, err
	}
}
