package values

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ErrNone is returned by [Pack] for a table without rows.
var ErrNone = errors.New("there are no values")

// Pack reads all rows of t. It returns an array with one element per row, numbered from 1, and the
// data of the array's values znodes. Only the compressed values are held in memory.
//
// With named columns, an element's value is an object of strings, such as {"lr":"0.01","seed":"7"}.
// Otherwise it is a string, or a list of strings.
func Pack(t *Table) (task.Array, [][]byte, error) {
	a := task.Array{First: 1}
	var packed array.Values
	encode := encoder(t.Columns)
	for row, err := range t.Rows() {
		if err != nil {
			return a, nil, err
		}
		if err := packed.Add(encode(row)); err != nil {
			return a, nil, err
		}
		a.Count++
	}
	if a.Count == 0 {
		return a, nil, ErrNone
	}
	blocks, firsts := packed.Blocks()
	a.Values = firsts
	return a, blocks, nil
}

// encoder returns a function that encodes a row as an element's value. The bytes that the function
// returns are valid only until its next call.
func encoder(columns []string) func(row []string) json.RawMessage {
	var out bytes.Buffer
	text := json.NewEncoder(&out)
	text.SetEscapeHTML(false)
	write := func(value string) {
		_ = text.Encode(value) // encoding a string into a bytes.Buffer cannot fail
		out.Truncate(out.Len() - 1)
	}
	before := make([]string, len(columns)) // the separator and key that precede each value
	begin, end := "[", "]"
	switch {
	case strings.Join(columns, "") != "":
		begin, end = "{", "}"
		for i, key := range columnKeys(columns) {
			out.Reset()
			write(key)
			before[i] = out.String() + ":"
		}
	case len(columns) == 1:
		begin, end = "", ""
	}
	for i := range before {
		if i > 0 {
			before[i] = "," + before[i]
		}
	}
	return func(row []string) json.RawMessage {
		out.Reset()
		out.WriteString(begin)
		for i, value := range row {
			out.WriteString(before[i])
			write(value)
		}
		out.WriteString(end)
		return slices.Clip(out.Bytes())
	}
}
