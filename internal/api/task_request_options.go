package api

import (
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/policy/option"
)

// optionFields lists the fields of a [TaskRequest] that the shared parser reads, each with its option's name.
var optionFields = sync.OnceValue(func() (fields []reflect.StructField) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[TaskRequest]()) {
		f.Name, _, _ = strings.Cut(f.Tag.Get("json"), ",")
		if option.Find(f.Name).Name != "" && f.Name != "handler" {
			fields = append(fields, f)
		}
	}
	return fields
})

// options returns the request's nonzero options for the shared parser.
func (r *TaskRequest) options() option.Input {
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
	case Text:
		return string(v)
	case Duration:
		return time.Duration(v)
	case List:
		if option.Find(name).Type == option.Tasks {
			return []string(v)
		}
		return strings.Join(v, ",")
	case map[string]Text:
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
