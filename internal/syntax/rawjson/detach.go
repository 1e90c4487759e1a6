package rawjson

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"strings"
)

// A Path selects values in a document. Each step is [Each] or the name of an object's member. Names match as they do
// when encoding/json decodes a struct, so case is ignored.
type Path []string

// Each is the step of a [Path] that selects all items of a list.
const Each = ""

// MinSize is the size from which it is cheaper to detach or fill in a value than to pass it through encoding/json.
const MinSize = 512

// Detached holds the values that [Detach] has removed from a document. They share the document's memory.
type Detached [][]byte

// Detach validates a document, and replaces the values at a path with short placeholders. The caller decodes the rest
// into a type that has a [json.RawMessage] at that path, and then calls [Detached.Restore] for each of those fields.
// That has the same result as decoding the document itself.
//
// Detach returns the document unchanged if it is invalid, or if the values are too small to be worth it; see [MinSize].
// Detach thus needs no more memory than the document has.
func Detach(document []byte, path Path) (rest []byte, values Detached) {
	w := walker{data: document, limit: len(document) / MinSize}
	if w.limit == 0 || !w.document(path, 0) {
		return document, nil
	}
	size := 0
	for _, s := range w.found {
		size += s.end - s.start
	}
	if size < MinSize {
		return document, nil
	}
	values = make(Detached, len(w.found))
	for i, s := range w.found {
		values[i] = document[s.start:s.end:s.end]
	}
	size = len(document) - size + len(values)*len("999")
	return w.replace(size, func(out []byte, i int) []byte { return strconv.AppendInt(out, int64(i), 10) }), values
}

// Restore returns the value that a decoded placeholder stands for. If nothing was detached, it returns its argument.
func (d Detached) Restore(placeholder json.RawMessage) json.RawMessage {
	if len(d) == 0 || len(placeholder) == 0 {
		return placeholder
	}
	i, _ := strconv.Atoi(string(placeholder)) // Detach has replaced every value that can reach the field.
	return d[i]
}

// Placeholder stands for a value while encoding/json encodes the rest of a document; see [Fill]. It must not be modified.
var Placeholder = json.RawMessage("0")

// Fill replaces the values at a path in a document, in their order. It returns nil unless the document is valid and
// there is one new value for each.
func Fill(document []byte, path Path, values ...[]byte) []byte {
	w, size := walker{data: document, limit: len(values)}, len(document)
	// The document's depth is unlimited, because encoding/json applies its limit only to each raw value that it encodes.
	if !w.document(path, math.MinInt) || len(w.found) != len(values) {
		return nil
	}
	for _, v := range values {
		size += len(v)
	}
	return w.replace(size, func(out []byte, i int) []byte { return append(out, values[i]...) })
}

// A walker validates a document and finds the values at a path. Its methods return false for invalid JSON, and if there
// are too many values.
type walker struct {
	data  []byte
	at    int
	found []span
	limit int // of len(found)
}

type span struct{ start, end int }

func (w *walker) document(path Path, depth int) bool {
	return w.value(path, depth) && len(skipSpace(w.data[w.at:])) == 0
}

func (w *walker) value(path Path, depth int) bool {
	switch {
	case len(path) == 0:
		w.skipSpace()
		start := w.at
		ok := w.skipValue(depth)
		w.found = append(w.found, span{start, w.at})
		return ok && len(w.found) <= w.limit
	case path[0] == Each && w.consume('['):
		return w.sequence(']', func() bool { return w.value(path[1:], depth+1) })
	case path[0] != Each && w.consume('{'):
		return w.sequence('}', func() bool { return w.member(path, depth+1) })
	}
	return w.skipValue(depth)
}

// sequence reads the items or members after an opening bracket.
func (w *walker) sequence(closer byte, element func() bool) bool {
	if w.consume(closer) {
		return true
	}
	for element() {
		if !w.consume(',') {
			return w.consume(closer)
		}
	}
	return false
}

func (w *walker) member(path Path, depth int) bool {
	w.skipSpace()
	name := w.data[w.at:]
	name = name[:StringLength(name)]
	w.at += len(name)
	switch {
	case len(name) == 0 || !w.consume(':'):
		return false
	case isName(name, path[0]):
		return w.value(path[1:], depth)
	}
	return w.skipValue(depth)
}

func isName(quoted []byte, name string) bool {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return bytes.EqualFold(quoted[1:len(quoted)-1], []byte(name))
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // The string is valid.
	return strings.EqualFold(text, name)
}

func (w *walker) skipValue(depth int) bool {
	w.skipSpace()
	n, _ := Scan(w.data[w.at:], depth)
	w.at += n
	return n > 0
}

func (w *walker) consume(c byte) bool {
	w.skipSpace()
	if w.at == len(w.data) || w.data[w.at] != c {
		return false
	}
	w.at++
	return true
}

func (w *walker) skipSpace() { w.at = len(w.data) - len(skipSpace(w.data[w.at:])) }

// replace returns a copy of the document, of about the given size, in which a function has written each found value.
func (w *walker) replace(size int, appendValue func(out []byte, i int) []byte) []byte {
	out, copied := make([]byte, 0, size), 0
	for i, s := range w.found {
		out, copied = appendValue(append(out, w.data[copied:s.start]...), i), s.end
	}
	return append(out, w.data[copied:]...)
}
