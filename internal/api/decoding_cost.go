package api

import (
	"bytes"
	"encoding/json"
	"reflect"

	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/internal/syntax/rawjson"
	"github.com/mwqueue/mw/task"
)

// These are estimates of the memory that a request needs, in bytes.
const (
	itemCopies    = 4  // a list is copied while it grows, and again by its handler
	costPerItem   = 64 // in addition to the item's own size
	costPerEntry  = 384
	costPerEscape = 64

	// Text is parsed, encoded and quoted in errors. The rate applies beyond the size of a znode.
	longText, costPerLongByte = 1 << 20, 64
)

// DecodingCost estimates the memory for the values that a JSON text yields in the type t, without decoding
// them. The text alone gives no bound: each "0," in a list of specs takes a kilobyte before it is rejected.
// The cost of invalid JSON is 0, because it is never decoded.
func DecodingCost(t reflect.Type, data []byte) (cost int64) {
	if t == reflect.TypeFor[Specs]() {
		var payloads rawjson.Detached
		data, payloads = rawjson.Detach(data, specPayloads)
		for _, payload := range payloads {
			cost += escapeCost(payload)
		}
	}
	if !rawjson.Valid(data) {
		return 0
	}
	return cost + valueCost(t, data, 0)
}

func valueCost(t reflect.Type, data []byte, depth int) (cost int64) {
	if t == reflect.TypeFor[ItemSource]() {
		t = reflect.TypeFor[List]()
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
		cost = int64(t.Size())
	}
	if t == reflect.TypeFor[TaskOrBatch]() && data[0] == '{' {
		t = t.Elem()
	}
	switch kind := t.Kind(); {
	case depth > maxNesting: // The request will be rejected after decoding.
		cost += int64(len(data)) << 10
	case t == reflect.TypeFor[json.RawMessage]():
		cost += escapeCost(data)
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8: // Bulk data costs only its size.
	case t == reflect.TypeFor[[]json.RawMessage]() && depth == 1: // The list does not grow; see [TaskOrBatch].
		cost += escapeCost(data)
	case kind == reflect.Slice && data[0] == '[':
		each := costPerItem + itemCopies*int64(t.Elem().Size())
		if t == reflect.TypeFor[List]() {
			each = costPerEntry // Each item is parsed into a dependency or a range.
		} else if t.Elem().Kind() == reflect.Struct {
			each *= 2
		}
		for item := range jsonfields.Items(data) {
			cost += each + valueCost(t.Elem(), item, depth+1)
		}
	case kind == reflect.Map && data[0] == '{':
		for name, value := range jsonfields.Members(data) {
			cost += costPerEntry + itemCopies*int64(t.Elem().Size()) + textCost(len(name)) + valueCost(t.Elem(), value, depth+1)
		}
	case kind == reflect.Struct && data[0] == '{':
		cost += fieldsCost(t, data, depth+1)
	case t == reflect.TypeFor[List]():
		cost += costPerLongByte * int64(len(data))
	default:
		cost += textCost(len(data))
	}
	return cost
}

func fieldsCost(t reflect.Type, data []byte, depth int) (cost int64) {
	declared, isCommand := jsonfields.Of(t), t == reflect.TypeFor[TaskRequest]()
	var run []byte
	for name, value := range jsonfields.Members(data) {
		name, field := declared.Find(name)
		switch {
		case field == nil:
			cost += costPerEntry + textCost(len(name))
			continue
		case field == reflect.TypeFor[*task.Spec](): // Hooks and schedules are encoded whole.
			cost += textCost(len(value))
		case name == "run":
			run = value
		case name == "handler" && value[0] == '"' && len(value) > len(`""`):
			isCommand = false
		}
		cost += valueCost(field, value, depth)
	}
	if isCommand && run != nil { // Unlike a handler's argument, a command is decoded further.
		cost += valueCost(reflect.TypeFor[[]string](), run, depth) + textCost(len(run))
	}
	return cost
}

func textCost(length int) int64 { return costPerLongByte * int64(max(0, length-longText)) }

// escapeCost is the cost of the characters that take six bytes when an argument is stored.
func escapeCost(data []byte) (cost int64) {
	for _, escaped := range []string{"<", ">", "&", "\u2028", "\u2029"} {
		cost += costPerEscape * int64(bytes.Count(data, []byte(escaped)))
	}
	return cost
}

// countItems returns the length of a list in valid JSON, or 0 for any other value.
func countItems(data []byte) (n int) {
	for range jsonfields.Items(data) {
		n++
	}
	return n
}
