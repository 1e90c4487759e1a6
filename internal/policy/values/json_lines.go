package values

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
)

// readJSONLines returns a table for a JSON Lines file, given its first line. Every object must have
// the same keys as the first object, in any order; see [PackWithOptionalKeys] for the exception.
func readJSONLines(file *lineReader, line string) (*Table, error) {
	o := &jsonLinesReader{lines: file}
	if err := o.read(line); err != nil {
		return nil, err
	}
	if len(o.names) == 0 {
		return nil, file.errorf("is an empty object: its keys must name the columns")
	}
	o.columns, o.header = slices.Clone(o.names), file.line
	pending, blank := true, 0
	t := &Table{Columns: o.columns, name: file.name, count: -1, once: true, blank: func() int { return blank }, objects: o}
	t.start = func() rowIter {
		return func() ([]string, error) {
			if pending {
				pending = false
				return o.row, nil
			}
			line, err := file.next()
			if err != nil {
				return nil, err
			}
			if strings.TrimSpace(line) == "" {
				blank++
				return nil, file.blank()
			}
			if err := o.read(line); err != nil {
				return nil, err
			}
			return o.inOrder()
		}
	}
	return t, nil
}

// A jsonLinesReader reads one JSON object per line.
type jsonLinesReader struct {
	lines   *lineReader
	columns []string // keys of the first object; the header field is its line number
	header  int

	names, row []string // keys and values of the current object
	sorted     []string

	// isOptional reports whether objects may differ in a key. If it is nil, they may not.
	isOptional func(key string) bool
	missing    []int    // the columns that the current object lacks
	extra      []member // the members of the current object that have no column
}

// read decodes one line into o.names and o.row.
func (o *jsonLinesReader) read(line string) error {
	o.names, o.row = o.names[:0], o.row[:0]
	in := json.NewDecoder(strings.NewReader(line))
	in.UseNumber()
	begin, err := in.Token()
	if err != nil || begin != json.Delim('{') {
		return o.lines.errorf(`is not a JSON object such as {"lr":0.01,"seed":1}: convert a JSON array with jq -c '.[]', or multi-line objects with jq -c .`)
	}
	for in.More() {
		name, err := in.Token()
		if err != nil {
			return o.syntaxError(err)
		}
		var value json.RawMessage
		if err := in.Decode(&value); err != nil {
			return o.syntaxError(err)
		}
		if len(o.names) == MaxColumns {
			return o.lines.errorf("has more than %d values", MaxColumns)
		}
		text, err := argumentText(value)
		if err != nil {
			return o.lines.errorf("has a value for %q that %w", name, err)
		}
		if slices.Contains(o.names, name.(string)) {
			return o.lines.errorf("has %q twice", name)
		}
		o.names, o.row = append(o.names, name.(string)), append(o.row, text)
	}
	if _, err := in.Token(); err != nil {
		return o.syntaxError(err)
	}
	if _, err := in.Token(); err != io.EOF {
		return o.lines.errorf("has more text after its object: each object needs a line of its own")
	}
	return nil
}

func (o *jsonLinesReader) syntaxError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return o.lines.errorf("ends inside an object: each object must be on one line, as jq -c . writes it")
	}
	return o.lines.errorf("is not valid JSON: %w", err)
}

// argumentText converts a JSON value to a command argument. A string is unquoted, null becomes
// empty, and any other value stays JSON.
func argumentText(value json.RawMessage) (string, error) {
	switch value[0] {
	case '"':
		var text string
		if err := json.Unmarshal(value, &text); err != nil {
			return "", err
		}
		return text, checkText(text)
	case 'n':
		return "", nil
	case '{', '[':
		var b bytes.Buffer
		err := json.Compact(&b, value)
		return b.String(), err
	}
	return string(value), nil
}

// inOrder returns the current object's values in column order.
func (o *jsonLinesReader) inOrder() ([]string, error) {
	o.missing, o.extra = o.missing[:0], o.extra[:0]
	if slices.Equal(o.names, o.columns) {
		return o.row, nil
	}
	o.sorted = o.sorted[:0]
	for at, column := range o.columns {
		switch i := slices.Index(o.names, column); {
		case i >= 0:
			o.sorted = append(o.sorted, o.row[i])
		case o.isOptional != nil && o.isOptional(column):
			o.sorted, o.missing = append(o.sorted, ""), append(o.missing, at)
		default:
			return nil, o.lines.errorf("lacks the key %q, which line %d has: write null for an empty value", column, o.header)
		}
	}
	for i, name := range o.names {
		switch {
		case slices.Contains(o.columns, name):
		case o.isOptional != nil && o.isOptional(name):
			o.extra = append(o.extra, member{name, o.row[i]})
		default:
			return nil, o.lines.errorf("has the key %q, which line %d lacks: write null there for an empty value", name, o.header)
		}
	}
	return o.sorted, nil
}
