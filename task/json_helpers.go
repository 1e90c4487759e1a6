package task

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/jsonfields"
)

func isJSONObject(data []byte) bool {
	return beginsObject(data) && json.Valid(data)
}

// beginsObject reports whether the first non-space byte of data is '{'.
func beginsObject(data []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(data, " \t\r\n"), []byte("{"))
}

// unmarshal decodes a record leniently. Fields of the wrong type are left zero, and data that is
// not a JSON object yields the zero record.
func unmarshal[T any](data []byte) (record T) {
	if beginsObject(data) {
		_ = json.Unmarshal(data, &record)
	}
	return record
}

// encodeJSON returns v as compact JSON, without escaping <, > and &. It returns nil on error, which
// does not occur for valid records.
func encodeJSON(v any) []byte {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil
	}
	return bytes.TrimRight(buf.Bytes(), "\n")
}

// updateJSON merges the record v into an existing JSON object, and returns the result. It first
// deletes the named fields from the object, so that the zero fields that v omits are cleared. The
// object's other fields are preserved, and so are the unknown fields of nested objects.
func updateJSON[T any](old []byte, v T, names ...string) []byte {
	fields := make(map[string]json.RawMessage)
	if isJSONObject(old) {
		_ = json.Unmarshal(old, &fields)
	}
	for _, name := range names {
		delete(fields, name)
	}
	_ = json.Unmarshal(encodeJSON(v), &fields)
	return jsonfields.KeepUnknown[T](old, encodeJSON(fields))
}

// Duration is a time.Duration that is encoded in JSON as a number of seconds. Decoding also accepts
// a string such as "1m30s".
type Duration time.Duration

// maxDuration is the longest duration in whole seconds, about 292 years. A longer duration would
// overflow when it is decoded, because its number of seconds is rounded up.
const maxDuration = Duration(math.MaxInt64 / time.Second * time.Second)

// MarshalJSON encodes d as a number of seconds.
func (d Duration) MarshalJSON() ([]byte, error) {
	d = min(max(d, -maxDuration), maxDuration)
	return strconv.AppendFloat(nil, time.Duration(d).Seconds(), 'f', -1, 64), nil
}

// UnmarshalJSON accepts a number of seconds, or a string in the format of [time.ParseDuration].
func (d *Duration) UnmarshalJSON(data []byte) error {
	var text string
	if json.Unmarshal(data, &text) == nil {
		parsed, err := time.ParseDuration(text)
		if err != nil {
			return fmt.Errorf("task: duration %.40q: %w", text, err)
		}
		*d = Duration(parsed)
		return nil
	}
	var seconds float64
	if err := json.Unmarshal(data, &seconds); err != nil {
		return fmt.Errorf("task: duration %.40q: want a number of seconds", data)
	}
	nanos := math.Round(seconds * float64(time.Second))
	if math.Abs(nanos) >= math.MaxInt64 {
		return fmt.Errorf("task: duration of %g seconds is too long", seconds)
	}
	*d = Duration(nanos)
	return nil
}

// Tail holds the last bytes of an output. In JSON it is a string if it is valid UTF-8, and
// {"base64": "…"} otherwise.
type Tail []byte

type binaryTail struct {
	Base64 string `json:"base64"`
}

// MarshalJSON encodes t as a string if it is valid UTF-8, and as a base64 object otherwise.
func (t Tail) MarshalJSON() ([]byte, error) {
	if utf8.Valid(t) {
		return appendString(nil, string(t)), nil
	}
	return encodeBinary(t), nil
}

func encodeBinary(b []byte) []byte {
	return encodeJSON(binaryTail{base64.StdEncoding.EncodeToString(b)})
}

// UnmarshalJSON accepts a string or a base64 object.
func (t *Tail) UnmarshalJSON(data []byte) error {
	var text string
	if s := (scanner{data}); s.quoted() && len(s.rest) == 0 && scanString(data, &text) || json.Unmarshal(data, &text) == nil {
		*t = Tail(text)
		return nil
	}
	var binary binaryTail
	if err := json.Unmarshal(data, &binary); err != nil {
		return err
	}
	raw, err := base64.StdEncoding.DecodeString(binary.Base64)
	if err != nil {
		return err
	}
	*t = raw
	return nil
}
