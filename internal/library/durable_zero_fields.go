package library

import (
	"bytes"
	"encoding"
	"encoding/json"
	"reflect"

	"github.com/mwqueue/mw/internal/syntax/jsonfields"
)

// withoutZeroFields removes the struct fields that have their zero value from the JSON form of a value of type t. It
// keeps all other bytes, including the entries of maps, which are data. The type may be nil.
func withoutZeroFields(t reflect.Type, data []byte) []byte {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == nil || len(data) == 0 || hasOwnEncoding(t) {
		return data
	}
	var parts [][]byte
	switch kind := t.Kind(); {
	case data[0] == '[' && (kind == reflect.Slice || kind == reflect.Array):
		for item := range jsonfields.Items(data) {
			parts = append(parts, withoutZeroFields(t.Elem(), item))
		}
		return enclose('[', parts, ']')
	case data[0] == '{' && kind == reflect.Map:
		for name, value := range jsonfields.Members(data) {
			parts = append(parts, member(name, withoutZeroFields(t.Elem(), value)))
		}
		return enclose('{', parts, '}')
	case data[0] == '{' && kind == reflect.Struct:
		for name, value := range jsonfields.Members(data) {
			if field := jsonfields.Of(t)[name]; !isZero(field, value) {
				parts = append(parts, member(name, withoutZeroFields(field, value)))
			}
		}
		return enclose('{', parts, '}')
	}
	return data
}

func hasOwnEncoding(t reflect.Type) bool {
	methods := reflect.PointerTo(t)
	return methods.Implements(reflect.TypeFor[json.Marshaler]()) || methods.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// isZero reports whether JSON is the form of a type's zero value. The type may be nil.
func isZero(t reflect.Type, data []byte) (is bool) {
	if t == nil {
		return false
	}
	defer func() { _ = recover() }() // The type's own encoding may not support its zero value.
	zero, err := json.Marshal(reflect.New(t).Interface())
	return err == nil && bytes.Equal(data, zero)
}

func member(name string, value []byte) []byte {
	quoted, _ := json.Marshal(name)
	return append(append(quoted, ':'), value...)
}

func enclose(open byte, parts [][]byte, closing byte) []byte {
	return append(append([]byte{open}, bytes.Join(parts, []byte(","))...), closing)
}
