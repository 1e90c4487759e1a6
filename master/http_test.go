package master_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

func TestHTTP(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master()
	w := q.worker("w1", 2)
	q.submit(3, "true")
	w.has(2)
	v := q.view(m, "two assigned tasks", func(v master.View) bool { return v.Tasks.Assigned == 2 })
	if v.Role != "leading" || v.Term == 0 || v.Tasks.Waiting != 1 || len(v.Workers) != 1 || v.Workers[0].Load != 2 || len(v.Moves) != 2 {
		t.Errorf("board = %+v", v)
	}
	resp, err := http.Get("http://" + m.Addr().String() + "/healthz")
	q.must(err)
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK || string(body) != "leading\n" {
		t.Errorf("healthz = %d %q", resp.StatusCode, body)
	}
}

func TestHTTPRejectsUnknownHosts(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master()
	machine, err := os.Hostname()
	q.must(err)
	for host, want := range map[string]int{
		"localhost.:80":   http.StatusOK,
		machine:           http.StatusOK,
		"rebound.example": http.StatusMisdirectedRequest,
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+m.Addr().String()+"/api/board", nil)
		q.must(err)
		req.Host = host
		resp, err := http.DefaultClient.Do(req)
		q.must(err)
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("host %s: status = %d, want %d", host, resp.StatusCode, want)
		}
	}
}

// board fetches a master's view over HTTP.
func (q *cluster) board(ctx context.Context, m *candidate) (v master.View) {
	q.t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.Addr().String()+"/api/board", nil)
	q.must(err)
	resp, err := http.DefaultClient.Do(req)
	q.must(err)
	defer resp.Body.Close()
	q.must(json.NewDecoder(resp.Body).Decode(&v))
	return v
}

func (q *cluster) role(m *candidate, want string) {
	q.t.Helper()
	q.view(m, want, func(v master.View) bool { return v.Role == want })
}

// view polls a master's view until it satisfies the predicate.
func (q *cluster) view(m *candidate, what string, is func(master.View) bool) (v master.View) {
	q.t.Helper()
	q.await(what, func(ctx context.Context) bool {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for v = q.board(ctx, m); !is(v); v = q.board(ctx, m) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return false
			}
		}
		return true
	})
	return v
}

// metrics waits until a master's metrics contain all of the given lines.
func (q *cluster) metrics(m *candidate, lines ...string) {
	q.t.Helper()
	text, missing := "", ""
	defer func() {
		if missing != "" {
			q.t.Logf("missing: %s, got:\n%s", missing, text)
		}
	}()
	q.await("metrics", func(ctx context.Context) bool {
		for ctx.Err() == nil {
			resp, err := http.Get("http://" + m.Addr().String() + "/metrics")
			q.must(err)
			body, err := io.ReadAll(resp.Body)
			q.must(err)
			resp.Body.Close()
			text, missing = string(body), ""
			for _, line := range lines {
				if !strings.Contains(text, "\n"+line+"\n") {
					missing = line
				}
			}
			if missing == "" {
				return true
			}
			time.Sleep(10 * time.Millisecond)
		}
		return false
	})
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master(func(c *master.Config) { c.MaxLost = 1 })
	q.leads(m)
	w := q.worker("w1", 2)
	q.submit(3, "true")
	w.has(2)
	array := task.Spec{Queue: "night", Shell: "true", Array: &task.Array{Count: 1000}, Requires: []string{"array", "queue"}}
	_, err := q.s.Create(t.Context(), task.PathPrefix, array.Encode(), coordinator.Sequential)
	q.must(err)
	q.metrics(m, "mw_master_leading 1", "mw_master_takeovers_total 1", `mw_workers{state="ready"} 1`,
		`mw_queue_waiting{queue="default"} 1`, `mw_queue_assigned{queue="default"} 2`, `mw_queue_waiting{queue="night"} 1000`)

	standby := q.master()
	q.role(standby, "standby")
	q.metrics(standby, "mw_master_leading 0", "mw_master_term 0")

	w.die()
	q.metrics(m, "mw_worker_deaths_total 1", `mw_tasks_lost_total{then="dead"} 2`, `mw_tasks_ended_total{queue="default",name="",status="dead"} 2`)
}
