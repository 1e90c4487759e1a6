package server

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/sys/metrics"
)

func TestLongRemoteMaskingIsRecordedWithoutStore(t *testing.T) {
	t.Parallel()
	f := newFixtureWithStore(t, "")
	w, c := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`), f.client("alice")
	f.expect(204, "", "alice", "PUT /v1/secrets/KEY", `{"value":"postgres"}`)

	id := f.submit("alice", `{"handler":"remote","secret":{"KEY":"KEY"}}`)
	w.report(w.next(), `"outcome":"done","stdout":"postgres"`)
	if r := must(c.Wait(t.Context(), ops.Ref{ID: id})); r.Last.Warning != attempts.MaskedStdoutWarning {
		t.Errorf("the warning is %q for the output %q", r.Last.Warning, r.Last.Stdout)
	}
	page := httptest.NewRecorder()
	metrics.Handler(func(_ context.Context, p *metrics.Page) { f.server.remoteWorkers.Counters.Write(p) }).ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
	if !strings.Contains(page.Body.String(), `mw_task_warnings_total{queue="default",name="remote"} 1`+"\n") {
		t.Errorf("the metrics do not count the warning:\n%s", page.Body)
	}

	id = f.submit("alice", `{"handler":"remote","secret":{"KEY":"KEY"},"values":["postgres_orders","users"]}`)
	for range 2 {
		j := w.next()
		w.report(j, `"outcome":"done","result":`+string(j.Payload))
	}
	must(c.Wait(t.Context(), ops.Ref{ID: id}))
	rows := ""
	must(0, c.ElementResults(t.Context(), must(c.Select(t.Context(), id)), func(r ops.ElementResult) error {
		rows += fmt.Sprintf("[%s %s]", r.State, r.Result)
		return nil
	}))
	if rows != "[failed ][done users]" {
		t.Errorf("the states and results are %s", rows)
	}
}

func TestRemoteWarningsHaveCodes(t *testing.T) {
	t.Parallel()
	f := newFixtureWithStore(t, "")
	w, c := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`), f.client("alice")
	f.expect(204, "", "alice", "PUT /v1/secrets/KEY", `{"value":"postgres"}`)
	for fields, want := range map[string]string{
		`"warnings":[{"code":"own","message":"a postgres"},{"code":"No Code","message":"b"}]`: "[{own a ***} {other b}] a ***; b",
		`"warning":"a; b"`: "[{other a; b}] a; b",
	} {
		id := f.submit("alice", `{"handler":"remote","secret":{"KEY":"KEY"}}`)
		w.report(w.next(), `"outcome":"done",`+fields)
		last := must(c.Wait(t.Context(), ops.Ref{ID: id})).Last
		if got := fmt.Sprint(last.Warnings, " ", last.Warning); got != want {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}
