package server

import (
	"encoding/json"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
)

// pythonHeaders returns the headers of a POST request from the Python library of 1.6.0.
func pythonHeaders(call string) []string {
	return []string{"User-Agent", "", "Accept-Encoding", "identity", api.CallHeader, call, api.RetryForHeader, "60"}
}

func TestOnlyOlderPythonGetsVersion1(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const tasks = `"tasks":{"a":{"run":"true","hold":true}}}`
	for name, tt := range map[string]struct {
		body    string
		headers []string
		want    int
	}{
		"Python 1.6.0":         {`{` + tasks, pythonHeaders("old"), 0},
		"later Python":         {`{"version":2,` + tasks, pythonHeaders("new"), 2},
		"parameters":           {`{"params":{"a":"b"},` + tasks, pythonHeaders("params"), 2},
		"another client":       {`{` + tasks, nil, 2},
		"with a call":          {`{` + tasks, pythonHeaders("own")[2:], 2},
		"Python's http.client": {`{` + tasks, pythonHeaders("")[:4], 2},
	} {
		var run api.SubmittedWorkflow
		must(0, json.Unmarshal([]byte(f.expect(201, "", "alice", "POST /v1/workflows", tt.body, tt.headers...).text), &run))
		if got := must(f.client("alice").Describe(t.Context(), run.Tasks["a"].ID, ops.Lookups{})).Spec.Version; got != tt.want {
			t.Errorf("%s: the step's version is %d, want %d", name, got, tt.want)
		}
	}
}

func TestRequestsConfirmChangedForms(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const tasks = `"tasks":{"a":{"run":"true"},"b":{"run":"true","finally":true,"after":"a"}}}`
	f.expect(400, "write undoes", "alice", "POST /v1/workflows", `{`+tasks)
	f.expect(201, "", "alice", "POST /v1/workflows", `{"version":2,`+tasks)
	f.expect(400, "write undoes", "alice", "POST /v1/tasks/resume", `{"ids":[1],"workflow":{`+tasks+`}`)

	const schedule = `{"cron":"@yearly","workflow":{` + tasks + `}`
	f.expect(400, "write undoes", "alice", "PUT /v1/schedules/s", schedule)
	f.expect(200, "", "alice", "PUT /v1/schedules/s", schedule, pythonHeaders("")[:4]...)
}
