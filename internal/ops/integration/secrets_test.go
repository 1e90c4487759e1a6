package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

// A secretsQueue is a cluster with the shared secret "db" and ann's private secret "db". Its handler
// "use" records the value that it receives, and fails the first time that it sees the payload "fail…".
type secretsQueue struct {
	ops.Direct
	t                  *testing.T
	direct, ann, admin context.Context
	values             chan string
}

var useSecret = task.Spec{Handler: "use", Secrets: map[string]string{"DB": "db"}}

func startSecretsQueue(t *testing.T) *secretsQueue {
	q := &secretsQueue{t: t, values: make(chan string, 100)}
	var failed sync.Map
	cluster := must(local.Open(local.Config{Dir: t.TempDir(), SessionTimeout: time.Minute, Handlers: map[string]worker.Handler{
		"use": func(ctx context.Context, t worker.Task) ([]byte, error) {
			value := t.Secrets["DB"]
			q.values <- value
			if string(t.Payload) == `"report"` {
				worker.Report(ctx, 0.5, strings.Repeat(".", task.MaxProgressText-6)+value)
				<-ctx.Done()
			}
			if string(t.Payload) == `"fail"` { // Such a result would also fail a successful attempt.
				_ = t.SetResult([]byte("result " + value))
			}
			if _, again := failed.LoadOrStore(string(t.Payload), true); !again && strings.HasPrefix(string(t.Payload), `"fail`) {
				return []byte("output " + value), &worker.PanicError{Value: strings.Repeat(".", 2035) + value, Stack: []byte("stack " + value)}
			}
			return nil, nil
		},
	}}))
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	done := make(chan error, 1)
	go func() { done <- cluster.Run(ctx) }()
	q.Direct = must(ops.Open(submit.Config{Coordinator: cluster.Coordinator()}))
	t.Cleanup(func() { q.Close(); stop(); <-done })
	q.direct = ctx
	q.ann, q.admin = caller.With(ctx, caller.Identity{Name: "ann", Verified: true}), caller.With(ctx, caller.Identity{Name: "admin", Verified: true})
	if err := errors.Join(q.SetSecret(q.admin, "db", "shared-value", true), q.SetSecret(q.ann, "db", "private-value", false)); err != nil {
		t.Fatal(err)
	}
	return q
}

// expect waits for a task, and checks the values that the handler has received since the last call.
func (q *secretsQueue) expect(what string, ref ops.Ref, want ...string) submit.Result {
	q.t.Helper()
	r := must(q.Wait(q.direct, ref))
	var got []string
	for len(q.values) > 0 {
		got = append(got, <-q.values)
	}
	if !slices.Equal(got, want) {
		q.t.Errorf("%s: the handler received %q, want %q; error %q", what, got, want, r.Last.Error)
	}
	return r
}

func withPayload(payload string) task.Spec {
	spec := useSecret
	spec.Payload = must(json.Marshal(payload))
	return spec
}

func TestPrivateSecretsNeedAVerifiedOwner(t *testing.T) {
	t.Parallel()
	q := startSecretsQueue(t)
	claimed := withPayload("fail as a claimed owner")
	claimed.Owner = "ann"
	unverified := must(q.Submit(q.direct, claimed))
	q.expect("a claimed owner", unverified, "shared-value")
	q.expect("the owner's retry of a claimed task", must(ops.RetryOne(q.ann, q, unverified.ID)), "shared-value")
	q.expect("another user", must(q.Submit(q.admin, claimed)), "shared-value")

	ref := must(q.Submit(q.ann, withPayload("fail")))
	r := q.expect("the owner", ref, "private-value").Last
	r.Error, _, _ = strings.Cut(r.Error, ";") // The rest explains the rejected result.
	if got := fmt.Sprintf("%s, %s, %s, %s", r.Stdout, r.Stderr, r.Result, strings.ReplaceAll(r.Error, ".", "")); got != "output ***, stack ***, , panic: ***" {
		t.Errorf("the attempt's record has %q", got)
	}

	copied := must(q.Specs(q.direct, []task.ID{ref.ID}))[0].Spec
	copied.Key = ""
	q.expect("another user's copy", must(q.Submit(q.admin, copied)))
	copied.Payload = []byte("1")
	if r := q.expect("a changed task", must(q.Submit(q.direct, copied))); !strings.Contains(r.Last.Error, "owner cannot be verified") {
		t.Errorf("a changed task has the error %q", r.Last.Error)
	}

	for ctx, want := range map[context.Context][]string{q.ann: {"ann", ""}, q.admin: {""}, q.direct: {""}} {
		var owners []string
		for _, s := range must(q.Secrets(ctx)) {
			owners = append(owners, s.Owner)
		}
		if !slices.Equal(owners, want) {
			t.Errorf("%q sees secrets of %q, want %q", caller.From(ctx).Name, owners, want)
		}
	}
	if err := q.RemoveSecret(q.admin, "db", false); !errors.Is(err, submit.ErrNoSecret) {
		t.Errorf("removing a private secret that does not exist: %v", err)
	}
	if err := errors.Join(q.RemoveSecret(q.ann, "db", false), q.RemoveSecret(q.direct, "db", false)); err != nil {
		t.Fatal(err)
	}
	if r := q.expect("a missing secret", must(q.Submit(q.ann, useSecret))); r.Status != task.StatusFailed || !strings.Contains(r.Last.Error, "the secret db does not exist") {
		t.Errorf("a task without its secret is %s: %s", r.Status, r.Last.Error)
	}
}

func TestDerivedTasksStayVerified(t *testing.T) {
	t.Parallel()
	const private = "private-value"
	q := startSecretsQueue(t)

	first := withPayload("fail first")
	first.Key = "once"
	ref := must(q.Submit(q.ann, first))
	q.expect("a keyed task", ref, private)
	if again := must(q.Submit(q.ann, first)); again.ID != ref.ID {
		t.Errorf("a repeated submit created %s", again.ID)
	}
	second := useSecret
	second.After = []task.After{{Task: ref.ID}}
	skipped := must(q.SubmitMany(q.ann, []task.Spec{second}))[0]
	q.expect("a skipped task", skipped)
	reruns := must(ops.RepairTask(q.admin, q, ref.ID, retries.PlanRequest{Retry: true}))
	q.expect("an administrator's retry, and its dependent with a new dependency", reruns[len(reruns)-1].As, private, private)
	q.expect("a direct retry", must(ops.RetryOne(q.direct, q, reruns[0].As.ID)), private)

	plan := []task.Step{{Name: "a", Spec: useSecret}, {Name: "b", Spec: useSecret, After: []task.StepAfter{{Step: 0}}}}
	flow := task.Spec{Key: "flow", Workflow: &task.Workflow{Plan: plan}}
	q.expect("a workflow", must(q.SubmitWorkflow(q.ann, flow)).Steps[1], private, private)

	spec := useSecret
	spec.Array = &task.Array{Count: 3, Values: []int{0}}
	all := must(q.SubmitArray(q.ann, spec, submit.Elements{Values: [][]byte{[]byte("\"fail 0\"\n\"fail 1\"\n2\n")}}))
	q.expect("an array", all.Ref, private, private, private)
	element := must(array.ParseSelection(all.ID.Short() + ".1"))
	q.expect("a retried element", must(q.RetryElements(q.admin, must(q.Select(q.admin, all.ID, element)), retries.PlanRequest{})), private)

	copied := must(q.Specs(q.direct, []task.ID{all.ID}))[0].Spec
	copied.Key = ""
	q.expect("an array with other values", must(q.SubmitArray(q.direct, copied, submit.Elements{Values: [][]byte{[]byte("7\n8\n9\n")}})).Ref)

	hooked := task.Spec{Handler: "use", Secrets: map[string]string{"DB": "missing"}, OnFailure: &useSecret}
	must(q.PutSchedule(q.ann, "often", task.Schedule{Cron: "@yearly", Spec: task.InlineSpec(hooked.Encode())}))
	if err := errors.Join(q.PauseSchedule(q.direct, "often", 0), q.ResumeSchedule(q.admin, "often")); err != nil {
		t.Fatal(err)
	}
	run := must(q.RunSchedule(q.admin, "often", nil))
	must(q.Wait(q.direct, run))
	n, _ := run.ID.Seq()
	q.expect("the hook of a scheduled task", ops.Ref{ID: (n + 1).TaskID()}, private)
}

func TestProgressIsMasked(t *testing.T) {
	t.Parallel()
	q := startSecretsQueue(t)
	ref := must(q.Submit(q.ann, withPayload("report")))
	var p task.Progress
	for p.Text == "" && q.direct.Err() == nil {
		p, _ = q.Progress(q.direct, ref)
	}
	if got := strings.TrimLeft(p.Text, "."); got != "***" {
		t.Errorf("the truncated report ends with %q", got)
	}
}

func TestMaskedHandlerOutputHasAWarning(t *testing.T) {
	t.Parallel()
	q := startSecretsQueue(t)
	r := q.expect("a task with output", must(q.Submit(q.ann, withPayload("fail"))), "private-value")
	if !strings.Contains(r.Last.Warning, "stdout contained the value of a secret") {
		t.Errorf("the warning is %q", r.Last.Warning)
	}
}
