package server

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mwqueue/mw/internal/api"
)

// A remote worker with one slot receives a second job once it has lent that slot. The second job's report
// creates its webhook delivery.
func TestRemoteWorkerLendsItsSlot(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	posted := make(chan string, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { posted <- r.URL.Path }))
	t.Cleanup(receiver.Close)
	child := `{"handler":"remote","timeout":"1h","label":{"a":"b,c"},"webhook":"` + receiver.URL + `/child"}`
	f.expect(409, "host_not_allowed", "alice", "POST /v1/tasks", child)
	f.expect(200, "whsec_", "admin", "PUT /v1/webhooks/hosts/"+receiver.Listener.Addr().String(), "")

	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	f.submit("alice", `{"handler":"remote"}`)
	parent := w.next()
	id := f.submit("alice", child)
	f.expect(200, string(id), "viewer", "GET /v1/tasks?label=a=b,c", "")
	f.expect(400, "lent is -1", "worker", w.route("heartbeat"), `{"lent":-1}`)
	f.expect(200, "", "worker", w.route("heartbeat"), `{"lent":1}`)
	r := f.expect(200, `"labels":{"a":"b,c"}`, "worker", w.route("fetch"), `{"max":1,"wait":50,"held":["`+parent.ID+`"]}`)
	var out api.Fetched
	must(0, json.Unmarshal([]byte(r.text), &out))
	w.report(out.Jobs[0], `"outcome":"done"`)
	if path := <-posted; path != "/child" { // The test's timeout is the deadline.
		t.Errorf("the webhook was posted to %s", path)
	}
}

// Features that only the master implements must not keep a task from a remote worker.
func TestRemoteWorkerRunsTasksWithSchedulingFeatures(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.expect(204, "", "admin", "PUT /v1/limits/tenant:*", `{"most":1}`)
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h","labels":{"disk":"ssd"}}`)
	for _, fields := range []string{`"unique":"k","successor":true`, `"need":{"tenant:a":1}`, `"constraint":"disk=ssd"`, `"exclusive":true`} {
		id := f.submit("alice", `{"handler":"remote",`+fields+`}`)
		job := w.next()
		if job.Task != id {
			t.Fatalf("with %s, the worker received %s, want %s", fields, job.Task, id)
		}
		w.report(job, `"outcome":"done"`)
		f.expect(200, `"state":"done"`, "alice", "GET /v1/tasks/"+string(id)+"?wait=1m", "")
	}
}
