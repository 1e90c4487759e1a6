package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// reuseName gives an owner's name to a new owner. It takes the first steps of Direct.RemoveOwner, without its delay.
func (f *fixture) reuseName(name string) {
	ctx := f.t.Context()
	must(0, f.server.tokens.RevokeToken(ctx, name))
	must(0, f.server.tokens.RecordRemoval(ctx, name))
	f.tokens[name] = must(f.server.tokens.CreateToken(ctx, auth.Token{Name: name, Role: auth.User}))
}

func TestReusedNameInheritsNoTasks(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	const keyed = `{"handler":"echo","run":"private","key":"k"}`
	old := []task.ID{f.run("bob", keyed), f.run("bob", `{"handler":"fail","run":"private"}`)}
	const request = `{"handler":"echo"}`
	receipt := f.expect(201, "", "bob", "POST /v1/tasks", request, "Idempotency-Key", "r").text
	f.submit("bob", `{"handler":"remote","on-success":"echo private"}`)
	running := w.next()

	f.reuseName("bob")

	w.report(running, `"outcome":"done"`) // The hook is submitted after the removal.
	var hook task.ID
	f.await("the hook", func() bool {
		hook = must(f.client("admin").Describe(t.Context(), running.Task, ops.Lookups{})).Hook
		return hook != ""
	})
	for _, id := range append(old, hook) {
		path := "/v1/tasks/" + id.Short()
		f.expect(200, "private", "admin", "GET "+path+"?wait=1m", "")
		if r := f.expect(200, "", "bob", "GET "+path, ""); id != hook && strings.Contains(r.text, "private") {
			t.Errorf("the new owner reads %s", r.text)
		}
		f.expect(403, "removed owner", "bob", "POST "+path+"/cancel-requests", "")
		f.expect(403, "removed owner", "bob", "POST /v1/tasks", `{"handler":"echo","after":["`+id.Short()+`"]}`)
	}

	f.await("the failure in the dashboard", func() bool {
		return strings.Contains(f.send("admin", "GET /v1/cluster/problems", "").text, "private")
	})
	if r := f.expect(200, "failed", "bob", "GET /v1/cluster/problems", ""); strings.Contains(r.text, "private") {
		t.Errorf("the new owner reads %s", r.text)
	}

	own := f.run("bob", keyed)
	if own == old[0] || f.submit("bob", keyed) != own {
		t.Errorf("the key belongs to %s; the removed owner's task is %s", own, old[0])
	}
	f.expect(200, "private", "bob", "GET /v1/tasks/"+own.Short(), "")
	if r := f.expect(201, "", "bob", "POST /v1/tasks", request, "Idempotency-Key", "r"); r.text == receipt {
		t.Errorf("the new owner got the removed owner's response: %s", r.text)
	}
}

func TestReusedNameSharesNothingWithOldTasks(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const schedule = `{"cron":"0 0 1 1 *","zone":"UTC","task":{"handler":"echo"}}`
	const period = `{"from":"2020-01-01T00:00:00Z","to":"2020-01-02T00:00:00Z"}`
	const withSecret = `{"handler":"fail","secret":{"DB":"DB"}}`
	f.expect(204, "", "bob", "PUT /v1/secrets/DB", `{"value":"old password"}`)
	f.expect(200, "", "bob", "PUT /v1/schedules/s", schedule)
	f.expect(200, `"task"`, "bob", "POST /v1/schedules/s/backfill", period)
	f.expect(204, "", "bob", "DELETE /v1/schedules/s", "")
	f.run("bob", `{"handler":"fail","name":"prep","order-key":"deploy"}`)
	singleton := func(handler string) task.ID {
		spec := task.Spec{Handler: handler, Name: "single", Singleton: true}
		return must(f.client("bob").Submit(t.Context(), spec)).ID
	}
	singleton("absent")
	old := f.run("bob", withSecret)

	f.reuseName("bob")
	f.expect(204, "", "bob", "PUT /v1/secrets/DB", `{"value":"new password"}`)

	own := []task.ID{
		f.run("bob", `{"handler":"echo","name":"prep","order-key":"deploy"}`),
		f.run("bob", `{"handler":"echo","after":["name=prep"]}`),
		singleton("echo"),
		f.run("bob", `{"handler":"echo","secret":{"DB":"DB"}}`),
	}
	for _, id := range own {
		f.expect(200, `"state":"done"`, "bob", "GET /v1/tasks/"+id.Short()+"?wait=1m", "")
	}

	f.expect(201, "", "admin", "POST /v1/tasks/"+old.Short()+"/retry", "")
	retry := must(f.client("admin").Describe(t.Context(), old, ops.Lookups{Retry: true})).RetriedAs
	f.expect(200, "owner bob was removed", "admin", "GET /v1/tasks/"+retry.Short()+"?wait=1m", "")

	slices.Reverse(own)
	mine := submit.Query{Owner: "bob", NoControl: true}
	if got := must(f.client("bob").Matching(t.Context(), mine)); !slices.Equal(got, own) {
		t.Errorf("the new owner's tasks are %v, want %v", got, own)
	}
	if got := must(f.client("bob").List(t.Context(), mine)).Tasks; len(got) != len(own) {
		t.Errorf("the new owner's listing has %d tasks, want %d", len(got), len(own))
	}
	if got := must(f.client("admin").Matching(t.Context(), mine)); !slices.Contains(got, old) {
		t.Errorf("the administrator's listing %v lacks the removed owner's %s", got, old)
	}

	f.expect(200, "", "bob", "PUT /v1/schedules/s", schedule)
	if r := f.expect(200, `"task"`, "admin", "POST /v1/schedules/s/backfill", period); strings.Contains(r.text, `"exists"`) {
		t.Errorf("the backfill counts the removed owner's run: %s", r.text)
	}
}
