package server

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops/dashboard"
	"github.com/mwqueue/mw/internal/webui"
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

	// The cookie works only for downloads, and a download cannot run in a browser.
	cookie := api.DownloadCookie + "=" + f.tokens["alice"]
	file := f.expect(200, "<script>", "", "GET /v1/tasks/"+failed+"/files/a.html", "", "Cookie", cookie)
	if h := file.Header; !strings.Contains(h.Get("Content-Security-Policy"), "sandbox") || h.Get("Content-Type") != api.MediaBytes {
		t.Errorf("a file has the headers %v", h)
	}
	f.expect(401, "", "", "GET /v1/tasks/"+failed, "", "Cookie", cookie)
	f.expect(401, "", "", "POST /v1/tasks/"+failed+"/retry", "", "Cookie", cookie)

	// The page needs no token, under any prefix.
	for _, path := range []string{"/", "/team/mw/", "/team/mw/_ui/app.js"} {
		if r := f.expect(200, "", "", "GET "+path, ""); r.Header.Get("Content-Security-Policy") != webui.ContentSecurityPolicy {
			t.Errorf("%s has the headers %v", path, r.Header)
		}
	}
	f.expect(404, "no_route", "", "GET /_ui/missing.js", "")
}
