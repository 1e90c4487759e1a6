package server

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/task"
)

// A rotation runs tasks of the owner "shop" on a remote worker. Each job's attempt token is stored under a name.
type rotation struct {
	*fixture
	worker remoteWorker
	held   *[]string // the IDs of the running jobs
}

func newRotation(t *testing.T) rotation {
	t.Parallel()
	f := newFixture(t)
	return rotation{f, f.register(`{"name":"r","slots":9,"handlers":["remote","python3.14-pickle"],"ttl":"1h"}`), new([]string)}
}

func (r rotation) create(t auth.Token) {
	r.t.Helper()
	if t.Role = auth.User; t.Replaces == "" {
		t.Owner = "shop"
	}
	r.tokens[t.Name] = must(r.client("admin").CreateToken(r.t.Context(), t))
}

func (r rotation) revoke(name string) {
	r.t.Helper()
	must(0, r.client("admin").RevokeToken(r.t.Context(), name))
	must(0, r.server.verifier.Refresh(r.t.Context()))
}

func (r rotation) setExpiry(name string, at time.Time) { r.setTime(name, "expires", at) }

// setTime changes a time in a token's record. The verifier reads a token only once, so the token is absent for a moment.
func (r rotation) setTime(name, field string, at time.Time) {
	ctx, path := r.t.Context(), task.TokensPath+"/"+name
	s := must(r.server.sessions.Session(ctx))
	data, _, err := s.Get(ctx, path)
	var record map[string]any
	must(0, json.Unmarshal(must(data, err), &record))
	record[field] = at
	must(0, s.Delete(ctx, path, coordinator.AnyVersion))
	must(0, r.server.verifier.Refresh(ctx))
	must(s.Create(ctx, path, must(json.Marshal(record)), coordinator.Persistent))
}

func (r rotation) start(name, token, request string, isDeclared bool) task.ID {
	r.t.Helper()
	id := r.submit(token, request)
	fetch := must(json.Marshal(api.Fetch{Held: *r.held, Max: 1, Wait: api.Duration(50 * time.Second)}))
	var out api.Fetched
	response := r.send("worker", r.worker.route("fetch"), string(fetch)).text
	if json.Unmarshal([]byte(response), &out) != nil || len(out.Jobs) != 1 || out.Jobs[0].Task != id {
		r.t.Fatalf("fetch %s: %s", id, response)
	}
	j := out.Jobs[0]
	*r.held = append(*r.held, j.ID)
	if isDeclared {
		r.expect(200, "", "worker", r.worker.route("journal"), `{"job":"`+j.ID+`","durable":true}`)
	}
	r.tokens[name] = j.Token
	return id
}

func (r rotation) wantAccess(status int, text string, names ...string) {
	r.t.Helper()
	for _, name := range names {
		r.expect(status, text, name, "GET /v1/whoami", "")
	}
}

const remoteCall = `{"handler":"remote"}`

func TestReplacementTakesOverTheTasks(t *testing.T) {
	r := newRotation(t)
	r.create(auth.Token{Name: "q1", Scope: auth.Scope{Handlers: []string{"remote"}}})
	r.start("job", "q1", remoteCall, false)
	r.create(auth.Token{Name: "q2", Replaces: "q1"})
	grant := must(r.server.verifier.Verify(t.Context(), r.tokens["job"]))
	ended := make(chan error, 1)
	defer grant.OnRevoke(func(err error) { ended <- err })()
	r.revoke("q1")
	r.wantAccess(401, "revoked", "q1")
	r.wantAccess(200, `"name":"q2","owner":"shop"`, "job")
	r.expect(403, "run commands", "job", "POST /v1/tasks", `{"run":"true"}`)
	r.expect(409, "belongs to shop", "admin", "POST /v1/tokens", `{"name":"x","role":"user","owner":"bob","replaces":"q2"}`)
	r.expect(404, "no such token", "admin", "POST /v1/tokens", `{"name":"x","role":"user","replaces":"q0"}`)
	if len(ended) > 0 {
		t.Fatalf("the rotation has ended an open request: %v", <-ended)
	}

	r.revoke("q2")
	r.wantAccess(401, "--replaces q1", "job")
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("an open request has outlived the last token")
	}
	r.create(auth.Token{Name: "q3", Replaces: "q2"})
	r.wantAccess(200, `"name":"q3"`, "job")
}

func TestReplacementInheritsEveryRestriction(t *testing.T) {
	r := newRotation(t)
	const day = 24 * time.Hour
	scope := auth.Scope{Queues: []string{"a"}, Handlers: []string{"h"}, Owners: []string{"shop"}}
	r.tokens["w1"] = must(r.server.tokens.CreateToken(t.Context(), auth.Token{Name: "w1", Role: auth.Worker, Scope: scope, Expires: time.Now().Add(90 * day)}))
	r.tokens["v1"] = must(r.server.tokens.CreateToken(t.Context(), auth.Token{Name: "v1", Role: auth.Viewer, Scope: auth.Scope{Owners: scope.Owners}}))
	r.create(auth.Token{Name: "expired"})
	r.setTime("expired", "created", time.Now().Add(-30*day))
	r.setExpiry("expired", time.Now().Add(-20*day))
	r.revoke("w1")
	for i, tt := range []struct {
		request  auth.Token
		rights   string
		lifetime time.Duration
	}{
		{auth.Token{Replaces: "w1"}, "role worker, owner w1, queues=a handlers=h owners=shop", 90 * day},
		{auth.Token{Replaces: "w1", Scope: auth.Scope{Queues: []string{"b"}}}, "role worker, owner w1, queues=b handlers=h owners=shop", 90 * day},
		{auth.Token{Replaces: "w1", Role: auth.User, NeverExpires: true}, "role user, owner w1, queues=a handlers=h", 0},
		{auth.Token{Replaces: "w1", Role: auth.Viewer, Expires: time.Now().Add(day)}, "role viewer, owner w1", day},
		{auth.Token{Replaces: "v1"}, "role viewer, owner v1, owners=shop", 0},
		{auth.Token{Replaces: "admin"}, "role admin, owner admin", 0},
		{auth.Token{Replaces: "expired"}, "role user, owner shop", 10 * day},
	} {
		tt.request.Name = fmt.Sprint("new", i)
		r.tokens["new"] = must(r.client("admin").CreateToken(t.Context(), tt.request))
		got := must(r.client("new").WhoAmI(t.Context()))
		if lifetime := max(0, time.Until(got.Expires)).Round(time.Hour); got.Rights() != tt.rights || lifetime != tt.lifetime {
			t.Errorf("%+v: got %s for %v, want %s for %v", tt.request, got.Rights(), lifetime, tt.rights, tt.lifetime)
		}
	}
	r.expect(409, "scope of queues", "admin", "POST /v1/tokens", `{"name":"x","replaces":"admin","scope":{"queues":["a"]}}`)
	r.expect(400, "unknown role", "admin", "POST /v1/tokens", `{"name":"x"}`)

	r.create(auth.Token{Name: "q1"})
	r.start("job", "q1", remoteCall, false)
	r.expect(201, "", "admin", "POST /v1/tokens", `{"name":"q2","role":"worker","replaces":"q1"}`)
	r.revoke("q1")
	r.wantAccess(401, "revoked", "job")
}

func TestOnlyDeclaredHandlersOutliveTheirToken(t *testing.T) {
	r := newRotation(t)
	r.create(auth.Token{Name: "q1", Scope: auth.Scope{Queues: []string{"default"}}})
	function := r.start("function", "q1", remoteCall, true)
	r.start("undeclared", "q1", remoteCall, false)
	r.start("with variables", "q1", `{"handler":"remote","env":{"BASH_ENV":"x"}}`, true)
	r.start("pickled", "q1", `{"handler":"python3.14-pickle"}`, true)
	r.revoke("q1")
	r.wantAccess(401, "revoked", "function")
	r.create(auth.Token{Name: "narrower", Scope: auth.Scope{Queues: []string{"other"}}})
	r.wantAccess(401, "revoked", "function")

	r.create(auth.Token{Name: "q2"})
	r.start("child", "function", fmt.Sprintf(`{"handler":"remote","parent":%q,"depth":1}`, function), false)
	r.wantAccess(200, `"owner":"shop"`, "function", "child")
	r.expect(403, "queue other", "function", "POST /v1/tasks", `{"handler":"remote","queue":"other"}`)
	r.wantAccess(401, "revoked", "undeclared", "with variables", "pickled")
}

func TestLongFunctionOutlivesAnExpiredToken(t *testing.T) {
	r := newRotation(t)
	r.create(auth.Token{Name: "q1"})
	r.start("function", "q1", remoteCall, true)
	r.start("undeclared", "q1", remoteCall, false)
	r.create(auth.Token{Name: "q2"})
	var grant *auth.Grant
	for lifetime := time.Second; grant == nil; lifetime *= 2 { // A request must begin before the token expires.
		expiry := time.Now().Add(lifetime)
		r.setExpiry("q1", expiry)
		var err error
		grant, err = r.server.verifier.Verify(t.Context(), r.tokens["undeclared"])
		if err != nil && (time.Now().Before(expiry) || lifetime > time.Minute) {
			t.Fatal(err)
		}
	}
	ended := make(chan error, 1)
	defer grant.OnRevoke(func(err error) { ended <- err })()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("an open request has outlived its token")
	}
	r.wantAccess(401, "expired", "undeclared")
	r.wantAccess(200, `"owner":"shop"`, "function")
}

func TestLongLeakedTokenIsRevokedWithItsWork(t *testing.T) {
	r := newRotation(t)
	ctx, later := t.Context(), `{"handler":"remote","in":"1h"}`
	r.create(auth.Token{Name: "leaked"})
	r.create(auth.Token{Name: "new", Replaces: "leaked"})
	function := r.start("function", "leaked", remoteCall, true)
	r.revoke("leaked")
	child, other := r.submit("function", later), r.submit("new", later)
	r.expect(200, "", "function", "PUT /v1/schedules/a", `{"cron":"@yearly","workflow":{"tasks":{"a":{"handler":"remote"}}}}`)
	r.expect(200, "", "new", "PUT /v1/schedules/b", `{"cron":"@yearly","task":{"handler":"remote"}}`)
	r.worker.expect(204, "", "worker", "DELETE /v1/remote-workers/"+r.worker.instance, "") // Nothing delays the cancellation.

	if got := must(r.client("admin").RevokeWithWork(ctx, "leaked")); got != (ops.StoppedWork{Schedules: 1, Tasks: 2}) {
		t.Errorf("stopped %+v", got)
	}
	for id, want := range map[task.ID]string{function: "cancelled", child: "cancelled", other: "waiting"} {
		r.expect(200, `"state":"`+want, "new", "GET /v1/tasks/"+id.Short(), "")
	}
	r.expect(200, "", "new", "GET /v1/schedules/b", "")
}

func TestStoppedWorkStaysWithoutAccess(t *testing.T) {
	r := newRotation(t)
	for _, name := range []string{"leaked", "retired"} {
		r.create(auth.Token{Name: name})
		r.start("of "+name, name, remoteCall, true)
	}
	r.create(auth.Token{Name: "new", Replaces: "leaked"})
	must(r.server.tokens.RevokeWithWork(t.Context(), "leaked"))
	r.revoke("retired")
	r.wantAccess(401, "together with its work", "of leaked")
	r.wantAccess(200, "", "of retired")
	r.revoke("new")
	must(0, r.server.tokens.RecordRemoval(t.Context(), "shop")) // as "mw owner rm" does
	r.create(auth.Token{Name: "returned"})
	r.wantAccess(401, "revoked", "of leaked", "of retired")
}
