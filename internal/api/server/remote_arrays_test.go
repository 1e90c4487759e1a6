package server

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
)

func TestLongRemoteArrays(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w, c := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`), f.client("alice")
	id := f.submit("alice", `{"handler":"remote","values":["ok","flaky","bad","big"],"retries":1,"backoff":"1ms..1ms"}`)
	f.submit("alice", `{"handler":"remote","after-any":"`+id.Short()+`"}`)
	for range 6 {
		switch j := w.next(); {
		case string(j.Payload) == `"big"`:
			w.report(j, `"outcome":"done","result":"`+strings.Repeat("x", 2000)+`"`)
		case string(j.Payload) == `"ok"` || string(j.Payload) == `"flaky"` && j.Attempt == 2:
			w.report(j, `"outcome":"done","result":`+string(j.Payload))
		default:
			w.report(j, `"outcome":"failed","error":"no such row"`)
		}
	}
	j := w.next()
	const want = `[{"index":1,"position":0,"result":"ok"},{"index":2,"position":1,"result":"flaky"},{"index":4,"position":3,"result":"xxx`
	if got := string(must(json.Marshal(j.After))); !strings.Contains(got, want) {
		t.Errorf("the dependent received %s", got)
	}
	w.report(j, `"outcome":"done"`)
	if got := string(must(json.Marshal(must(c.ElementFailures(t.Context(), id))))); !strings.Contains(got, "no such row") {
		t.Errorf("the failures are %s", got)
	}
	rows := ""
	must(0, c.ElementResults(t.Context(), must(c.Select(t.Context(), id)), func(r ops.ElementResult) error {
		rows += r.State + ":" + string(r.Result) + " "
		return nil
	}))
	if rows != "done:ok done:flaky failed: done:"+strings.Repeat("x", 2000)+" " {
		t.Errorf("the results are %s", rows)
	}

	f.submit("alice", `{"handler":"remote","array":"1"}`)
	for i, outcome := range []string{"interrupted", "interrupted", "done"} {
		if j = w.next(); j.Attempt != i+1 {
			t.Errorf("attempt %d of an element has the number %d", i+1, j.Attempt)
		}
		w.report(j, `"outcome":"`+outcome+`"`)
	}

	f.submit("alice", `{"handler":"remote","array":"1-50","max-fails":1,"at-most-once":true}`)
	j = w.next()
	w.report(j, `"outcome":"interrupted"`)
	w.settle(j, "failed")

	f.submit("alice", `{"handler":"remote","array":"1-50"}`)
	j = w.next()
	f.send("alice", "POST /v1/tasks/"+j.Task.Short()+"/cancel-requests", "")
	f.expect(200, `"reason":"cancelled"`, "worker", w.route("fetch"), `{"wait":50,"held":["`+j.ID+`"]}`)
	w.report(j, `"outcome":"cancelled"`)
	w.settle(j, "cancelled")
}

// settle sends heartbeats and fetches until a job's task has the given state.
func (w remoteWorker) settle(j api.Job, state string) {
	w.t.Helper()
	for deadline := time.Now().Add(40 * time.Second); ; {
		w.send("worker", w.route("heartbeat"), `{}`)
		w.send("worker", w.route("fetch"), `{"held":["`+j.ID+`"]}`)
		r := w.send("alice", "GET /v1/tasks/"+j.Task.Short()+"?wait=100ms", "")
		if strings.Contains(r.text, `"state":"`+state+`"`) {
			return
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("the task is not %s: %s", state, r.text)
		}
	}
}

func TestLongRemoteProgressTimeoutAndDependency(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	first := f.run("alice", `{"handler":"echo","run":41}`)
	f.submit("alice", `{"handler":"remote","after":"`+first.Short()+`"}`)
	j := w.next()
	if len(j.After) != 1 || string(j.After[0].Result) != "41" {
		t.Errorf("the dependent received %+v", j.After)
	}
	f.expect(200, "", "worker", w.route("heartbeat"), `{"progress":[{"id":"`+j.ID+`","part":0.5,"text":"page 3"}]}`)
	f.expect(200, "page 3", "alice", "GET /v1/tasks/"+j.Task.Short(), "")
	f.expect(200, "page 3", "alice", "GET /v1/tasks", "")
	f.expect(200, "page 3", "alice", "GET /v1/tasks/"+j.Task.Short()+"/progress", "")
	w.report(j, `"outcome":"done"`)

	f.submit("alice", `{"handler":"remote","timeout":"10ms","grace":"10ms"}`)
	j = w.next()
	w.settle(j, "timed_out")
	f.expect(200, j.ID, "worker", w.route("reports"), reportOf(j, `"outcome":"done"`))
}

func TestLongRemoteHookAndExpiry(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	f.submit("alice", `{"handler":"remote","expire":"1h","on-failure":"true"}`)
	j := w.next()
	if j.ExpiresIn <= 0 || j.ExpiresIn > 3600 {
		t.Errorf("the job expires in %v s, want at most an hour", j.ExpiresIn)
	}
	w.report(j, `"outcome":"expired"`)
	w.ended(j, "expired")
	f.expect(200, "on-failure of "+j.Task.Short(), "alice", "GET /v1/tasks/1", "")
}
