package library

import (
	"context"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/warning"
)

// A jsonLoss describes a part of a value that JSON does not restore. Its text is empty if there is no such part.
type jsonLoss struct {
	whole     reflect.Type // of the inspected value, without its pointer
	text      string
	isCertain bool // false if other parts are stored, because an unexported field may be only a cache
}

func (l jsonLoss) warn(ctx context.Context, step journal.Key) {
	if l.text != "" {
		parent.WarnIn(ctx, warning.LossyResult, fmt.Sprintf("the result of %s has changed: %s", step.Label(), l.text))
	}
}

const (
	maxExactInteger = 1 << 53 // in a float64
	maxLossDepth    = 100
)

// selfEncoding lists the interfaces of types that choose their own stored form.
var selfEncoding = []reflect.Type{
	reflect.TypeFor[json.Marshaler](), reflect.TypeFor[encoding.TextMarshaler](),
	reflect.TypeFor[interface{ ProtoMessage() }](), // The unexported fields of a protocol buffer are bookkeeping.
}

// findJSONLoss inspects a value that [json.Marshal] has accepted, and that will be decoded as a T.
func findJSONLoss[T any](value T) jsonLoss {
	loss := jsonLoss{whole: reflect.TypeFor[T]()}
	if loss.whole.Kind() == reflect.Pointer {
		loss.whole = loss.whole.Elem()
	}
	loss.inspect(reflect.ValueOf(&value).Elem(), false, 0)
	return loss
}

// inspect searches a value. Inside an interface, isUntyped is true, because JSON decodes every number as a float64.
func (l *jsonLoss) inspect(v reflect.Value, isUntyped bool, depth int) {
	if !v.IsValid() || l.isCertain || depth > maxLossDepth {
		return
	}
	if t := v.Type(); t.PkgPath() != "" && slices.ContainsFunc(selfEncoding, reflect.PointerTo(t).Implements) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		l.inspect(v.Elem(), isUntyped || v.Kind() == reflect.Interface, depth+1)
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			l.inspect(v.Index(i), isUntyped, depth+1)
		}
	case reflect.Map:
		for _, element := range v.Seq2() {
			l.inspect(element, isUntyped, depth+1)
		}
	case reflect.Struct:
		l.inspectFields(v, isUntyped, depth)
	default:
		if isUntyped && isRounded(v) {
			l.text, l.isCertain = "JSON rounds a large integer in a value of the type any; use a struct with an integer field", true
		}
	}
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

func (l *jsonLoss) inspectFields(v reflect.Value, isUntyped bool, depth int) {
	dropped, isAnyStored := "", false
	for i := range v.NumField() {
		field, value := v.Type().Field(i), v.Field(i)
		switch {
		case field.Tag.Get("json") == "-", field.Type.PkgPath() == "sync":
		case field.IsExported(), field.Anonymous && reflect.Indirect(value).Kind() == reflect.Struct:
			isAnyStored = true
			l.inspect(value, isUntyped, depth+1)
		case dropped == "" && !value.IsZero():
			dropped = field.Name
		}
	}
	if dropped != "" && l.text == "" {
		const format = `JSON drops the unexported field %s of %s; export the field, tag it with json:"-", or return another type`
		l.text, l.isCertain = fmt.Sprintf(format, dropped, v.Type()), !isAnyStored && v.Type() == l.whole
	}
}
