package records

import (
	"encoding/json"
	"testing"
)

func TestArgumentsSurviveEncoding(t *testing.T) {
	payload, values, err := PackPayloads([]json.RawMessage{[]byte(`{ "a": "<é" }`), []byte(`null`), []byte(`[1, 9007199254740993]`)})
	if err != nil {
		t.Fatal(err)
	}
	stored, _ := json.Marshal(payload)
	for i, want := range []string{`{"a":"\u003cé"}`, `null`, `[1,9007199254740993]`} {
		if got, err := SelectPayloads(stored, values[i]); string(got) != want {
			t.Errorf("argument %d = %s, %v, want %s", i, got, err, want)
		}
	}
	for _, value := range []string{`7`, `[]`, `[-1,3]`, `[5,2]`, `[1,3]`, `[1,999]`} {
		if got, err := SelectPayloads(stored, []byte(value)); err == nil {
			t.Errorf("the value %s selects %s, want an error", value, got)
		}
	}
}
