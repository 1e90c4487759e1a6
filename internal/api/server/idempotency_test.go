package server

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/store/receipts"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (r reply) taskIDs() []string { return regexp.MustCompile(`task-\d+`).FindAllString(r.text, -1) }

// Each request is repeated on another master after its tasks have finished and freed their own keys.
func TestRepeatedRequestCreatesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	other, c := *f, f.client("alice")
	_, other.url, _ = f.serve(Config{})
	failed := func() string { return f.run("alice", `{"handler":"fail","array":"1-2"}`).Short() }
	f.expect(200, "", "alice", "PUT /v1/schedules/s", `{"cron":"0 0 1 1 *","zone":"UTC","task":{"handler":"fail"}}`)
	for _, request := range []string{
		`tasks {"handler":"echo","unique":"a"}`,
		`tasks {"handler":"echo","unique":"b","debounce":"1ms"}`,
		`tasks {"handler":"echo","key":"c","key-for":"1ms"}`,
		`tasks {"handler":"echo","unique":"d","array":"1-2"}`,
		`tasks [{"handler":"echo","unique":"e"},{"handler":"echo"}]`,
		`workflows {"unique":"f","tasks":{"a":{"handler":"echo"}}}`,
		`workflows {"tasks":{"a":{"handler":"echo","unique":"g"}}}`,
		"tasks/" + failed() + "/retry",
		"tasks/" + failed() + "/resume",
		"tasks/" + failed() + `/elements/retry {"select":["1"]}`,
		`tasks/resume {"ids":[` + failed() + `]}`,
		`tasks/retry {"ids":[` + failed() + `]}`,
		"schedules/s/run",
		`schedules/s/backfill {"from":"2020-01-01T00:00:00Z","to":"2020-01-02T00:00:00Z"}`,
	} {
		path, body, _ := strings.Cut(request, " ")
		first := f.send("alice", "POST /v1/"+path, body, api.KeyHeader, request)
		if first.StatusCode >= 300 || first.taskIDs() == nil {
			t.Errorf("%s: %s", request, first.text)
			continue
		}
		for _, id := range first.taskIDs() {
			must(c.Wait(t.Context(), ops.Ref{ID: task.ID(id)}))
		}
		again := other.expect(200, "", "alice", "POST /v1/"+path, body, api.KeyHeader, request)
		if !slices.Equal(first.taskIDs(), again.taskIDs()) {
			t.Errorf("%s: got %s and then %s", request, first.text, again.text)
		}
		f.expect(409, "key_used", "alice", "POST /v1/tasks/retry", `{"ids":[]}`, api.KeyHeader, request)
	}
}

func TestRepeatedRequestMayHaveAnotherTrace(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for i, request := range []string{
		`tasks {LABEL"handler":"idle","key":"KEY"}`,
		`tasks [{LABEL"handler":"idle","unique":"KEY"}]`,
		`tasks {LABEL"handler":"idle","unique":"KEY","successor":true}`,
		`tasks {LABEL"handler":"idle","unique":"KEY","array":"1-2"}`,
		`workflows {LABEL"key":"KEY","tasks":{"a":{"handler":"idle","unique":"KEY.a"}}}`,
		`workflows {"key":"KEY","tasks":{"a":{LABEL"handler":"idle","unique":"KEY.a"}}}`,
	} {
		for _, header := range []string{"", request} {
			path, body, _ := strings.Cut(request, " ")
			send := func(status int, label string) []string {
				filled := strings.NewReplacer("LABEL", label, "KEY", fmt.Sprint(i, header == "")).Replace(body)
				return f.expect(status, "", "alice", "POST /v1/"+path, filled, api.KeyHeader, header).taskIDs()
			}
			first := send(201, `"label":{"trace/id":"1"},`)
			for _, label := range []string{`"label":{"trace/id":"2","trace/more":"3"},`, ""} {
				if again := send(200, label); !slices.Equal(first, again) {
					t.Errorf("%s: got %v and then %v", request, first, again)
				}
			}
			send(409, `"label":{"trace/id":"1","tenant":"other"},`)
		}
	}
}

func TestRequestDigest(t *testing.T) {
	if got, want := digestRequest("/v1/tasks", []byte("{}")).Digest, "ffde27e6dc5a6f53336f3b86b05a7645"; got != want {
		t.Errorf("digest = %s, but 1.4.0 has stored %s", got, want)
	}
	if digestRequest("", []byte(`[{"parent":"1"}]`)).Untraced != digestRequest("", []byte(`[{"parent":"2"}]`)).Untraced {
		t.Error("the digest covers the parent, which a resume changes")
	}
	payload := func(id string) string {
		return digestRequest("/v1/tasks", []byte(`{"run":{"label":{"trace/id":`+id+`}}}`)).Untraced
	}
	if payload("1") == payload("2") {
		t.Error("the digest ignores a part of the payload")
	}
}

func TestReceipts(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const run, unique = "POST /v1/schedules/s/run", `{"handler":"echo","unique":"u"}`
	f.expect(404, "", "alice", run, "", api.KeyHeader, "k") // A refusal does not use up the key.
	f.expect(200, "", "alice", "PUT /v1/schedules/s", `{"cron":"0 0 1 1 *","task":{"handler":"echo"}}`)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() { f.send("alice", run, "", api.KeyHeader, "k") })
	}
	wg.Wait()
	if ids := must(f.client("alice").Matching(t.Context(), submit.Query{})); len(ids) != 1 {
		t.Errorf("concurrent requests created %v", ids)
	}
	f.expect(201, "", "bob", "POST /v1/tasks", unique, api.KeyHeader, "k")

	store := receipts.Store{Sessions: f.server.sessions}
	must(0, store.Expire(t.Context(), receipts.Lifetime))
	f.expect(200, "", "alice", run, "", api.KeyHeader, "k")
	must(0, store.Expire(t.Context(), 0))
	f.expect(201, "", "alice", run, "", api.KeyHeader, "k")

	must(store.Claim(t.Context(), "alice", "abandoned", receipts.Request{Digest: "digest"}, nil))
	if _, err := store.Claim(t.Context(), "alice", "abandoned", receipts.Request{Digest: "digest"}, nil); !errors.Is(err, receipts.ErrUnresolved) {
		t.Errorf("after a master's failure, Claim = %v", err)
	}
}

func TestRepeatedBatchAddsOnlyTheRest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	blocker := f.submit("alice", `{"handler":"echo","unique":"last","hold":true}`)
	batch := `[{"handler":"echo","unique":"first"},` + strings.Repeat(`{"handler":"echo"},`, 99) + `{"handler":"echo","unique":"last"}]`
	f.expect(409, `"created"`, "alice", "POST /v1/tasks", batch, api.KeyHeader, "k")
	f.expect(200, `"ended"`, "alice", "GET /v1/tasks/1?wait=1m", "")
	f.expect(204, "", "alice", "POST /v1/tasks/"+blocker.Short()+"/cancel", "")
	if ids := f.expect(201, "", "alice", "POST /v1/tasks", batch, api.KeyHeader, "k").taskIDs(); len(ids) != 101 || ids[0] != "task-0000000001" {
		t.Errorf("the repeated request returned %v", ids)
	}
}

func TestFullReceiptBucket(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const unique = `{"handler":"echo","unique":"u"}`
	f.expect(201, "", "alice", "POST /v1/tasks", `{"handler":"echo","unique":"v"}`, api.KeyHeader, "k")
	must(0, f.server.receipts.Expire(t.Context(), 0)) // keeps the key's bucket
	s := must(f.server.sessions.Session(t.Context()))
	buckets, _, err := s.Children(t.Context(), receipts.Root)
	var fill []coordinator.Op
	for i := range 1000 {
		fill = append(fill, coordinator.CreateOp(fmt.Sprintf("%s/%s/%032x", receipts.Root, must(buckets, err)[0], i), nil, coordinator.Persistent))
	}
	for batch := range slices.Chunk(fill, 250) {
		must(s.Multi(t.Context(), batch...))
	}
	if r := f.send("alice", "POST /v1/tasks", unique, api.KeyHeader, "k"); !strings.Contains(r.text, receipts.ErrFull.Error()) {
		t.Errorf("with a full bucket: %d %s", r.StatusCode, r.text)
	}
	f.expect(201, "", "alice", "POST /v1/tasks", `{"handler":"echo","unique":"w"}`, inCall("k")...)
	if n := len(f.receiptPaths()); n != len(fill) {
		t.Errorf("a submit has grown the full bucket to %d receipts", n)
	}
	f.expect(201, "", "alice", "POST /v1/tasks/"+f.run("alice", `{"handler":"fail"}`).Short()+"/retry", "", inCall("k")...)
	f.expect(201, "", "bob", "POST /v1/tasks", unique, api.KeyHeader, "k")
	must(0, f.server.receipts.Expire(t.Context(), 0))
	f.expect(201, "", "alice", "POST /v1/tasks", unique, api.KeyHeader, "k")
}
