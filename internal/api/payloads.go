package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"github.com/mwqueue/mw/internal/syntax/rawjson"
	"github.com/mwqueue/mw/task"
)

// This file keeps large payloads away from encoding/json in the bodies that most tasks pass through: a submit, and the
// response to a fetch. See package rawjson for the gain.

// These paths select the payloads in a body.
var (
	specPayloads  = rawjson.Path{"specs", rawjson.Each, "payload"}
	jobPayloads   = rawjson.Path{"jobs", rawjson.Each, "payload"}
	taskPayload   = rawjson.Path{"run"}
	batchPayloads = rawjson.Path{rawjson.Each, "run"}
)

// Encode returns a body as one line of JSON, without escaping <, > and &.
func Encode(v any) ([]byte, error) {
	switch body := v.(type) {
	case Fetched:
		var payloads [][]byte
		body.Jobs, payloads = withPlaceholders(body.Jobs, func(j *Job) *json.RawMessage { return &j.Payload })
		return encodeWith(body, jobPayloads, payloads)
	case *Specs:
		specs, payloads := withPlaceholders(body.Specs, func(s *task.Spec) *json.RawMessage { return &s.Payload })
		return encodeWith(Specs{specs}, specPayloads, payloads)
	}
	return encodeWith(v, nil, nil)
}

// withPlaceholders returns a copy of the items with a placeholder for each payload, and the compact payloads. It returns
// the items unchanged if the payloads are small, or if one is invalid.
func withPlaceholders[T any](items []T, payloadOf func(*T) *json.RawMessage) (_ []T, payloads [][]byte) {
	size := 0
	for i := range items {
		size += len(*payloadOf(&items[i]))
	}
	if size <= len(items)*rawjson.MinSize {
		return items, nil
	}
	replaced := slices.Clone(items)
	for i := range replaced {
		field := payloadOf(&replaced[i])
		if len(*field) == 0 {
			continue
		}
		payload, ok := rawjson.Compact(*field)
		if !ok {
			return items, nil
		}
		payloads, *field = append(payloads, payload), rawjson.Placeholder
	}
	return replaced, payloads
}

// encodeWith encodes v, and replaces its placeholders with the payloads, if any.
func encodeWith(v any, path rawjson.Path, payloads [][]byte) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, err
	}
	if payloads == nil {
		return b.Bytes(), nil
	}
	if line := rawjson.Fill(b.Bytes(), path, payloads...); line != nil {
		return line, nil
	}
	return nil, errors.New("the payloads do not match their placeholders")
}

// Decode is like [json.Unmarshal]. The payloads of a [TaskOrBatch] may share the memory of data.
func Decode(data []byte, to any) error {
	switch body := to.(type) {
	case *Fetched:
		rest, payloads := rawjson.Detach(data, jobPayloads)
		err := json.Unmarshal(rest, body)
		for i := 0; i < len(body.Jobs) && payloads != nil; i++ { // A long job must not retain the whole response.
			body.Jobs[i].Payload = bytes.Clone(payloads.Restore(body.Jobs[i].Payload))
		}
		return err
	case *TaskOrBatch:
		path := taskPayload
		if bytes.HasPrefix(data, []byte("[")) {
			path = batchPayloads
		}
		rest, payloads := rawjson.Detach(data, path)
		err := json.Unmarshal(rest, body)
		for i := range *body {
			(*body)[i].Run = payloads.Restore((*body)[i].Run)
		}
		return err
	}
	return json.Unmarshal(data, to)
}
