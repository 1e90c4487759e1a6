package server

import (
	"context"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/sys/metrics"
)

// Neither a job that waits for its input nor a report that waits for its upload blocks a worker's only slot.
func TestLongRemoteWorkerDuringStoreOutage(t *testing.T) {
	t.Parallel()
	store := filepath.Join(t.TempDir(), "store")
	f := newFixtureWithStore(t, store)
	cfg := Config{SpoolDir: t.TempDir()}
	var stop func()
	var first *Server
	first, f.url, stop = f.serve(cfg)
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h","offers":{"license":1}}`)
	text := "start" + strings.Repeat("x", 70_000)
	result, output := `"outcome":"done","result":"`+text+`"`, `"outcome":"done","stdout":"`+text+`"`
	submit := func(fields string) string {
		return f.submit("alice", `{"handler":"remote","need":{"license":1}`+fields+`}`).Short()
	}
	var held []string
	next := func(want string) api.Job {
		t.Helper()
		out := must(w.fetch(t.Context(), api.Fetch{Held: held, Max: 10, Wait: api.Duration(50 * time.Second)}))
		if len(out.Jobs) != 1 || out.Jobs[0].Task.Short() != want {
			t.Fatalf("received %d jobs, want only task %s", len(out.Jobs), want)
		}
		return out.Jobs[0]
	}
	source := submit("")
	w.report(next(source), result)

	must(0, os.Rename(store, store+".unmounted"))
	dependent := submit(`,"after":["` + source + `"]`)
	large := next(submit(`,"timeout":"1h"`))
	f.expect(503, "blob store", "worker", w.route("reports"), reportOf(large, result))
	f.expect(200, "", "worker", w.route("heartbeat"), `{}`)
	held = []string{large.ID}
	plain := submit(`,"timeout":"1h"`)
	w.report(next(plain), output)
	f.expect(200, `"state":"done"`, "alice", "GET /v1/tasks/"+plain, "")
	array := submit(`,"array":"1-1"`)
	w.report(next(array), output)

	cancelled := next(submit(""))
	f.expect(503, "blob store", "worker", w.route("reports"), reportOf(cancelled, result))
	f.send("alice", "POST /v1/tasks/"+cancelled.Task.Short()+"/cancel-requests", "")
	out := must(w.fetch(t.Context(), api.Fetch{Held: []string{large.ID, cancelled.ID}, Wait: api.Duration(50 * time.Second)}))
	if len(out.Stop) != 1 {
		t.Fatalf("the worker must stop %v, want only the cancelled job", out.Stop)
	}
	w.report(cancelled, result)
	f.expect(200, `"state":"cancelled"`, "alice", "GET /v1/tasks/"+cancelled.Task.Short(), "")

	page := httptest.NewRecorder()
	metrics.Handler(func(_ context.Context, p *metrics.Page) { first.WriteMetrics(p) }).ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
	if !regexp.MustCompile(`mw_master_spool_blobs [1-9]`).Match(page.Body.Bytes()) {
		t.Errorf("the metrics lack the spooled blobs:\n%s", page.Body)
	}

	// The spool survives its master. A master without a spool leaves the output with the worker.
	stop()
	_, f.url, _ = f.serve(Config{})
	f.expect(503, "no directory for a spool", "worker", w.route("reports"), reportOf(large, output))
	_, f.url, _ = f.serve(cfg)

	must(0, os.Rename(store+".unmounted", store))
	job := next(dependent)
	if string(job.After[0].Result) != text {
		t.Errorf("the dependent received %d bytes, want %d", len(job.After[0].Result), len(text))
	}
	for deadline, tick := time.Now().Add(time.Minute), time.Tick(100*time.Millisecond); ; {
		f.send("worker", w.route("reports"), reportOf(large, result))
		blobs := must(filepath.Glob(store + "/*/tasks/*/*/*-70005"))
		segments := must(filepath.Glob(store + "/*/tasks/*/*/elements/0/*"))
		if len(blobs) == 4 && len(segments) == 1 {
			break
		}
		if (<-tick).After(deadline) {
			t.Fatalf("the store has %q and %q", blobs, segments)
		}
	}
}
