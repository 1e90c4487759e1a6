package submit_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

// A resubmitted task depends on the retries of its original dependencies.
func TestRenew(t *testing.T) {
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	const failed, done, once, twice, waits, cancelled = task.ID("task-0000000000"), task.ID("task-0000000001"), task.ID("task-0000000002"), task.ID("task-0000000003"), task.ID("task-0000000004"), task.ID("task-0000000005")
	for _, tt := range []struct {
		id      task.ID
		retryOf task.ID
		status  task.Status
	}{
		{failed, "", "failed"}, {done, "", "done"}, {once, failed, "failed"}, {twice, once, "done"}, {waits, "", ""}, {cancelled, "", "cancelled"},
	} {
		if _, err := c.Submit(t.Context(), task.Spec{Shell: "true", RetryOf: tt.retryOf}); err != nil {
			t.Fatal(err)
		}
		if tt.status != "" {
			if err := finish(s, tt.id, tt.status); err != nil {
				t.Fatal(err)
			}
		}
	}
	tests := []struct {
		name    string
		after   []task.After
		renewed map[task.ID]task.ID
		want    []task.After
		why     string
	}{
		{name: "unchanged", after: []task.After{{Task: done}, {Task: waits}, {Task: failed, If: task.IfFailed}}, want: []task.After{{Task: done}, {Task: waits}, {Task: failed, If: task.IfFailed}}},
		{name: "retried twice", after: []task.After{{Task: failed}}, want: []task.After{{Task: twice}}},
		{name: "retried by the caller", after: []task.After{{Task: done}}, renewed: map[task.ID]task.ID{done: waits}, want: []task.After{{Task: waits}}},
		{name: "not retried", after: []task.After{{Task: done}, {Task: cancelled}}, why: "its dependency task-0000000005 had to succeed, but it ended as cancelled"},
		{name: "missing dependency", after: []task.After{{Task: "task-0000000099"}}, why: "no such task"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if tt.renewed == nil {
				tt.renewed = make(map[task.ID]task.ID)
			}
			got, why, err := c.Renew(t.Context(), tt.after, tt.renewed)
			if err != nil || !slices.Equal(got, tt.want) || !strings.Contains(why, tt.why) || (why == "") != (tt.why == "") {
				t.Errorf("Renew = %v, %q, %v; want %v, %q", got, why, err, tt.want, tt.why)
			}
		})
	}
}
