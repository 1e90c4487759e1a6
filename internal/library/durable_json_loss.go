package library

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
)

const (
	maxExactInteger = 1 << 53 // in a float64
	maxLossDepth    = 100
)

// selfEncoding lists the interfaces of types that choose their own stored form.
var selfEncoding = []reflect.Type{reflect.TypeFor[json.Marshaler](), reflect.TypeFor[encoding.TextMarshaler]()}

// protoMessage matches protocol buffers, whose unexported fields are bookkeeping.
var protoMessage = reflect.TypeFor[interface{ ProtoMessage() }]()

// A lossPlace describes where a value is inside a result.
type lossPlace struct {
	depth        int
	isUntyped    bool // inside an interface, where JSON decodes every number as a float64
	inThirdParty bool // the nearest struct satisfies [isThirdPartyRecord]
}

// findJSONLoss describes a part of a value that JSON does not restore as a T, or returns "". [json.Marshal] must have
// accepted the value.
func findJSONLoss[T any](value T) string {
	// The field keeps the static type. It is not addressable, like the argument of json.Marshal.
	return lossIn(reflect.ValueOf(struct{ Value T }{value}).Field(0), lossPlace{})
}

func lossIn(v reflect.Value, at lossPlace) (loss string) {
	if at.depth++; !v.IsValid() || at.depth > maxLossDepth || encodesItself(v) {
		return ""
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		at.isUntyped = at.isUntyped || v.Kind() == reflect.Interface
		return lossIn(v.Elem(), at)
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && loss == "" && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			loss = lossIn(v.Index(i), at)
		}
	case reflect.Map:
		for _, element := range v.Seq2() {
			loss = cmp.Or(loss, lossIn(element, at))
		}
	case reflect.Struct:
		return lossInFields(v, at)
	default:
		if at.isUntyped && isRounded(v) {
			return "JSON rounds a large integer in a value of the type any; use a struct with an integer field"
		}
	}
	return loss
}

// encodesItself reports whether a value needs no search. JSON calls a pointer's methods only for an addressable value.
func encodesItself(v reflect.Value) bool {
	t := v.Type()
	if t.PkgPath() == "" {
		return false
	}
	if v.CanAddr() {
		t = reflect.PointerTo(t)
	}
	return slices.ContainsFunc(selfEncoding, t.Implements) || reflect.PointerTo(v.Type()).Implements(protoMessage)
}

func isRounded(v reflect.Value) bool {
	var magnitude uint64
	switch {
	case v.CanInt():
		magnitude = uint64(max(v.Int(), -v.Int()))
	case v.CanUint():
		magnitude = v.Uint()
	}
	for magnitude > maxExactInteger && magnitude%2 == 0 {
		magnitude /= 2
	}
	return magnitude > maxExactInteger
}

func lossInFields(v reflect.Value, at lossPlace) (loss string) {
	isRecord := isThirdPartyRecord(v.Type())
	mayDrop := isRecord || at.inThirdParty && isThirdParty(v.Type().PkgPath())
	at.inThirdParty = mayDrop
	for i := 0; i < v.NumField() && loss == ""; i++ {
		field, value := v.Type().Field(i), v.Field(i)
		switch {
		case field.Tag.Get("json") == "-", holdsNoData(field.Type):
		case field.IsExported(), field.Anonymous && reflect.Indirect(value).Kind() == reflect.Struct:
			loss = lossIn(value, at)
		case !mayDrop && !value.IsZero():
			const format = `JSON drops the unexported field %s of %s; export the field, tag it with json:"-", or return another type`
			loss = fmt.Sprintf(format, field.Name, v.Type())
		}
	}
	return loss
}

// holdsNoData reports whether a type is a lock, a channel or a function.
func holdsNoData(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.PkgPath() == "sync" || t.Kind() == reflect.Chan || t.Kind() == reflect.Func
}

// isThirdPartyRecord reports whether a struct belongs to another module and has a field that JSON stores, like the
// response of an SDK. The program cannot tag its other fields, which hold details such as HTTP headers.
func isThirdPartyRecord(t reflect.Type) bool {
	return isThirdParty(t.PkgPath()) && slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.IsExported() && !f.Anonymous && f.Tag.Get("json") != "-"
	})
}

// isThirdParty reports whether a package is outside the standard library and the program's module.
func isThirdParty(path string) bool {
	host, _, _ := strings.Cut(path, "/")
	return strings.Contains(host, ".") && !strings.HasPrefix(strings.TrimSuffix(path, "_test")+"/", mainModule()+"/")
}

var mainModule = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Main.Path
	}
	return ""
})
