package master_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// unserved waits for the scheduler, and returns the values of mw_tasks_unserved by their labels.
func (q *cluster) unserved(m *candidate) map[string]string {
	time.Sleep(5 * time.Second)
	page := httptest.NewRecorder()
	m.Metrics().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	values := make(map[string]string)
	for line := range strings.Lines(page.Body.String()) {
		if rest, ok := strings.CutPrefix(line, "mw_tasks_unserved{"); ok {
			labels, value, _ := strings.Cut(rest, "} ")
			values[labels] = strings.TrimSpace(value)
		}
	}
	return values
}

func TestMasterReportsTasksThatNoWorkerCanRun(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, c, m := q.t.Context(), q.openClient(), q.master(inMemory)
		q.leads(m)
		q.must(c.SetLimit(ctx, "db", task.Limit{Most: 1}))
		_, err := c.SetQueue(ctx, "paused", func(s *task.Queue) { s.Paused = true })
		q.must(err)
		register := func(name string, r task.Registration) *fakeWorker {
			r.Knows, r.Cancels = task.Words(), true
			return q.registered(name, string(r.Encode()))
		}
		register("commands", task.Registration{Slots: 1, Handlers: []string{"other"}})
		register("scoped", task.Registration{Slots: 9, Handlers: []string{"owned", "limited"}, Owners: []string{"ann"}})
		register("draining", task.Registration{Slots: 1, Handlers: []string{"drained"}, Draining: true})
		pool := task.Registration{Slots: 1, Handlers: []string{"invoice", "sweep"}, Commands: new(false)}
		first := register("pool1", pool)

		want := make(map[string]string)
		labels := func(queue, handler string) string { return fmt.Sprintf("queue=%q,handler=%q", queue, handler) }
		for _, tt := range []struct {
			spec task.Spec
			want string // for five such tasks
		}{
			{task.Spec{Shell: "true"}, ""}, // The workers are busy.
			{task.Spec{Handler: "invoice"}, ""},
			{task.Spec{Handler: "sweep", Array: &task.Array{Count: 100, Together: 3}}, ""},
			{task.Spec{Handler: "owned", Owner: "ann"}, ""},
			{task.Spec{Handler: "limited", Owner: "ann", Needs: task.Amounts{"db": 1}}, ""},
			{task.Spec{Handler: "missing", Queue: "paused"}, ""},
			{task.Spec{Handler: "later", Delay: task.Duration(time.Hour)}, ""},
			{task.Spec{Handler: "blocked", After: []task.After{{Task: "task-0000000000"}}}, ""},
			{task.Spec{Handler: "owned", Owner: "bob"}, "5"},
			{task.Spec{Handler: "drained"}, "5"},
			{task.Spec{Shell: "true", Queue: "gpu", Needs: task.Amounts{task.GPUs: 1}}, "5"},
			{task.Spec{Shell: "true", Queue: "mpi", Nodes: 3}, "5"},
		} {
			q.submit(5, string(tt.spec.WithRequires().Encode()))
			if tt.want != "" {
				want[labels(tt.spec.QueueName(), tt.spec.Handler)] = tt.want
			}
		}
		check := func(when string) {
			q.t.Helper()
			if diff := cmp.Diff(want, q.unserved(m)); diff != "" {
				q.t.Errorf("%s (-want +got):\n%s", when, diff)
			}
		}
		check("with a busy pool")

		first.die()
		want[labels("default", "invoice")], want[labels("default", "sweep")] = "5", "500"
		check("after the pool's death")

		standby := q.master(inMemory)
		if got := q.unserved(standby); len(got) > 0 {
			q.t.Errorf("the standby reports %v", got)
		}
		m.stop()
		m = standby
		q.leads(m)
		check("after a failover")

		m.stop()
		m = q.master(inMemory)
		q.leads(m)
		check("after a restart")

		register("pool2", pool)
		delete(want, labels("default", "invoice"))
		delete(want, labels("default", "sweep"))
		check("after the repair")
	})
}

func TestUnservedTasksHaveBoundedLabels(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		m := q.master(inMemory)
		q.leads(m)
		for i := range placement.MaxUnserved + 7 {
			q.submit(1, fmt.Sprintf(`{"handler":"h%d"}`, i))
		}
		got := q.unserved(m)
		if len(got) != placement.MaxUnserved+1 || got[`queue="other",handler="other"`] != "7" {
			q.t.Errorf("got %d series: %v", len(got), got)
		}
	})
}
