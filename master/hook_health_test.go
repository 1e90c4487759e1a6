package master_test

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// hookQueue waits for the hook that follows the given task, and returns its ID and queue.
func (q *cluster) hookQueue(of task.ID) (task.ID, string) {
	q.t.Helper()
	n, _ := of.Seq()
	data, _, err := q.s.Get(q.t.Context(), task.Path((n + 1).TaskID()))
	q.must(err)
	hook, err := task.ParseSpec(data)
	q.must(err)
	return (n + 1).TaskID(), hook.QueueName()
}

func TestHookOfExpiredTaskMovesOnlyIfItsQueueCannotRunIt(t *testing.T) {
	for _, tt := range []struct {
		name   string
		serves []string // the queues of the only worker
		paused bool
		hook   string
		want   string
		cause  records.HookCause
	}{
		{name: "no worker", serves: []string{"default"}, want: "default"},
		{name: "paused", paused: true, want: "default"},
		{name: "served", want: "night"},
		{name: "no worker for the default queue", serves: []string{"other"}, want: "night", cause: records.HookNoWorker},
		{name: "explicit queue", paused: true, hook: `,"queue":"night"`, want: "night", cause: records.HookPaused},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				m := q.master(inMemory)
				q.leads(m)
				q.registered("w", string(task.Registration{Slots: 1, Queues: tt.serves, Knows: task.Words()}.Encode()))
				if tt.paused {
					_, err := q.s.Multi(q.t.Context(), coordinator.CreateOp(task.QueuePath("night"), []byte(`{"paused":true}`), coordinator.Persistent))
					q.must(err)
				}
				id := q.submit(1, `{"shell":"true","queue":"night","expire":1,"needs":{"fpga":1},"on_failure":{"shell":"mail"`+tt.hook+`}}`)[0]
				q.ends(id, task.StatusExpired)
				hook, queue := q.hookQueue(id)
				time.Sleep(time.Second)
				synctest.Wait()
				var want []records.BlockedHook
				if tt.cause != "" {
					want = append(want, records.BlockedHook{Task: hook.Short(), Count: 1, Queue: "night", Cause: tt.cause})
				}
				if got := m.View(q.t.Context()).Hooks.Blocked; queue != tt.want || !slices.Equal(got, want) {
					t.Errorf("queue %s, blocked %+v; want %s, %+v", queue, got, tt.want, want)
				}
			})
		})
	}
}

func TestMasterReportsOverdueAndFailedHooks(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		m := q.master(inMemory)
		q.leads(m)
		after := func(d time.Duration) records.HookHealth {
			time.Sleep(d)
			synctest.Wait()
			return m.View(q.t.Context()).Hooks
		}
		w := q.worker("w", 1)
		busy := q.submit(1, "sleep 1000")[0]
		w.hasOnly(busy)
		hook := q.submit(1, `{"shell":"mail","hook_of":"task-0000000099"}`)[0]
		if r := after(time.Minute); len(r.Blocked) > 0 {
			t.Errorf("a short wait is reported: %+v", r)
		}
		if r := after(records.HookOverdue); len(r.Blocked) != 1 || r.Blocked[0].Cause != records.HookDelayed {
			t.Errorf("a long wait: %+v", r)
		}
		q.must(w.report(q.t.Context(), busy, task.OutcomeFailed, task.StatusFailed))
		w.hasOnly(hook)
		q.must(w.report(q.t.Context(), hook, task.OutcomeFailed, task.StatusFailed))
		if r := after(time.Second); r.FailedTotal != 1 || len(r.Failures) != 1 || r.Failures[0].Task != hook.Short() || len(r.Blocked) > 0 {
			t.Errorf("after the failure: %+v", r)
		}
		restart := func() {
			m.stop()
			m = q.master(inMemory)
			q.leads(m)
		}
		failed := float64(after(0).Failures[0].Ended.Unix())
		restart()
		if r := after(time.Second); len(r.Failures) != 1 {
			t.Errorf("after a restart: %+v", r)
		}
		page := httptest.NewRecorder()
		m.Metrics().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		if want := fmt.Sprintln("\nmw_hooks_failed_timestamp_seconds", failed); !strings.Contains(page.Body.String(), want) {
			t.Errorf("after a restart, the metrics lack %q", want)
		}
		q.submit(1, `{"shell":"mail","hook_of":"task-0000000099","retry_of":"`+string(hook)+`"}`)
		if r := after(time.Second); len(r.Failures) > 0 {
			t.Errorf("after the retry: %+v", r)
		}
		restart()
		if r := after(time.Second); len(r.Failures) > 0 {
			t.Errorf("after the retry and a restart: %+v", r)
		}
	})
}
