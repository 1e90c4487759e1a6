package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// A typeProbe describes a request in which one field can be set to values of each JSON type.
type typeProbe struct {
	line, body string // %s in the body stands for the field and its value
	key        string // a valid key, if the value is a map
	text       string // a valid string
	integer    int    // a valid integer, if the field accepts integers
}

// typeProbes has an entry for each field that decodes any scalar, and leaves the check to the request's handler.
// Task 0 is an array with the elements 1 and 2, and the schedule "nightly" runs a workflow with the parameter A.
func typeProbes() map[string]typeProbe {
	const (
		tasks, workflows = "POST /v1/tasks", "POST /v1/workflows"
		held             = `{"run": "true", "hold": true}`
		command          = `{"run": "true", "hold": true, "retries": 1, %s}`
		step             = `{"version": 2, "tasks": {"1": ` + held + `, "1.5": ` + held + `, "b": {"run": "true", %s}}}`
		workflow         = `{"version": 2, "tasks": {"a": ` + held + `}, %s}`
	)
	with := func(body, fields string) string { return strings.Replace(body, "%s", fields+", %s", 1) }
	return map[string]typeProbe{
		"TaskRequest.label":           {tasks, command, "a", "x", 1},
		"TaskRequest.env":             {tasks, command, "A", "x", 1},
		"TaskRequest.secret":          {tasks, command, "A", "x", 1},
		"TaskRequest.on":              {tasks, command, "a", "x", 1},
		"TaskRequest.need":            {tasks, command, "gpus", "2", 2},
		"TaskRequest.outputs":         {tasks, command, "", "x", 1},
		"TaskRequest.after":           {workflows, step, "", "1", 1},
		"TaskRequest.after-any":       {workflows, step, "", "1", 1},
		"TaskRequest.after-failed":    {workflows, step, "", "1", 1},
		"TaskRequest.after-each":      {workflows, strings.ReplaceAll(step, `"run"`, `"array": "1-2", "run"`), "", "1", 1},
		"TaskRequest.cpus":            {tasks, command, "", "2", 2},
		"TaskRequest.gpus":            {tasks, command, "", "1", 1},
		"TaskRequest.mem":             {tasks, command, "", "1G", 1 << 30},
		"TaskRequest.max-mem":         {tasks, with(command, `"mem": "1M"`), "", "1G", 1 << 30},
		"TaskRequest.backoff":         {tasks, command, "", "1s..1m", 1},
		"TaskRequest.retry-on":        {tasks, command, "", "1-3", 1},
		"TaskRequest.fail-on":         {tasks, command, "", "1-3", 1},
		"TaskRequest.array":           {tasks, command, "", "1-3", 1},
		"TaskRequest.optional-secret": {workflows, step, "A", "x", 1},
		"TaskRequest.skip-on":         {workflows, step, "", "1-3", 1},
		"TaskRequest.each-from":       {workflows, step, "", "1", 1},
		"TaskRequest.undoes":          {workflows, with(step, `"finally": true`), "", "1", 1},
		"FormattedSource.step":        {workflows, strings.Replace(step, "%s", `"each-from": {%s}`, 1), "", "1", 1},
		"Workflow.params":             {workflows, workflow, "A", "x", 1},
		"Workflow.label":              {workflows, workflow, "a", "x", 1},
		"Workflow.secret":             {workflows, workflow, "A", "x", 1},
		"Workflow.optional-secret":    {workflows, workflow, "A", "x", 1},
		"Workflow.after":              {workflows, workflow, "", "0", 0},
		"ElementFilter.select":        {"POST /v1/tasks/0/elements/lookup", "{%s}", "", "1-2", 1},
		"ExtraRun.params":             {"POST /v1/schedules/nightly/run", "{%s}", "A", "x", 1},
	}
}

// requestFields returns the fields of all request bodies, under keys such as "TaskRequest.cpus".
func requestFields(operations []api.Operation) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	var visit func(t reflect.Type)
	visit = func(t reflect.Type) {
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			visit(t.Elem())
		case reflect.Struct:
			if t == reflect.TypeFor[api.ItemSource]() {
				t = reflect.TypeFor[api.FormattedSource]()
			}
			for _, f := range reflect.VisibleFields(t) {
				key := strings.TrimPrefix(t.String(), "api.") + "." + wireName(f)
				if f.IsExported() && !f.Anonymous && wireName(f) != "-" && fields[key] == nil {
					fields[key] = f.Type
					visit(f.Type)
				}
			}
		}
	}
	for _, op := range operations {
		if body, ok := op.Request.FieldByName("Body"); ok {
			visit(body.Type)
		}
	}
	return fields
}

// The page of routes lists a JSON type for a field if and only if the server accepts that type. The test has no step
// named "true", to which a boolean could refer.
func TestDocumentedTypesAreAccepted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.submit("alice", `{"run": "true", "hold": true, "array": "1-2"}`)
	f.expect(200, "", "alice", "PUT /v1/schedules/nightly",
		`{"cron": "0 0 1 1 *", "workflow": {"params": {"A": "a"}, "tasks": {"a": {"run": "true"}}}}`)
	for _, name := range []string{"x", "1", "1.5", "true"} {
		f.send("alice", "PUT /v1/secrets/"+name, `{"value": "secret"}`)
	}
	f.http = &http.Client{Transport: &http.Transport{}} // The fixture's client would fail on an undocumented type.
	defer f.http.CloseIdleConnections()

	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("mem:openapi.json", decodeNarrowedOpenAPI[any](t)); err != nil {
		t.Fatal(err)
	}
	anyScalar := []reflect.Type{
		reflect.TypeFor[api.Text](), reflect.TypeFor[api.List](), reflect.TypeFor[map[string]api.Text](), reflect.TypeFor[api.ItemSource](),
	}
	for key, fieldType := range requestFields(f.server.operations) {
		dot := strings.LastIndex(key, ".")
		object, field := key[:dot], key[dot+1:]
		object = strings.NewReplacer("limits.Owner", "owners.Limits").Replace(object) // its released name
		schema, err := compiler.Compile("mem:openapi.json#/components/schemas/" + object + "/properties/" + field)
		if err != nil {
			t.Errorf("%s: %v", key, err)
			continue
		}
		probe, hasProbe := typeProbes()[key]
		if !hasProbe && slices.Contains(anyScalar, fieldType) {
			t.Errorf("%s needs an entry in typeProbes", key)
			continue
		}
		accepts := func(value string) bool {
			return api.DecodeStrict([]byte(value), reflect.New(fieldType).Interface()) == nil
		}
		if hasProbe {
			accepts = func(value string) bool {
				return f.send("alice", probe.line, fmt.Sprintf(probe.body, fmt.Sprintf("%q: %s", field, value))).StatusCode < 300
			}
		}
		allows := func(value string) bool {
			return schema.Validate(must(jsonschema.UnmarshalJSON(strings.NewReader(value)))) == nil
		}
		for _, values := range probe.values() {
			isAccepted, isAllowed := slices.ContainsFunc(values, accepts), slices.ContainsFunc(values, allows)
			switch first := values[0][0]; {
			case first == '"' && schema.Enum != nil: // The handler checks which string it is.
			case first == '{' && schema.Ref != nil: // The object's fields have their own turn.
			case first != '[' && fieldType == reflect.TypeFor[api.IDs](): // A request may give one ID, but responses share the schema.
			case isAccepted != isAllowed:
				t.Errorf("%s: for values such as %s, accepted is %t, but documented is %t; see narrowedTypes", key, values[0], isAccepted, isAllowed)
			}
		}
	}
}

// values returns, for each JSON type, values of which the field must accept one if it accepts the type.
func (p typeProbe) values() (byType [][]string) {
	texts := []string{string(must(json.Marshal(p.text)))}
	if p.line == "" {
		texts = []string{`"1"`, `"1s"`, `"AAAA"`, `"2030-01-01T00:00:00Z"`}
	}
	scalars := [][]string{texts, {fmt.Sprint(p.integer)}, {"1.5", "0.5"}, {"true"}}
	for _, shape := range []string{"%s", "[%s]", `{"` + p.key + `": %s}`} {
		for _, scalar := range scalars {
			var values []string
			for _, value := range scalar {
				values = append(values, fmt.Sprintf(shape, value))
			}
			byType = append(byType, values)
		}
	}
	return byType
}
