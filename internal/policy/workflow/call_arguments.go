package workflow

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// The Python package adds these fields to a call's arguments. See "Python payloads" in
// docs/reference/remote-workers.md. The web UI's json.js has the same lists.
var (
	envelopeFields = []string{"$has_results", "$requires"}
	djangoFields   = []string{"args", "kwargs", "backend", "priority", "run_after", "enqueued_at"}
)

// ArgumentsText returns a handler's payload for display, without the fields that the caller has not passed.
func ArgumentsText(payload []byte) string {
	if !bytes.Contains(payload, []byte(`"$`)) && !bytes.Contains(payload, []byte(`"enqueued_at"`)) {
		return string(payload)
	}
	names, members := objectMembers(payload)
	var hidden []string
	switch {
	case slices.Contains(names, envelopeFields[0]):
		hidden = envelopeFields
	case slices.Equal(names, djangoFields):
		hidden = djangoFields[2:]
	}
	var shown []string
	for i, name := range names {
		if !slices.Contains(hidden, name) {
			shown = append(shown, members[i])
		}
	}
	if len(shown) == len(names) {
		return string(payload)
	}
	return "{" + strings.Join(shown, ",") + "}"
}

// objectMembers returns the name and the original text of each member of a JSON object, or nothing for other input.
func objectMembers(data []byte) (names, members []string) {
	d := json.NewDecoder(bytes.NewReader(data))
	if token, _ := d.Token(); token != json.Delim('{') {
		return nil, nil
	}
	for d.More() {
		start := d.InputOffset()
		token, _ := d.Token()
		name, isName := token.(string)
		if !isName || d.Decode(new(json.RawMessage)) != nil {
			return nil, nil
		}
		names, members = append(names, name), append(members, strings.TrimLeft(string(data[start:d.InputOffset()]), ", \t\r\n"))
	}
	return names, members
}
