package workflow

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ItemsFor returns the checked items of a fan-out. The lines of a result are strings, but a command that reads
// fields by name receives JSON Lines as objects.
func ItemsFor(spec task.Spec, result []byte) ([]json.RawMessage, error) {
	items, err := Items(result)
	if err == nil && spec.Handler == "" && !isList(trimResult(result)) {
		items = parseLines(spec, items)
	}
	if err != nil {
		return nil, err
	}
	return items, CheckItems(spec, items)
}

// parseLines replaces the lines that are JSON objects with those objects, if the command reads their fields.
// A command that uses {} receives text, and its words in braces stay literal: see [LiteralFieldWarning].
func parseLines(spec task.Spec, lines []json.RawMessage) []json.RawMessage {
	command := strings.Join(append([]string{spec.Shell, string(spec.Stdin)}, spec.Argv...), " ")
	isField := func(name string) bool { return strings.HasPrefix(name, "MW_FIELD_") }
	readsVariables := slices.ContainsFunc(shellsyntax.ItemVariables(command, spec.Env), isField)
	if !readsVariables && (ItemFields(spec)[0] == "" || usesWholeItem(spec)) {
		return lines
	}
	items := slices.Clone(lines)
	for i, line := range lines {
		if object := objectIn(line); object != nil {
			items[i] = object
		}
	}
	return items
}

// LiteralFieldWarning returns a warning if a fan-out's command receives a JSON object as text and has {name} for one
// of its fields, or else "". That is no error, because the braces may be code for another program, such as jq.
func LiteralFieldWarning(spec task.Spec, item json.RawMessage) string {
	if spec.Handler != "" || spec.Source(task.EachItem) == "" || !bytes.HasPrefix(item, []byte(`"`)) {
		return ""
	}
	object := objectIn(item)
	if object == nil {
		return ""
	}
	names, _, _ := array.Columns(object) // an invalid object has no fields
	for _, field := range ItemFields(spec) {
		if field != "" && slices.Contains(names, field) {
			return fmt.Sprintf(`{%.60s} stays literal, because the command receives its item as text; `+
				`for the field, replace {} or $1 with "$MW_ITEM"; for literal braces, write { %.60[1]s }`, field)
		}
	}
	return ""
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
