package server

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
)

const routesPageHead = `# HTTP routes

<!-- ` + generatedNotice + ` -->

This page lists the [routes](#routes) and [JSON objects](#objects) of the [HTTP API](../guides/http-api.md). It omits the routes that only mw's CLI and web UI use.
Every route can respond with a [Problem](#problem). An asterisk marks a field that is required in a request, or always present in a response.

## Routes
`

// TestGeneratedRoutesPage derives the manual's list of routes and fields from the OpenAPI document.
func TestGeneratedRoutesPage(t *testing.T) {
	t.Parallel()
	document := decodeOpenAPI[struct {
		Paths      map[string]map[string]pageOperation
		Components struct{ Schemas map[string]*wireSchema }
	}](t)
	p := &routesPage{schemas: document.Components.Schemas, objects: map[string]string{}}
	p.link("Problem")
	p.link("Event") // OpenAPI cannot refer to the data of a server-sent event.

	out := routesPageHead
	for _, route := range slices.Sorted(maps.Keys(document.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(document.Paths[route])) {
			if op := document.Paths[route][method]; op.Audience == "" {
				out += fmt.Sprintf("\n### %s %s\n\n%s", strings.ToUpper(method), route, p.operation(op))
			}
		}
	}
	out += "\n## Objects\n"
	for _, name := range slices.Sorted(maps.Keys(p.objects)) {
		out += fmt.Sprintf("\n### %s\n\n%s", name, p.objects[name])
	}
	checkGenerated(t, "docs/reference/http-routes.md", out)
}

// A pageOperation is the part of an OpenAPI operation that the page shows.
type pageOperation struct {
	Summary, Description string
	Audience             string `json:"x-mw-audience"`
	Parameters           []struct {
		Name, In, Description string
		Schema                *wireSchema
	}
	RequestBody pageBody
	Responses   map[string]pageBody
}

type pageBody struct {
	Content map[string]struct{ Schema *wireSchema }
}

// A routesPage formats operations as Markdown, and collects the objects that they refer to.
type routesPage struct {
	schemas map[string]*wireSchema
	objects map[string]string // the table of fields, by the schema's name
}

func (p *routesPage) operation(op pageOperation) string {
	items := ""
	for _, parameter := range op.Parameters {
		if parameter.In != "path" {
			items += fmt.Sprintf("- `%s` (%s, %s): %s\n",
				parameter.Name, parameter.In, p.typeOf(parameter.Schema), markdownText(parameter.Description))
		}
	}
	if op.RequestBody.Content != nil {
		items += "- Request: " + p.body(op.RequestBody) + "\n"
	}
	for _, status := range slices.Sorted(maps.Keys(op.Responses)) {
		if strings.HasPrefix(status, "2") {
			items += fmt.Sprintf("- Response %s: %s\n", status, p.body(op.Responses[status]))
		}
	}
	return fmt.Sprintf("%s. %s\n\n%s", markdownText(op.Summary), op.Description, items)
}

func (p *routesPage) body(b pageBody) string {
	for media, content := range b.Content { // A body has one media type.
		switch media {
		case api.MediaJSON:
			return p.typeOf(content.Schema)
		case api.MediaStream:
			frame := content.Schema.Properties
			return fmt.Sprintf("stream of %s, ending with %s", p.typeOf(frame["item"]), p.typeOf(frame["end"]))
		case api.MediaEvents:
			return "server-sent events with " + p.link("Event")
		}
		return "`" + media + "`"
	}
	return "no body"
}

func (p *routesPage) typeOf(s *wireSchema) string {
	var choices []string
	switch {
	case s == nil || s.Ref == "" && s.Type == nil && s.AnyOf == nil:
		return "any value"
	case s.Ref != "":
		return p.link(path.Base(s.Ref))
	case s.Enum != nil:
		for _, value := range s.Enum {
			choices = append(choices, fmt.Sprintf("`%q`", value))
		}
		return strings.Join(choices, ", ")
	case s.Properties != nil:
		return "object with `" + strings.Join(slices.Sorted(maps.Keys(s.Properties)), "`, `") + "`"
	case s.AnyOf != nil:
		for _, choice := range s.AnyOf {
			choices = append(choices, p.typeOf(choice))
		}
		return strings.Join(choices, ", or ")
	}
	for name := range strings.FieldsSeq(strings.Trim(fmt.Sprint(s.Type), "[]")) {
		switch name {
		case "array":
			name = "list of " + p.typeOf(s.Items)
		case "object":
			name = "map of " + p.typeOf(s.AdditionalProperties)
		}
		choices = append(choices, name)
	}
	return strings.Join(choices, " or ")
}

// link returns a link to an object, and adds the object to the page.
func (p *routesPage) link(name string) string {
	s := p.schemas[name]
	if len(s.Properties) == 0 {
		return "an empty object"
	}
	if p.objects[name] == "" {
		table := "| Field | Type | Description |\n|---|---|---|\n"
		p.objects[name] = table // An object can refer to itself.
		for _, field := range slices.Sorted(maps.Keys(s.Properties)) {
			property, mark := s.Properties[field], ""
			if slices.Contains(s.Required, field) {
				mark = `\*`
			}
			description := strings.ReplaceAll(markdownText(property.Description), "|", `\|`)
			table += fmt.Sprintf("| `%s`%s | %s | %s |\n", field, mark, p.typeOf(property), description)
		}
		p.objects[name] = table
	}
	return fmt.Sprintf("[%s](#%s)", name, strings.ToLower(strings.ReplaceAll(name, ".", "")))
}

// markdownText escapes the characters that Markdown would interpret, outside of code spans.
func markdownText(text string) string {
	escape := strings.NewReplacer("*", `\*`, "<", "&lt;", "[", `\[`)
	parts := strings.Split(text, "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = escape.Replace(parts[i])
	}
	return strings.Join(parts, "`")
}
