package upgrade_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

func TestOpenAPIIsKept(t *testing.T) { forEachRecording(t, releases[2:], testOpenAPI) }

// testOpenAPI checks that a client that was generated from the release's document keeps working.
func testOpenAPI(t *testing.T, r recorded) {
	addr := holdAddress(t)
	c := start(t, clustertest.Config{Binary: r.binary(t), Via: withEnv(map[string][]string{"master": {"MW_MASTER_API_LISTEN=" + addr}})})
	must(c.StartMaster("master"))(t)
	document := awaitAPI(t, addr)
	if recording() {
		r.write(t, "openapi.json", string(document))
	}
	old, current := parseContract(t, must(os.ReadFile(r.path("openapi.json")))(t)), parseContract(t, document)
	if len(old.types) < 1000 {
		t.Fatalf("found only %d routes and fields in the recording", len(old.types))
	}
	for _, name := range slices.Sorted(maps.Keys(old.types)) {
		was, is := old.types[name], current.types[name]
		isRequest := strings.Contains(name, " request")
		switch {
		case isRequest && current.acceptsAnything(name):
		case is == nil:
			t.Errorf("%s is missing", name)
		case isRequest && !is.includes(was), !isRequest && !was["any"] && !was.includes(is):
			t.Errorf("%s had the types %v, and has %v", name, was, is)
		case !isRequest && old.required[name] && !current.required[name]:
			t.Errorf("%s has become optional", name)
		}
	}
	for name := range current.required {
		if strings.Contains(name, " request") && !old.required[name] && old.hasFields(parentField(name)) {
			t.Errorf("%s has become required", name)
		}
	}
	kept := schemaNames(t, document)
	for _, name := range schemaNames(t, must(os.ReadFile(r.path("openapi.json")))(t)) {
		if !slices.Contains(kept, name) {
			t.Errorf("the schema %s is missing: if its Go type has moved, add it to releasedSchemaNames", name)
		}
	}
}

// schemaNames returns the names from which generated clients derive the names of their types.
func schemaNames(t *testing.T, document []byte) []string {
	var parsed struct {
		Components struct{ Schemas map[string]json.RawMessage }
	}
	if err := json.Unmarshal(document, &parsed); err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(maps.Keys(parsed.Components.Schemas))
}

// holdAddress reserves a loopback address until the test ends.
func holdAddress(t *testing.T) string {
	held := must(clustertest.HoldAddress())(t)
	t.Cleanup(held.Release)
	return held.String()
}

// awaitAPI waits until a master serves the API, and returns its OpenAPI document.
func awaitAPI(t *testing.T, addr string) (document []byte) {
	await(t, "the API", func() bool {
		response, err := http.Get("http://" + addr + "/v1/openapi.json")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		document, err = io.ReadAll(response.Body)
		return err == nil && response.StatusCode == http.StatusOK
	})
	return document
}

// A contract lists the operations, parameters and fields of an OpenAPI document, under names such as
// "submitTasks post /v1/tasks request application/json.env".
type contract struct {
	schemas  map[string]*schema
	types    map[string]nameSet
	required nameSet
}

type schema struct {
	Ref                  string `json:"$ref"`
	Type                 any
	Properties           map[string]*schema
	AdditionalProperties json.RawMessage
	Required             []string
	Items                *schema
	AnyOf, OneOf, AllOf  []*schema
}

func parseContract(t *testing.T, data []byte) *contract {
	type body struct {
		Content map[string]struct{ Schema *schema }
	}
	var document struct {
		Components struct{ Schemas map[string]*schema }
		Paths      map[string]map[string]struct {
			OperationID string
			Parameters  []struct {
				In, Name string
				Required bool
				Schema   *schema
			}
			RequestBody body
			Responses   map[string]body
		}
	}
	check(t, json.Unmarshal(data, &document))
	c := &contract{document.Components.Schemas, make(map[string]nameSet), make(nameSet)}
	for route, methods := range document.Paths {
		for method, op := range methods {
			name := op.OperationID + " " + method + " " + route
			c.types[name+" request"] = nameSet{}
			for _, p := range op.Parameters {
				parameter := name + " request." + p.In + ":" + p.Name
				if c.add(parameter, p.Schema, nil); p.Required {
					c.required.add(parameter)
				}
			}
			bodies := maps.Clone(op.Responses)
			bodies["request"] = op.RequestBody
			for status, b := range bodies {
				c.types[name+" "+status] = nameSet{}
				for mediaType, content := range b.Content {
					c.add(name+" "+status+" "+mediaType, content.Schema, nil)
				}
			}
		}
	}
	return c
}

// add lists a schema and its fields. The enclosing references end the descent into a recursive schema.
func (c *contract) add(name string, s *schema, enclosing []string) {
	if s == nil || slices.Contains(enclosing, s.Ref) {
		return
	}
	if s.Ref != "" {
		c.add(name, c.schemas[path.Base(s.Ref)], append(enclosing, s.Ref))
		return
	}
	if c.types[name] == nil {
		c.types[name] = make(nameSet)
	}
	alternatives := slices.Concat(s.AnyOf, s.OneOf, s.AllOf)
	if s.Type != nil {
		for one := range strings.FieldsSeq(strings.Trim(fmt.Sprint(s.Type), "[]")) {
			c.types[name].add(one)
		}
	} else if alternatives == nil {
		c.types[name].add("any")
	}
	for _, alternative := range alternatives {
		c.add(name, alternative, enclosing)
	}
	for field, inner := range s.Properties {
		c.add(name+"."+field, inner, enclosing)
	}
	for _, field := range s.Required {
		c.required.add(name + "." + field)
	}
	if values := new(schema); json.Unmarshal(s.AdditionalProperties, values) == nil {
		c.add(name+".*", values, enclosing)
	}
	c.add(name+".[]", s.Items, enclosing)
}

// acceptsAnything reports whether a field, or a field that contains it, has no constraints.
func (c *contract) acceptsAnything(name string) bool {
	return name != "" && (c.types[name]["any"] || c.acceptsAnything(parentField(name)))
}

// hasFields reports whether a name is a request, which has no type, or a value that can be an object.
func (c *contract) hasFields(name string) bool {
	types, ok := c.types[name]
	return ok && (len(types) == 0 || types["object"] || types["any"])
}

func parentField(name string) string { return name[:max(0, strings.LastIndex(name, "."))] }

func (s nameSet) includes(other nameSet) bool {
	for name := range other {
		if !s[name] {
			return false
		}
	}
	return true
}
