package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestWorkerTokenScope(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const register = "POST /v1/remote-workers"
	f.expect(400, "role worker", "admin", "POST /v1/tokens", `{"name":"u","role":"user","scope":{"owners":["bob"]}}`)
	var created api.NewToken
	r := f.expect(201, "", "admin", "POST /v1/tokens", `{"name":"w","role":"worker","scope":{"owners":["alice"],"handlers":["h"],"queues":["default"]}}`)
	must(0, json.Unmarshal([]byte(r.text), &created))
	f.tokens["worker"] = created.Token
	f.expect(403, "restricted to the handlers h", "worker", register, `{"name":"r","handlers":["h","other"]}`)
	f.expect(403, "restricted to the queues default", "worker", register, `{"name":"r","handlers":["h"],"queues":["gpu"]}`)

	w := f.register(`{"name":"r","handlers":["h"],"slots":8,"ttl":"1h"}`)
	others := f.submit("bob", `{"handler":"h","run":"secret"}`)
	f.submit("alice", `{"handler":"h","queue":"gpu"}`)
	own := f.submit("alice", `{"handler":"h"}`)
	j := w.next()
	if j.Task != own {
		t.Fatalf("the worker received %+v", j)
	}
	w.report(j, `"outcome":"done"`)
	f.expect(200, "only these owners: alice", "bob", "GET /v1/tasks/"+others.Short()+"/explanation", "")

	session := must(f.server.sessions.Session(t.Context()))
	must(session.Create(t.Context(), task.AssignmentPath(w.instance, others), nil, coordinator.Persistent))
	f.expect(200, `"jobs":[]`, "worker", w.route("fetch"), `{"max":10}`)
}

// A revokingTransport loses the response to the first change, and calls a function before the request is repeated.
type revokingTransport struct {
	next http.RoundTripper
	lost func()
}

func (l *revokingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := l.next.RoundTrip(r)
	if lost := l.lost; err == nil && lost != nil && r.Method != http.MethodGet {
		l.lost = nil
		lost()
		return nil, errors.Join(errors.New("connection reset"), response.Body.Close())
	}
	return response, err
}

func TestLostResponseThenRevocationIsUnknown(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c := must(client.New(client.Config{URL: f.url, Token: f.tokens["alice"], Transport: &revokingTransport{f.http.Transport, func() {
		must(0, errors.Join(f.server.tokens.RevokeToken(t.Context(), "alice"), f.server.verifier.Refresh(t.Context())))
	}}}))
	_, err := c.Submit(t.Context(), task.Spec{Handler: "echo"})
	if _, unknown := errors.AsType[*submit.UnknownError](err); !unknown || !strings.Contains(err.Error(), "revoked") {
		t.Errorf("Submit = %v, want an unknown outcome that names the revocation", err)
	}
	if _, err = c.Submit(t.Context(), task.Spec{Handler: "echo"}); !errors.Is(err, auth.ErrUnauthenticated) || errors.Is(err, coordinator.ErrUnknownOutcome) {
		t.Errorf("without a lost response, Submit = %v", err)
	}
}

func TestLongSchedulesAndRegistrationsAreLimited(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const schedule, worker = `{"cron":"0 0 1 1 *","task":{"run":"true"}}`, `{"name":"r","handlers":["h"],"ttl":"1h"}`
	w, session := f.register(worker), must(f.server.sessions.Session(t.Context()))
	f.expect(200, "", "alice", "PUT /v1/schedules/s", schedule)
	for path, n := range map[string]int{task.SchedulesPath + "/s": maxSchedules, records.LeasePath(w.instance): 1000} {
		data, _, err := session.Get(t.Context(), path)
		var copies []coordinator.Op
		for i := range must(n, err) - 1 {
			copies = append(copies, coordinator.CreateOp(fmt.Sprint(path, i), data, coordinator.Persistent))
		}
		for batch := range slices.Chunk(copies, 250) {
			must(session.Commit(t.Context(), batch...))
		}
	}
	f.expect(409, "alice has 1000 schedules", "alice", "PUT /v1/schedules/new", schedule)
	f.expect(200, "", "alice", "PUT /v1/schedules/s", schedule)
	f.expect(200, "", "bob", "PUT /v1/schedules/new", schedule)
	f.expect(409, "has 1000 remote workers", "worker", "POST /v1/remote-workers", worker)
	f.expect(201, "", "admin", "POST /v1/remote-workers", worker)
}

func TestLongResponsesAreBounded(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s, url, _ := f.serve(Config{writeTimeout: 5 * time.Second})
	f.url, f.http = url, &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	c, spec := f.client("alice"), task.Spec{Handler: "echo", Held: true, Payload: []byte(`"` + strings.Repeat("x", 200<<10) + `"`)}
	var ids []task.ID
	for _, ref := range must(c.SubmitMany(t.Context(), slices.Repeat([]task.Spec{spec}, 90))) {
		ids = append(ids, ref.ID)
	}
	page := must(c.List(t.Context(), submit.Query{Limit: 100}))
	rest := must(c.List(t.Context(), submit.Query{Limit: 100, Before: page.Next}))
	if !page.More || len(page.Tasks) >= 90 || len(page.Tasks)+len(rest.Tasks) != 90 {
		t.Errorf("the pages have %d and %d tasks", len(page.Tasks), len(rest.Tasks))
	}
	f.expect(413, "fewer tasks", "alice", "POST /v1/tasks/lookup", string(must(json.Marshal(api.TaskIDs{IDs: ids}))))
	if n := len(must(c.Lookup(t.Context(), ids))); n != 90 {
		t.Errorf("the client looked up %d tasks", n)
	}

	reserved := func() int64 {
		s.responses.mu.Lock()
		defer s.responses.mu.Unlock()
		return s.responses.used
	}
	f.await("the responses to be sent", func() bool { return reserved() == 0 })
	f.dial("alice", "GET /v1/tasks?limit=100", "HTTP/1.1", "") // This client never reads.
	f.await("the response to be reserved", func() bool { return reserved() > 0 })
	f.await("the write deadline", func() bool { return reserved() == 0 })

	s.responses.tryAcquire("alice", responseBudget)
	f.expect(503, "overloaded", "alice", "GET /v1/tasks/0", "")
	f.expect(200, "", "alice", "GET /v1/whoami", "")
	f.expect(200, "", "admin", "GET /v1/tasks/0", "")
}
