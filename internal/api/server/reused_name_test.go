package server

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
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

// revokeWithoutRecord revokes a token and leaves no revocation record, as mw 1.2.0 does.
func (f *fixture) revokeWithoutRecord(name string) {
	ctx := f.t.Context()
	must(0, f.server.tokens.RevokeToken(ctx, name))
	s := must(f.server.tokens.Sessions.Session(ctx))
	revocations, _, err := s.Children(ctx, auth.RevokedPath)
	for _, id := range must(revocations, err) {
		must(0, s.Delete(ctx, auth.RevokedPath+"/"+id, coordinator.AnyVersion))
	}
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

// A retry is newer than the removal record. If the record does not list its token, it must still stay with the removed owner.
func TestDirectRetryStaysWithRemovedOwner(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	open := func(cfg coordinator.Config) *submit.Client {
		c := must(submit.Open(submit.Config{Coordinator: cfg}))
		t.Cleanup(func() { c.Close() })
		return c
	}
	retry := func(c *submit.Client, ids ...task.ID) (first task.ID, refusal error) {
		err := ops.Wrap(c).Repair(ctx, ids, retries.PlanRequest{Retry: true}, func(r ops.Rerun, err error) {
			first, refusal = cmp.Or(first, r.As.ID), cmp.Or(refusal, err)
		})
		return first, cmp.Or(err, refusal)
	}
	expect := func(id task.ID, part string) {
		t.Helper()
		f.expect(200, part, "admin", "GET /v1/tasks/"+id.Short()+"?wait=1m", "")
	}
	direct := open(f.queue.Coordinator())

	const withSecret, removed = `{"handler":"fail","run":"it ran","secret":{"DB":"DB"}}`, "owner bob was removed"
	f.expect(204, "", "bob", "PUT /v1/secrets/DB", `{"value":"old password"}`)
	old, batched, unretried := f.run("bob", withSecret), f.run("bob", withSecret), f.run("bob", withSecret)
	secrets := map[string]string{"DB": "DB"}
	workflow := must(f.client("bob").SubmitWorkflow(ctx, task.Spec{
		Workflow:  &task.Workflow{Plan: []task.Step{{Name: "a", Spec: task.Spec{Handler: "fail", Secrets: secrets}}}},
		OnFailure: &task.Spec{Shell: `test -n "$DB"`, Secrets: secrets},
	})).ID
	expect(workflow, `"state":"failed"`)

	f.revokeWithoutRecord("bob")
	must(0, f.server.tokens.RecordRemoval(ctx, "bob"))
	f.tokens["bob"] = must(f.server.tokens.CreateToken(ctx, auth.Token{Name: "bob", Role: auth.User}))
	f.expect(204, "", "bob", "PUT /v1/secrets/DB", `{"value":"new password"}`)

	last := old
	for _, others := range [][]task.ID{{batched}, nil} { // The first is in a batch, and the second is the retry of a retry.
		last = must(retry(direct, append(others, last)...))
		expect(last, removed)
		f.expect(403, "removed owner", "bob", "POST /v1/tasks/"+last.Short()+"/retry", "")
	}
	expect(must(retry(direct, old)), removed)

	resumed := must(ops.RepairTask(ctx, ops.Wrap(direct), workflow, retries.PlanRequest{}))[0].As.ID
	expect(must(direct.Steps(ctx, resumed))[0].ID, removed)
	var hook task.ID
	f.await("the hook", func() bool {
		hook = must(f.client("admin").Describe(ctx, resumed, ops.Lookups{})).Hook
		return hook != ""
	})
	expect(hook, removed)

	own := f.run("bob", withSecret)
	again := must(retry(direct, own))
	expect(again, `"state":"failed"`)
	if got := must(f.client("bob").Describe(ctx, again, ops.Lookups{})).Last.Error; !strings.Contains(got, "it ran") {
		t.Errorf("the retry of the new owner's task failed with %q, want the handler's error", got)
	}

	orphan := must(must(direct.Specs(ctx, []task.ID{old}))[0].Repeat())
	orphan.RetryOf, orphan.RetryRoot = "", task.Seq(1000).TaskID()
	if _, err := direct.Submit(ctx, orphan); !errors.Is(err, submit.ErrNotAgain) {
		t.Errorf("a retry without a stored original: got %v, want a refusal", err)
	}

	// Hide the seal key from new clients, as a client access file does.
	conn, _, err := zk.Connect([]string{f.queue.addr}, time.Minute, zk.WithLogInfo(false))
	defer must(conn, err).Close()
	must(conn.SetACL(secret.KeyPath, zk.DigestACL(zk.PermAll, "master", "secret"), coordinator.AnyVersion))
	keyless := open(f.queue.Coordinator())
	if _, err := retry(keyless, unretried); !errors.Is(err, submit.ErrNotAgain) || !strings.Contains(err.Error(), removed) {
		t.Errorf("a retry without the seal key: got %v, want a refusal", err)
	}
	for _, id := range []task.ID{own, last} { // Their seals need no change.
		must(retry(keyless, id))
	}
}

// A hook is newer than the removal record, so the record must list the token even if it has no revocation record.
func TestLateHookStaysWithRemovedOwner(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	f.expect(204, "", "bob", "PUT /v1/secrets/DB", `{"value":"old password"}`)
	must(f.client("bob").Submit(ctx, task.Spec{
		Handler:   "remote",
		OnSuccess: &task.Spec{Shell: `echo "$DB" | grep -q new`, Secrets: map[string]string{"DB": "DB"}},
	}))
	running := w.next()

	f.revokeWithoutRecord("bob")
	must(f.client("admin").RemoveOwner(ctx, "bob"))
	f.tokens["bob"] = must(f.server.tokens.CreateToken(ctx, auth.Token{Name: "bob", Role: auth.User}))
	f.expect(204, "", "bob", "PUT /v1/secrets/DB", `{"value":"new password"}`)

	w.report(running, `"outcome":"done"`)
	var hook task.ID
	f.await("the hook", func() bool {
		hook = must(f.client("admin").Describe(ctx, running.Task, ops.Lookups{})).Hook
		return hook != ""
	})
	f.expect(200, "owner bob was removed", "admin", "GET /v1/tasks/"+hook.Short()+"?wait=1m", "")
	f.expect(403, "removed owner", "bob", "POST /v1/tasks/"+hook.Short()+"/cancel-requests", "")

	own := f.run("bob", `{"handler":"echo","secret":{"DB":"DB"}}`)
	f.expect(200, `"state":"done"`, "bob", "GET /v1/tasks/"+own.Short(), "")
}

// A resumed workflow is newer than the removal record, and only its steps and hooks are sealed.
func TestResumedWorkflowStaysWithRemovedOwner(t *testing.T) {
	t.Parallel()
	for name, isListed := range map[string]bool{"listed token": true, "unlisted token": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, ctx := newFixture(t), t.Context()
			path := func(id task.ID) string { return "/v1/tasks/" + id.Short() }
			run := func(hook *task.Spec) task.ID {
				plan := []task.Step{{Name: "a", Spec: task.Spec{Handler: "fail"}}}
				spec := task.Spec{Workflow: &task.Workflow{Plan: plan, Params: map[string]string{"P": "private"}}, OnSuccess: hook}
				id := must(f.client("bob").SubmitWorkflow(ctx, spec)).ID
				f.expect(200, `"state":"failed"`, "bob", "GET "+path(id)+"?wait=1m", "")
				return id
			}
			resume := func(id task.ID) task.ID {
				f.expect(201, "", "admin", "POST "+path(id)+"/retry", "")
				id = must(f.client("admin").Describe(ctx, id, ops.Lookups{Retry: true})).RetriedAs
				f.expect(200, `"state":"failed"`, "admin", "GET "+path(id)+"?wait=1m", "")
				return id
			}
			old := []task.ID{run(nil), run(&task.Spec{Shell: "true"})}

			if isListed {
				must(0, f.server.tokens.RevokeToken(ctx, "bob"))
			} else {
				f.revokeWithoutRecord("bob")
			}
			must(0, f.server.tokens.RecordRemoval(ctx, "bob"))
			f.tokens["bob"] = must(f.server.tokens.CreateToken(ctx, auth.Token{Name: "bob", Role: auth.User}))

			for _, id := range old {
				for range 2 { // The second round resumes a resumed workflow.
					id = resume(id)
					if r := f.expect(200, "", "bob", "GET "+path(id), ""); strings.Contains(r.text, "private") {
						t.Errorf("the new owner reads %s", r.text)
					}
					f.expect(403, "removed owner", "bob", "POST "+path(id)+"/cancel-requests", "")
					f.expect(403, "removed owner", "bob", "POST "+path(id)+"/retry", "")
				}
			}
			f.expect(200, "private", "bob", "GET "+path(resume(run(nil))), "")
		})
	}
}

// A task that names no token stays with the removed owner if it derives from a task that is older than the removal.
func TestTasksWithoutTokenStayWithRemovedOwner(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	path := func(id task.ID) string { return "/v1/tasks/" + id.Short() }
	direct := must(submit.Open(submit.Config{Coordinator: f.queue.Coordinator(), Owner: "bob"}))
	defer direct.Close()
	runUnsealed := func() task.ID {
		id := must(direct.Submit(ctx, task.Spec{Handler: "fail", Env: map[string]string{"V": "private"}})).ID()
		f.expect(200, `"state":"failed"`, "admin", "GET "+path(id)+"?wait=1m", "")
		return id
	}
	retry := func(id task.ID) task.ID {
		f.expect(201, "", "admin", "POST "+path(id)+"/retry", "")
		id = must(f.client("admin").Describe(ctx, id, ops.Lookups{Retry: true})).RetriedAs
		f.expect(200, `"state":"failed"`, "admin", "GET "+path(id)+"?wait=1m", "")
		return id
	}
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	f.run("bob", `{"handler":"echo"}`) // This creates the seal key.
	unsealed := runUnsealed()
	f.expect(204, "", "bob", "PUT /v1/secrets/DB", `{"value":"old password"}`)
	must(direct.Submit(ctx, must(new(seal.KeyCache).Get(ctx, must(f.server.tokens.Sessions.Session(ctx)))).Seal(task.Spec{ // as mw 1.1.0 seals a task
		Handler: "remote", Owner: "bob",
		OnSuccess: &task.Spec{Shell: `echo "$DB" | grep -q new`, Secrets: map[string]string{"DB": "DB"}},
	}, nil, seal.TokenID{})))
	running := w.next()

	f.reuseName("bob")
	f.expect(204, "", "bob", "PUT /v1/secrets/DB", `{"value":"new password"}`)

	w.report(running, `"outcome":"done"`)
	var hook task.ID
	f.await("the hook", func() bool {
		hook = must(f.client("admin").Describe(ctx, running.Task, ops.Lookups{})).Hook
		return hook != ""
	})
	f.expect(200, "owner bob was removed", "admin", "GET "+path(hook)+"?wait=1m", "")

	first := retry(unsealed)
	for _, id := range []task.ID{hook, first, retry(first)} {
		if r := f.expect(200, "", "bob", "GET "+path(id), ""); strings.Contains(r.text, `"private"`) {
			t.Errorf("the new owner reads %s", r.text)
		}
		f.expect(403, "removed owner", "bob", "POST "+path(id)+"/cancel-requests", "")
	}
	f.expect(200, `"private"`, "bob", "GET "+path(retry(runUnsealed())), "")
}
