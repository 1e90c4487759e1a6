package server

import (
	"strings"
	"testing"
)

func TestRepeatedIDsAreReadOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.run("alice", `{"handler":"echo"}`).Short()
	body := `{"ids":[` + strings.Repeat(id+",", 2) + id + `]}`
	if r := f.expect(200, "", "viewer", "POST /v1/tasks/lookup", body); strings.Count(r.text, `"command"`) != 1 {
		t.Errorf("the lookup returned %s, want one task", r.text)
	}
	r := f.expect(200, `"index":2`, "viewer", "POST /v1/tasks/wait", body)
	if n := strings.Count(r.text, `"exit_code"`); n != 3 {
		t.Errorf("the wait reported %d outcomes, want one for each position: %s", n, r.text)
	}
}

func TestOneOwnerCannotLockOutOthers(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	if !f.server.bodies.tryAcquire("alice", bodyBudget) { // like ten waits for 10,000 tasks each
		t.Fatal("one owner cannot use the whole budget for bodies")
	}
	f.expect(503, "overloaded", "alice", "POST /v1/tasks", `{"handler":"echo"}`)
	f.submit("bob", `{"handler":"echo"}`)

	_, f.url, _ = f.serve(Config{MaxRequests: 8})
	for range 6 {
		defer f.open("viewer", "GET /v1/events", "").Body.Close()
	}
	f.expect(503, "overloaded", "viewer", "GET /v1/whoami", "")
	f.expect(200, "admin", "admin", "GET /v1/whoami", "")
}

func TestRepeatedReportIsStale(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	f.submit("alice", `{"handler":"remote"}`)
	j := w.next()
	f.expect(200, `"stale":["`+j.ID+`"]`, "worker", w.route("reports"), `{"reports":[{"id":"`+j.ID+`","outcome":"done"},{"id":"`+j.ID+`","outcome":"failed"}]}`)
	w.ended(j, "done")
}
