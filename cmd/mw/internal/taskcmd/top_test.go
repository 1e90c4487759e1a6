package taskcmd

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/tools/top"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Pressing Enter on a queue or worker shows its tasks. This must work even though the task rows
// omit the default queue's name and truncate long worker names.
func TestTopNavigatesFromQueueOrWorkerToTasks(t *testing.T) {
	const worker = "render-machine-17.example.com-0a1b2c3d"
	now := time.Now()
	s := top.NewScreen((&dashboard{}).sheets())
	s.Set(topData(ops.NewOverview(submit.Overview{
		Leads: true, Counted: true,
		Tasks: []submit.Task{
			{ID: "task-0000000002", State: submit.StateWaiting, Submitted: now, Spec: task.Spec{Shell: "echo waits"}},
			{ID: "task-0000000001", State: submit.StateAssigned, Submitted: now, Worker: worker, Spec: task.Spec{Shell: "echo runs"}},
		},
		Workers: []submit.Worker{{Instance: worker, Alive: true, Since: now}},
		Queues:  []task.QueueState{{Name: task.DefaultQueue, Waiting: 1, Assigned: 1}},
	}, now), "", now))
	for _, tt := range []struct{ sheet, want string }{{"6", "echo waits"}, {"5", "echo runs"}} {
		s.Press(top.Key(tt.sheet))
		s.Press(top.KeyEnter)
		if lines := s.Lines(); !slices.ContainsFunc(lines, func(l top.Line) bool { return strings.Contains(l.String(), tt.want) }) {
			t.Errorf("Enter on table %s does not lead to %q: %v", tt.sheet, tt.want, lines)
		}
	}
}

func TestTopOrdersIDsAcrossTheCounterWrap(t *testing.T) {
	var o submit.Overview
	for _, n := range []task.Seq{1<<32 - 1, 0, 1} {
		o.Tasks = append(o.Tasks, submit.Task{ID: n.TaskID(), State: submit.StateWaiting})
	}
	now := time.Now()
	rows := topData(ops.NewOverview(o, now), "", now).Sheets[topWaiting].All
	if len(rows) != 3 || rows[0].Cells[0].Order >= rows[1].Cells[0].Order || rows[1].Cells[0].Order >= rows[2].Cells[0].Order {
		t.Errorf("rows = %+v, want 4294967295, 0 and 1 in ascending order", rows)
	}
}

func TestTopTitleNamesTheLatestDeath(t *testing.T) {
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.Local)
	const servers = "node-1.example.com:2181,node-2.example.com:2181,node-3.example.com:2181"
	o := ops.Overview{Leads: true, LastDeath: &ops.WorkerDeath{Worker: "node-1-5be0a1c4", At: now.Add(-5 * time.Minute)}}
	if got := topTitle(o, servers, now); !strings.HasSuffix(got, "worker node-1 died 5m ago") || len(got) > 80 {
		t.Errorf("title = %q, want the death within 80 columns", got)
	}
	if got := topTitle(o, servers, now.Add(topDeathSpan)); strings.Contains(got, "died") {
		t.Errorf("title after a day = %q, want no death", got)
	}
}
