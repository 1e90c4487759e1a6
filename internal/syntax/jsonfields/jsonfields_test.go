package jsonfields

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"testing"
	"unicode/utf8"
)

type embedded struct {
	E int `json:"e"`
}

type record struct {
	embedded
	A     int            `json:"a,omitempty"`
	Inner *record        `json:"inner"`
	List  []record       `json:"list"`
	Map   map[string]int `json:"map"`
}

func TestKeepUnknown(t *testing.T) {
	for _, tt := range []struct{ name, old, updated, want string }{
		{"cleared fields stay cleared", `{"A":1,"e":2,"map":{"k":1}}`, `{"map":{}}`, `{"map":{}}`},
		{"top level", "{ \"x\" : [1,\n12345678901234567890], \"a\":1}", `{"a":2}`, `{"a":2,"x":[1,12345678901234567890]}`},
		{"nested", `{"inner":{"x":"}"}}`, `{"inner":{"a":1},"e":1}`, `{"inner":{"a":1,"x":"}"},"e":1}`},
		{"removed object", `{"inner":{"x":1}}`, `{}`, `{}`},
		{"list", `{"list":[{},{"x":1}]}`, `{"list":[{"a":1},{}]}`, `{"list":[{"a":1},{"x":1}]}`},
		{"shortened list", `{"list":[{"x":1},{}]}`, `{"list":[{}]}`, `{"list":[{}]}`},
		{"already present", `{"x":1}`, `{"x":2}`, `{"x":2}`},
		{"plain text", `{ echo; }`, `{"a":1}`, `{"a":1}`},
	} {
		if got := KeepUnknown[record]([]byte(tt.old), []byte(tt.updated)); string(got) != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func FuzzAgreesWithEncodingJSON(f *testing.F) {
	f.Add([]byte(` { "a\"" : [1, {"b":"]\\"}] , "inner":{"x":-1e3}, "\u0061":null } `))
	f.Add([]byte(`[true ,"",[],{},1]`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if merged := KeepUnknown[record](data, []byte(`{"inner":{},"list":[{}]}`)); !json.Valid(merged) {
			t.Errorf("merged to invalid JSON: %s", merged)
		}
		if !json.Valid(data) || !utf8.Valid(data) {
			return
		}
		var members map[string]json.RawMessage
		var items []json.RawMessage
		_, _ = json.Unmarshal(data, &members), json.Unmarshal(data, &items)
		equal := func(a []byte, b json.RawMessage) bool { return bytes.Equal(a, b) }
		if got := maps.Collect(Members(data)); !maps.EqualFunc(got, members, equal) {
			t.Errorf("members: got %q, want %q", got, members)
		}
		if got := slices.Collect(Items(data)); !slices.EqualFunc(got, items, equal) {
			t.Errorf("items: got %q, want %q", got, items)
		}
	})
}
