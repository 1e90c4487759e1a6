// Package fieldsize limits the size of the names, keys and paths in new input. Masters, listings and indexes hold
// many copies of such texts, so they must stay far smaller than the data of a task.
//
// Stored records are never checked. A task or schedule that an earlier release has accepted still runs, and can be
// retried.
package fieldsize

import (
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"strings"
	"sync"
)

// An Error reports a text that exceeds its limit.
type Error struct {
	field string // the path in the record's JSON form
	start string // the first bytes of the text
	size  int
	limit limit
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s has %d bytes, but at most %d are allowed (it starts with %.24q): %s",
		strings.TrimPrefix(e.field, "."), e.size, e.limit.bytes, e.start, e.limit.remedy)
}

// Check returns an [*Error] for the first text in a record that exceeds its limit. It includes nested records, such as
// hooks and steps. The record may be nil.
func Check[T any](record *T) error {
	if err := checkValue(reflect.ValueOf(record), rule{}); err != nil {
		return err
	}
	return nil
}

func checkValue(v reflect.Value, r rule) *Error {
	switch {
	case isText(v.Type()):
		return checkText(v, r.value)
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return checkValue(v.Elem(), r)
	case v.Kind() == reflect.Struct:
		return checkStruct(v)
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			if err := checkValue(v.Index(i), r); err != nil {
				err.field = fmt.Sprintf("[%d]%s", i, err.field)
				return err
			}
		}
	case v.Kind() == reflect.Map:
		return checkMap(v, r)
	}
	return nil
}

func checkMap(v reflect.Value, r rule) *Error {
	for entry := v.MapRange(); entry.Next(); {
		key := entry.Key()
		if err := checkText(key, r.key); err != nil {
			err.field = ": a name"
			return err
		}
		if err := checkValue(entry.Value(), r); err != nil {
			err.field = fmt.Sprintf("[%.64q]%s", key.String(), err.field)
			return err
		}
	}
	return nil
}

func checkStruct(v reflect.Value) *Error {
	for _, f := range fieldsOf(v.Type()) {
		value := v.Field(f.index)
		if value.IsZero() { // most fields
			continue
		}
		if err := checkValue(value, f.rule); err != nil {
			err.field = "." + f.name + err.field
			return err
		}
	}
	return nil
}

func checkText(v reflect.Value, l limit) *Error {
	if l == content || v.Len() <= l.bytes {
		return nil
	}
	start := v.Slice(0, min(v.Len(), 100))
	return &Error{start: fmt.Sprintf("%s", start.Interface()), size: v.Len(), limit: l}
}

func isText(t reflect.Type) bool {
	return t.Kind() == reflect.String || t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8
}

// A field is a struct's field that can contain text.
type field struct {
	index int
	name  string // in JSON
	rule  rule
}

var fieldsByType sync.Map // from reflect.Type to []field

func fieldsOf(t reflect.Type) []field {
	if known, ok := fieldsByType.Load(t); ok {
		return known.([]field)
	}
	var all []field
	for f := range t.Fields() {
		if f.IsExported() && mayContainText(f.Type) {
			tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			name := cmp.Or(tag, f.Name)
			all = append(all, field{f.Index[0], name, table()[t.Name()+"."+name]})
		}
	}
	fieldsByType.Store(t, all)
	return all
}

func mayContainText(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.String, reflect.Map:
		return true
	case reflect.Struct:
		return !t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) // such as a time
	case reflect.Pointer, reflect.Slice:
		return isText(t) || mayContainText(t.Elem())
	}
	return false
}
