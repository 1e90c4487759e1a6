package server

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
)

func TestEveryPropertyHasADescription(t *testing.T) {
	t.Parallel()
	var visit func(at string, value any)
	visit = func(at string, value any) {
		switch v := value.(type) {
		case []any:
			for _, item := range v {
				visit(at, item)
			}
		case map[string]any:
			if text, _ := v["description"].(string); text == "" && path.Base(path.Dir(at)) == "properties" {
				t.Errorf("%s has no description; comment the field, and run: %s", at, regenerate)
			}
			if path.Base(at) == "parameters" && v["description"] == nil {
				t.Errorf("%s: %v has no description; give the field a doc tag", at, v["name"])
			}
			for name, inner := range v {
				visit(at+"/"+name, inner)
			}
		}
	}
	visit("#", decodeOpenAPI[any](t))
}

func decodeOpenAPI[T any](t *testing.T) (document T) {
	t.Helper()
	if err := json.Unmarshal(must(api.OpenAPI(newFixture(t).server.operations, "")), &document); err != nil {
		t.Fatal(err)
	}
	return document
}

// TestGeneratedWireTypes derives the types of the Python and Node.js packages and of the web UI from the OpenAPI document.
// The generator is in Go so that "go test" can detect stale files.
func TestGeneratedWireTypes(t *testing.T) {
	t.Parallel()
	document := decodeOpenAPI[struct {
		Paths      map[string]wirePath
		Components struct{ Schemas map[string]*wireSchema }
	}](t)
	schemas := document.Components.Schemas
	checkGenerated(t, "python/src/mwqueue/_base/wire.py", pythonSyntax.file(usedBy(t, "python/src", ".py", schemas)))
	checkGenerated(t, "typescript/src/generated/wire.ts", nodeSyntax().file(usedBy(t, "typescript/src", ".ts", schemas)))
	checkGenerated(t, "internal/api/webui/wire.d.ts", typeScriptSyntax.file(schemas)+getResponseType(document.Paths))
}

// usedBy returns the schemas that a directory's source files name as wire.Name, and the schemas that they refer to.
func usedBy(t *testing.T, dir, extension string, schemas map[string]*wireSchema) map[string]*wireSchema {
	t.Helper()
	sources, mention := os.DirFS(path.Join(repositoryRoot, dir)), regexp.MustCompile(`\bwire\.([A-Z]\w*)`)
	mentioned := map[string]bool{}
	err := fs.WalkDir(sources, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != extension {
			return err
		}
		text, err := fs.ReadFile(sources, name)
		for _, match := range mention.FindAllSubmatch(text, -1) {
			mentioned[string(match[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	used := map[string]*wireSchema{}
	var visit func(s *wireSchema)
	visit = func(s *wireSchema) {
		if s == nil {
			return
		}
		if name := path.Base(s.Ref); s.Ref != "" && used[name] == nil {
			used[name] = schemas[name]
			visit(schemas[name])
		}
		visit(s.Items)
		visit(s.AdditionalProperties)
		for _, inner := range slices.Concat(s.AnyOf, slices.Collect(maps.Values(s.Properties))) {
			visit(inner)
		}
	}
	for name := range schemas {
		if mentioned[wireTypeName(name)] {
			visit(&wireSchema{Ref: name})
		}
	}
	return used
}

type wirePath struct {
	Get struct {
		Responses map[string]struct {
			Content map[string]struct{ Schema *wireSchema }
		}
	}
}

// getResponseType declares a TypeScript type that maps the path of a GET request to its response.
func getResponseType(paths map[string]wirePath) string {
	// The first match wins, and a parameter also matches slashes, so the longest patterns come first.
	parameter := regexp.MustCompile(`\{\w+\}`)
	fixed := func(route string) int { return len(parameter.ReplaceAllString(route, "")) }
	routes := slices.Sorted(maps.Keys(paths))
	slices.SortStableFunc(routes, func(a, b string) int { return fixed(b) - fixed(a) })
	out := "\nexport type Get<Path> =\n"
	for _, route := range routes {
		if s := paths[route].Get.Responses["200"].Content[api.MediaJSON].Schema; s != nil {
			pattern := parameter.ReplaceAllLiteralString(strings.TrimPrefix(route, "/v1/"), "${string}")
			out += fmt.Sprintf("  Path extends `%s` ? %s :\n", pattern, typeScriptSyntax.expression(s))
		}
	}
	return out + "  any;\n"
}

// A wireDocument is the part of the OpenAPI document that describes bodies and parameters.
type wireDocument struct {
	Paths      map[string]map[string]wireOperation
	Components struct{ Schemas map[string]*wireSchema }
}

type wireOperation struct {
	Parameters  []wireParameter
	RequestBody wireBody
	Responses   map[string]wireBody
}

type wireParameter struct {
	Name, In, Description string
	Schema                *wireSchema
}

type wireBody struct {
	Content map[string]struct{ Schema *wireSchema }
}

// A wireSchema is the subset of JSON Schema that the API uses.
type wireSchema struct {
	Ref                         string `json:"$ref"`
	Type                        any    // a name or a list of names
	Title, Description, Format  string
	ContentEncoding             string
	Enum, Required              []string
	AnyOf                       []*wireSchema
	Items, AdditionalProperties *wireSchema
	Properties                  map[string]*wireSchema
}

// A typeSyntax holds the format strings with which a language declares types.
type typeSyntax struct {
	header, declaration, required, optional string
	literal, list, dictionary, unknown      string
	literalSeparator                        string
	scalars                                 map[string]string
}

var pythonSyntax = typeSyntax{
	header: "# " + generatedNotice + `
"""The JSON objects of the HTTP API that this package uses. Import this module only if TYPE_CHECKING is true.

To add a type, refer to it in another module, and generate this file again.
"""

# ruff: noqa
# fmt: off
from typing import Any, Literal, NotRequired, TypedDict
`,
	declaration: "\n%[1]s = TypedDict(%[1]q, {\n%[2]s})\n",
	required:    "    %q: '%s',\n",
	optional:    "    %q: NotRequired['%s'],\n",
	literal:     "Literal[%s]", literalSeparator: ", ", list: "list[%s]", dictionary: "dict[str, %s]", unknown: "Any",
	scalars: map[string]string{"string": "str", "integer": "int", "number": "float", "boolean": "bool", "null": "None"},
}

var typeScriptSyntax = typeSyntax{
	header:      "// " + generatedNotice + "\n// The JSON objects of the HTTP API, for JSDoc comments.\nexport as namespace wire;\n",
	declaration: "\nexport interface %s {\n%s}\n",
	required:    "  %q: %s;\n",
	optional:    "  %q?: %s;\n",
	literal:     "%s", literalSeparator: " | ", list: "Array<%s>", dictionary: "Record<string, %s>", unknown: "any",
	scalars: map[string]string{"string": "string", "integer": "number", "number": "number", "boolean": "boolean", "null": "null"},
}

// nodeSyntax returns the syntax for the Node.js package, which is a strictly typed module.
func nodeSyntax() typeSyntax {
	l := typeScriptSyntax
	l.header = "// " + generatedNotice + "\n// The JSON objects of the HTTP API that this package uses.\n" +
		"// To add a type, refer to it in another module, and generate this file again.\n"
	l.unknown = "unknown"
	return l
}

func (l typeSyntax) file(schemas map[string]*wireSchema) string {
	out := l.header
	for _, name := range slices.Sorted(maps.Keys(schemas)) {
		s, fields := schemas[name], ""
		for _, field := range slices.Sorted(maps.Keys(s.Properties)) {
			format := l.optional
			if slices.Contains(s.Required, field) {
				format = l.required
			}
			fields += fmt.Sprintf(format, field, l.expression(s.Properties[field]))
		}
		out += fmt.Sprintf(l.declaration, wireTypeName(name), fields)
	}
	return out
}

// wireTypeName converts a component's name, such as "ops.Task", to an identifier, such as OpsTask.
func wireTypeName(component string) string {
	if component == "None" { // a keyword in Python
		return "Empty"
	}
	return strings.ToUpper(component[:1]) + strings.ReplaceAll(component[1:], ".", "")
}

func (l typeSyntax) expression(s *wireSchema) string {
	var choices []string
	switch {
	case s == nil || s.Ref == "" && s.Type == nil && s.AnyOf == nil:
		return l.unknown
	case s.Ref != "":
		return wireTypeName(path.Base(s.Ref))
	case s.Enum != nil:
		for _, value := range s.Enum {
			choices = append(choices, strconv.Quote(value))
		}
		return fmt.Sprintf(l.literal, strings.Join(choices, l.literalSeparator))
	case s.AnyOf != nil:
		for _, choice := range s.AnyOf {
			choices = append(choices, l.expression(choice))
		}
		return strings.Join(choices, " | ")
	}
	for name := range strings.FieldsSeq(strings.Trim(fmt.Sprint(s.Type), "[]")) {
		switch name {
		case "array":
			choices = append(choices, fmt.Sprintf(l.list, l.expression(s.Items)))
		case "object":
			choices = append(choices, fmt.Sprintf(l.dictionary, l.expression(s.AdditionalProperties)))
		default:
			choices = append(choices, l.scalars[name])
		}
	}
	return strings.Join(choices, " | ")
}
