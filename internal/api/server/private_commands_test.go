package server

import (
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops/dashboard"
	"github.com/mwqueue/mw/task"
)

// strangers lists the tokens that may list alice's tasks, but not read their arguments.
var strangers = []string{"bob", "viewer", "for-bob"}

// plantCommands creates tasks and schedules of alice that have the canary wherever a command can have text. The
// first finished task is a command without a name.
func (f *fixture) plantCommands() (finished, unfinished []task.ID, schedules []string) {
	dir := filepath.Join(f.t.TempDir(), canary)
	must(0, os.Mkdir(dir, 0o755))
	fill := strings.NewReplacer("SECRET", canary, "DIR", dir).Replace
	for _, body := range []string{
		`{"run":"true SECRET"}`,
		`{"run":["true","SECRET"],"name":"named","dir":"DIR"}`,
		`{"run":["SECRET-is-missing"],"on-failure":"SECRET-is-missing"}`,
		`{"run":"SECRET-is-missing","retries":1,"backoff":"1ms"}`,
		`{"run":"SECRET-is-missing {}","values":["a","b"]}`,
		`{"run":["true","SECRET","` + strings.Repeat("x", 100<<10) + `"]}`,
		`{"run":"touch SECRET","outputs":["SECRET"]}`,
	} {
		finished = append(finished, f.run("alice", fill(body)))
	}
	const workflow = `{"version":2,"params":{"p":"SECRET"},"tasks":{"a":{"run":["SECRET-is-missing","$(mw.params.p)"]},"b":{"run":"true SECRET","after":"a"}}}`
	var w api.SubmittedWorkflow
	must(0, json.Unmarshal([]byte(f.expect(201, "", "alice", "POST /v1/workflows", fill(workflow)).text), &w))
	finished = append(finished, w.ID, w.Tasks["a"].ID, w.Tasks["b"].ID)
	for name, field := range map[string]string{"command": `"task":{"run":"SECRET-is-missing"}`, "steps": `"workflow":` + workflow} {
		f.expect(200, "", "alice", "PUT /v1/schedules/"+name, fill(`{"cron":"0 0 1 1 *",`+field+`}`))
		schedules, finished = append(schedules, name), append(finished, must(f.client("alice").RunSchedule(f.t.Context(), name, nil)).ID)
	}
	for _, id := range finished {
		f.expect(200, `"ended"`, "alice", "GET /v1/tasks/"+id.Short()+"?wait=1m", "")
	}
	for _, body := range []string{`{"run":"exec sleep 600 # SECRET"}`, `{"run":"true","image":"example.com/a:SECRET"}`, `{"run":"true","shell":"/SECRET/sh","hold":true}`} {
		unfinished = append(unfinished, f.submit("alice", fill(body)))
	}
	return finished, append(unfinished, f.declinedTask(canary+": command not found")), schedules
}

// declinedTask returns a held task of alice that one of two suitable workers has declined.
func (f *fixture) declinedTask(reason string) task.ID {
	ctx, id := f.t.Context(), f.submit("alice", `{"handler":"remote","hold":true}`)
	f.register(`{"name":"willing","handlers":["remote"],"ttl":"1h"}`)
	a := task.Attempt{Worker: f.register(`{"name":"unwilling","handlers":["remote"],"ttl":"1h"}`).instance, Outcome: task.OutcomeInterrupted, Declined: true, Error: reason}
	must(must(f.server.sessions.Session(ctx)).Multi(ctx, coordinator.CreateOp(task.AttemptPath(id, 1), a.Encode(), coordinator.Persistent)))
	return id
}

// TestNoRouteRevealsACommand reads every GET route, for every planted task and schedule.
func TestNoRouteRevealsACommand(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addViewer("for-bob", "alice", "bob")
	f.addViewer("for-alice", "bob", "alice")
	finished, unfinished, schedules := f.plantCommands()
	first, declined := finished[0].Short(), unfinished[len(unfinished)-1].Short()

	// The views of the web UI load in the background, and an empty view would prove nothing.
	for _, path := range []string{
		"tasks", "tasks/search", "tasks/" + first, "tasks/" + declined + "/explanation", "schedules", "schedules/command/runs",
		"cluster/overview", "cluster/timeline", "cluster/problems",
	} {
		for _, token := range []string{"alice", "admin", "for-alice"} {
			f.await("the canary in "+path+" for "+token, func() bool { return contains(f.send(token, "GET /v1/"+path, "").text, canary) })
		}
	}

	queries := map[string][]string{
		"listEvents": {"since=1h&follow=false"}, "getTask": {"", "pending=true&retries=true"}, "listSteps": {"", "notable=true"},
		"searchWorkers": {"", "q=w1&exact=true"}, "searchTasks": {"", "worker=w1", "failed_like=" + finished[2].Short()},
	}
	for _, op := range f.server.operations {
		if op.Method != "GET" {
			continue
		}
		paths := []string{op.Path}
		if strings.Contains(op.Path, "{id}") {
			paths = fillPath(op.Path, "{id}", finished)
			if op.Item == nil { // A stream waits for its task.
				paths = append(paths, fillPath(op.Path, "{id}", unfinished)...)
			}
		} else if strings.Contains(op.Path, "{name}") {
			paths = fillPath(op.Path, "{name}", schedules)
		}
		if queries[op.Name] == nil {
			queries[op.Name] = []string{""}
		}
		for _, path := range paths {
			path = strings.NewReplacer("{path...}", "file", "{request}", first).Replace(path)
			for _, query := range queries[op.Name] {
				for _, token := range strangers {
					r := f.send(token, "GET "+path+"?"+query, "")
					if contains(r.text, canary) || query != "" && r.StatusCode == 400 && op.Name != "listSteps" {
						t.Errorf("GET %s?%s as %s: %d %.2000s", path, query, token, r.StatusCode, r.text)
					}
				}
			}
		}
	}

	for _, token := range strangers {
		f.expect(200, `"command":"(private)"`, token, "GET /v1/tasks/"+first, "")
		f.expect(200, `"command":"named: (private)"`, token, "GET /v1/tasks", "")
		f.expect(200, `"name":"named","command":"(private)"`, token, "GET /v1/tasks/search?q=named", "")
		f.expect(200, `"command":"(private)"`, token, "GET /v1/schedules/command", "")
		f.expect(200, "has declined the task", token, "GET /v1/tasks/"+declined+"/explanation", "")
		if n := f.countMatches(token, canary); n != 0 {
			t.Errorf("a search by %s confirms a guess of %d commands", token, n)
		}
	}
	if f.countMatches("alice", "true "+canary) == 0 {
		t.Error("the owner cannot search for a command")
	}
}

func fillPath[S ~string](path, parameter string, values []S) (paths []string) {
	for _, value := range values {
		paths = append(paths, strings.Replace(path, parameter, string(value), 1))
	}
	return paths
}

// countMatches returns the sum of all counts in the result of a search.
func (f *fixture) countMatches(token, text string) int {
	var r dashboard.SearchResult
	must(0, json.Unmarshal([]byte(f.expect(200, "", token, "GET /v1/tasks/search?q="+url.QueryEscape(text), "").text), &r))
	n := r.Total + len(r.Tasks)
	for _, count := range r.Groups {
		n += count
	}
	return n
}
