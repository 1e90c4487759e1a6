package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/internal/syntax/rawjson"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// maxNesting limits the depth of a request. Values that mw does not interpret, such as a handler's
// argument, do not count.
const maxNesting = 16

// DecodeStrict decodes one JSON value. It rejects everything that encoding/json would drop or change:
// unknown and repeated fields, trailing data, null in place of a list item, surplus items of a pair, and
// strings that are not Unicode. The decoded payloads may share the memory of data.
func DecodeStrict(data []byte, to any) error {
	specs, ok := to.(*Specs)
	if !ok {
		return decodeStrict(data, to)
	}
	rest, payloads := rawjson.Detach(data, specPayloads)
	err := decodeStrict(rest, specs)
	for i := range specs.Specs {
		specs.Specs[i].Payload = payloads.Restore(specs.Specs[i].Payload)
	}
	return err
}

func decodeStrict(data []byte, to any) error {
	if specs, ok := to.(*Specs); ok && specs.decodeCompact(data) {
		return lossCheck{}.value(reflect.TypeFor[Specs](), data)
	}
	if err := Decode(data, to); err != nil { // A json.Decoder would copy the data.
		if strings.HasSuffix(err.Error(), "after top-level value") {
			return errors.New("more data follows the JSON value")
		}
		return locateError(reflect.TypeOf(to).Elem(), bytes.TrimSpace(data), err)
	}
	return lossCheck{}.value(reflect.TypeOf(to).Elem(), bytes.TrimSpace(data))
}

// decodeCompact decodes a body of the Go client with the fast path of [task.ParseSpec]. It returns false, and leaves s
// unchanged, if the body has another form or an error. It ignores any further fields, which a [lossCheck] rejects.
func (s *Specs) decodeCompact(data []byte) bool {
	list, ok := bytes.CutPrefix(data, []byte(`{"specs":`))
	if !ok || !bytes.HasPrefix(list, []byte("[")) || !rawjson.Valid(data) {
		return false
	}
	n := 0
	for item := range jsonfields.Items(list) {
		if item[0] != '{' {
			return false
		}
		n++
	}
	specs := make([]task.Spec, 0, n)
	for item := range jsonfields.Items(list) {
		spec, err := task.ParseSpec(item)
		if err != nil {
			return false
		}
		specs = append(specs, spec)
	}
	s.Specs = specs
	return true
}

// locateError adds the path of the wrong value to an error of encoding/json, which omits the keys of maps, the
// positions in lists, and every field whose type has its own decoder.
func locateError(t reflect.Type, data []byte, err error) error {
	if !rawjson.Valid(data) {
		return err
	}
	var path []string
	for len(path) < maxNesting {
		name, inner, value, cause := firstWrongMember(jsonfields.Indirect(t), data)
		if cause == nil {
			break
		}
		path, t, data, err = append(path, fmt.Sprintf("%.80s", name)), inner, value, cause
	}
	field := strings.ReplaceAll(strings.Join(path, "."), ".[", "[")
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		e.Field = field
	} else if field != "" {
		return fmt.Errorf("field %q: %w", field, err)
	}
	return err
}

// firstWrongMember returns the first field, entry or item of a value that cannot be decoded, if any.
func firstWrongMember(t reflect.Type, data []byte) (name string, inner reflect.Type, value []byte, err error) {
	if t == reflect.TypeFor[TaskOrBatch]() && data[0] == '{' {
		t = t.Elem()
	}
	switch kind := t.Kind(); {
	case data[0] == '{' && (kind == reflect.Struct || kind == reflect.Map):
		for name, value := range jsonfields.Members(data) {
			if kind == reflect.Map {
				inner = t.Elem()
			} else if _, inner = jsonfields.Of(t).Find(name); inner == nil {
				continue
			}
			if err := json.Unmarshal(value, reflect.New(inner).Interface()); err != nil {
				return name, inner, value, err
			}
		}
	case data[0] == '[' && kind == reflect.Slice && t.Elem().Kind() == reflect.Struct:
		i := 0
		for value := range jsonfields.Items(data) {
			if err := json.Unmarshal(value, reflect.New(t.Elem()).Interface()); err != nil {
				return fmt.Sprintf("[%d]", i), t.Elem(), value, err
			}
			i++
		}
	}
	return "", nil, nil, nil
}

// A lossCheck compares valid JSON with the type that has decoded it.
type lossCheck struct {
	depth int

	// anyText permits unpaired surrogates. A worker's report must not be refused for a character in an
	// error message.
	anyText bool

	// anyFields permits unknown fields, within a type that has its own encoding.
	anyFields bool
}

func (c lossCheck) value(t reflect.Type, data []byte) error {
	if c.depth++; c.depth > maxNesting {
		return fmt.Errorf("the value is nested more than %d levels deep", maxNesting)
	}
	switch t = jsonfields.Indirect(t); t {
	case reflect.TypeFor[json.RawMessage]():
		return nil
	case reflect.TypeFor[Fetch](), reflect.TypeFor[Reports](), reflect.TypeFor[Heartbeat]():
		c.anyText = true
	case reflect.TypeFor[task.Tail](), reflect.TypeFor[task.Stdin]():
		if data[0] == '{' && !isBinary(data) {
			return fmt.Errorf(`got %.40s, want a string or {"base64":"…"}`, data)
		}
	case reflect.TypeFor[ItemSource]():
		t = reflect.TypeFor[List]() // The object form has checked itself.
	case reflect.TypeFor[TaskOrBatch]():
		if data[0] == '{' {
			t = t.Elem()
		}
	}
	switch kind := t.Kind(); {
	case data[0] == '"' && !c.anyText:
		return CheckSurrogates(data)
	case data[0] == '{' && kind == reflect.Struct:
		return c.fields(t, data)
	case data[0] == '{' && kind == reflect.Map:
		return c.entries(t.Elem(), data)
	case data[0] == '[' && (kind == reflect.Slice || kind == reflect.Array) && t.Elem().Kind() != reflect.Uint8:
		return c.items(t, data)
	}
	return nil
}

func (c lossCheck) fields(t reflect.Type, data []byte) error {
	declared, seen, hasEmpty := jsonfields.Of(t), make([]string, 0, 16), false
	for name, value := range jsonfields.Members(data) {
		name, field := declared.Find(name)
		if field == nil && (c.anyFields || decodesItself(t)) {
			continue
		}
		if field == nil {
			return fmt.Errorf("unknown field %.80q", name)
		}
		if slices.Contains(seen, name) {
			return fmt.Errorf("field %q is given more than once", name)
		}
		inner := c
		if value[0] == '{' || value[0] == '[' {
			inner.anyFields = c.anyFields || decodesItself(t)
		}
		if err := inner.value(field, value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		seen, hasEmpty = append(seen, name), hasEmpty || isEmptyList(value)
	}
	if hasEmpty {
		return checkEmptyLists(t, maps.Collect(jsonfields.Members(data)))
	}
	return nil
}

func decodesItself(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
}

func (c lossCheck) entries(t reflect.Type, data []byte) error {
	seen := make(map[string]bool)
	for name, value := range jsonfields.Members(data) {
		if seen[name] {
			return fmt.Errorf("%.80q is given more than once; names must be unique", name)
		}
		seen[name] = true
		if err := c.item(t, value); err != nil {
			return fmt.Errorf("%.80q: %w", name, err)
		}
	}
	return nil
}

func (c lossCheck) items(list reflect.Type, data []byte) error {
	n := 0
	for value := range jsonfields.Items(data) {
		n++
		if err := c.item(list.Elem(), value); err != nil {
			return fmt.Errorf("item %d: %w", n, err)
		}
	}
	if list.Kind() == reflect.Array && n != list.Len() {
		return fmt.Errorf("got %d items, want %d", n, list.Len())
	}
	return nil
}

// item checks a value in a list or a map, where null would become "" or 0.
func (c lossCheck) item(t reflect.Type, data []byte) error {
	nullable := []reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface}
	if data[0] == 'n' && !slices.Contains(nullable, t.Kind()) {
		return errors.New("got null; give a value, or omit the entry")
	}
	return c.value(t, data)
}

// isEmptyList reports whether a value is [] or null, which is how some languages encode an empty list.
func isEmptyList(value []byte) bool {
	return string(value) == "null" || bytes.HasPrefix(value, []byte("[")) && bytes.TrimSpace(value[1:])[0] == ']'
}

// elementReference matches the parts of a command that only make sense in a job array.
var elementReference = lazyregexp.New(`(^|[^$])\{[\w#%./-]*\}|MW_INDEX|MW_ARG_|MW_ITEM|MW_FIELD_`)

// checkEmptyLists rejects an empty list of elements where an absent list would mean one task, or all elements.
func checkEmptyLists(t reflect.Type, fields map[string][]byte) error {
	var alternatives []string
	nullIsAbsent := false
	switch run := fields["run"]; t {
	case reflect.TypeFor[ElementFilter]():
		if bytes.HasPrefix(fields["positions"], []byte("[")) { // Empty positions select no element.
			return nil
		}
		alternatives = []string{"select", "positions"}
	case reflect.TypeFor[TaskRequest]():
		// Generated clients send null for every unset field. That is harmless if the task needs no value.
		isHandler := bytes.HasPrefix(fields["handler"], []byte(`"`)) && len(fields["handler"]) > len(`""`)
		alternatives = []string{"values", "array", "each-from"}
		nullIsAbsent = run != nil && (isHandler || !elementReference().Match(run))
	}
	if slices.ContainsFunc(alternatives, func(name string) bool { return fields[name] != nil && !isEmptyList(fields[name]) }) {
		return nil
	}
	for _, name := range alternatives {
		if value := fields[name]; value != nil && (value[0] == '[' || !nullIsAbsent) {
			return fmt.Errorf("%q is empty; give at least one element, or omit the field", name)
		}
	}
	return nil
}

// isBinary reports whether a JSON value has the form {"base64":"…"}.
func isBinary(data []byte) (binary bool) {
	for name, value := range jsonfields.Members(data) {
		if binary || name != "base64" || value[0] != '"' {
			return false
		}
		binary = true
	}
	return binary
}

// CheckSurrogates rejects half of a UTF-16 surrogate pair in valid JSON, which would be decoded as U+FFFD.
// Python writes such escapes for file names that are not UTF-8.
func CheckSurrogates(data []byte) error {
	const escapeLength = len(`\u0000`)
	for {
		at := bytes.IndexByte(data, '\\')
		if at < 0 {
			return nil
		}
		data = data[at:]
		switch unit := escapedUnit(data); {
		case !utf16.IsSurrogate(unit):
			data = data[len(`\n`):]
		case utf16.DecodeRune(unit, escapedUnit(data[escapeLength:])) == unicode.ReplacementChar:
			return fmt.Errorf("%s is not a Unicode character; send text as UTF-8", data[:escapeLength])
		default:
			data = data[2*escapeLength:]
		}
	}
}

// escapedUnit returns the value of the \u escape at the start of data, or 0.
func escapedUnit(data []byte) rune {
	hex, ok := bytes.CutPrefix(data, []byte(`\u`))
	if !ok {
		return 0
	}
	unit, _ := strconv.ParseUint(string(hex[:4]), 16, 16)
	return rune(unit)
}
