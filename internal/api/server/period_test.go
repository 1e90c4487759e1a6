package server

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

func TestEveryListingFiltersByTime(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	failed := f.run("alice", `{"run":"false"}`)
	ended := must(f.client("alice").Describe(t.Context(), failed, ops.Lookups{})).Ended
	at := func(d time.Duration) string { return url.QueryEscape(ended.Add(d).Format(time.RFC3339Nano)) }
	f.eventually(`"total":1`, "alice", "GET /v1/tasks/search?state=failed")

	for _, route := range []string{"tasks", "tasks/all", "tasks/ids", "tasks/distinct", "tasks/search"} {
		for query, isMatch := range map[string]bool{
			"since=" + at(0):                true,
			"since=" + at(time.Millisecond): false,
			"until=" + at(0):                false,
			"until=" + at(time.Millisecond): true,
			"since=1h":                      true,
			"until=1h":                      false,
		} {
			r := f.expect(200, "", "alice", "GET /v1/"+route+"?"+query, "")
			if strings.Contains(r.text, string(failed)) != isMatch {
				t.Errorf("%s?%s: got %.300s, want a match: %v", route, query, r.text, isMatch)
			}
		}
		for _, query := range []string{"since=", "until=", "since=soon", "since=1h&until=1h", "since=1h&cursor=5@x"} {
			f.expect(400, `"invalid"`, "alice", "GET /v1/"+route+"?"+query, "")
		}
	}
}

func TestListingsContinueWithARelativePeriod(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	older := f.submit("alice", `{"run":"true","hold":true}`)
	f.submit("alice", `{"run":"true","hold":true}`)
	f.eventually(`"total":2`, "alice", "GET /v1/tasks/search")
	for _, route := range []string{"tasks", "tasks/search"} {
		line := "GET /v1/" + route + "?since=1h&limit=1"
		var page struct{ Next string }
		if err := json.Unmarshal([]byte(f.expect(200, `@`, "alice", line, "").text), &page); err != nil {
			t.Fatal(err)
		}
		f.expect(200, `"id":"`+string(older), "alice", line+"&cursor="+page.Next, "")
	}
}

func TestRelativePeriodStaysInPlaceBetweenPages(t *testing.T) {
	began := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	q := api.ListQuery{Period: api.Period{Since: new("2h"), Until: new("1h")}}
	for i, last := range []task.ID{"task-0000000009", "task-0000000005", "task-0000000001"} {
		now := began.Add(time.Duration(i) * time.Hour)
		got := must(q.QueryAt(now))
		if began.Sub(got.Since) != 2*time.Hour || began.Sub(got.Until) != time.Hour {
			t.Errorf("page %d covers %v to %v, want 10:00 to 11:00", i, got.Since, got.Until)
		}
		q.Cursor = string(q.NextCursor(last, q.Cursor, now))
	}
}
