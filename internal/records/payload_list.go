package records

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
)

// This file stores the arguments of a handler array that are too large for its values. The
// array's payload is the list of all arguments, and moves to the blob store like any large payload. Each
// element's value is the byte range of its argument, so that a worker need not parse the list.

// PayloadListCapability marks the arrays whose payload is such a list.
const PayloadListCapability = "payload_list"

// PackPayloads returns an array's payload, and the values of its elements.
func PackPayloads(arguments []json.RawMessage) (payload json.RawMessage, values []json.RawMessage, err error) {
	size := len("[]")
	for _, argument := range arguments {
		size += len(argument) + len(",")
	}
	list := bytes.NewBuffer(append(make([]byte, 0, size), '[')) // The list can take 64 MiB, so avoid copies.
	encoder := json.NewEncoder(list)
	values = make([]json.RawMessage, len(arguments))
	for i, argument := range arguments {
		if i > 0 {
			list.WriteByte(',')
		}
		start := list.Len()
		if err := encoder.Encode(argument); err != nil { // Encoding the result again does not change its length.
			return nil, nil, fmt.Errorf("value %d: %w", i+1, err)
		}
		list.Truncate(list.Len() - len("\n"))
		values[i] = fmt.Appendf(nil, "[%d,%d]", start, list.Len())
	}
	return append(list.Bytes(), ']'), values, nil
}

// SelectPayloads returns a copy of the argument that an element's value refers to.
func SelectPayloads(payload, value json.RawMessage) (json.RawMessage, error) {
	var span [2]int
	err := json.Unmarshal(value, &span)
	start, end := span[0], span[1]
	if err != nil || start < 1 || end < start || end >= len(payload) || !json.Valid(payload[start:end]) {
		return nil, fmt.Errorf("the array's payload has no argument at %.40s; submit the array again", value)
	}
	return slices.Clone(payload[start:end]), nil
}
