package server

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/webui"
	"github.com/mwqueue/mw/internal/ops/dashboard"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// eventually repeats a request until its response contains a text.
func (f *fixture) eventually(part, token, line string) {
	f.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(10 * time.Millisecond) {
		r := f.send(token, line, "")
		if strings.Contains(r.text, part) {
			return
		}
		if time.Now().After(deadline) {
			f.t.Fatalf("%s: got %.1000s, want %s", line, r.text, part)
		}
	}
}

// attemptsInTimeline counts attempts instead of bars, because the timeline merges short bars.
func (f *fixture) attemptsInTimeline(token string) (n int) {
	f.t.Helper()
	var timeline dashboard.Timeline
	if err := json.Unmarshal([]byte(f.expect(200, "", token, "GET /v1/cluster/timeline", "").text), &timeline); err != nil {
		f.t.Fatal(err)
	}
	for _, lane := range timeline.Lanes {
		for _, bar := range lane.Bars {
			n += max(1, bar.Count)
		}
	}
	return n
}

func TestTimelineShowsAllRecentArrays(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const arrays = 12
	for range arrays {
		f.run("alice", `{"run":"true {}","values":["a"]}`)
	}
	f.await("every element in the timeline", func() bool { return f.attemptsInTimeline("viewer") == arrays })
}

func TestProblemsIncludeDroppedFailures(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.eventually(`"total":0`, "viewer", "GET /v1/cluster/problems")
	dropped := records.DroppedFailures{}.With("task-0000000007", time.Now())
	data := must(json.Marshal(records.DroppedFailuresFields{DroppedFailures: dropped}))
	must(must(f.server.sessions.Session(t.Context())).Create(t.Context(), task.HistoryPath, data, coordinator.Persistent))
	f.expect(200, `"title":"The full history deleted failures early"`, "viewer", "GET /v1/cluster/problems", "")
}

func TestDashboardRoutes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	failed := f.run("alice", `{"run":"echo $A >&2; echo '<script>' >a.html; false","env":{"A":"private"}}`).Short()
	sweep := f.run("alice", `{"run":"echo {} >$MW_RESULT","values":["=1+1","b"]}`).Short()

	// The index follows changes, and its errors are private.
	f.eventually(`"error":"private"`, "alice", "GET /v1/tasks/search?q=priv")
	f.expect(200, `"total":0`, "bob", "GET /v1/tasks/search?q=priv", "")
	f.expect(200, `"detail":"failed with exit code 1"`, "bob", "GET /v1/cluster/problems", "")
	held := f.submit("bob", `{"run":"true","hold":true}`).Short()
	f.eventually(`"total":1`, "bob", "GET /v1/tasks/search?state=held")
	f.expect(204, "", "bob", "POST /v1/tasks/"+held+"/release", "")
	f.eventually(`"total":1`, "bob", "GET /v1/tasks/search?state=done&owner=bob")
	f.await("two tasks and two elements in the timeline", func() bool { return f.attemptsInTimeline("viewer") == 4 })

	f.expect(200, "\n1,'=1+1,done,0,", "alice", "GET /v1/tasks/"+sweep+"/elements/csv", "")
	for _, query := range []string{"tasks/search?state=nope", "tasks/search?limit=501", "cluster/metrics?from=soon", "cluster/timeline?from=1h&to=2h", "tasks/" + sweep + "/elements/map?from=2"} {
		f.expect(400, `"invalid"`, "alice", "GET /v1/"+query, "")
	}

	// A download cannot run in a browser.
	file := f.expect(200, "<script>", "alice", "GET /v1/tasks/"+failed+"/files/a.html", "")
	if h := file.Header; !strings.Contains(h.Get("Content-Security-Policy"), "sandbox") || h.Get("Content-Type") != api.MediaBytes {
		t.Errorf("a file has the headers %v", h)
	}

	// The page needs no token, under any prefix.
	for _, path := range []string{"/", "/team/mw/", "/team/mw/_ui/app.js"} {
		if r := f.expect(200, "", "", "GET "+path, ""); r.Header.Get("Content-Security-Policy") != webui.ContentSecurityPolicy {
			t.Errorf("%s has the headers %v", path, r.Header)
		}
	}
	f.expect(404, "no_route", "", "GET /_ui/missing.js", "")
}

func TestDownloadTickets(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := "/v1/tasks/" + f.run("alice", `{"run":"echo out; echo err >&2; mkdir d; echo file >'d/a b?.txt'"}`).Short()
	ticket := func(token, target string) string {
		var issued api.Ticket
		must(0, json.Unmarshal([]byte(f.expect(200, "", token, "POST /v1/download-tickets", `{"url":"`+target+`"}`).text), &issued))
		return "ticket=" + url.QueryEscape(issued.Ticket)
	}
	stderr, file := ticket("alice", id+"/output?stream=stderr&attempt=1"), ticket("alice", id+"/files/d/a%20b%3F.txt")
	f.expect(200, "file", "", "GET "+id+"/files/d/%61%20b%3f.txt?"+file, "")

	// Another master accepts the ticket, under a prefix.
	_, f.url, _ = f.serve(Config{})
	f.expect(200, "err", "", "GET /mw"+id+"/output?attempt=1&"+stderr+"&stream=stderr", "")

	// A ticket is valid for nothing else, and has only its token's permissions.
	for _, line := range []string{"GET " + id + "/output?attempt=1&" + stderr, "GET " + id + "/archive?" + file, "GET " + id + "?" + file, "POST /v1/download-tickets?" + file} {
		f.expect(401, "", "", line, "")
	}
	f.expect(401, "", "", "GET /v1/whoami", "", "Authorization", "Bearer "+strings.TrimPrefix(file, "ticket="))
	f.expect(403, "", "", "GET "+id+"/archive?"+ticket("bob", id+"/archive"), "")
	for _, target := range []string{"", id, "/v1/events", "/v1/tokens", "http://127.0.0.1" + id + "/result", id + "/files/../../../tokens"} {
		f.expect(400, "want the path and query of a download", "alice", "POST /v1/download-tickets", `{"url":"`+target+`"}`)
	}
	f.expect(204, "", "admin", "DELETE /v1/tokens/alice", "")
	f.eventually("revoked token", "", "GET "+id+"/files/d/a%20b%3F.txt?"+file)
}

func TestWorkersIncludeElements(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	sweep := f.run("alice", `{"run":"echo $A >&2; test {} != 2","env":{"A":"private"},"array":"1-3"}`).Short()
	retried := f.run("alice", `{"run":"test $MW_ATTEMPT = 2","array":"7-7","retries":1,"backoff":"1ms"}`).Short()
	const worker = "GET /v1/cluster/workers?q=w1&exact=true"
	f.eventually(`"done":3,"failed":2`, "viewer", worker)
	for token, cause := range map[string]string{"alice": "private", "bob": "failed with exit code 1"} {
		var page dashboard.WorkerPage
		f.await("a complete response", func() bool {
			page = dashboard.WorkerPage{}
			must(0, json.Unmarshal([]byte(f.send(token, worker, "").text), &page))
			return page.Partial == nil && len(page.FailedElements) == 2
		})
		if e := page.FailedElements; e[0].ID != retried+".7" || e[1].ID != sweep+".2" || e[1].Error != cause {
			t.Errorf("%s sees the failures %+v, want both elements and %q", token, e, cause)
		}
	}
}

func TestProblemsIncludeABlockedWait(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const report = `{"version":2,"after":["schedule=s"],"wait-timeout":"1h","tasks":{"a":{"handler":"echo"}}}`
	f.expect(200, "", "alice", "PUT /v1/schedules/s", `{"cron":"0 0 1 1 *","task":{"handler":"fail"}}`)
	f.expect(200, "", "alice", "POST /v1/schedules/s/backfill", `{"from":"1990-01-01T00:00:00Z","to":"1990-01-01T00:00:00Z"}`)
	f.expect(200, "", "bob", "PUT /v1/schedules/report", `{"cron":"0 0 1 7 *","workflow":`+report+`}`)
	f.expect(200, `"wait_timeout":3600`, "bob", "GET /v1/schedules/report", "")
	f.expect(200, "", "bob", "POST /v1/schedules/report/backfill", `{"from":"1990-07-01T00:00:00Z","to":"1990-07-01T00:00:00Z"}`)
	f.eventually(`"title":"Schedule s blocks a workflow"`, "viewer", "GET /v1/cluster/problems")
	f.expect(200, "has failed (mw resume ", "viewer", "GET /v1/cluster/problems", "")
	f.expect(400, "needs", "bob", "POST /v1/workflows", `{"wait-timeout":"1h","tasks":{"a":{"handler":"echo"}}}`)
}
