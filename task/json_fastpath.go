package task

import (
	"bytes"
	"encoding/json"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/rawjson"
)

// scanFields is the fast path for decoding records. It calls visit with the name and raw value of
// each field of a JSON object. It returns false if the object contains white space,
// or if visit returns false. The caller must then fall back to encoding/json, so the
// result is the same either way. Escapes in names are not decoded, so visit must reject unknown names.
//
// Most records can use the fast path, which is ten times faster than encoding/json. Together with
// objectWriter, it saves up to a quarter of a no-op task's CPU time: 25 µs of 90 µs.
func scanFields(data []byte, visit func(name, value []byte) bool) bool {
	s := scanner{rest: data}
	return s.object(visit) && len(s.rest) == 0
}

// A scanner consumes JSON that has no white space. Its methods return false on any other input.
type scanner struct{ rest []byte }

func (s *scanner) consume(c byte) bool {
	if len(s.rest) == 0 || s.rest[0] != c {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

func (s *scanner) object(visit func(name, value []byte) bool) bool {
	if !s.consume('{') {
		return false
	}
	if s.consume('}') {
		return true
	}
	for {
		name := s.rest
		if !s.quoted() || !s.consume(':') {
			return false
		}
		name = name[1 : len(name)-len(s.rest)-2]
		value := s.rest
		if !s.value() || visit != nil && !visit(name, value[:len(value)-len(s.rest)]) {
			return false
		}
		if !s.consume(',') {
			return s.consume('}')
		}
	}
}

// value consumes a member or an item of the outermost object or list.
func (s *scanner) value() bool {
	n, hasSpace := rawjson.Scan(s.rest, 1)
	s.rest = s.rest[n:]
	return n > 0 && !hasSpace
}

func (s *scanner) list(visit func(value []byte) bool) bool {
	if !s.consume('[') {
		return false
	}
	if s.consume(']') {
		return true
	}
	for {
		value := s.rest
		if !s.value() || visit != nil && !visit(value[:len(value)-len(s.rest)]) {
			return false
		}
		if !s.consume(',') {
			return s.consume(']')
		}
	}
}

func (s *scanner) literal(w string) bool {
	rest, ok := bytes.CutPrefix(s.rest, []byte(w))
	s.rest = rest
	return ok
}

// quoted consumes a JSON string.
func (s *scanner) quoted() bool {
	n := rawjson.StringLength(s.rest)
	s.rest = s.rest[n:]
	return n > 0
}

// scanString reports whether value is a JSON string of valid UTF-8. If so, it stores the string in
// *to.
func scanString[T ~string](value []byte, to *T) bool {
	if value[0] != '"' || !utf8.Valid(value) {
		return false
	}
	if bytes.IndexByte(value, '\\') < 0 {
		*to = T(value[1 : len(value)-1])
		return true
	}
	var text string
	err := json.Unmarshal(value, &text) // Decoding a string does not need the costly reflection on a struct.
	*to = T(text)
	return err == nil
}

// scanNumber reports whether value is an integer that fits into T. If so, it stores the integer in
// *to.
func scanNumber[T int | int32 | int64 | Seq](value []byte, to *T) bool {
	n, err := strconv.ParseInt(string(value), 10, 64)
	*to = T(n)
	return err == nil && int64(*to) == n
}

func scanBool(value []byte, to *bool) bool {
	*to = value[0] == 't'
	return *to || value[0] == 'f'
}

func scanStrings(value []byte, to *[]string) bool {
	s := scanner{rest: value}
	*to = []string{}
	return s.list(func(value []byte) bool {
		*to = append(*to, "")
		return scanString(value, &(*to)[len(*to)-1])
	})
}

// An objectWriter builds a JSON object without reflection, omitting zero fields. Its output is byte
// for byte that of encoding/json. See scanFields for the performance gain. The zero value is ready
// to use.
type objectWriter struct {
	b []byte // nil, or ends with the object's opening brace or its last field
}

// initialRecordSize is a buffer size that fits most encoded records.
const initialRecordSize = 256

// raw adds a field whose value is already encoded as JSON.
func (o *objectWriter) raw(name string, value []byte) {
	o.name(name)
	o.b = append(o.b, value...)
}

func (o *objectWriter) name(name string) {
	if o.b == nil {
		o.b = append(make([]byte, 0, initialRecordSize), '{')
	} else if o.b[len(o.b)-1] != '{' {
		o.b = append(o.b, ',')
	}
	o.b = append(o.b, '"')
	o.b = append(o.b, name...)
	o.b = append(o.b, '"', ':')
}

func (o *objectWriter) text(name, value string) {
	if value != "" {
		o.name(name)
		o.b = appendString(o.b, value)
	}
}

func (o *objectWriter) texts(name string, values []string) {
	if len(values) == 0 {
		return
	}
	o.name(name)
	separator := byte('[')
	for _, value := range values {
		o.b = appendString(append(o.b, separator), value)
		separator = ','
	}
	o.b = append(o.b, ']')
}

func (o *objectWriter) number(name string, value int64) {
	if value != 0 {
		o.name(name)
		o.b = strconv.AppendInt(o.b, value, 10)
	}
}

func (o *objectWriter) flag(name string, value bool) {
	if value {
		o.raw(name, []byte("true"))
	}
}

func (o *objectWriter) time(name string, value time.Time) {
	if !value.IsZero() {
		o.name(name)
		o.b = append(o.b, '"')
		o.b = value.AppendFormat(o.b, time.RFC3339Nano)
		o.b = append(o.b, '"')
	}
}

func (o *objectWriter) tail(name string, value Tail) {
	if len(value) > 0 {
		o.raw(name, encodeJSON(value))
	}
}

// end closes the object and returns its encoding.
func (o *objectWriter) end() []byte {
	if o.b == nil {
		return []byte("{}")
	}
	return append(o.b, '}')
}

// appendString appends text to b as a JSON string.
func appendString(b []byte, text string) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			return append(b, encodeJSON(text)...)
		}
	}
	b = append(b, '"')
	b = append(b, text...)
	return append(b, '"')
}
