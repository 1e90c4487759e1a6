package api

import (
	"cmp"
	_ "embed"
	"encoding"
	"encoding/json"
	"fmt"
	"path"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/task"
)

// An object is a JSON object of the OpenAPI document.
type object = map[string]any

// schemas derives JSON Schemas from Go types. Each named struct becomes a component. A field's
// description comes from its "doc" tag, or else from its comment.
type schemas struct {
	components object
	names      map[reflect.Type]string
	undefined  []string // types with their own JSON encoding that customSchema lacks
}

//go:embed field_comments.gen.txt
var fieldCommentLines string

// fieldComments maps a key such as "ops.Task.phase" to the comment of that field.
var fieldComments = sync.OnceValue(func() map[string]string {
	comments := make(map[string]string)
	for line := range strings.Lines(fieldCommentLines) {
		key, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		comments[key] = text
	}
	return comments
})

// described puts text before the schema's own description, which explains the format.
func described(schema object, text string) object {
	format, _ := schema["description"].(string)
	schema["description"] = strings.TrimSpace(text + " " + format)
	return schema
}

func ofType(names ...string) object {
	if len(names) == 1 {
		return object{"type": names[0]}
	}
	return object{"type": names}
}

func listOf(items object) object { return object{"type": "array", "items": items} }
func anyOf(all ...object) object { return object{"anyOf": all} }

// customSchema returns the schema of a type that has its own JSON encoding, or nil.
func (s *schemas) customSchema(t reflect.Type) object {
	text := ofType("string", "number", "boolean")
	switch reflect.Zero(t).Interface().(type) {
	case time.Time:
		return object{"type": "string", "format": "date-time"}
	case Duration, task.Duration, time.Duration:
		return object{"type": []string{"string", "number"}, "description": `A duration such as "1m30s", or a number of seconds.`}
	case task.Tail, task.Stdin:
		encoded := described(ofType("string"), "The bytes in standard base64.")
		binary := object{"type": "object", "properties": object{"base64": encoded}, "required": []string{"base64"}}
		return object{"anyOf": []object{ofType("string"), binary}, "description": "Text, or bytes in base64."}
	case []*float64:
		return listOf(ofType("number", "null"))
	case []byte:
		return object{"type": "string", "contentEncoding": "base64"}
	case json.RawMessage, task.Inline, Result:
		return object{}
	case Text:
		return text
	case List:
		return anyOf(text, listOf(text))
	case ItemSource:
		return anyOf(text, listOf(text), s.of(reflect.TypeFor[FormattedSource]()))
	case IDs:
		return object{"type": []string{"array", "null"}, "items": ofType("string", "integer")}
	case TaskOrBatch:
		one := s.of(reflect.TypeFor[TaskRequest]())
		return anyOf(one, listOf(one))
	}
	return nil
}

func (s *schemas) of(t reflect.Type) object {
	if t.Kind() == reflect.Pointer {
		return s.of(t.Elem())
	}
	if custom := s.customSchema(t); custom != nil {
		return custom
	}
	switch reflect.New(t).Interface().(type) {
	case json.Marshaler, json.Unmarshaler:
		s.undefined = append(s.undefined, t.String())
		return object{}
	case encoding.TextMarshaler:
		return ofType("string")
	}
	switch t.Kind() {
	case reflect.Bool:
		return ofType("boolean")
	case reflect.String:
		return stringSchema(typeEnum(t))
	case reflect.Float32, reflect.Float64:
		return ofType("number")
	case reflect.Slice:
		return listOf(s.of(t.Elem()))
	case reflect.Array:
		return object{"type": "array", "items": s.of(t.Elem()), "minItems": t.Len(), "maxItems": t.Len()}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem())}
	case reflect.Interface:
		return object{}
	case reflect.Struct:
		return s.component(t)
	}
	return ofType("integer")
}

// releasedSchemaNames maps a type that has moved to its released schema name, on which generated clients depend.
var releasedSchemaNames = map[string]string{
	"client.FullError":    "submit.FullError",
	"dashboard.Diagnosis": "Diagnosis",
	"limits.Owner":        "owners.Limits",
	"limits.OwnerState":   "owners.State",
	"records.StepAgent":   "signals.Agent",
	"retries.Decision":    "rerun.Decision",
	"webhooks.Status":     "outbox.Status",
}

// component returns a reference to the schema of a struct. Types from other packages get a prefix,
// so that a new type cannot change the name of an existing one.
func (s *schemas) component(t reflect.Type) object {
	if t.Name() == "" || strings.Contains(t.Name(), "[") {
		return s.structSchema(t)
	}
	if s.names[t] == "" {
		s.names[t] = t.Name()
		if t.PkgPath() != reflect.TypeFor[Route]().PkgPath() {
			s.names[t] = fmt.Sprintf("%s.%s", path.Base(t.PkgPath()), t.Name())
		}
		s.names[t] = cmp.Or(releasedSchemaNames[s.names[t]], s.names[t])
		s.components[s.names[t]] = s.structSchema(t)
	}
	return object{"$ref": "#/components/schemas/" + s.names[t]}
}

// structSchema follows encoding/json: the fields of an embedded struct are promoted, and an outer
// field hides an inner field with the same name.
func (s *schemas) structSchema(t reflect.Type) object {
	properties, required := object{}, []string(nil)
	for level := []reflect.Type{t}; len(level) > 0; level = level[1:] {
		for f := range level[0].Fields() {
			name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			if f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct {
				level = append(level, f.Type)
				continue
			}
			if name == "" {
				name = f.Name
			}
			if !f.IsExported() || name == "-" || properties[name] != nil {
				continue
			}
			key := level[0].String() + "." + name
			doc := cmp.Or(f.Tag.Get("doc"), fieldComments()[key])
			schema := s.of(f.Type)
			if values := fieldEnum(key, doc); values != nil && schema["type"] == "string" {
				schema = stringSchema(values)
			}
			if !strings.Contains(options, "omit") {
				required = append(required, name)
				if kind := f.Type.Kind(); kind == reflect.Slice || kind == reflect.Map || kind == reflect.Pointer {
					schema = anyOf(schema, ofType("null"))
				}
			}
			properties[name] = described(schema, doc)
		}
	}
	schema := object{"type": "object", "properties": properties}
	if required != nil {
		schema["required"] = required
	}
	return schema
}
