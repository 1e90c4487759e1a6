package library

import (
	"encoding/json"
	"fmt"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
)

// A Codec has the methods of mw.Codec.
type Codec interface {
	Marshal(v any) ([]byte, error)
	Unmarshal(data []byte, v any) error
}

// JSONCodec is the default codec.
type JSONCodec struct{}

func (JSONCodec) Marshal(v any) ([]byte, error) { return json.Marshal(v) }

func (JSONCodec) Unmarshal(data []byte, v any) error { return json.Unmarshal(data, v) }

// EncodeArgs encodes arguments as a task payload. A payload is always JSON, so the output of any
// other codec becomes a base64 string.
func EncodeArgs(c Codec, args any) (json.RawMessage, error) {
	data, err := c.Marshal(args)
	if _, isJSON := c.(JSONCodec); !isJSON && err == nil {
		data, err = json.Marshal(data)
	}
	if err != nil {
		return nil, fmt.Errorf("arguments: %w", err)
	}
	return data, nil
}

// DecodeArgs reverses [EncodeArgs].
func DecodeArgs(c Codec, payload json.RawMessage, args any) error {
	if len(payload) == 0 { // the task was submitted without arguments
		return nil
	}
	data := []byte(payload)
	var err error
	if _, isJSON := c.(JSONCodec); !isJSON {
		err = json.Unmarshal(payload, &data)
	}
	if err == nil {
		err = c.Unmarshal(data, args)
	}
	if err != nil {
		return fmt.Errorf("arguments: %w", err)
	}
	return nil
}

// EncodeResult encodes a result of at most limit bytes.
func EncodeResult(c Codec, result any, limit int) ([]byte, error) {
	data, err := c.Marshal(result)
	switch {
	case err != nil:
		return nil, fmt.Errorf("result: %w", err)
	case len(data) > limit:
		return nil, fmt.Errorf("result: %d bytes exceed the limit of %d: store the result elsewhere and return a reference", len(data), limit)
	}
	return data, nil
}

// DecodeResult decodes an attempt's result. If the attempt has no result, DecodeResult decodes the
// attempt's standard output instead, because handlers that do not use this package return their
// values there.
func DecodeResult(c Codec, a task.Attempt, result any) error {
	data := []byte(a.Result)
	_, ignored := result.(*struct{})
	switch {
	case a.ResultMasked:
		return secret.MaskedError("the result")
	case a.ResultBytes > len(data):
		return fmt.Errorf("result: the result of %d bytes was discarded: the history has not kept it", a.ResultBytes)
	case len(data) == 0 && warning.Has(a, warning.MaskedStdout):
		if !ignored {
			return fmt.Errorf("result: the handler set no result, and %s", warning.MaskedStdoutPhrase)
		}
	case len(data) == 0 && a.StdoutBytes == int64(len(a.Stdout)):
		data = a.Stdout
	case len(data) == 0 && a.StdoutBytes > 0:
		if !ignored {
			return fmt.Errorf("result: the handler set no result, and only %d of the %d bytes of its stdout are available", len(a.Stdout), a.StdoutBytes)
		}
	}
	if len(data) == 0 {
		return nil
	}
	if err := c.Unmarshal(data, result); err != nil {
		return fmt.Errorf("result: %w", err)
	}
	return nil
}
