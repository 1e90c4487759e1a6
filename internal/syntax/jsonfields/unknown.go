package jsonfields

import (
	"encoding/json"
	"reflect"
	"slices"
)

// maxDepth bounds the work for a recursive type. No record nests its objects this deeply.
const maxDepth = 16

// KeepUnknown returns the updated encoding of a record of type T, together with the fields of its old
// encoding that T does not declare. A newer version of mw may have written such fields.
//
// Unknown fields of a nested object are kept if the object still exists. Objects in a list are matched by
// position, unless the list's length has changed. Without unknown fields, the result equals updated.
func KeepUnknown[T any](old, updated []byte) []byte {
	if len(old) == 0 || !json.Valid(old) || !json.Valid(updated) {
		return updated
	}
	return merge(reflect.TypeFor[T](), skipSeparators(old), skipSeparators(updated), 0)
}

func merge(t reflect.Type, old, updated []byte, depth int) []byte {
	switch t = Indirect(t); {
	case depth > maxDepth || old[0] != updated[0]:
	case t.Kind() == reflect.Struct && old[0] == '{':
		return mergeObjects(Of(t), old, updated, depth+1)
	case t.Kind() == reflect.Slice && old[0] == '[' && Indirect(t.Elem()).Kind() == reflect.Struct:
		return mergeLists(t.Elem(), old, updated, depth+1)
	}
	return updated
}

func mergeObjects(declared Declared, old, updated []byte, depth int) []byte {
	var unknown []string
	kept := make(map[string][]byte) // the old values that are unknown, or may contain unknown fields
	for name, value := range Members(old) {
		name, t := declared.Find(name)
		if t == nil && kept[name] == nil {
			unknown = append(unknown, name)
		}
		if t == nil || value[0] == '{' || value[0] == '[' {
			kept[name] = value
		}
	}
	if len(kept) == 0 {
		return updated
	}
	out := append(make([]byte, 0, len(updated)), '{')
	for name, value := range Members(updated) {
		if t := declared[name]; t != nil && kept[name] != nil {
			value = merge(t, kept[name], value, depth)
		}
		delete(kept, name)
		out = appendMember(out, name, value)
	}
	for _, name := range unknown {
		if value := kept[name]; value != nil {
			compact, _ := json.Marshal(json.RawMessage(value)) // Records in JSON Lines must not contain newlines.
			out = appendMember(out, name, compact)
		}
	}
	return append(out, '}')
}

func appendMember(object []byte, name string, value []byte) []byte {
	if len(object) > len("{") {
		object = append(object, ',')
	}
	quoted, _ := json.Marshal(name) // Every string can be encoded.
	return append(append(append(object, quoted...), ':'), value...)
}

func mergeLists(item reflect.Type, old, updated []byte, depth int) []byte {
	oldItems, items := slices.Collect(Items(old)), slices.Collect(Items(updated))
	if len(oldItems) != len(items) {
		return updated
	}
	out := []byte{'['}
	for i := range items {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, merge(item, oldItems[i], items[i], depth)...)
	}
	return append(out, ']')
}
