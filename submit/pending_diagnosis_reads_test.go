package submit_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// The test removes a waiting task's pending reasons one by one until the task is assigned.
func TestObstacleFollowsClusterState(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	h, err := c.Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	create := func(path string, data []byte) {
		t.Helper()
		if _, err := s.Create(t.Context(), path, data, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string, want submit.Obstacle) {
		t.Helper()
		if got, err := c.WaitsFor(t.Context(), "task-0000004711", h.ID()); err != nil || got.Obstacle != want {
			t.Errorf("%s: obstacle = %d (%v), want %d", when, got.Obstacle, err, want)
		}
	}
	const w1, w2, w3, w4 = "w1-0a0a0a0a", "w2-0b0b0b0b", "w3-0c0c0c0c", "w4-0d0d0d0d"
	check("at first", submit.NoMaster)
	create(task.MasterPath, nil)
	check("with a master", submit.NoWorker)
	create(task.AssignmentsPath(w1), nil)
	create(task.AssignmentPath(w1, "task-0000000099"), nil)
	check("with only a dead worker's assignments", submit.NoWorker)
	create(task.WorkerPath(w3), []byte(`{"slots": 4, "draining": true}`))
	check("with a draining worker", submit.NoWorker)
	create(task.WorkerPath(w1), task.Registration{Slots: 1}.Encode())
	check("with a busy worker", submit.NoRoom)
	create(task.WorkerPath(w4), []byte(`{"handlers": ["resize"], "commands": false}`))
	check("with a worker that runs no commands", submit.NoRoom)
	create(task.WorkerPath(w2), task.Registration{Slots: 1}.Encode())
	check("with a free worker", submit.NoObstacle)
	create(task.AssignmentsPath(w2), nil)
	create(task.AssignmentPath(w2, h.ID()), nil)
	check("assigned to the last free slot", submit.NoObstacle)
}

func TestObstacleForQueueAndHandler(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	var ids []task.ID
	for _, spec := range []task.Spec{{Shell: "true"}, {Shell: "true", Queue: "web"}, {Handler: "resize"}} {
		h, err := c.Submit(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, h.ID())
	}
	if _, err := c.SetQueue(t.Context(), task.DefaultQueue, func(q *task.Queue) { q.Paused = true }); err != nil {
		t.Fatal(err)
	}
	for path, data := range map[string][]byte{
		task.MasterPath:                nil,
		task.WorkerPath("w1-0a0a0a0a"): task.Registration{Queues: []string{"default", "gpu"}, Handlers: []string{"crop"}}.Encode(),
	} {
		if _, err := s.Create(t.Context(), path, data, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	for i, want := range []submit.Obstacle{submit.QueuePaused, submit.NotServed, submit.NotMet} {
		if got, err := c.WaitsFor(t.Context(), ids[i]); err != nil || got.Obstacle != want {
			t.Errorf("obstacle of %s = %d (%v), want %d", ids[i], got.Obstacle, err, want)
		}
	}
}

// Hundreds of waiting clients may ask for a pending reason, so a client must not read the spec of
// every running task. If the diagnosis would need too many reads, the task is reported as having no
// obstacle.
func TestWaitsForBoundsItsReads(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	handles, err := c.SubmitMany(t.Context(), []task.Spec{
		{Shell: "true", Needs: task.Amounts{"license": 1}},
		{Shell: "true", Needs: task.Amounts{"license": 1}},
	})
	if err != nil {
		t.Fatal(err)
	}
	const w1 = "w1-0a0a0a0a"
	assign := func(id task.ID) coordinator.Op {
		return coordinator.CreateOp(task.AssignmentPath(w1, id), nil, coordinator.Persistent)
	}
	check := func(when string, ops []coordinator.Op, want submit.Obstacle) {
		t.Helper()
		if _, err := s.Multi(t.Context(), ops...); err != nil {
			t.Fatal(err)
		}
		if got, err := c.WaitsFor(t.Context(), handles[1].ID()); err != nil || got.Obstacle != want {
			t.Errorf("%s: obstacle = %d (%v), want %d", when, got.Obstacle, err, want)
		}
	}
	check("another task has the license", []coordinator.Op{
		coordinator.CreateOp(task.MasterPath, nil, coordinator.Persistent),
		coordinator.CreateOp(task.WorkerPath(w1), task.Registration{Slots: 200, Offers: task.Amounts{"license": 1}}.Encode(), coordinator.Persistent),
		coordinator.CreateOp(task.AssignmentsPath(w1), nil, coordinator.Persistent),
		assign(handles[0].ID()),
	}, submit.InUse)
	var more []coordinator.Op
	for n := range task.Seq(100) {
		more = append(more, assign((1000 + n).TaskID()))
	}
	check("too many assigned tasks to read", more, submit.NoObstacle)
}

// A task is read as waiting, and then appears among the workers' assignments. It must not be reported
// as waiting for its own slot.
func TestDiagnosisOfTaskThatIsAssignedBetweenReads(t *testing.T) {
	const w1, w2 = "w1-0a0a0a0a", "w2-0b0b0b0b"
	const id = task.ID("task-0000000000")
	first, second := task.AssignmentPath(w1, id), task.AssignmentPath(w2, id)+records.GangSuffix
	elements := task.AssignmentsPath(w1) + "/" + array.Unit{Range: array.Range{Last: 1}}.Name()
	tests := []struct {
		name     string
		spec     task.Spec
		assigned []string
		want     string
	}{
		{name: "one node", assigned: []string{first}},
		{name: "array", spec: task.Spec{Array: &task.Array{Count: 2}}, assigned: []string{elements}},
		{name: "two nodes", spec: task.Spec{Nodes: 2}, assigned: []string{first, second}},
		{name: "previous attempt", spec: task.Spec{Nodes: 2}, assigned: []string{second}, want: "waits until its previous attempt has stopped on all workers"},
	}
	methods := map[string]func(*testing.T, *submit.Client) (string, error){
		"Outlook": func(t *testing.T, c *submit.Client) (string, error) {
			o, err := c.Outlook(t.Context(), id)
			var texts []string
			for _, r := range o.Reasons(time.Now()) {
				texts = append(texts, r.Text)
			}
			return strings.Join(texts, "; "), err
		},
		"WaitsFor": func(t *testing.T, c *submit.Client) (string, error) {
			r, err := c.WaitsFor(t.Context(), id)
			return r.Text, err
		},
	}
	for _, tt := range tests {
		for method, reason := range methods {
			t.Run(tt.name+"/"+method, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					q, spec := newRacingQueue(t), tt.spec
					spec.Shell = "true"
					q.commit(coordinator.CreateOp(task.Path(id), spec.Encode(), coordinator.Persistent))
					for _, instance := range []string{w1, w2}[:max(1, spec.Nodes)] {
						q.addWorker(instance, task.Registration{Slots: 1, Knows: task.Words()}, refusingEndpoint)
					}
					q.before(task.MasterPath, func() {
						for _, path := range tt.assigned {
							q.commit(coordinator.CreateOp(path, nil, coordinator.Persistent))
						}
					})
					if got, err := reason(t, q.c); err != nil || got != tt.want {
						t.Errorf("reason = %q (%v), want %q", got, err, tt.want)
					}
				})
			})
		}
	}
}
