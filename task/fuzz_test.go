package task

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

var fuzzSeeds = []string{
	"", "echo hi", "w1:2224", "done", `{}`, `{"shell":"x","timeout":"1s","payload":[1]}`, `{"control":"cancel","task":"task-0000000001"}`,
	`{"attempt":1,"term":2}`, `{"outcome":"done","exit":3,"stdout":{"base64":"/w=="},"started":"2026-01-02T03:04:05Z"}`,
	`{"slots":4,"labels":{"a":"b"}}`, `{"attempt":1,"spec":{"shell": "x"}}`, `{"spec":"echo hi"}`, `{"spec":7,"attempt":2}`, `{"master":"h:1","knows":["a"]}`, `{"argv":[""]}`, `{"key":"k","argv":["a\\","<é>\u2028"],"name":"n"}`, `{"handler":"h","payload":{"a": ["<b>", 1]}}`, `{"timeout":-1e308}`, "{\"a\":\"\xff\"}", `{"stdout":7}`, `{"shell":"sort","stdin":"b\na"}`, `{"shell":"wc","stdin":{"base64":"/wA="}}`,
}

// Whatever the data of a znode is, nothing panics, and a record that could be read is the
// same after it was written and read again.
func FuzzRecords(f *testing.F) {
	for _, seed := range fuzzSeeds {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		checkScan(t, data)
		if spec, err := ParseSpec(data); err == nil && spec.Validate() == nil {
			if got, want := string(spec.Encode()), string(encodeJSON(spec)); got != want {
				t.Errorf("Encode = %s, package json writes %s", got, want)
			}
			again, err := ParseSpec(spec.Encode())
			if err != nil {
				t.Fatalf("spec is not read again: %v", err)
			}
			spec.Payload, again.Payload = compact(spec.Payload), compact(again.Payload)
			same(t, spec, again)
		}
		same(t, ParseAssignment(data), ParseAssignment(ParseAssignment(data).Encode()))
		same(t, ParseAttempt(data), ParseAttempt(ParseAttempt(data).Encode()))
		same(t, ParseRegistration(data), ParseRegistration(ParseRegistration(data).Encode()))
		same(t, ParseTerm(data), ParseTerm(ParseTerm(data).Encode()))
		if status := ParseStatus(data); status != ParseStatus([]byte(status)) && len(status) <= maxStatusBytes {
			t.Fatalf("status %q is not read again", status)
		}
	})
}

// same compares two records. In JSON, nil and empty lists are the same.
func same[T any](t *testing.T, a, b T) {
	t.Helper()
	if diff := cmp.Diff(a, b, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("not read again alike:\n%s", diff)
	}
}

// compact removes the white space from a payload.
func compact(payload []byte) []byte {
	var out bytes.Buffer
	_ = json.Compact(&out, payload)
	return out.Bytes()
}
