package taskfile

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

const (
	versionField = "version"

	// sourceField names the source of a fan-out. In version 2, it can be a map with the source and its format.
	sourceField = "each-from"

	inheritField = "inherit-files"
)

// itemFormats lists the values of [Task].ItemFormat.
var itemFormats = []string{"lines", "json", "jsonl"}

// hookDefaults lists the fields of a file's defaults that also apply to its hooks.
var hookDefaults = []string{"dir", "here", "queue"}

// readVersion sets r.version from the file's top level. Version 1 is stored as 0, like a missing version.
func (r *parser) readVersion(top []pair) error {
	i := slices.IndexFunc(top, func(p pair) bool { return p.name == versionField })
	if i < 0 {
		return nil
	}
	switch text, err := r.text(top[i].value, versionField); {
	case err != nil:
		return err
	case text == "1":
		r.statesVersion1 = true
		return nil
	case text != "2":
		return placeOf(top[i].value).errorf("version is %.20q, but this mw reads only the versions 1 and 2", text)
	}
	r.version = 2
	return nil
}

// checkVersion rejects a field that the file's version lacks.
func (r *parser) checkVersion(p pair) error {
	f, _ := r.field(p.name)
	switch {
	case f.Version > r.version:
		return p.at.errorf(`%s needs "version: %d" at the top of the file`, p.name, f.Version)
	case p.name == scriptField && r.version >= 2:
		return p.at.errorf(`version 2 has no script: write "run: |" instead, and read an item from $MW_ITEM instead of $1; ` +
			`with a #! line or shell, the script needs its own "set -e"`)
	}
	return nil
}

// clearsDefault reports whether a value is an empty list, which stands for no value instead of the default.
// An empty list of items stays an error, because the step would run once without an item.
func (r *parser) clearsDefault(f Field, n *yaml.Node) bool {
	list := resolveAlias(n)
	isList := f.Kind == List || f.Kind == Tasks || f.Kind == Pairs
	return r.version >= 2 && isList && !f.Items && list.Kind == yaml.SequenceNode && len(list.Content) == 0
}

// resolveInheritance finds the steps that have inherit-files, but can never receive a file. It removes the field if
// it is the given default, and rejects it otherwise.
func (r *parser) resolveInheritance(tasks []Task, byDefault Value) error {
	anyHasOutputs := slices.ContainsFunc(tasks, hasOutputs)
	for i, t := range tasks {
		v, ok := t.Value(inheritField)
		if !ok || v.Texts[0] != "true" {
			continue
		}
		finally, isFinally := t.Value("finally")
		switch {
		case isFinally && finally.Texts[0] != "false" && anyHasOutputs:
		case slices.ContainsFunc(t.After, func(l Link) bool { return hasOutputs(tasks[l.Task]) }):
		case slices.ContainsFunc(t.Values, r.isOutsideDependency):
		case v.At == byDefault.At:
			tasks[i].Values = slices.DeleteFunc(t.Values, func(v Value) bool { return v.Field == inheritField })
		default:
			const format = `%s has inherit-files, but no dependency has outputs: list the files in the step that writes them, as in outputs: ["*.csv"]`
			return v.At.errorf(format, t.Name)
		}
	}
	return nil
}

func hasOutputs(t Task) bool {
	_, ok := t.Value("outputs")
	return ok
}

// isOutsideDependency reports whether a value of a resolved task names tasks that were submitted earlier.
func (r *parser) isOutsideDependency(v Value) bool {
	f, _ := r.field(v.Field)
	return f.Kind == Tasks
}

// source parses the map form of each-from.
func (r *parser) source(n *yaml.Node) (steps []string, format string, _ error) {
	if r.version < 2 {
		return nil, "", placeOf(n).errorf(`%s with step and format needs "version: 2" at the top of the file`, sourceField)
	}
	pairs, err := r.pairs(n, sourceField, 0)
	if err != nil {
		return nil, "", err
	}
	for _, p := range pairs {
		switch text, err := r.text(p.value, p.name); {
		case err != nil:
			return nil, "", err
		case p.name == "step":
			steps = []string{text}
		case p.name != "format":
			return nil, "", p.at.errorf("%s has no field %.60q; it has step and format", sourceField, p.name)
		case !slices.Contains(itemFormats, text):
			return nil, "", placeOf(p.value).errorf("format is %.40q, want lines, json or jsonl", text)
		default:
			format = text
		}
	}
	if steps == nil {
		return nil, "", placeOf(n).errorf("%s has no step: write {step: NAME, format: json}", sourceField)
	}
	return steps, format, nil
}

func sourceNode(step, format string) *yaml.Node {
	content := []*yaml.Node{textNode("step"), textNode(step), textNode("format"), textNode(format)}
	return &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: content}
}

// addVersions adds the field "version" to a schema, and the fields and forms that each version lacks.
func (f Format) addVersions(schema, fields object) {
	isNew := object{"required": []string{versionField}, "properties": object{versionField: object{"const": 2}}}
	onlyNew := object{}
	for _, field := range f.Fields {
		if field.Version >= 2 {
			onlyNew[field.Name] = false
		}
	}
	if source, ok := fields[sourceField].(object); ok {
		source["anyOf"] = append(source["anyOf"].([]any), object{
			"type": "object", "additionalProperties": false, "required": []string{"step"},
			"properties": object{"step": object{"type": []string{"string", "number"}}, "format": object{"enum": itemFormats}},
		})
		onlyNew[sourceField] = object{"not": object{"type": "object"}}
	}
	restricting := func(inSteps object) object {
		step := object{"properties": inSteps}
		top := object{"defaults": step, "tasks": object{"additionalProperties": step}}
		for _, name := range f.TopLevel {
			if inSteps[name] == false {
				top[name] = false
			}
		}
		return object{"properties": top}
	}
	schema["if"], schema["then"], schema["else"] = isNew, restricting(object{scriptField: false}), restricting(onlyNew)
	schema["properties"].(object)[versionField] = object{"enum": []int{1, 2}, "description": "The version of the file's rules. New files use 2; the default is 1"}
}
