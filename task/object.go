package task

import (
	"bytes"
	"encoding/json"
	"strconv"
	"time"
)

// An object is a JSON object that is being written: byte for byte what encoding/json makes of a record, in a fraction
// of the time. Fields that are zero are left out. The zero object is ready.
type object struct{ b []byte }

// sizeOfRecord is room for most records.
const sizeOfRecord = 256

// raw adds a field with a value that is JSON.
func (o *object) raw(name string, value []byte) {
	o.name(name)
	o.b = append(o.b, value...)
}

func (o *object) name(name string) {
	if o.b == nil {
		o.b = append(make([]byte, 0, sizeOfRecord), '{')
	} else {
		o.b = append(o.b, ',')
	}
	o.b = append(o.b, '"')
	o.b = append(o.b, name...)
	o.b = append(o.b, '"', ':')
}

func (o *object) text(name, value string) {
	if value != "" {
		o.name(name)
		o.b = appendText(o.b, value)
	}
}

func (o *object) texts(name string, values []string) {
	if len(values) == 0 {
		return
	}
	o.name(name)
	separator := byte('[')
	for _, value := range values {
		o.b = appendText(append(o.b, separator), value)
		separator = ','
	}
	o.b = append(o.b, ']')
}

// compact adds a field with a value that is valid JSON, without its white space.
func (o *object) compact(name string, value []byte) {
	if len(value) > 0 {
		o.name(name)
		b := bytes.NewBuffer(o.b)
		_ = json.Compact(b, value)
		o.b = b.Bytes()
	}
}

func (o *object) number(name string, value int64) {
	if value != 0 {
		o.name(name)
		o.b = strconv.AppendInt(o.b, value, 10)
	}
}

func (o *object) flag(name string, value bool) {
	if value {
		o.raw(name, []byte("true"))
	}
}

func (o *object) time(name string, value time.Time) {
	if !value.IsZero() {
		o.name(name)
		o.b = append(o.b, '"')
		o.b = value.AppendFormat(o.b, time.RFC3339Nano)
		o.b = append(o.b, '"')
	}
}

func (o *object) tail(name string, value Tail) {
	if len(value) > 0 {
		o.raw(name, encodeJSON(value))
	}
}

// end returns the object.
func (o *object) end() []byte {
	if o.b == nil {
		return []byte("{}")
	}
	return append(o.b, '}')
}

// appendText adds a text as JSON.
func appendText(b []byte, text string) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			return append(b, encodeJSON(text)...)
		}
	}
	b = append(b, '"')
	b = append(b, text...)
	return append(b, '"')
}
