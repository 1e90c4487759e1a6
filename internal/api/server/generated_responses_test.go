package server

import (
	"cmp"
	"fmt"
	"go/format"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
)

// A routeSuccess describes the successful response of a route; see internal/api/client/own_responses.go.
type routeSuccess struct {
	name, method, path string
	kind               string
	names              []string
}

// TestGeneratedSuccessTables derives the tables by which the libraries distinguish mw's responses from a proxy's.
func TestGeneratedSuccessTables(t *testing.T) {
	t.Parallel()
	document := decodeOpenAPI[wireDocument](t)
	var routes []routeSuccess
	for route, operations := range document.Paths {
		for method, op := range operations {
			s := routeSuccess{name: op.OperationID, method: strings.ToUpper(method), path: route}
			s.kind, s.names = describeSuccess(t, document, op)
			routes = append(routes, s)
		}
	}
	// The first match wins, so /tasks/all must precede /tasks/{id}.
	slices.SortFunc(routes, func(a, b routeSuccess) int {
		return cmp.Or(strings.Count(a.path, "{")-strings.Count(b.path, "{"), cmp.Compare(a.path, b.path), cmp.Compare(a.method, b.method))
	})
	checkGenerated(t, "internal/api/client/own_responses_generated.go", goSuccessTable(routes))
	checkGenerated(t, "python/src/mwqueue/_base/successes.py", pythonSuccessTable(routes))
	checkGenerated(t, "typescript/src/generated/successes.ts", typeScriptSuccessTable(routes))
}

func describeSuccess(t *testing.T, document wireDocument, op wireOperation) (kind string, names []string) {
	_, hasNoContent := op.Responses["204"]
	content := op.Responses[slices.Min(slices.Collect(maps.Keys(op.Responses)))].Content
	schema := content[api.MediaJSON].Schema
	switch {
	case hasNoContent:
		return "noContent", nil
	case content[api.MediaStream].Schema != nil:
		return "frames", nil
	case schema == nil:
		return "mediaType", slices.Sorted(maps.Keys(content))
	case schema.Ref != "":
		schema = document.Components.Schemas[path.Base(schema.Ref)]
	}
	if len(schema.Properties) == 0 {
		t.Errorf("%s responds with JSON that has no known fields: use a struct", op.OperationID)
	}
	if len(schema.Required) == 0 {
		return "optionalFields", slices.Sorted(maps.Keys(schema.Properties))
	}
	return "requiredFields", slices.Sorted(slices.Values(schema.Required))
}

// pattern returns a regular expression for the method and the path below /v1.
func (s routeSuccess) pattern() string {
	route := strings.Replace(strings.TrimPrefix(s.path, "/v1"), "{path}", ".+", 1) // A file's path can have slashes.
	return s.method + " " + regexp.MustCompile(`\{\w+\}`).ReplaceAllString(route, "[^/]+")
}

func (s routeSuccess) quotedNames() string {
	var quoted []string
	for _, name := range s.names {
		quoted = append(quoted, strconv.Quote(name))
	}
	return strings.Join(quoted, ", ")
}

func goSuccessTable(routes []routeSuccess) string {
	out := "// " + generatedNotice + "\n\npackage client\n\n// successes holds the form of each route's success, by the route's name.\n" +
		"var successes = map[string]success{\n"
	for _, s := range routes {
		out += fmt.Sprintf("%q: {%s, []string{%s}},\n", s.name, s.kind, s.quotedNames())
	}
	return string(must(format.Source([]byte(out + "}\n"))))
}

func pythonSuccessTable(routes []routeSuccess) string {
	out := "# " + generatedNotice + `
"""The form of each route's success; see proxies.py. The first pattern that matches applies."""

# ruff: noqa
# fmt: off
SUCCESSES: list[tuple[str, str, list[str]]] = [
`
	for _, s := range routes {
		out += fmt.Sprintf("    (%q, %q, [%s]),\n", s.pattern(), s.kind, s.quotedNames())
	}
	return out + "]\n"
}

func typeScriptSuccessTable(routes []routeSuccess) string {
	out := "// " + generatedNotice + `
// The form of each route's success; see http/own_responses.ts. The first pattern that matches applies.

type Kind = "noContent" | "mediaType" | "frames" | "requiredFields" | "optionalFields";

export const successes: [RegExp, Kind, string[]][] = [
`
	for _, s := range routes {
		out += fmt.Sprintf("  [new RegExp(%q), %q, [%s]],\n", "^"+s.pattern()+"$", s.kind, s.quotedNames())
	}
	return out + "];\n"
}
