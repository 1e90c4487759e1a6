package library

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

const (
	maxExactInteger = 1 << 53 // in a float64
	maxLossDepth    = 100
)

// selfEncoding lists the interfaces of types that choose their own stored form.
var selfEncoding = []reflect.Type{
	reflect.TypeFor[json.Marshaler](), reflect.TypeFor[encoding.TextMarshaler](),
	reflect.TypeFor[interface{ ProtoMessage() }](), // The unexported fields of a protocol buffer are bookkeeping.
}

// findJSONLoss describes a part of a value that JSON does not restore as a T, or returns "". [json.Marshal] must have
// accepted the value.
func findJSONLoss[T any](value T) string { return lossIn(reflect.ValueOf(&value).Elem(), false, 0) }

// lossIn searches a value. Inside an interface, isUntyped is true, because JSON decodes every number as a float64.
func lossIn(v reflect.Value, isUntyped bool, depth int) (loss string) {
	if !v.IsValid() || depth > maxLossDepth {
		return ""
	}
	if t := v.Type(); t.PkgPath() != "" && slices.ContainsFunc(selfEncoding, reflect.PointerTo(t).Implements) {
		return ""
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return lossIn(v.Elem(), isUntyped || v.Kind() == reflect.Interface, depth+1)
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && loss == "" && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			loss = lossIn(v.Index(i), isUntyped, depth+1)
		}
	case reflect.Map:
		for _, element := range v.Seq2() {
			loss = cmp.Or(loss, lossIn(element, isUntyped, depth+1))
		}
	case reflect.Struct:
		return lossInFields(v, isUntyped, depth)
	default:
		if isUntyped && isRounded(v) {
			return "JSON rounds a large integer in a value of the type any; use a struct with an integer field"
		}
	}
	return loss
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

func lossInFields(v reflect.Value, isUntyped bool, depth int) (loss string) {
	for i := 0; i < v.NumField() && loss == ""; i++ {
		field, value := v.Type().Field(i), v.Field(i)
		switch {
		case field.Tag.Get("json") == "-", field.Type.PkgPath() == "sync":
		case field.IsExported(), field.Anonymous && reflect.Indirect(value).Kind() == reflect.Struct:
			loss = lossIn(value, isUntyped, depth+1)
		case !value.IsZero():
			const format = `JSON drops the unexported field %s of %s; export the field, tag it with json:"-", or return another type`
			loss = fmt.Sprintf(format, field.Name, v.Type())
		}
	}
	return loss
}
