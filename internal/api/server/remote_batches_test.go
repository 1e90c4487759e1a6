package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// fetch sends one fetch request without validating it against the OpenAPI document, which is slow.
func (w remoteWorker) fetch(ctx context.Context, in api.Fetch) (out api.Fetched, err error) {
	_, path, _ := strings.Cut(w.route("fetch"), " ")
	r := must(http.NewRequestWithContext(ctx, "POST", w.url+path, bytes.NewReader(must(json.Marshal(in)))))
	r.Header.Set("Authorization", "Bearer "+w.tokens["worker"])
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return out, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return out, fmt.Errorf("fetch: %s", response.Status)
	}
	return out, json.NewDecoder(response.Body).Decode(&out)
}

// serve runs the handler for each job, until the test ends or the returned function is called.
func (w remoteWorker) serve(handler func(api.Job) api.JobReport) (stop func()) {
	return w.serveWith(false, handler)
}

func (w remoteWorker) serveWith(reportsOverdue bool, handler func(api.Job) api.JobReport) (stop func()) {
	return background(w.t, func(ctx context.Context) error {
		for reports := []api.JobReport{}; ; {
			out, err := w.fetch(ctx, api.Fetch{Reports: reports, Max: 500, Wait: api.Duration(30 * time.Second), ReportsOverdue: reportsOverdue})
			if err != nil {
				if ctx.Err() == nil {
					w.t.Error(err)
				}
				return err
			}
			reports = reports[:0]
			for _, j := range out.Jobs {
				r := handler(j)
				r.ID = j.ID
				reports = append(reports, r)
			}
		}
	})
}

func done(result []byte) api.JobReport { return api.JobReport{Outcome: "done", Result: result} }

// results waits for an array, and returns the results of its elements.
func (f *fixture) results(id task.ID) (all []string) {
	f.t.Helper()
	f.expect(200, `"ended"`, "alice", "GET /v1/tasks/"+id.Short()+"?wait=2m", "")
	c := f.client("alice")
	must(0, c.ElementResults(f.t.Context(), must(c.Select(f.t.Context(), id)), func(r ops.ElementResult) error {
		all = append(all, r.State+":"+string(r.Result))
		return nil
	}))
	return all
}

// A worker reports elements in random order, fails and returns some, and dies. The master's term ends
// twice. No element is delivered while it is held or after it has succeeded.
func TestLongRemoteRangesInAnyOrder(t *testing.T) {
	t.Parallel()
	const n = 3000
	f, random := newFixture(t), rand.New(rand.NewPCG(1, 2))
	session := must(f.server.sessions.Session(t.Context()))
	w := f.register(`{"name":"r","handlers":["remote"],"slots":4,"ttl":"1h"}`)
	id := f.submit("alice", `{"handler":"remote","array":"1-3000","retries":3,"backoff":"1ms..1ms"}`)
	var held []api.Job
	succeeded, largest := make(map[int]bool), 0
	faults := []func(){
		func() { must(session.Set(t.Context(), task.AssignPath, nil, coordinator.AnyVersion)) },
		func() {
			must(session.Commit(t.Context(), coordinator.DeleteOp(records.LeasePath(w.instance), -1), coordinator.DeleteOp(task.WorkerPath(w.instance), -1)))
			held, w = nil, f.register(`{"name":"r","handlers":["remote"],"slots":4,"ttl":"1h"}`)
		},
	}
	faults = append(faults, faults[0])
	for deadline := time.Now().Add(2 * time.Minute); len(succeeded) < n; {
		if time.Now().After(deadline) {
			t.Fatalf("%d elements have succeeded, and %d are held", len(succeeded), len(held))
		}
		if len(faults) > 0 && len(succeeded) > n-700*len(faults) {
			faults[0]()
			faults = faults[1:]
		}
		random.Shuffle(len(held), func(i, k int) { held[i], held[k] = held[k], held[i] })
		in, keep := api.Fetch{Max: 200}, len(held)/2
		for _, j := range held[keep:] {
			r := done(j.Payload)
			switch x := random.IntN(20); {
			case x == 0:
				r = api.JobReport{Outcome: "returned"}
			case x == 1 && j.Attempt < 3:
				r = api.JobReport{Outcome: "failed"}
			default:
				succeeded[*j.Index] = true
			}
			r.ID = j.ID
			in.Reports = append(in.Reports, r)
		}
		held = held[:keep]
		for _, j := range held {
			in.Held = append(in.Held, j.ID)
		}
		if len(held) == 0 && len(succeeded) < n {
			in.Wait = api.Duration(time.Second)
		}
		out := must(w.fetch(t.Context(), in))
		if len(out.Stop)+len(out.Stale) > 0 {
			t.Fatalf("the server stopped %v and ignored %v", out.Stop, out.Stale)
		}
		for _, j := range out.Jobs {
			if succeeded[*j.Index] || slices.ContainsFunc(held, func(h api.Job) bool { return *h.Index == *j.Index }) {
				t.Fatalf("element %d was delivered twice, as %s", *j.Index, j.ID)
			}
			held = append(held, j)
		}
		largest = max(largest, len(out.Jobs))
	}
	if largest < 50 {
		t.Errorf("the largest response had %d elements, want a batch", largest)
	}
	results := f.results(id)
	for i := range n {
		if want := "done:" + strconv.Itoa(i+1); results[i] != want {
			t.Fatalf("element %d is %s, want %s", i+1, results[i], want)
		}
	}
}

// Ranges do not let a worker exceed an array's limits.
func TestLongRemoteRangesKeepLimits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(`{"name":"r","handlers":["remote"],"slots":4,"ttl":"1h"}`)
	for fields, limit := range map[string]int{`"jobs":2`: 2, `"timeout":"1h"`: 4, `"at-most-once":true`: 4} {
		id := f.submit("alice", `{"handler":"remote","array":"1-40",`+fields+`}`)
		for ran := 0; ran < 40; {
			jobs := must(w.fetch(t.Context(), api.Fetch{Max: 100, Wait: api.Duration(50 * time.Second)})).Jobs
			if ran += len(jobs); len(jobs) == 0 || len(jobs) > limit {
				t.Fatalf("%s: got %d jobs, want 1 to %d", fields, len(jobs), limit)
			}
			var in api.Fetch
			for _, j := range jobs {
				in.Reports = append(in.Reports, api.JobReport{ID: j.ID, Outcome: "done"})
			}
			must(w.fetch(t.Context(), in))
		}
		w.ended(api.Job{Task: id}, "done")
	}
}

func TestLongRemoteDependenciesAndLargeValues(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(`{"name":"r","handlers":["echo2","pad","lengths","list"],"slots":4,"ttl":"1h"}`)
	w.serve(func(j api.Job) api.JobReport {
		switch j.Handler {
		case "pad":
			return done(bytes.Repeat([]byte{0xff}, must(strconv.Atoi(string(j.Payload)))))
		case "list":
			return done([]byte(`[3,2000,70000]`))
		case "lengths":
			text := j.Step
			for _, a := range j.After {
				text += fmt.Sprintf(" %s=%d", a.Name, len(a.Result))
				for _, e := range a.Elements {
					text += fmt.Sprintf(",%d:%d", e.Index, len(e.Result))
				}
			}
			return done([]byte(text))
		}
		return done(j.Payload)
	})
	c := f.client("alice")
	result := func(id task.ID) string {
		must(c.Wait(t.Context(), ops.Ref{ID: id}))
		return string(must(c.ResultValue(t.Context(), id)))
	}

	payload := `"` + strings.Repeat("x", 3<<20) + `"`
	large := f.submit("alice", `{"handler":"echo2","name":"large","run":`+payload+`}`)
	if got := result(large); got != payload {
		t.Errorf("the result has %d bytes, want %d", len(got), len(payload))
	}
	sizes := f.submit("alice", `{"handler":"pad","name":"sizes","values":[1,0,2000,2000000]}`)
	all := f.submit("alice", `{"handler":"lengths","after":["`+large.Short()+`","`+sizes.Short()+`"]}`)
	if got, want := result(all), " large=3145730 sizes=0,1:1,3:2000,4:2000000"; got != want {
		t.Errorf("the dependent received %q, want %q", got, want)
	}
	if got := f.results(sizes); len(got[3]) != len("done:")+2000000 {
		t.Errorf("the last element's result has %d bytes", len(got[3]))
	}
	each := f.submit("alice", `{"handler":"lengths","array":"1-4","after-each":"`+sizes.Short()+`"}`)
	if got, want := f.results(each), []string{"done: sizes=0,1:1", "done: sizes=0", "done: sizes=0,3:2000", "done: sizes=0,4:2000000"}; !slices.Equal(got, want) {
		t.Errorf("the elements received %q, want %q", got, want)
	}

	var once sync.Once
	flaky := f.register(`{"name":"flaky","handlers":["flaky"],"ttl":"1h"}`)
	flaky.serve(func(api.Job) api.JobReport {
		r := done([]byte("retry"))
		once.Do(func() { r.Outcome = "failed" })
		return r
	})
	failed := f.run("alice", `{"handler":"flaky","name":"flaky"}`)
	f.expect(201, "", "alice", "POST /v1/tasks/"+failed.Short()+"/retry", "")
	if got := result(f.submit("alice", `{"handler":"lengths","after":"`+failed.Short()+`"}`)); got != " flaky=5" {
		t.Errorf("after a manual retry, the dependent received %q", got)
	}

	r := f.expect(201, "", "alice", "POST /v1/workflows", `{"tasks":{"list":{"handler":"list"},"pad":{"handler":"pad","each-from":{"step":"list","format":"json"}},"sum":{"handler":"lengths","after":"pad"}}}`)
	var workflow api.SubmittedWorkflow
	must(0, json.Unmarshal([]byte(r.text), &workflow))
	w.ended(api.Job{Task: workflow.ID}, "done")
	if got, want := result(workflow.Tasks["sum"].ID), "sum pad=0,1:3,2:2000,3:70000"; got != want {
		t.Errorf("the last step received %q, want %q", got, want)
	}

	r = f.expect(201, "", "alice", "POST /v1/workflows", `{"timeout":"1h","tasks":{
		"lint":{"run":"false\ntrue","allow-failure":true},
		"next":{"handler":"list","after":"lint"},
		"clean":{"handler":"list","finally":true,"if":"steps.lint.state == 'failed'"}}}`)
	must(0, json.Unmarshal([]byte(r.text), &workflow))
	for _, id := range []task.ID{workflow.ID, workflow.Tasks["next"].ID, workflow.Tasks["clean"].ID} {
		w.ended(api.Job{Task: id}, "done")
	}
}

func TestRemoteStepKeepsTheWarningOfItsCondition(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	f.expect(201, "", "alice", "POST /v1/workflows", `{"tasks":{"migrate":{"handler":"remote","if":"'1.2' < '1.2-1'"}}}`, pythonHeaders("call")...)
	j := w.next()
	w.report(j, `"outcome":"done"`)
	w.ended(j, "done", "is true in text order")
}

func TestRemoteCleanupWithoutAResultHasAWarning(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	f := newFixtureWithStore(t, store)
	first := f.register(`{"name":"first","handlers":["load"],"ttl":"1h"}`)
	f.expect(201, "", "alice", "POST /v1/workflows", `{"tasks":{"load":{"handler":"load"},"clean":{"handler":"clean","finally":true}}}`)
	load := first.next()
	first.report(load, `"outcome":"done","result":"`+strings.Repeat("x", 100_000)+`"`)
	first.ended(load, "done")
	must(0, filepath.WalkDir(store, func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && must(d.Info()).Size() > 50_000 { // the result, but not the store's identity
			return os.Remove(name)
		}
		return err
	}))

	second := f.register(`{"name":"second","handlers":["clean"],"ttl":"1h"}`)
	clean := second.next()
	second.report(clean, `"outcome":"done"`)
	second.ended(clean, "done", "ran without the result of task")
}

func TestLongRemoteLimitsWithoutStore(t *testing.T) {
	t.Parallel()
	f := newFixtureWithStore(t, "")
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	for _, c := range []struct{ task, report, state, part string }{
		{``, `"result":"` + strings.Repeat("x", 70_000), "failed", "needs the blob store"},
		{``, `"stdout":"` + strings.Repeat("x", 70_000), "done", "only the end"},
		{`,"array":"1"`, `"result":"` + strings.Repeat("x", 2000), "failed", ""},
	} {
		f.submit("alice", `{"handler":"remote","retries":2`+c.task+`}`)
		j := w.next()
		w.report(j, `"outcome":"done",`+c.report+`"`)
		w.ended(j, c.state, c.part)
		if j.Index != nil && !strings.Contains(fmt.Sprint(must(f.client("alice").ElementFailures(t.Context(), j.Task))), "over the limit of 1024") {
			t.Error("the element's failure has no cause")
		}
	}
}

// BenchmarkRemoteWorker measures no-op jobs on one remote worker with 8 slots, from submit to result.
func BenchmarkRemoteWorker(b *testing.B) {
	for _, kind := range []string{"array", "tasks", "timeout", "timeout-without-prefetch", "latency"} {
		b.Run(kind, func(b *testing.B) {
			f := newFixture(b)
			f.http = http.DefaultClient
			w := f.register(`{"name":"r","handlers":["remote"],"slots":8,"ttl":"1h"}`)
			w.serveWith(kind != "timeout-without-prefetch", func(j api.Job) api.JobReport { return done(j.Payload) })
			one, last := `{"handler":"remote","run":1}`, task.ID("")
			if strings.HasPrefix(kind, "timeout") {
				one = `{"handler":"remote","run":1,"timeout":"1m"}`
			}
			b.ResetTimer()
			for left := b.N; left > 0; left-- {
				switch kind {
				case "array":
					last, left = f.submit("alice", fmt.Sprintf(`{"handler":"remote","array":"1-%d"}`, b.N)), 0
				case "latency":
					last = f.run("alice", one)
				default:
					n := min(left, 1000)
					var out api.Submitted
					must(0, json.Unmarshal([]byte(f.send("alice", "POST /v1/tasks", "["+strings.Repeat(one+",", n-1)+one+"]").text), &out))
					last, left = out.Tasks[n-1].ID, left-n+1
				}
			}
			f.expect(200, `"state":"done"`, "alice", "GET /v1/tasks/"+last.Short()+"?wait=2m", "")
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "jobs/s")
		})
	}
}
