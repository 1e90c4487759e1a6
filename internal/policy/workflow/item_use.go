package workflow

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// checkFanOut rejects a fan-out of version 2 whose elements would run without their item, or without one of its fields.
func checkFanOut(step task.Step, params map[string]string) error {
	spec := step.Spec.WithParams(params)
	if spec.Array == nil && !step.AwaitsItems() || slices.Contains(spec.Requires, records.PayloadListCapability) {
		return nil
	}
	samples, err := sampleItems(step)
	if err != nil {
		return err
	}
	if !usesItem(step) {
		if err := checkLookalikes(step.Spec, shapeOf(step, samples)); err != nil {
			return err
		}
	}
	if step.AwaitsItems() && !hasJSONItems(spec) {
		return checkTextItems(spec)
	}
	for _, s := range samples {
		if _, err := array.Fill(spec, s.position, s.value); err != nil {
			return errors.New(strings.TrimPrefix(err.Error(), "array: "))
		}
	}
	return nil
}

func hasJSONItems(spec task.Spec) bool {
	return spec.ItemFormat == "json" || spec.ItemFormat == "jsonl"
}

// A sample is the first item that has a certain list of fields.
type sample struct {
	position int
	value    json.RawMessage // nil for a number of "array"
	fields   []string        // as from [array.Columns]
}

// sampleItems returns nothing if the items come from another task.
func sampleItems(step task.Step) (samples []sample, _ error) {
	if hasNumbers(step) {
		first := sample{}
		if len(step.Chosen) > 0 {
			first.position = step.Chosen[0][0]
		}
		return []sample{first}, nil
	}
	seen, position := make(map[string]bool), 0
	for _, block := range step.Values {
		values, err := array.ParseValues(block)
		if err != nil {
			return nil, err
		}
		for _, value := range values {
			var fields []string
			if value[0] == '{' || value[0] == '[' {
				fields = fieldNames(value)
			}
			if key := strings.Join(fields, "\x00"); !seen[key] {
				seen[key], samples = true, append(samples, sample{position, value, fields})
			}
			position++
		}
	}
	return samples, nil
}

func hasNumbers(step task.Step) bool { return step.Spec.Array != nil && len(step.Values) == 0 }

func shapeOf(step task.Step, samples []sample) itemShape {
	shape := itemShape{columns: 1, isUnknown: step.AwaitsItems() && hasJSONItems(step.Spec), isNumber: hasNumbers(step)}
	for _, s := range samples {
		shape.fields, shape.columns = append(shape.fields, s.fields...), max(shape.columns, len(s.fields))
	}
	return shape
}

// usesItem reports whether a step has a reference to its item, or names a variable that differs between its elements.
func usesItem(step task.Step) bool {
	s := &step.Spec
	code := codeOf(step.Spec)
	hasCounterpart := s.Source(task.EachElement) != "" || slices.ContainsFunc(step.After, func(a task.StepAfter) bool { return a.Each == task.EachElement })
	isPerElement := func(name string) bool {
		return name == "MW_INDEX" && hasNumbers(step) || hasCounterpart && (name == "MW_STEPS" || name == "MW_AFTER")
	}
	return len(s.ItemIn) > 0 || len(shellsyntax.ItemVariables(code, s.Env)) > 0 || slices.ContainsFunc(shellsyntax.Identifiers(code), isPerElement)
}

// codeOf returns the text in which a command may read a variable. It omits a shell's comments, and the references to
// item variables that no shell expands.
func codeOf(s task.Spec) string {
	script := s.Shell
	if s.RunsShell() {
		script = shellsyntax.WithoutComments(script)
		for _, variable := range quotedVariables(s.Shell) {
			script = strings.Replace(script, variable, " ", 1) // Any other reference to it remains.
		}
	}
	texts := []string{script, string(s.Stdin)}
	words := shellsyntax.ArgvWords(s.Argv, "")
	for i, w := range words {
		if unexpandedVariable(words, i) != "" {
			w.Text = itemVariable().ReplaceAllString(w.Text, " ")
		}
		texts = append(texts, w.Text)
	}
	return strings.Join(texts, "\n")
}

// checkTextItems rejects a fan-out that reads a field, although its items are lines of text. A default does not make
// the field optional, because it would apply to every item.
func checkTextItems(spec task.Spec) error {
	code := codeOf(spec)
	isField := func(name string) bool { // Fill checks plain shell references, and ignores quoted text.
		return strings.HasPrefix(name, shellsyntax.FieldPrefix) && (!spec.RunsShell() || strings.Contains(code, "${"+name))
	}
	spec.Array = &task.Array{Count: 1}
	_, err := array.Fill(spec, 0, json.RawMessage(`"text"`)) // finds the references such as $(mw.item.NAME)
	if array.IsMissingField(err) || slices.ContainsFunc(shellsyntax.ItemVariables(code, spec.Env), isField) {
		return errors.New("it reads a field of its item, but each item is a line of text: " +
			"write each-from: {step: NAME, format: json} for a JSON array, or format: jsonl for one object per line")
	}
	return nil
}
