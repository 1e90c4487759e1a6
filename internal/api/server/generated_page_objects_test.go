package server

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	maxInlineFields = 3 // An object that only one route uses is described at that route, if it is this small.
	maxSharedFields = 2 // Two objects with more identical fields need an entry in pageBases.
)

// pageObjects formats the types and objects of the routes page.
type pageObjects struct {
	schemas map[string]*wireSchema
	uses    map[string]int      // the number of references to each schema
	pending []string            // the schemas that are linked, but have no section yet
	rows    map[string][]string // the rows of each linked schema, once it has a section
	enums   []namedEnum
}

// A namedEnum is a set of values that several fields have.
type namedEnum struct {
	name   string
	values []string
}

func newPageObjects(document wireDocument, routes []pageRoute) *pageObjects {
	o := &pageObjects{schemas: document.Components.Schemas, uses: map[string]int{}, rows: map[string][]string{}}
	o.enums = []namedEnum{
		{"final state", o.schemas["Outcome"].Properties["state"].Enum},
		{"attempt outcome", o.schemas["task.Attempt"].Properties["outcome"].Enum},
	}
	o.rows["Problem"] = nil // The page ends with its section.
	o.count(&wireSchema{Ref: "Problem"})
	for _, r := range routes {
		bodies := map[string]*wireSchema{} // A route's responses count once.
		for _, response := range r.wire.Responses {
			for media, content := range response.Content {
				bodies[media] = content.Schema
			}
		}
		for _, content := range r.wire.RequestBody.Content {
			bodies["request"] = content.Schema
		}
		o.count(&wireSchema{Properties: bodies})
	}
	for _, base := range pageBases {
		o.uses[base]++
	}
	return o
}

func (o *pageObjects) count(s *wireSchema) {
	if s == nil {
		return
	}
	if name := path.Base(s.Ref); s.Ref != "" {
		o.uses[name]++
		if o.uses[name] == 1 {
			o.count(o.schemas[name])
		}
	}
	for _, inner := range slices.Concat(s.AnyOf, slices.Collect(maps.Values(s.Properties)), []*wireSchema{s.Items, s.AdditionalProperties}) {
		o.count(inner)
	}
}

// enumRows returns the rows of the named enums in the table of types.
func (o *pageObjects) enumRows() (rows string) {
	for _, enum := range o.enums {
		rows += fmt.Sprintf("| %s | One of the strings %s. |\n", enum.name, codeList(enum.values))
	}
	return rows
}

func (o *pageObjects) isEmpty(s *wireSchema) bool {
	return s.Ref != "" && len(o.schemas[path.Base(s.Ref)].Properties) == 0
}

// bodyOf is like typeOf, but lists the fields of a small object that nothing else uses.
func (o *pageObjects) bodyOf(s *wireSchema) string {
	name := path.Base(s.Ref)
	if s.Ref == "" || o.uses[name] > 1 || len(o.schemas[name].Properties) > maxInlineFields {
		return o.typeOf(s)
	}
	text := "object"
	for _, field := range slices.Sorted(maps.Keys(o.schemas[name].Properties)) {
		label, kind, description := o.field(name, field)
		text += fmt.Sprintf("\n    - %s (%s): %s", label, kind, description)
	}
	return text
}

func (o *pageObjects) typeOf(s *wireSchema) string {
	switch {
	case s == nil || s.Ref == "" && s.Type == nil && s.AnyOf == nil:
		return "any value"
	case s.Ref != "":
		return o.link(path.Base(s.Ref))
	case s.Enum != nil:
		return o.enum(s.Enum)
	case s.AnyOf != nil:
		return o.alternatives(s.AnyOf)
	case s.Format == "date-time":
		return "time"
	case s.ContentEncoding == "base64":
		return "base64"
	case strings.HasSuffix(s.Description, durationFormat):
		return "duration"
	}
	switch types := strings.Trim(fmt.Sprint(s.Type), "[]"); types {
	case "array null":
		return headingLink("task IDs", "Types")
	case "string number boolean":
		return headingLink("scalar", "Types")
	case "array":
		return "list of " + o.typeOf(s.Items)
	case "object":
		return "map of " + o.typeOf(s.AdditionalProperties)
	default:
		return strings.ReplaceAll(types, " ", " or ")
	}
}

func (o *pageObjects) alternatives(schemas []*wireSchema) string {
	var choices []string
	for _, s := range schemas {
		switch {
		case s.Properties["base64"] != nil:
			return headingLink("bytes", "Types")
		case s.Items != nil && len(choices) == 1 && o.typeOf(s.Items) == choices[0]:
			choices = append(choices, "a list of them")
		case s.Type != "null":
			choices = append(choices, o.typeOf(s))
		}
	}
	return strings.Join(choices, ", or ")
}

func (o *pageObjects) enum(values []string) string {
	values = slices.DeleteFunc(slices.Clone(values), func(value string) bool { return value == "" }) // It means the default.
	for _, enum := range o.enums {
		rest := slices.DeleteFunc(slices.Clone(values), func(value string) bool { return slices.Contains(enum.values, value) })
		if len(values)-len(rest) == len(enum.values) {
			return strings.TrimSuffix(headingLink(enum.name, "Types")+", "+codeList(rest), ", ``")
		}
	}
	return codeList(values)
}

func codeList(words []string) string { return "`" + strings.Join(words, "`, `") + "`" }

func pageName(schema string) string {
	return cmp.Or(pageNames[schema], schema[strings.Index(schema, ".")+1:])
}

// link returns a link to an object. The next flush writes the object, unless the page already has it.
func (o *pageObjects) link(name string) string {
	if target := storedObjects[name]; target != "" {
		return fmt.Sprintf("[%s](%s)", pageName(name), target)
	}
	if _, isLinked := o.rows[name]; !isLinked {
		o.rows[name], o.pending = nil, append(o.pending, name)
	}
	return headingLink(pageName(name), pageName(name))
}

// flush returns the sections of the pending objects, and of the objects that they refer to.
func (o *pageObjects) flush() (text string) {
	for len(o.pending) > 0 {
		name := o.pending[0]
		o.pending = o.pending[1:]
		text += o.section(name)
	}
	return text
}

func (o *pageObjects) section(name string) string {
	base, shared := pageBases[name], []string(nil)
	for _, field := range slices.Sorted(maps.Keys(o.schemas[name].Properties)) {
		row := o.row(name, field)
		if base != "" && o.schemas[base].Properties[field] != nil && row == o.row(base, field) {
			shared = append(shared, field)
		} else {
			o.rows[name] = append(o.rows[name], row)
		}
	}
	intro := ""
	switch {
	case base == "":
	case o.hasAllFields(name, base):
		intro = fmt.Sprintf("All fields of %s, with these additions or changes:\n\n", o.link(base))
	default:
		intro = fmt.Sprintf("The fields %s of %s, and:\n\n", codeList(shared), o.link(base))
	}
	return fmt.Sprintf("\n### %s\n\n%s| Field | Type | Description |\n|---|---|---|\n%s", pageName(name), intro, strings.Join(o.rows[name], ""))
}

func (o *pageObjects) hasAllFields(name, base string) bool {
	for field := range o.schemas[base].Properties {
		if o.schemas[name].Properties[field] == nil {
			return false
		}
	}
	return true
}

func (o *pageObjects) row(name, field string) string {
	label, kind, description := o.field(name, field)
	return fmt.Sprintf("| %s | %s | %s |\n", label, kind, strings.ReplaceAll(description, "|", `\|`))
}

func (o *pageObjects) field(name, field string) (label, kind, description string) {
	s := o.schemas[name]
	label, kind, description = "`"+field+"`", o.typeOf(s.Properties[field]), ownDescription(s.Properties[field])
	if slices.Contains(s.Required, field) {
		label += `\*`
	}
	if s.Properties[field].Enum != nil && strings.HasPrefix(description, "One of ") {
		kind = "string" // The description lists the values.
	}
	return label, kind, markdownText(description)
}

// These sentences end the descriptions of all fields of a type. The table of types replaces them.
const (
	durationFormat = ` A duration such as "1m30s", or a number of seconds.`
	bytesFormat    = " Text, or bytes in base64."
)

// ownDescription returns a field's description without the format of its type.
func ownDescription(s *wireSchema) string {
	return strings.TrimSuffix(strings.TrimSuffix(s.Description, durationFormat), bytesFormat)
}

// checkLayout fails if the page repeats a group of fields, shows Go syntax, or lacks an object that the layout names.
func (o *pageObjects) checkLayout(t *testing.T) {
	t.Helper()
	names, goLink := slices.Sorted(maps.Keys(o.rows)), regexp.MustCompile(`\\\[[A-Z]\w*\]`)
	for i, name := range names {
		for _, other := range names[:i] {
			repeated := slices.DeleteFunc(slices.Clone(o.rows[name]), func(row string) bool { return !slices.Contains(o.rows[other], row) })
			if len(repeated) > maxSharedFields {
				t.Errorf("%s and %s have %d identical fields; add an entry to pageBases", name, other, len(repeated))
			}
		}
		if link := goLink.FindString(strings.Join(o.rows[name], "")); link != "" {
			t.Errorf("a description in %s has the Go link %s, which the page cannot resolve", name, link)
		}
	}
	for _, name := range slices.Concat(slices.Collect(maps.Keys(pageNames)), slices.Collect(maps.Keys(pageBases))) {
		if !slices.Contains(names, name) {
			t.Errorf("the layout names %s, which has no section on the page", name)
		}
	}
}
