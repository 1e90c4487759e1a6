package integration

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestOwnership(t *testing.T) {
	t.Parallel()
	ctx, q, broken := startQueue(t)
	verified := func(name string) context.Context {
		return caller.With(ctx, caller.Identity{Name: name, Verified: true})
	}
	claimed := func(name string) context.Context { return caller.With(ctx, caller.Identity{Name: name}) }
	alice, bob := verified("alice"), verified("bob")
	specOf := func(id task.ID) task.Spec { return must(q.Describe(ctx, id, ops.Lookups{})).Spec }
	wantOwner := func(what string, id task.ID, want string) {
		t.Helper()
		if got := specOf(id).Owner; got != want {
			t.Errorf("%s: the owner is %q, want %q", what, got, want)
		}
	}
	forged := task.Spec{Handler: "work", Owner: "bob", RetryOf: task.Seq(999).TaskID(), Held: true}
	forgedArray := forged
	forgedArray.Array = &task.Array{Count: 2}
	wantOwner("submit", must(q.Submit(alice, forged)).ID, "alice")
	wantOwner("batch", must(q.SubmitMany(alice, []task.Spec{forged, forged}))[1].ID, "alice")
	wantOwner("array", must(q.SubmitArray(alice, forgedArray, submit.Elements{})).ID, "alice")
	twoSteps := func(key string, second task.Spec) task.Spec {
		return task.Spec{Key: key, Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: forged}, {Name: "b", Spec: second}}}}
	}
	wantOwner("step", must(q.SubmitWorkflow(alice, twoSteps("", forged))).Steps[1].ID, "alice")
	wantOwner("claim", must(q.Submit(claimed("carol"), task.Spec{Handler: "work", Held: true})).ID, "carol")
	wantOwner("control request", must(q.RequestCancel(bob, must(q.Submit(alice, forged)))).ID, "bob")

	must(q.PutSchedule(alice, "s", task.Schedule{Cron: "0 0 1 1 *", Spec: task.Inline(forged.Encode())}))
	wantOwner("run of a schedule", must(q.RunSchedule(bob, "s", nil)).ID, "alice")

	broken.Store(true)
	for _, owner := range []string{"alice", ""} {
		one := must(q.Submit(ctx, task.Spec{Handler: "work", Owner: owner}))
		many := must(q.SubmitArray(ctx, task.Spec{Handler: "work", Owner: owner, Array: &task.Array{Count: 2}}, submit.Elements{}))
		must(q.Wait(ctx, one))
		must(q.Wait(ctx, many.Ref))
		wantOwner("retry", must(ops.RetryOne(bob, q, one.ID)).ID, owner)
		wantOwner("retry of elements", must(q.RetryElements(bob, must(q.Select(ctx, many.ID)), retries.PlanRequest{})).ID, owner)
	}

	keyed := task.Spec{Handler: "work", Key: "k", Name: "n", Held: true}
	var ids []task.ID
	for _, user := range []context.Context{alice, bob, claimed("alice")} {
		ref := must(q.Submit(user, keyed))
		if again := must(q.Submit(user, keyed)); ref.Joined || again.ID != ref.ID || must(q.TaskWithKey(user, "k")) != ref.ID || specOf(ref.ID).Key != "k" {
			t.Errorf("%v: got %+v and %+v with the key %q, want one new task with the key k", caller.From(user), ref, again, specOf(ref.ID).Key)
		}
		flow := twoSteps("g", task.Spec{Handler: "work", Key: "own", Held: true})
		steps, again := must(q.SubmitWorkflow(user, flow)).Steps, must(q.SubmitWorkflow(user, flow)).Steps
		if steps[1].Joined || again[0].ID != steps[0].ID || again[1].ID != steps[1].ID {
			t.Errorf("%v: got the steps %v and %v, want one new workflow", caller.From(user), steps, again)
		}
		ids = append(ids, ref.ID)
	}
	if ref := must(q.Submit(claimed("carol"), keyed)); ref.ID != ids[2] {
		t.Errorf("direct clients got %s and %s for one global key", ids[2], ref.ID)
	}
	_, err := q.Submit(bob, task.Spec{Shell: "other", Key: "k"})
	if used, ok := errors.AsType[*submit.KeyUsedError](err); !ok || used.Key != "k" {
		t.Errorf("got %v, want a KeyUsedError for k", err)
	}
	if after := must(q.ResolveDependencies(bob, []ops.Dependency{{Key: "k"}})); len(after) != 1 || after[0].Task != ids[1] {
		t.Errorf("bob depends on %v, want only %s", after, ids[1])
	}
	if _, err := q.ResolveDependencies(bob, []ops.Dependency{{Name: "n"}}); !errors.As(err, new(ops.InvalidError)) {
		t.Errorf("a dependency by name: got %v, want a refusal", err)
	}
	if got := must(q.Matching(ctx, submit.Query{Owner: "bob", Name: "n"})); !slices.Equal(got, ids[1:2]) {
		t.Errorf("bob's tasks: got %v, want %v", got, ids[1:2])
	}
}

func TestLongEveryChangeIsAudited(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	ctx = caller.With(ctx, caller.Identity{Name: "admin", Verified: true})
	ok := func(err error) { must(0, err) }
	must(q.Wait(ctx, must(q.Submit(ctx, task.Spec{Handler: "work"})))) // The worker has registered.
	waiting := task.Spec{Handler: "work", On: map[string]string{"rack": "none"}}
	id := must(q.Submit(ctx, waiting)).ID
	for _, action := range []ops.Action{ops.Hold, ops.Release, ops.Cancel} {
		ok(ops.ControlOne(ctx, q, action, id))
	}
	request := must(q.RequestCancel(ctx, must(ops.RetryOne(ctx, q, id))))
	// A client may exit as soon as its task is cancelled, so the entry must be older than the request.
	entries := must(q.Audit(ctx, audit.Query{}))
	if logged, sent := entries[len(entries)-1].Time, must(q.Describe(ctx, request.ID, ops.Lookups{})).Submitted; logged.After(sent) {
		t.Errorf("the request of %s was logged later, at %s", sent, logged)
	}
	ok(ops.ControlOne(ctx, q, ops.Remove, id))
	waiting.Array = &task.Array{Count: 2}
	elements := must(q.Select(ctx, must(q.SubmitArray(ctx, waiting, submit.Elements{})).ID))
	elements.Ranges = []array.Range{{First: 0, Last: 1}}
	ok(q.CancelElements(ctx, elements, func(_ string, err error) error { return err }))
	must(q.RetryElements(ctx, must(q.Select(ctx, elements.ID)), retries.PlanRequest{}))
	must(q.Drain(ctx, must(q.Workers(ctx))[0].Name, task.Drain{Draining: true}))
	must(q.UpdateQueue(ctx, "idle", ops.QueueUpdate{Paused: new(true)}))
	ok(q.SetLimit(ctx, "api", task.Limit{Most: 1}))
	ok(q.RemoveLimit(ctx, "api"))
	if q.RemoveLimit(ctx, "api") == nil || ops.ControlOne(ctx, q, ops.Cancel, id) == nil {
		t.Error("an operation on a missing target succeeded")
	}
	ok(q.SetOwnerLimits(ctx, "bob", limits.Owner{MaxRunning: new(1)}))
	ok(q.SetOwnerLimits(ctx, "bob", limits.Owner{}))
	must(q.PutSchedule(ctx, "s", task.Schedule{Cron: "0 0 1 1 *", Spec: `{"shell":"true","env":{"PASSWORD":"hunter2"}}`}))
	ok(q.Reschedule(ctx, "s", ops.Timing{Cron: "0 0 2 1 *"}))
	ok(q.PauseSchedule(ctx, "s", 0))
	ok(q.ResumeSchedule(ctx, "s"))
	must(q.RunSchedule(ctx, "s", nil))
	ok(q.DeleteSchedule(ctx, "s"))

	var got []string
	for _, e := range viaJSON(t, must(q.Audit(ctx, audit.Query{}))) {
		if got = append(got, e.Action); e.User != "admin" || !e.Verified || e.Target+e.Tasks == "" || strings.Contains(e.Detail, "hunter2") {
			t.Errorf("wrong entry: %+v", e)
		}
	}
	want := "hold, release, cancel, retry, cancel, rm, cancel, retry, drain, queue set, limit set, limit rm, owner set, owner reset, " +
		"cron add, cron add, cron pause, cron resume, cron run, cron rm"
	if strings.Join(got, ", ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, ", "), want)
	}
}
