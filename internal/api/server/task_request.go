package server

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ParseSpec converts a request to a task, without its dependencies.
func ParseSpec(r api.TaskRequest) (task.Spec, submit.Elements, error) {
	return parseRequest(r, task.Spec{})
}

// parseRequest is like [ParseSpec]. The base has the fields that a workflow adds, such as its version.
func parseRequest(r api.TaskRequest, base task.Spec) (spec task.Spec, _ submit.Elements, err error) {
	if base.Version < 2 && r.EachFrom.Format != "" {
		return spec, submit.Elements{}, errors.New(`the format of "each-from" is only for workflows`)
	}
	in := requestOptions(&r)
	base.ItemFormat = r.EachFrom.Format
	in.Command = base
	if err = cmp.Or(readRun(r, &in.Command), readLineage(r.Lineage, &in.Command), readFailureHandler(r, &in.Command), readValues(r, &in)); err == nil {
		spec, err = option.Parse(in)
	}
	if err == nil && spec.Version < 2 {
		err = option.ApplyScript(&spec, scriptUse(r))
	}
	if err != nil {
		return spec, submit.Elements{}, err
	}
	elements, err := option.ParseArray(in, &spec)
	if err == nil && r.Join {
		err = ops.CheckJoin(spec)
	}
	return spec, submit.Elements(elements), cmp.Or(err, spec.Validate())
}

func scriptUse(r api.TaskRequest) option.ScriptUse {
	return option.ScriptUse{IsScript: r.Script != "", HasItems: len(r.Values)+len(r.EachFrom.Tasks) > 0, HasNumbers: len(r.Array) > 0}
}

// hasUnusedShell reports whether the request names a shell, although neither the task nor a hook is a command line.
func hasUnusedShell(r api.TaskRequest) bool {
	isLine := r.Handler == "" && !bytes.HasPrefix(r.Run, []byte("["))
	return r.Shell != "" && !isLine && r.OnSuccess == "" && r.OnFailure == ""
}

func readFailureHandler(r api.TaskRequest, spec *task.Spec) error {
	switch {
	case r.OnFailureHandler == "":
	case r.OnFailure != "":
		return errors.New(`give "on-failure" or "on-failure-handler", not both`)
	default:
		spec.OnFailure = &task.Spec{Handler: r.OnFailureHandler}
	}
	return nil
}

// readValues sets the option "each". If a handler's values are too large, it moves them to the payload.
func readValues(r api.TaskRequest, in *option.Input) (err error) {
	isLarge := func(value json.RawMessage) bool {
		return len(value) >= array.MaxValue && new(array.Values).Add(value) != nil
	}
	switch {
	case r.Values == nil:
		return nil
	case len(r.Values) == 0:
		return errors.New(`"values" is empty`)
	case r.Handler == "":
		for i, value := range r.Values {
			if err := api.CheckSurrogates(value); err != nil {
				return fmt.Errorf("value %d: %w", i+1, err)
			}
		}
	case len(r.Run) == 0 && slices.ContainsFunc(r.Values, isLarge):
		in.Command.Requires = []string{records.PayloadListCapability}
		in.Command.Payload, r.Values, err = records.PackPayloads(r.Values)
	}
	in.Values["each"] = r.Values
	return err
}

func texts(m map[string]api.Text) (out map[string]string) {
	if len(m) > 0 {
		out = make(map[string]string, len(m))
	}
	for name, text := range m {
		out[name] = string(text)
	}
	return out
}

func readRun(r api.TaskRequest, spec *task.Spec) error {
	switch {
	case r.Script != "" && (r.Handler != "" || len(r.Run) > 0):
		return errors.New(`"script" cannot be combined with "run" or "handler"`)
	case r.Script != "":
		spec.Shell = r.Script
		return nil
	case r.Handler != "":
		spec.Handler, spec.Payload = r.Handler, r.Run
		return nil
	case bytes.HasPrefix(r.Run, []byte(`"`)):
		return cmp.Or(json.Unmarshal(r.Run, &spec.Shell), api.CheckSurrogates(r.Run))
	case bytes.HasPrefix(r.Run, []byte("[")):
		if err := json.Unmarshal(r.Run, (*api.List)(&spec.Argv)); err != nil {
			return fmt.Errorf(`field "run": %w`, err)
		}
		return api.CheckSurrogates(r.Run)
	}
	return errors.New(`a task needs "handler", or "run" with a command line or a list of arguments`)
}

// ParseDependencies parses a request's dependency fields; see [option.ParseDependencies].
func ParseDependencies(r api.TaskRequest, steps map[string]int) ([]ops.Dependency, []task.StepAfter, error) {
	if len(r.After)+len(r.AfterAny)+len(r.AfterFailed)+len(r.AfterEach)+len(r.EachFrom.Tasks) == 0 {
		return nil, nil, nil // A plain task avoids a second pass over its fields.
	}
	existing, within, err := option.ParseDependencies(requestOptions(new(r)), steps)
	var converted []ops.Dependency
	for _, d := range existing {
		converted = append(converted, ops.Dependency{After: d.After, Key: d.Key, Source: d.Source})
	}
	return converted, within, err
}

var parentPattern = regexp.MustCompile(`^task-\d{10,19}(\.\d{1,19})?$`)

func readLineage(l api.Lineage, spec *task.Spec) error {
	if l != (api.Lineage{}) && (l.Depth < 1 || !parentPattern.MatchString(l.Parent)) {
		return fmt.Errorf("parent is %.40q and depth is %d, want an ID such as task-0000000042 and a depth of at least 1", l.Parent, l.Depth)
	}
	spec.Parent, spec.Depth = task.ID(l.Parent), min(l.Depth, task.MaxDepth)
	return nil
}

// optionFields lists the fields of a [api.TaskRequest] that the shared parser reads, each with its option's name.
var optionFields = sync.OnceValue(func() (fields []reflect.StructField) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[api.TaskRequest]()) {
		f.Name, _, _ = strings.Cut(f.Tag.Get("json"), ",")
		if option.Find(f.Name).Name != "" && f.Name != "handler" {
			fields = append(fields, f)
		}
	}
	return fields
})

// requestOptions returns the request's nonzero options for the shared parser.
func requestOptions(r *api.TaskRequest) option.Input {
	request, values := reflect.ValueOf(r).Elem(), make(map[string]any)
	for _, f := range optionFields() {
		if field := request.FieldByIndex(f.Index); !field.IsZero() {
			values[f.Name] = optionValue(f.Name, reflect.Indirect(field).Interface())
		}
	}
	return option.Input{Values: values, Quote: true, Unmet: unmetField}
}

// optionValue converts a field to the Go type of its [option.Type].
func optionValue(name string, field any) any {
	switch v := field.(type) {
	case api.Text:
		return string(v)
	case api.Duration:
		return time.Duration(v)
	case api.ItemSource:
		return []string(v.Tasks)
	case api.List:
		if option.Find(name).Type != option.Ranges {
			return []string(v)
		}
		return strings.Join(v, ",")
	case map[string]api.Text:
		return texts(v)
	}
	return field
}

// unmetField decides about a field that lacks the field that it requires. Clients merge their defaults into
// a request, so a backoff without retries is no error.
func unmetField(name string) option.Verdict {
	if name == "key-for" {
		return option.Refuse
	}
	return option.Keep
}
