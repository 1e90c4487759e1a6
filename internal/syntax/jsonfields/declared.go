package jsonfields

import (
	"cmp"
	"reflect"
	"strings"
	"sync"
)

// Declared holds the types of a struct's fields by their JSON names.
type Declared map[string]reflect.Type

var declaredCache sync.Map // maps a struct type to its Declared

// Of returns the fields of a struct type, including those of embedded structs. The result is shared.
func Of(t reflect.Type) Declared {
	if cached, ok := declaredCache.Load(t); ok {
		return cached.(Declared)
	}
	all := make(Declared)
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "" && Indirect(f.Type).Kind() == reflect.Struct:
			for name, inner := range Of(Indirect(f.Type)) {
				all[name] = cmp.Or(all[name], inner)
			}
		case f.IsExported() && name != "-":
			all[cmp.Or(name, f.Name)] = f.Type
		}
	}
	declaredCache.Store(t, all)
	return all
}

// Find returns the declared name and the type of a field, or a nil type for an unknown field. It ignores
// case, as encoding/json does.
func (d Declared) Find(name string) (string, reflect.Type) {
	if t, ok := d[name]; ok {
		return name, t
	}
	for declared, t := range d {
		if strings.EqualFold(declared, name) {
			return declared, t
		}
	}
	return name, nil
}

// Indirect returns the type that a pointer type points to, and any other type unchanged.
func Indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
