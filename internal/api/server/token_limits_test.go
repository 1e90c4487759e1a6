package server

import (
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/task"
)

// addServiceToken creates the token "web", which belongs to alice and has a scope.
func (f *fixture) addServiceToken() {
	scope := auth.Scope{Handlers: []string{"remote", "fail", "alert"}, Queues: []string{"default"}}
	f.tokens["web"] = must(f.server.tokens.CreateToken(f.t.Context(), auth.Token{Name: "web", Owner: "alice", Role: auth.User, Scope: scope}))
}

func TestScopeAppliesToNewWork(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addServiceToken()
	for body, status := range map[string]int{
		`{"handler":"remote","on-failure-handler":"alert"}`: 2,
		`{"run":"true"}`:                                   4,
		`{"run":"echo $MW_ITEM","values":[1]}`:             4,
		`{"handler":"echo"}`:                               4,
		`{"handler":"remote","queue":"other"}`:             4,
		`{"handler":"remote","on-failure":"true"}`:         4,
		`{"handler":"remote","on-failure-handler":"echo"}`: 4,
		`{"handler":"remote","env":{"BASH_ENV":"x"}}`:      4,
	} {
		for _, request := range [][2]string{
			{"POST /v1/tasks", `%s`},
			{"POST /v1/workflows", `{"tasks":{"a":%s}}`},
			{"PUT /v1/schedules/s", `{"cron":"@yearly","task":%s}`},
			{"PUT /v1/schedules/s", `{"cron":"@yearly","workflow":{"tasks":{"a":%s}}}`},
		} {
			r := f.send("web", request[0], fmt.Sprintf(request[1], body))
			if r.StatusCode/100 != status || status == 4 && !strings.Contains(r.text, "restricted to") {
				t.Errorf("%s with %s: %d %s", request, body, r.StatusCode, r.text)
			}
		}
	}
	f.expect(403, "run commands", "web", "POST /v1/specs", `{"specs":[{"handler":"remote"},{"shell":"true"}]}`)
	f.expect(403, "queue other", "web", "POST /v1/specs", `{"specs":[{"handler":"remote","on_success":{"handler":"alert","queue":"other"}}]}`)
	f.expect(403, "run commands", "web", "POST /v1/workflows", `{"on-failure":"true","tasks":{"a":{"handler":"remote"}}}`)
	f.expect(403, "secrets", "web", "PUT /v1/secrets/DB", `{"value":"12345678"}`)

	night := auth.Token{Name: "night", Role: auth.User, Scope: auth.Scope{Queues: []string{"night"}}}
	f.tokens["night"] = must(f.server.tokens.CreateToken(t.Context(), night))
	id := f.submit("night", `{"run":"true","queue":"night","on-failure":"true"}`)
	if hook := must(f.client("night").Describe(t.Context(), id, ops.Lookups{})).Spec.OnFailure; hook.Queue != "night" {
		t.Errorf("the hook %+v can fall back to the default queue", hook)
	}

	data, _, err := must(f.server.sessions.Session(t.Context())).Get(t.Context(), task.TokensPath+"/web")
	if !strings.Contains(string(data), `"sha256":""`) {
		t.Errorf("a 1.1.0 master would accept the token %s: %v", data, err)
	}
}

func TestScopeAppliesToStoredWork(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addServiceToken()
	command := f.run("alice", `{"run":"false"}`)
	plan := []task.Step{{Name: "a", Spec: task.Spec{Shell: "false"}}}
	workflow := must(f.client("alice").SubmitWorkflow(t.Context(), task.Spec{Workflow: &task.Workflow{Plan: plan}})).ID
	for _, id := range []task.ID{command, workflow} {
		for _, action := range []string{"retry", "resume", "cancel", "release", "edit", "signal", "elements/retry"} {
			f.expect(403, "run commands", "web", "POST /v1/tasks/"+id.Short()+"/"+action, "")
		}
		for route, fields := range map[string]string{"retry": "", "resume": "", "control": `,"action":"release"`, "edit": `,"edit":{"priority":1}`} {
			f.expect(200, "run commands", "web", "POST /v1/tasks/"+route, fmt.Sprintf(`{"ids":[%q]%s}`, id, fields))
		}
	}
	f.expect(200, "", "alice", "PUT /v1/schedules/s", `{"cron":"@yearly","task":{"run":"true"}}`)
	for _, line := range []string{"POST %s/run", "POST %s/backfill", "POST %s/resume", "PUT %s/timing", "PUT %s", "DELETE %s"} {
		f.expect(403, "run commands", "web", fmt.Sprintf(line, "/v1/schedules/s"), "")
	}

	own := "POST /v1/tasks/" + f.submit("web", `{"handler":"remote"}`).Short()
	f.expect(403, "queue other", "web", own+"/edit", `{"queue":"other"}`)
	f.expect(204, "", "web", own+"/edit", `{"priority":1}`)
	f.expect(204, "", "web", own+"/cancel", "")

	failed := f.run("web", `{"handler":"fail"}`)
	f.run("alice", fmt.Sprintf(`{"run":"true","after":[%q]}`, failed))
	if r := f.send("web", "POST /v1/tasks/"+failed.Short()+"/resume", "{}"); !strings.Contains(r.text, "run commands") {
		t.Errorf("a resume has repeated a skipped command: %s", r.text)
	}
}

func TestAttemptTokenHasTheRightsOfItsSubmitter(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addServiceToken()
	w := f.register(remoteRegistration)
	next := func() api.Job {
		j := w.next()
		f.tokens["job"] = j.Token
		return j
	}
	finish := func(j api.Job, outcome string) {
		f.expect(200, `"stale":[]`, "worker", w.route("reports"), fmt.Sprintf(`{"reports":[{"id":%q,"outcome":%q}]}`, j.ID, outcome))
		f.expect(401, "has ended", "job", "GET /v1/whoami", "")
	}
	checkScoped := func(outcome string) {
		t.Helper()
		j := next()
		f.expect(200, `"owner":"alice"`, "job", "GET /v1/whoami", "")
		f.expect(403, "run commands", "job", "POST /v1/tasks", `{"run":"true"}`)
		finish(j, outcome)
	}
	f.submit("web", `{"handler":"remote","on-failure-handler":"alert"}`)
	checkScoped("failed")
	checkScoped("done") // the hook
	f.submit("web", `{"handler":"remote","values":[1]}`)
	checkScoped("done")
	f.expect(200, "", "web", "PUT /v1/schedules/s", `{"cron":"@yearly","workflow":{"tasks":{"a":{"handler":"remote"}}}}`)
	must(f.client("admin").RunSchedule(t.Context(), "s", nil))
	checkScoped("done")

	id := f.submit("web", `{"handler":"remote"}`)
	j := next()
	_, f.url, _ = f.serve(Config{}) // Every master accepts the token.
	f.expect(403, "belongs to bob", "job", "GET /v1/tasks/"+f.run("bob", `{"handler":"echo"}`).Short()+"/result", "")
	f.expect(204, "", "admin", "DELETE /v1/tokens/web", "")
	f.addServiceToken() // A new token with the same name does not revive the attempt's token.
	f.expect(200, "", "web", "GET /v1/whoami", "")
	f.expect(401, "revoked", "job", "GET /v1/whoami", "")
	finish(j, "failed")
	must(ops.RetryOne(t.Context(), f.client("web"), id))
	checkScoped("done")

	f.submit("admin", `{"handler":"remote"}`)
	next()
	f.expect(403, "cannot create tokens", "job", "POST /v1/tokens", `{"name":"x","role":"user"}`)
}

func TestParentMustBelongToTheCaller(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	parent := f.submit("alice", `{"handler":"remote"}`)
	for token, want := range map[string]task.ID{"alice": parent, "bob": ""} {
		id := f.submit(token, fmt.Sprintf(`{"handler":"remote","parent":%q,"depth":1}`, parent))
		if got := must(f.client(token).Describe(t.Context(), id, ops.Lookups{})).Spec.Parent; got != want {
			t.Errorf("the child of %s has the parent %q, want %q", token, got, want)
		}
	}
}

func TestPublishedHostIsInTheCertificate(t *testing.T) {
	for want, cert := range map[string]*x509.Certificate{
		"10.0.0.1":       {IPAddresses: []net.IP{net.IPv4(10, 0, 0, 1)}, DNSNames: []string{"m1"}},
		"m1":             {DNSNames: []string{"mw.example.com", "m1"}},
		"mw.example.com": {DNSNames: []string{"localhost", "*.example.org", "mw.example.com"}},
		"localhost":      {DNSNames: []string{"localhost"}},
	} {
		if got := chooseHost([]string{"10.0.0.1", "m1"}, cert); got != want {
			t.Errorf("chose %s, want %s", got, want)
		}
	}
}

func TestAttemptTokenStaysInTheWorkersScope(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	scope := auth.Scope{Handlers: []string{"remote"}, Queues: []string{"default"}}
	f.tokens["worker"] = must(f.server.tokens.CreateToken(t.Context(), auth.Token{Name: "scoped", Role: auth.Worker, Scope: scope}))
	w := f.register(`{"name":"w","slots":1,"handlers":["remote"],"queues":["default"]}`)
	for _, name := range []string{"OWN", "OTHER"} {
		f.expect(204, "", "admin", "PUT /v1/secrets/"+name, `{"value":"12345678"}`)
	}
	const permitted = `{"handler":"remote","secret":{"OWN":"OWN"}}`
	f.submit("admin", permitted)
	f.tokens["job"] = w.next().Token
	f.submit("job", permitted)
	for body, want := range map[string]string{
		`{"run":"true"}`: "run commands",
		`{"handler":"remote","on-failure":"true"}`:        "run commands",
		`{"handler":"echo"}`:                              "handler echo",
		`{"handler":"remote","queue":"other"}`:            "queue other",
		`{"handler":"remote","secret":{"OTHER":"OTHER"}}`: "secret OTHER",
	} {
		f.expect(403, want, "job", "POST /v1/tasks", body)
	}
	f.expect(403, "role user", "job", "GET /v1/tokens", "")
	f.expect(403, "secrets", "job", "PUT /v1/secrets/OWN", `{"value":"87654321"}`)
}
