package taskcmd

import (
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
)

func TestTruncationNotice(t *testing.T) {
	tasks := func(n int) []ops.Task { return make([]ops.Task, n) }
	tests := []struct {
		name    string
		query   submit.Query
		listing ops.TaskList
		want    string
	}{
		{
			name: "no filter", query: submit.Query{Limit: 50}, listing: ops.TaskList{Tasks: tasks(52), Total: 9000, Read: 52},
			want: "52 listed: the newest of 9000 tasks, plus assigned tasks; use -n to list more",
		},
		{
			name: "more match", query: submit.Query{Limit: 10, States: []string{"failed"}}, listing: ops.TaskList{Tasks: tasks(10), Total: 9000, Read: 256},
			want: "10 listed: the newest matches; use -n to list more",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := truncationNotice(tt.query, tt.listing); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
