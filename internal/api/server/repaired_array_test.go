package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

func (f *fixture) expectWarning(part, line string) {
	f.t.Helper()
	r := f.open("alice", line, "")
	defer r.Body.Close()
	if got := r.Header.Get(api.WarningHeader); r.StatusCode != 200 || !strings.Contains(got, part) {
		f.t.Errorf("%s: got status %d and the warning %q, want %q", line, r.StatusCode, got, part)
	}
}

func TestLongRoutesMergeTheRunsOfAnArray(t *testing.T) {
	t.Parallel()
	f := newFixtureWithStore(t, "")
	w, c := f.register(`{"name":"r","handlers":["remote","alert"],"ttl":"1h"}`), f.client("alice")
	first := f.submit("alice", `{"handler":"remote","values":["a","b","c"],"on-failure-handler":"alert"}`)
	for range 3 {
		if j := w.next(); *j.Index == 2 {
			w.report(j, `"outcome":"failed","error":"corrupt"`)
		} else {
			w.report(j, `"outcome":"done","result":"reused"`)
		}
	}
	hook := w.next()
	if hook.Env["MW_ENDED_ITEM"] != "b" || !strings.Contains(hook.Env["MW_ENDED_ERROR"], "corrupt") {
		t.Errorf("the hook received %v", hook.Env)
	}
	w.report(hook, `"outcome":"done"`)

	second := must(ops.RepairTask(t.Context(), c, first, retries.PlanRequest{}))[0].As.ID
	w.report(w.next(), `"outcome":"done","result":"repaired"`)
	must(c.Wait(t.Context(), ops.Ref{ID: second}))
	for _, id := range []task.ID{first, second} {
		get := "GET /v1/tasks/" + id.Short()
		f.expect(200, `"done":3`, "alice", get+"/retries/elements?spans=true", "")
		f.expect(200, `"done":[1,1,1]`, "alice", get+"/elements/map?retries=true", "")
		f.expect(200, `"total":3`, "alice", get+"/elements?retries=true&select=done", "")
		for i, run := range []task.ID{first, second, first} {
			f.expect(200, fmt.Sprintf(`"%s.%d"`, run.Short(), i+1), "alice", fmt.Sprintf("%s/elements?retries=true&limit=1&cursor=%d", get, i), "")
		}
		f.expect(200, "reused", "alice", get+"/elements/csv?retries=true", "")
		f.expect(200, "repaired", "alice", get+"/elements/csv?retries=true", "")
		f.expect(200, `"state":"done"`, "alice", get+"/elements?select=1", "")
		f.expect(200, "reused", "alice", "POST /v1/tasks/"+id.Short()+"/elements/results", `{"select":["1"]}`)
		f.expectWarning("retries=true", get+"/elements/csv")
	}

	f.send("alice", "DELETE /v1/tasks/"+first.Short(), "")
	csv := "GET /v1/tasks/" + second.Short() + "/elements/csv"
	f.expect(410, "retries only some elements", "alice", csv+"?retries=true", "")
	f.expect(200, "repaired", "alice", csv, "")
}

func TestLongElementStreamsMergeRuns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c := f.client("alice")
	first := f.submit("alice", `{"run":"echo {} | tee file{}; test {} = 1 || ! mkdir `+t.TempDir()+`/ran","array":"1-2"}`)
	must(c.Wait(t.Context(), ops.Ref{ID: first}))
	second := must(ops.RepairTask(t.Context(), c, first, retries.PlanRequest{}))[0].As.ID
	must(c.Wait(t.Context(), ops.Ref{ID: second}))
	ids := []string{`"` + first.Short() + `.1"`, `"` + second.Short() + `.2"`}
	for route, want := range map[string][]string{
		"lookup": ids, "results": ids, "outputs": {`"MQo="`, `"Mgo="`}, "files": {"file1", "file2"},
		"wait": {`"last":0,"state":"done"`, `"last":1,"state":"done"`},
	} {
		for _, id := range []task.ID{first, second} {
			line := "POST /v1/tasks/" + id.Short() + "/elements/" + route
			f.expectWarning("retries=true", line)
			f.expect(200, want[0], "alice", line, `{"select":["1"]}`)
			for _, part := range want {
				f.expect(200, part, "alice", line+"?retries=true", "")
				f.expect(200, part, "alice", line+"?retries=true", `{"select":["1-2"]}`)
			}
		}
	}
	f.expect(200, `"done"`, "bob", "POST /v1/tasks/"+second.Short()+"/elements/wait", `{"select":["1"]}`)
}
