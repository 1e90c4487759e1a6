package records

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestRunsOfTheSameWorkShareAPart(t *testing.T) {
	parts := make(DefinitionParts)
	for run := range 3 {
		spec := fmt.Sprintf(`{"key":"run-%d","stdin":%q,"payload":%q}`, run, strings.Repeat("s", 900), strings.Repeat("p", 3000))
		_, rest := parts.SplitSpec([]byte(spec), 100)
		if want := fmt.Sprintf(`{"key":"run-%d"}`, run); string(rest) != want {
			t.Errorf("the rest is %.80s, want %s", rest, want)
		}
	}
	if len(parts) != 1 {
		t.Errorf("the runs have %d parts, want 1", len(parts))
	}
}

func TestMissingPartIsNoSpec(t *testing.T) {
	if spec, ok := (DefinitionParts{}).JoinSpec(&DefinitionRef{Spec: []DefinitionDigest{DefinitionDigestOf(nil)}, Fields: []byte(`{"key":"a"}`)}); ok {
		t.Errorf("JoinSpec returned %s without its part", spec)
	}
}

func TestUnpackVerifiesTheContent(t *testing.T) {
	content := []byte("echo hi")
	if got, ok := UnpackDefinition(DefinitionDigestOf(content), PackDefinition(content)); !ok || string(got) != "echo hi" {
		t.Errorf("Unpack = %q, %t", got, ok)
	}
	for _, data := range [][]byte{nil, content, PackDefinition([]byte("echo ho")), PackDefinition(content)[:12]} {
		if got, ok := UnpackDefinition(DefinitionDigestOf(content), data); ok {
			t.Errorf("Unpack(%q) = %q, want a failure", data, got)
		}
	}
}

// Splitting a spec twice and joining it preserves its meaning.
func FuzzSplitSpec(f *testing.F) {
	for _, spec := range []string{
		"echo \xff", `{}`, `{"a":1`, ` {"a":1,"b":2}`, `{"shell":"a","Shell":"bbbb"}`, `{"a":1,"a":222}`, `{"a\"":1,"b":2}`,
		`{"key": "k", "env": {"A": "<é>"}, "payload": [1, 2, 3], "": null}`,
	} {
		f.Add([]byte(spec), 20)
	}
	f.Fuzz(func(t *testing.T, spec []byte, limit int) {
		parts := make(DefinitionParts)
		part, rest := parts.SplitSpec(spec, limit)
		if rest != nil && len(rest) > limit {
			t.Fatalf("the rest %s exceeds %d bytes", rest, limit)
		}
		ref := &DefinitionRef{Spec: []DefinitionDigest{part}}
		if rest != nil {
			part, ref.Fields = parts.SplitSpec(rest, limit/2)
			ref.Spec = append(ref.Spec, part)
		}
		joined, ok := parts.JoinSpec(ref)
		if !ok {
			t.Fatalf("cannot join %q", spec)
		}
		if string(joined) == string(spec) {
			return
		}
		var got, want map[string]json.RawMessage
		if json.Unmarshal(joined, &got) != nil || json.Unmarshal(spec, &want) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q became %q", spec, joined)
		}
	})
}
