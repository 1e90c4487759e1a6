package server

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
)

func TestVersion2Refusals(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for body, part := range map[string]string{
		`{"version":3,"tasks":{"a":{"run":"true"}}}`:                                      "only 2",
		`{"version":2,"tasks":{"a":{"script":"true"}}}`:                                   "write its text in",
		`{"version":2,"tasks":{"a":{"run":["echo","$(mw.item)"]}}}`:                       "needs each",
		`{"version":2,"tasks":{"a":{"handler":"h"},"b":{"each-from":"a","run":"true"}}}`:  "format: json",
		`{"version":2,"tasks":{"a":{"each-from":{"step":"a","as":"json"},"run":"true"}}}`: "unknown field",
		`{"version":2,"tasks":{"a":{"run":"true","if":"\"1.10\" >= \"1.9\""}}}`:           "convert strings",
		`{"version":1,"tasks":{"a":{"run":"true"}}}`:                                      "upgrades/1.7.md",
		`{"tasks":{"a":{"script":"true"}}}`:                                               "upgrades/1.7.md",
	} {
		if r := f.send("alice", "POST /v1/workflows", body); r.StatusCode/100 != 4 || !strings.Contains(r.text, part) {
			t.Errorf("%s: got %d %s, want %q", body, r.StatusCode, r.text, part)
		}
	}
}

// The specs of a token user are sealed, and the secret makes the master verify each seal.
func TestVersion2OnRemoteWorkers(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w, c := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`), f.client("alice")
	var run api.SubmittedWorkflow
	r := f.expect(201, "", "alice", "POST /v1/workflows", `{"version":2,"params":{"p":"$(mw.item)"},"optional-secret":{"A":"missing"},"tasks":{
		"lock":{"handler":"remote"},
		"list":{"handler":"remote","after":"lock"},
		"load":{"handler":"remote","each-from":{"step":"list","format":"json"},"in":"1ms","run":["$(mw.item.t)","$(mw.params.p)"]},
		"unlock":{"handler":"remote","finally":true,"undoes":"lock"}}}`)
	must(0, json.Unmarshal([]byte(r.text), &run))
	var scheduled time.Time
	serve := func(step, report string) api.Job {
		t.Helper()
		j := w.next()
		if scheduled.IsZero() {
			scheduled = j.ScheduledAt
		}
		if j.Step != step || j.ScheduledAt.IsZero() || !j.ScheduledAt.Equal(scheduled) {
			t.Fatalf("got the step %s for %v, want %s for %v", j.Step, j.ScheduledAt, step, scheduled)
		}
		w.report(j, report)
		return j
	}
	const done = `"outcome":"done"`
	serve("lock", done)
	serve("list", done+`,"result":[{"t":"a\"b"}]`)
	if j := serve("load", `"outcome":"failed","result":"partial"`); string(j.Payload) != `["a\"b","$(mw.item)"]` {
		t.Errorf("the element's argument is %s", j.Payload)
	}
	if got := string(must(json.Marshal(serve("unlock", done).After))); strings.Contains(got, "partial") {
		t.Errorf("the cleanup received the result of a failed element: %s", got)
	}
	must(c.Wait(t.Context(), ops.Ref{ID: run.ID}))

	f.expect(200, "", "alice", "POST /v1/tasks/"+run.ID.Short()+"/resume", "{}")
	serve("lock", done)
	if j := serve("load", done); len(j.After) != 1 || j.After[0].Name != "list" {
		t.Errorf("the resumed step received %+v, want only the result of list", j.After)
	}
	serve("unlock", done)
}

func TestRemoteHookReceivesTheTeardownWarning(t *testing.T) {
	t.Parallel()
	for name, items := range map[string]string{"task": "", "array": `,"array":"1-2","jobs":1`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
			f.expect(201, "", "alice", "POST /v1/workflows", `{"version":2,"on-failure-handler":"remote","tasks":{
				"create":{"handler":"remote"`+items+`},
				"check":{"handler":"remote","after-any":"create"},
				"delete":{"handler":"remote","finally":true,"undoes":"create"}}}`)
			setup := w.next()
			f.send("alice", "POST /v1/tasks/"+setup.Task.Short()+"/cancel-requests", "")
			f.expect(200, `"reason":"cancelled"`, "worker", w.route("fetch"), `{"wait":50,"held":["`+setup.ID+`"]}`)
			w.report(setup, `"outcome":"cancelled"`)
			w.report(w.next(), `"outcome":"failed"`)
			const want = "; warning: the teardown delete"
			if hook := w.next(); !strings.Contains(hook.Env["MW_ENDED_ERROR"], want) || !strings.Contains(hook.Ended.Error, want) {
				t.Errorf("the hook received %q and %+v, want %q in both", hook.Env, hook.Ended, want)
			}
		})
	}
}
