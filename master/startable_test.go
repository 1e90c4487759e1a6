package master_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

func TestSlotsWantedRespectsLimits(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, c, m := q.t.Context(), q.openClient(), q.master(inMemory)
		q.leads(m)
		q.must(c.SetLimit(ctx, "db", task.Limit{Most: 4}))
		q.must(c.SetOwnerLimits(ctx, "bob", limits.Owner{MaxRunning: new(3)}))
		_, err := c.SetQueue(ctx, "paused", func(s *task.Queue) { s.Paused = true })
		q.must(err)
		_, err = c.SetQueue(ctx, "narrow", func(s *task.Queue) { s.Most = 2 })
		q.must(err)
		cases := []struct {
			spec task.Spec
			want int // for five such tasks
		}{
			{task.Spec{Queue: "default"}, 5},
			{task.Spec{Queue: "wide", Needs: task.Amounts{task.CPUs: 2}}, 10},
			{task.Spec{Queue: "paused"}, 0},
			{task.Spec{Queue: "narrow"}, 2},
			{task.Spec{Queue: "limited", Needs: task.Amounts{"db": 2}}, 2},
			{task.Spec{Queue: "owned", Owner: "bob"}, 3},
			{task.Spec{Queue: "array", Array: &task.Array{Count: 100}}, 500},
			{task.Spec{Queue: "throttled", Array: &task.Array{Count: 100, Together: 3}}, 15},
		}
		for _, tt := range cases {
			tt.spec.Shell = "true"
			q.submit(5, string(tt.spec.WithRequires().Encode()))
		}
		q.submit(5, string(task.Spec{Shell: "true", Delay: task.Duration(time.Hour)}.WithRequires().Encode()))
		check := func(when string) {
			time.Sleep(2 * time.Second)
			page := httptest.NewRecorder()
			m.Metrics().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
			for _, tt := range cases {
				if want := fmt.Sprintf("mw_queue_slots_wanted{queue=%q} %d\n", tt.spec.Queue, tt.want); !strings.Contains(page.Body.String(), want) {
					q.t.Errorf("%s: the metrics lack %s%s", when, want, page.Body)
				}
			}
		}
		check("without workers")
		q.registered("w", string(task.Registration{Slots: 100, Knows: task.Words(), Cancels: true, Queues: []string{"default", "wide", "narrow", "limited", "owned", "throttled"}}.Encode()))
		check("with running tasks")
	})
}

// The workers of the libraries serve no metrics, so the master counts slots from the registrations.
func TestClusterSlotsCountEveryWorker(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		m := q.master(inMemory)
		q.leads(m)
		for name, r := range map[string]task.Registration{
			"library":   {Slots: 8, Handlers: []string{"mail"}, Commands: new(false)},
			"commands":  {Slots: 4, Handlers: []string{"other"}},
			"draining":  {Slots: 16, Draining: true},
			"unhealthy": {Slots: 32, Unhealthy: "the disk is full"},
		} {
			r.Knows, r.Cancels = task.Words(), true
			q.registered(name, string(r.Encode()))
		}
		q.submit(20, string(task.Spec{Handler: "mail"}.WithRequires().Encode()))
		q.submit(1, string(task.Spec{Shell: "true", Needs: task.Amounts{task.CPUs: 3}}.WithRequires().Encode()))
		time.Sleep(2 * time.Second)
		page := httptest.NewRecorder()
		m.Metrics().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		for state, n := range map[string]int{"busy": 8 + 3, "free": 1, "drained": 16 + 32} {
			want := fmt.Sprintf("mw_cluster_slots{state=%q} %d\n", state, n)
			if !strings.Contains(page.Body.String(), want) {
				q.t.Errorf("the metrics lack %s%s", want, page.Body)
			}
		}
	})
}
