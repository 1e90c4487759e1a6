package array

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

// fillReferences implements [Fill] for version 2. It changes only the places in [task.Spec].ItemIn.
func fillReferences(s task.Spec, number string, value json.RawMessage) (task.Spec, error) {
	fields, err := fieldsOf(value)
	if err != nil {
		return s, err
	}
	item := itemInserter{value: bytes.TrimSpace(value), fields: fields}
	required := requiredFields(s)
	s.Argv, s.Outputs, s.Env = slices.Clone(s.Argv), slices.Clone(s.Outputs), maps.Clone(s.Env)
	for _, place := range s.ItemIn {
		item.fillPlace(&s, place)
	}
	if s.Inputs != nil {
		in := *s.Inputs
		in.ElementPaths, s.Inputs = slices.Clone(in.ElementPaths), &in
		for i, path := range in.ElementPaths {
			in.ElementPaths[i] = item.insert(path)
		}
	}
	if s.Handler != "" {
		return s, item.err
	}
	if slices.ContainsFunc(fields, func(f valueField) bool { return strings.Contains(f.text, "\x00") }) {
		return s, errors.New("the item has a NUL byte, which a command cannot receive; encode it, for example in base64")
	}
	env := map[string]string{"MW_INDEX": number}
	addItemVariables(env, value, fields)
	maps.Copy(env, s.Env)
	s.Env = env
	return s, cmp.Or(item.err, checkFields(s, required, value))
}

// An itemInserter replaces the references to one item.
type itemInserter struct {
	value  json.RawMessage
	fields []valueField
	size   int   // the bytes that have been inserted
	err    error // the first failure
}

// maxInserted limits the memory of one element, whose spec may repeat a reference thousands of times.
const maxInserted = 16 << 20

// fillPlace ignores a place that the spec lacks.
func (in *itemInserter) fillPlace(s *task.Spec, place string) {
	field, entry, _ := strings.Cut(place, ".")
	index, err := strconv.Atoi(entry)
	isIn := func(list []string) bool { return err == nil && index >= 0 && index < len(list) }
	switch {
	case place == "run":
		s.Payload = notation.MapStrings(s.Payload, in.insert)
	case place == "dir":
		s.Dir = in.insert(s.Dir)
	case place == "stdin":
		s.Stdin = task.Stdin(in.insert(string(s.Stdin)))
	case field == "run" && isIn(s.Argv):
		s.Argv[index] = in.insert(s.Argv[index])
	case field == "outputs" && isIn(s.Outputs):
		s.Outputs[index] = in.insertQuoted(s.Outputs[index], notation.QuoteGlob)
	case field == "env" && s.Env[entry] != "":
		s.Env[entry] = in.insert(s.Env[entry])
	}
}

func (in *itemInserter) insert(template string) string {
	return in.insertQuoted(template, func(text string) string { return text })
}

func (in *itemInserter) insertQuoted(template string, quote func(string) string) string {
	pieces, err := notation.SplitReferences(template)
	in.err = cmp.Or(in.err, err)
	var b strings.Builder
	for _, p := range pieces {
		b.WriteString(p.Text)
		if p.Reference == "" || in.err != nil {
			continue
		}
		text := quote(in.lookUp(p.Reference))
		b.WriteString(text)
		in.size += len(text)
		if in.size > maxInserted {
			in.err = fmt.Errorf("the references to the item take more than %d MiB", maxInserted>>20)
		}
	}
	return b.String()
}

// lookUp returns the same text as the reference's environment variable has.
func (in *itemInserter) lookUp(reference string) string {
	switch {
	case reference == "item" && in.value[0] == '"':
		return in.fields[0].text
	case reference == "item":
		return string(in.value)
	}
	for _, f := range slices.Backward(in.fields) {
		if "item."+f.name == reference {
			return f.text
		}
	}
	in.err = cmp.Or[error](in.err, missingFieldError(fmt.Sprintf("$(mw.%s): %s", reference, lacksFieldText(in.value))))
	return ""
}
