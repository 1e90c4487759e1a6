package workflow

import (
	"encoding/json"
	"testing"

	"github.com/mwqueue/mw/task"
)

var displayedArguments = map[string]string{
	`{"b":1,"a":"<é>","$has_results":{"mwqueue":1,"args":["b"]}}`:                                `{"b":1,"a":"<é>"}`,
	`{"$requires":{}, "$args":[1.0] , "$has_results":true}`:                                      `{"$args":[1.0]}`,
	`{"$has_results":{"mwqueue":1}}`:                                                             `{}`,
	`{"args":[1],"kwargs":{},"backend":"default","priority":0,"run_after":null,"enqueued_at":1}`: `{"args":[1],"kwargs":{}}`,

	// These payloads have only the caller's data.
	`{"priority": 1, "enqueued_at": 2}`: `{"priority": 1, "enqueued_at": 2}`,
	`{"a": {"$has_results": 1}}`:        `{"a": {"$has_results": 1}}`,
	`{"$requires": "approval"}`:         `{"$requires": "approval"}`,
	`["$has_results"]`:                  `["$has_results"]`,
	`{"$has_results":`:                  `{"$has_results":`,
}

func TestArgumentsTextOmitsWireFields(t *testing.T) {
	for payload, want := range displayedArguments {
		if got := ArgumentsText([]byte(payload)); got != want {
			t.Errorf("ArgumentsText(%s) = %s, want %s", payload, got, want)
		}
		if got := CommandText(task.Spec{Handler: "f", Payload: []byte(payload)}); got != "(handler f) "+payload {
			t.Errorf("CommandText(%s) = %s, want the whole payload", payload, got)
		}
	}
}

func FuzzArgumentsText(f *testing.F) {
	for payload := range displayedArguments {
		f.Add([]byte(payload))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		if text := ArgumentsText(payload); json.Valid(payload) && !json.Valid([]byte(text)) {
			t.Errorf("ArgumentsText(%s) = %s, which is not JSON", payload, text)
		}
	})
}
