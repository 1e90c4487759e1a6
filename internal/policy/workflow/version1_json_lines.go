package workflow

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
)

// guessItems implements [ItemsFor] for version 1. The lines of a result are strings, but a command that reads
// fields by name receives JSON Lines as objects.
func guessItems(spec task.Spec, result []byte) ([]json.RawMessage, error) {
	items, err := Items(result)
	if err == nil && spec.Handler == "" && !isList(trimResult(result)) {
		items = parseLines(spec, items)
	}
	if err != nil {
		return nil, err
	}
	if err := CheckItems(spec, items); err != nil || spec.StepOf != "" {
		return items, err
	}
	if problem := FieldOrderWarning(spec, items); problem != "" { // Only a stored step of version 1 runs despite it.
		return items, errors.New(problem)
	}
	return items, nil
}

// parseLines replaces the lines that are JSON objects with those objects, if the command reads their fields.
// A command that uses {} receives text, and its words in braces stay literal.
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
