package records

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/internal/syntax/rawjson"
)

// SplitSpec divides an encoded spec into a new part and the remaining fields, which take at most limit bytes. The part
// receives the largest fields, such as a script, a payload or a plan. Two runs of the same work differ only in small
// fields, such as keys, times and dependencies, and therefore share the part. Data that has no fields becomes the part
// as a whole, and the rest is nil.
func (p DefinitionParts) SplitSpec(spec []byte, limit int) (part DefinitionDigest, rest json.RawMessage) {
	fields := fieldsOf(spec)
	slices.SortFunc(fields, func(a, b field) int {
		return cmp.Or(len(b.value)-len(a.value), strings.Compare(a.name, b.name))
	})
	size, large := len("{"), 0
	for _, f := range fields {
		size += f.size()
	}
	for large < len(fields) && (large == 0 || size > limit) {
		size -= fields[large].size()
		large++
	}
	if large == len(fields) {
		return p.Add(spec), nil
	}
	return p.Add(encodeFields(fields[:large])), encodeFields(fields[large:])
}

// JoinSpec returns the spec that r refers to. The ok result is false if a part is missing.
func (p DefinitionParts) JoinSpec(r *DefinitionRef) (spec []byte, ok bool) {
	var objects [][]byte
	for _, d := range r.Spec {
		content, found := p[d]
		if !found {
			return nil, false
		}
		objects = append(objects, content)
	}
	if len(objects) == 0 {
		return nil, false
	}
	if len(r.Fields) > 0 {
		objects = append(objects, r.Fields)
	}
	if len(objects) == 1 {
		return objects[0], true
	}
	var all []field
	for _, object := range objects {
		fields := fieldsOf(object)
		if fields == nil {
			return nil, false
		}
		all = append(all, fields...)
	}
	return encodeFields(all), true
}

// A field is a member of a JSON object.
type field struct {
	name  string
	value json.RawMessage
}

func (f field) size() int { return len(f.name) + len(f.value) + len(`"":,`) }

// fieldsOf returns the members of a JSON object. It returns nil for other data, and for an object whose meaning could
// depend on the order of its members: encoding/json ignores the case of names, and merges duplicates.
func fieldsOf(data []byte) (fields []field) {
	if !bytes.HasPrefix(data, []byte("{")) || !utf8.Valid(data) || !rawjson.Valid(data) {
		return nil
	}
	seen := make(map[string]bool)
	for name, value := range jsonfields.Members(data) {
		if seen[name] || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_") != "" {
			return nil
		}
		seen[name] = true
		fields = append(fields, field{name, value})
	}
	return fields
}

// encodeFields returns an object with the given members. There must be at least one.
func encodeFields(fields []field) []byte {
	size := len("}")
	for _, f := range fields {
		size += f.size()
	}
	out := make([]byte, 0, size)
	for _, f := range fields {
		out = append(out, `,"`+f.name+`":`...)
		out = append(out, f.value...)
	}
	out[0] = '{'
	return append(out, '}')
}
