package submit_test

import (
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// The test removes a waiting task's pending reasons one by one until the task is assigned.
func TestObstacleFollowsClusterState(t *testing.T) {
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
		if got, err := c.Obstacle(t.Context(), "task-0000004711", h.ID()); err != nil || got != want {
			t.Errorf("%s: obstacle = %d (%v), want %d", when, got, err, want)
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
		if got, err := c.Obstacle(t.Context(), ids[i]); err != nil || got != want {
			t.Errorf("obstacle of %s = %d (%v), want %d", ids[i], got, err, want)
		}
	}
}

// Hundreds of waiting clients may ask for a pending reason, so a client must not read the spec of
// every running task. If the diagnosis would need too many reads, the task is reported as having no
// obstacle.
func TestWaitsForBoundsItsReads(t *testing.T) {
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
		if got, err := c.Obstacle(t.Context(), handles[1].ID()); err != nil || got != want {
			t.Errorf("%s: obstacle = %d (%v), want %d", when, got, err, want)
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
