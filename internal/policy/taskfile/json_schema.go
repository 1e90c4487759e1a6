package taskfile

import (
	"encoding/json"
	"fmt"
)

// object is a JSON object.
type object = map[string]any

// Schema returns the format as a JSON Schema, which editors use for completion and validation.
func (f Format) Schema() []byte {
	texts := object{"type": []string{"string", "number", "boolean"}}
	command := object{"oneOf": []any{object{"type": "string", "minLength": 1}, object{"type": "array", "minItems": 1, "items": texts}}}
	run := object{"description": "The command: a string is run by a shell, and a list is a program with its arguments. For a handler, this is its payload and can have any type"}
	description := object{"type": []string{"string", "null"}, "description": "A comment for readers, which has no effect"}
	fields := object{runField: run, descriptionField: description}
	for _, field := range f.Fields {
		fields[field.Name] = field.schema(texts)
	}
	all := object{"type": "object", "additionalProperties": false, "properties": fields}
	schema := object{
		"$schema":              "http://json-schema.org/draft-07/schema#",
		"title":                "Tasks for mw submit --file",
		"type":                 "object",
		"additionalProperties": false,
		"required":             []string{"tasks"},
		"properties": object{
			"key":      object{"type": []string{"string", "number"}, "description": "Idempotency key: submitting the file again with the same key returns the existing tasks"},
			"defaults": object{"description": "Default values for the fields of all tasks", "$ref": "#/definitions/fields"},
			"tasks": object{
				"description": "The tasks, by name", "type": "object", "minProperties": 1, "maxProperties": MaxTasks,
				"additionalProperties": object{"anyOf": []any{object{"$ref": "#/definitions/fields"}, command}},
			},
		},
		"definitions": object{"fields": all},
	}
	top := schema["properties"].(object)
	top["params"] = Field{Kind: Pairs, About: "Parameters and their defaults; every task receives them as environment variables, and $(mw.params.NAME) inserts a parameter into any field"}.schema(texts)
	top[descriptionField] = description
	for _, name := range f.TopLevel {
		top[name] = fields[name]
	}
	top[versionField] = object{"const": 2, "description": "Optional. It confirms the present meaning of the few forms that version 1 read differently"}
	addScheduleFields(top)
	data, err := json.MarshalIndent(schema, "", "  ")
	if err != nil {
		panic(fmt.Sprintf("taskfile: schema: %v", err)) // the schema contains only plain JSON types
	}
	return append(data, '\n')
}

func (f Field) schema(texts object) object {
	s := object{"description": f.About}
	list := object{"type": "array", "items": texts}
	if f.Items {
		list = object{"type": "array", "minItems": 1}
	}
	const reference = `\$\(mw\.params\.\w+\)` // A pattern applies only to strings.
	switch f.Kind {
	case Number:
		s["type"], s["pattern"] = []string{"integer", "string"}, reference
	case Switch:
		s["type"], s["pattern"] = []string{"boolean", "string"}, reference
	case List, Tasks:
		s["anyOf"] = []any{texts, list}
	case Pairs:
		s["anyOf"] = []any{texts, list, object{"type": "object", "additionalProperties": object{"type": []string{"string", "number", "boolean", "null"}}}}
	default:
		s["type"] = texts["type"]
	}
	if f.Name == sourceField {
		s["anyOf"] = []any{texts, list, sourceSchema()}
	}
	return s
}
