package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/option"
)

// expandParams replaces $(mw.params.NAME) in the workflow's fields and steps. It returns the parameters whose values
// it has inserted, and a warning for each reference that stays literal.
func expandParams(w *api.Workflow) (inserted, warnings []string, err error) {
	x := &option.ParamExpander{Params: texts(w.Params)}
	expandFields(x, reflect.ValueOf(w).Elem(), "")
	if x.Err != nil {
		return nil, nil, x.Err
	}
	warnings = slices.Clone(x.Warnings)
	for _, name := range slices.Sorted(maps.Keys(w.Tasks)) {
		r := w.Tasks[name]
		expandStep(&r, x)
		if x.Err != nil {
			return nil, nil, fmt.Errorf("%.80s: %w", name, x.Err)
		}
		for _, text := range x.Warnings[len(warnings):] {
			warnings = append(warnings, fmt.Sprintf("%.80s: %s", name, text))
		}
		w.Tasks[name] = r
	}
	return x.Inserted(), warnings, nil
}

func expandStep(r *api.TaskRequest, x *option.ParamExpander) {
	shell, isFanOut := x.Field("shell", r.Shell, ""), len(r.Array)+len(r.Values)+len(r.EachFrom.Tasks) > 0
	expandFields(x, reflect.ValueOf(r).Elem(), shell)
	for i, value := range r.Values {
		r.Values[i] = x.JSON("values", value)
	}
	if len(r.Stdin) > 0 {
		r.Stdin = []byte(x.Field("stdin", string(r.Stdin), shell))
	}
	r.Script = x.Command("script", r.Script, shell, isFanOut)
	var words api.List
	switch {
	case r.Handler != "":
		r.Run = x.JSON("run", r.Run)
	case len(r.Run) == 0 || json.Unmarshal(r.Run, &words) != nil || api.CheckSurrogates(r.Run) != nil: // ParseSpec reports the error.
	case bytes.HasPrefix(r.Run, []byte(`"`)):
		r.Run, _ = json.Marshal(x.Command("run", words[0], shell, isFanOut)) // a string always has an encoding
	case bytes.HasPrefix(r.Run, []byte("[")):
		r.Run, _ = json.Marshal(x.Arguments(words, isFanOut))
	}
}

// expandFields expands the options in a struct that are strings, or lists or maps of strings.
func expandFields(x *option.ParamExpander, request reflect.Value, shell string) {
	for _, f := range reflect.VisibleFields(request.Type()) {
		field := request.FieldByIndex(f.Index)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if field.IsZero() || slices.Contains([]string{"script", "params", "description"}, name) {
			continue
		}
		switch value := field.Interface().(type) {
		case string, api.Text:
			field.SetString(x.Field(name, field.String(), shell))
		case api.ItemSource:
			for i, text := range value.Tasks {
				value.Tasks[i] = x.Field(name, text, shell)
			}
		case api.List:
			for i, text := range value {
				value[i] = x.Field(name, text, shell)
			}
		case map[string]api.Text:
			expanded := make(map[string]api.Text, len(value))
			for _, key := range slices.Sorted(maps.Keys(value)) {
				expanded[x.Field(name, key, shell)] = api.Text(x.Field(name, string(value[key]), shell))
			}
			field.Set(reflect.ValueOf(expanded))
		}
	}
}
