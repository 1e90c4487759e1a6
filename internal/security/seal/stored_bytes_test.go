package seal

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// Releases that run side by side compare encoded specs, the digests of idempotency keys, seals, and the names of the
// history's definitions. Each sum covers all four, and was computed by release 1.5.0.
func TestStoredBytesAreThoseOfEarlierReleases(t *testing.T) {
	tests := []struct{ name, payload, sum string }{
		{"none", ``, "2d3cb899ee18ac47"},
		{"null", `null`, "c9ad1d0babad4fed"},
		{"numbers", `[1.0,-0,1E+2,12345678901234567890123]`, "d91b02398d892807"},
		{"HTML", `"<a href='x'>&amp;</a>"`, "ea6a16562128bc3f"},
		{"line separators", "\"\u2028\u2029\\u2028\"", "337c34690ff335e0"},
		{"escapes", `"\u003c\/\"\\\b\uD83D\uDE00\ud800"`, "e313255726b33001"},
		{"invalid UTF-8", "\"\xff\xc3(\x7f\"", "7be6447d39fbe267"},
		{"white space", " {\t\"a b\" : [ 1 ,\r\n\" c \" ] } ", "450bf58dec97fd05"},
		{"outer white space", "\n[1] ", "06ec8cabda3480b2"},
		{"repeated fields", `{"payload":0,"Payload":1,"payload":{"seal":"x"}}`, "0e08246ceff5dfa6"},
		{"deep", strings.Repeat("[", 30) + strings.Repeat("]", 30), "e81bf901d810b12e"},
		{"too deep for a spec", strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000), "22d6f4d982b75f69"},
		{"not JSON", "{a: <1>}\xff", "ccc94ec9f8c18207"},
		{"control character", "\"a\nb\"", "f92da808f1579341"},
	}
	for _, tt := range tests {
		sum := sha256.New()
		for _, payload := range []string{tt.payload, "[" + strings.Repeat(tt.payload+",", 2000/(1+len(tt.payload))) + "0]"} {
			hook := &task.Spec{Handler: "hook", Payload: json.RawMessage(payload)}
			for _, spec := range []task.Spec{{}, {Retries: 2}, {Timeout: task.Duration(time.Second), Name: "<é>"}, {OnFailure: hook}} {
				spec.Key, spec.Owner, spec.Handler, spec.Payload = "k", "ann", "h", json.RawMessage(payload)
				data := key.Seal(spec, nil, NewTokenID("t")).Encode()
				parsed, err := task.ParseSpec(data)
				part, rest := make(records.DefinitionParts).SplitSpec(data, 1<<10)
				fmt.Fprintln(sum, data, task.DigestSpec(data), parsed.Encode(), err, spec.Validate(), key.Verify(parsed), part, []byte(rest))
			}
		}
		if got := fmt.Sprintf("%.8x", sum.Sum(nil)); got != tt.sum {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.sum)
		}
	}
}
