package values

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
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
func Pack(t *Table) (task.Array, [][]byte, error) { return pack(t, encoder(t.Columns)) }

// A KeyCheck reports whether a command depends on a key. It receives two sample values, of which only the first has
// the key, and the columns of the first.
type KeyCheck func(columns []string, with, without json.RawMessage) bool

// PackWithOptionalKeys is like [Pack], but the objects of a JSON Lines file may differ in the keys that the command
// does not depend on. An element's value has only the keys of its own object.
func PackWithOptionalKeys(t *Table, dependsOn KeyCheck) (task.Array, [][]byte, error) {
	o := t.objects
	if o == nil {
		return Pack(t)
	}
	keys, checked := columnKeys(t.Columns), make(map[string]bool)
	o.isOptional = func(key string) bool {
		if !checked[key] {
			checked[key] = isOptionalKey(key, slices.Index(o.columns, key), t.Columns, dependsOn)
		}
		return checked[key]
	}
	encode := encoder(t.Columns)
	return pack(t, func(row []string) json.RawMessage {
		if len(o.missing)+len(o.extra) == 0 {
			return encode(row)
		}
		var members []member
		for i, text := range row {
			if !slices.Contains(o.missing, i) {
				members = append(members, member{keys[i], text})
			}
		}
		return encodeObject(append(members, o.extra...))
	})
}

// isOptionalKey reports whether objects may differ in a key. The index is the key's column, or -1 if it has none.
func isOptionalKey(key string, index int, columns []string, dependsOn KeyCheck) bool {
	isExtra := index < 0
	if isExtra {
		index, columns = len(columns), append(slices.Clip(columns), key)
	}
	var sample []member
	for i, name := range columnKeys(columns) {
		sample = append(sample, member{name, strconv.Itoa(i)})
	}
	if isExtra && sample[index].key != key { // A placeholder could mistake the key for another column.
		return false
	}
	sample = append(sample, member{"further key", "0"}) // It reveals a position that the missing key would shift.
	with := encodeObject(sample)
	return !dependsOn(columns, with, encodeObject(slices.Delete(sample, index, index+1)))
}

// A member is a key of a JSON object, with its value as text.
type member struct{ key, text string }

func encodeObject(members []member) json.RawMessage {
	var out bytes.Buffer
	text := json.NewEncoder(&out)
	text.SetEscapeHTML(false)
	write := func(before byte, value string) {
		out.WriteByte(before)
		_ = text.Encode(value) // encoding a string into a bytes.Buffer cannot fail
		out.Truncate(out.Len() - 1)
	}
	before := byte('{')
	for _, m := range members {
		write(before, m.key)
		write(':', m.text)
		before = ','
	}
	if len(members) == 0 {
		out.WriteByte('{')
	}
	return append(out.Bytes(), '}')
}

func pack(t *Table, encode func(row []string) json.RawMessage) (task.Array, [][]byte, error) {
	a := task.Array{First: 1}
	var packed array.Values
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
