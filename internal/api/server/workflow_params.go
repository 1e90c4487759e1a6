package server

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/workflow"
)

// An expansion holds what [expandWorkflow] has found in a request.
type expansion struct {
	inserted []string            // see task.Workflow.Inserted
	itemIn   map[string][]string // by step; see task.Spec.ItemIn
	defaults workflow.HookDefaults
}

// expandWorkflow inserts the parameters into a workflow's fields and steps, and applies its defaults.
func expandWorkflow(w *api.Workflow) (e expansion, err error) {
	x, defaults := &option.ParamExpander{Params: texts(w.Params)}, *cmp.Or(w.Defaults, new(api.Defaults))
	in := x.Inserter(false)
	insertIntoFields(in, reflect.ValueOf(w).Elem())
	e = expansion{itemIn: make(map[string][]string)}
	e.defaults = workflow.HookDefaults{Dir: in.Text("dir", defaults.Dir), Queue: in.Text("queue", defaults.Queue)}
	if x.Err != nil {
		return e, x.Err
	}
	for _, name := range slices.Sorted(maps.Keys(w.Tasks)) {
		r := w.Tasks[name]
		r.Dir, r.Queue = cmp.Or(r.Dir, defaults.Dir), cmp.Or(r.Queue, defaults.Queue)
		in := x.Inserter(len(r.Array)+len(r.Values)+len(r.EachFrom.Tasks) > 0)
		insertIntoStep(in, &r)
		if x.Err != nil {
			return e, fmt.Errorf("%.80s: %w", name, x.Err)
		}
		w.Tasks[name], e.itemIn[name] = r, in.ItemIn
	}
	e.inserted = x.Inserted()
	return e, nil
}

func insertIntoStep(in *option.Inserter, r *api.TaskRequest) {
	var words api.List
	switch {
	case r.Handler != "":
		r.Run = in.JSON("run", r.Run)
	case !bytes.HasPrefix(r.Run, []byte("[")):
	case json.Unmarshal(r.Run, &words) == nil && api.CheckSurrogates(r.Run) == nil: // Otherwise parseRequest reports the error.
		r.Run, _ = json.Marshal(in.List("run", words)) // A list of strings always has an encoding.
	}
	insertIntoFields(in, reflect.ValueOf(r).Elem())
	for i, value := range r.Values {
		r.Values[i] = in.JSON("values", value)
	}
	if len(r.Stdin) > 0 {
		r.Stdin = []byte(in.Text("stdin", string(r.Stdin)))
	}
}

// insertIntoFields expands the options in a struct that are strings, or lists or maps of strings.
func insertIntoFields(in *option.Inserter, request reflect.Value) {
	for _, f := range reflect.VisibleFields(request.Type()) {
		field := request.FieldByIndex(f.Index)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if field.IsZero() || slices.Contains([]string{"params", "description"}, name) {
			continue
		}
		switch value := field.Interface().(type) {
		case string, api.Text:
			field.SetString(in.Text(name, field.String()))
		case api.List:
			copy(value, in.List(name, value))
		case *api.List:
			copy(*value, in.List(name, *value))
		case api.ItemSource:
			copy(value.Tasks, in.List(name, value.Tasks))
		case map[string]api.Text:
			expanded := make(map[string]api.Text, len(value))
			for _, key := range slices.Sorted(maps.Keys(value)) {
				key, text := in.Pair(name, key, string(value[key]))
				expanded[key] = api.Text(text)
			}
			field.Set(reflect.ValueOf(expanded))
		}
	}
}
