package server

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/auth"
)

func TestAuditLog(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.expect(201, "mwt_", "admin", "POST /v1/tokens", `{"name":"ci","owner":"bob","role":"user"}`)
	f.expect(409, "exists", "admin", "POST /v1/tokens", `{"name":"ci","role":"admin"}`)
	f.expect(204, "", "admin", "DELETE /v1/tokens/ci", "")
	f.expect(404, "", "admin", "DELETE /v1/tokens/ci", "")
	var got []string
	for _, e := range must(f.client("viewer").Audit(t.Context(), audit.Query{User: "admin"})) {
		got = append(got, fmt.Sprintf("%s %s (%s) %t", e.Action, e.Target, e.Detail, e.Verified))
	}
	if want := []string{"token create ci (role user, owner bob) true", "token revoke ci () true"}; !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, want %q", got, want)
	}

	// A user must not be able to push these entries out of the log.
	settings := func() int {
		names, _, err := must(f.server.sessions.Session(t.Context())).Children(t.Context(), "/groups/.audit/settings")
		return len(must(names, err))
	}
	before := settings()
	f.expect(204, "", "alice", "PUT /v1/secrets/db", `{"value":"long enough"}`)
	if after := settings(); after != before {
		t.Errorf("a private secret added %d entries to the log of settings", after-before)
	}

	f.expect(200, "", "bob", "PUT /v1/schedules/s", `{"cron":"0 0 1 1 *","task":{"handler":"echo"}}`)
	f.expect(200, `"task"`, "bob", "POST /v1/schedules/s/backfill", `{"from":"2020-01-01T00:00:00Z","to":"2021-01-01T00:00:00Z"}`)
	f.expect(200, `"action":"cron backfill"`, "viewer", "GET /v1/audit?user=bob", "")
}

func TestAuditLogNamesTheToken(t *testing.T) {
	r := newRotation(t)
	r.create(auth.Token{Name: "app"})
	r.create(auth.Token{Name: "support"})
	running := r.start("attempt", "app", remoteCall, false)
	const held = `{"handler":"echo","hold":true}`
	r.expect(204, "", "support", "POST /v1/tasks/"+r.submit("app", held).Short()+"/cancel", "", "Idempotency-Key", "k")
	r.expect(201, "", "support", "POST /v1/tasks/"+r.run("app", `{"handler":"echo"}`).Short()+"/retry", "", "Idempotency-Key", "k2")
	r.expect(204, "", "support", "PUT /v1/secrets/db", `{"value":"long enough"}`)
	r.expect(200, "", "support", "PUT /v1/schedules/s", `{"cron":"0 0 1 1 *","task":{"handler":"echo"}}`)
	r.expect(204, "", "attempt", "POST /v1/tasks/"+r.submit("app", held).Short()+"/cancel", "")
	r.expect(204, "", "admin", "PUT /v1/shared-secrets/db", `{"value":"long enough"}`)

	var got []string
	for _, e := range must(r.client("admin").Audit(t.Context(), audit.Query{Limit: 7})) {
		got = append(got, fmt.Sprintf("%s: %s/%s/%s", e.Action, e.User, e.Token, e.ByTask))
	}
	want := []string{
		"token create: admin/admin/", "cancel: shop/support/", "retry: shop/support/", "secret set: shop/support/", "cron add: shop/support/",
		"cancel: shop/app/" + string(running), "secret set: admin/admin/",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, want %q", got, want)
	}
}
