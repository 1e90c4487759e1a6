package workflow

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ItemsFor returns the checked items of a fan-out. The lines of a result are strings, but a command that reads
// fields by name receives JSON Lines as objects.
func ItemsFor(spec task.Spec, result []byte) ([]json.RawMessage, error) {
	items, err := Items(result)
	if err == nil && spec.Handler == "" && !isList(trimResult(result)) {
		items, err = parseLines(spec, items)
	}
	if err != nil {
		return nil, err
	}
	return items, CheckItems(spec, items)
}

// parseLines replaces the lines that are JSON objects with those objects, if the command reads their fields.
func parseLines(spec task.Spec, lines []json.RawMessage) ([]json.RawMessage, error) {
	command := append([]string{spec.Shell}, spec.Argv...)
	readsVariables := slices.ContainsFunc(append(command, string(spec.Stdin)), func(text string) bool { return strings.Contains(text, "MW_FIELD_") })
	if ItemFields(spec)[0] == "" && !readsVariables {
		return lines, nil
	}
	if !readsVariables && usesWholeItem(spec) {
		return lines, checkWholeLines(spec, lines)
	}
	items := slices.Clone(lines)
	for i, line := range lines {
		if object := objectIn(line); object != nil {
			items[i] = object
		}
	}
	return items, nil
}

var singleQuoted = lazyregexp.New(`'[^']*'`)

// checkWholeLines returns an error if a command that receives lines as text also names one of their fields.
// Single quotes, and arguments of several words, may hold another program's code, in which {name} has its own meaning.
func checkWholeLines(spec task.Spec, lines []json.RawMessage) error {
	fields := ItemFields(task.Spec{
		Shell: singleQuoted().ReplaceAllString(spec.Shell, ""),
		Argv:  slices.DeleteFunc(slices.Clone(spec.Argv), func(arg string) bool { return len(strings.Fields(arg)) > 1 }),
	})
	for i, line := range lines {
		names, _, _ := array.Columns(objectIn(line)) // other lines have no fields
		if k := slices.IndexFunc(fields, func(field string) bool { return slices.Contains(names, field) }); k >= 0 {
			return fmt.Errorf(`the command uses item %d both as text, with {} or $1, and as an object, with {%s}; `+
				`read the text from "$MW_ITEM", or write { %[2]s } if that is not a placeholder`, i+FirstElement, fields[k])
		}
	}
	return nil
}

// objectIn returns the JSON object that is the text of a line, or nil.
func objectIn(line json.RawMessage) json.RawMessage {
	var text string
	_ = json.Unmarshal(line, &text) // a line is always a string
	if object := bytes.TrimSpace([]byte(text)); bytes.HasPrefix(object, []byte("{")) && json.Valid(object) {
		return object
	}
	return nil
}

// startsWithFormattedObject reports whether text starts with a JSON object that continues beyond the first line.
func startsWithFormattedObject(text []byte) bool {
	first, rest, _ := bytes.Cut(text, []byte("\n"))
	if !bytes.HasPrefix(first, []byte("{")) {
		return false
	}
	in := json.NewDecoder(bytes.NewReader(text))
	if in.Decode(new(struct{})) == nil {
		return in.InputOffset() > int64(len(first))
	}
	return len(bytes.TrimSpace(first)) == 1 && bytes.HasPrefix(bytes.TrimSpace(rest), []byte(`"`)) // a truncated object
}
