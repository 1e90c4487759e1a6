package server

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/task"
)

// addViewer creates a viewer token that lists owners.
func (f *fixture) addViewer(name, owner string, viewed ...string) {
	t := auth.Token{Name: name, Owner: owner, Role: auth.Viewer, Scope: auth.Scope{Owners: viewed}}
	f.tokens[name] = must(f.server.tokens.CreateToken(f.t.Context(), t))
}

func TestOnlyViewersAndWorkersListOwners(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, tt := range []struct {
		fields string
		status int
		want   string
	}{
		{`"role":"user","scope":{"owners":["alice"]}`, 400, "worker or viewer"},
		{`"role":"admin","scope":{"owners":["alice"]}`, 400, "worker or viewer"},
		{`"role":"viewer","scope":{"owners":["alice"],"queues":["a"]}`, 400, "user or worker"},
		{`"role":"viewer","scope":{"owners":[""]}`, 400, "owners"},
		{`"scope":{"owners":["alice"]},"replaces":"alice"`, 409, "worker or viewer"},
		{`"role":"viewer","scope":{"owners":["alice","future"]}`, 201, "mwt_"},
	} {
		f.expect(tt.status, tt.want, "admin", "POST /v1/tokens", `{"name":"support",`+tt.fields+`}`)
	}
	f.expect(200, `"scope":{"owners":["alice","future"]}`, "admin", "GET /v1/tokens", "")
	f.expect(200, "role viewer, owner support, for alice and future", "admin", "GET /v1/audit", "")
}

func TestViewerReadsDataButNoEnvironment(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addViewer("support", "", "alice")
	env := `"env":{"A":"` + ownerCanary + `"}`

	// A large argument is in the blob store, and a hook inherits the environment.
	large := strings.Repeat("x", 600<<10)
	id := f.run("alice", `{"handler":"echo","run":"`+large+`",`+env+`}`)
	f.expect(200, large, "support", "GET /v1/tasks/"+id.Short()+"/payload", "")
	f.expect(200, large, "support", "GET /v1/tasks/"+id.Short()+"/result", "")
	failed := f.run("alice", `{"handler":"fail","run":"`+canary+`","on-failure":"true",`+env+`}`)
	details := "GET /v1/tasks/" + failed.Short() + "?pending=true&retries=true"
	f.expect(200, `"hook_details"`, "alice", details, "")
	if r := f.expect(200, `"can_retry":false`, "support", details, ""); contains(r.text, ownerCanary) || !contains(r.text, canary) {
		t.Errorf("the details must have the error and no environment: %s", r.text)
	}

	array := f.run("alice", `{"handler":"echo","values":["a","b"]}`)
	search := "GET /v1/tasks/" + array.Short() + "/elements?value=b"
	f.expect(200, `"total":1`, "support", search, "")
	f.expect(403, "search by value", "viewer", search, "")
}

func TestViewersTicketHasItsPermissions(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addViewer("support", "", "alice")
	const job = `{"run":"echo hello | tee file"}`
	own, other := f.run("alice", job).Short(), f.run("bob", job).Short()
	for _, tt := range []struct {
		path   string
		status int
		want   string
	}{
		{own + "/output", 200, "hello"},
		{own + "/files/file", 403, "requires the role user"},
		{own + "/archive", 403, "requires the role user"},
		{other + "/output", 403, "can read only the data of alice"},
	} {
		var ticket api.Ticket
		r := f.expect(200, "ticket", "support", "POST /v1/download-tickets", `{"url":"/v1/tasks/`+tt.path+`"}`)
		must(0, json.Unmarshal([]byte(r.text), &ticket))
		f.expect(tt.status, tt.want, "", "GET /v1/tasks/"+tt.path+"?ticket="+ticket.Ticket, "")
	}
}

// A listed name stands for one owner, even if that owner's first token is younger than the viewer's token.
func TestViewerDoesNotFollowAReusedName(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	startOwner := func(data string) task.ID {
		f.tokens["shop"] = must(f.server.tokens.CreateToken(t.Context(), auth.Token{Name: "shop", Role: auth.User}))
		f.expect(200, "", "shop", "PUT /v1/schedules/s", `{"cron":"0 0 1 1 *","task":{"handler":"echo","run":"`+data+`"}}`)
		return f.run("shop", `{"handler":"echo","run":"`+data+`"}`)
	}
	f.addViewer("early", "", "shop", "alice")
	first := startOwner("FIRST")
	f.expect(200, "FIRST", "early", "GET /v1/schedules/s", "")
	f.expect(200, `"tokens":1`, "admin", "DELETE /v1/owners/shop", "")
	f.addViewer("late", "", "shop")
	second := startOwner("SECOND")

	for _, tt := range []struct {
		token, visible, hidden string
		own, other             task.ID
	}{{"early", "FIRST", "SECOND", first, second}, {"late", "SECOND", "FIRST", second, first}} {
		f.expect(200, tt.visible, tt.token, "GET /v1/tasks/"+tt.own.Short()+"/result", "")
		f.expect(403, "was removed", tt.token, "GET /v1/tasks/"+tt.other.Short()+"/result", "")
		for _, path := range []string{"/v1/tasks", "/v1/tasks/search", "/v1/tasks/" + tt.other.Short(), "/v1/schedules/s"} {
			if r := f.expect(200, "", tt.token, "GET "+path, ""); strings.Contains(r.text, tt.hidden) {
				t.Errorf("%s shows the data of the other owner to the token %s: %s", path, tt.token, r.text)
			}
		}
	}
	f.expect(200, "SECOND", "late", "GET /v1/schedules/s", "")
	f.expect(200, "ALICE", "early", "GET /v1/tasks/"+f.run("alice", `{"handler":"echo","run":"ALICE"}`).Short()+"/result", "")
}
