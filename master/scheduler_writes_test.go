package master_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// addChild creates a child of a task's assignment, and returns its path.
func (w *fakeWorker) addChild(id task.ID) string {
	w.q.t.Helper()
	path := task.AssignmentPath(w.name, id) + "/x"
	_, err := w.q.s.Create(w.q.t.Context(), path, nil, coordinator.Persistent)
	w.q.must(err)
	return path
}

func TestTaskWhoseAssignmentHasChildrenIsCancelled(t *testing.T) {
	q := newCluster(t)
	q.master()
	w := q.worker("w1", 2)
	ids := q.submit(2, "true")
	w.has(2)
	for _, id := range ids {
		w.addChild(id)
	}
	for _, id := range ids {
		q.ends(q.cancel(id), task.StatusDone)
		q.ends(id, task.StatusCancelled)
	}
	w.has(0)
}

func TestTaskWhoseAssignmentHasChildrenIsMovedFromADeadWorker(t *testing.T) {
	q := newCluster(t)
	q.master()
	dead := q.worker("dead", 1)
	id := q.submit(1, "true")[0]
	dead.has(1)
	dead.addChild(id)
	dead.die()
	q.worker("w1", 1).work()
	q.ends(id, task.StatusDone)
	q.children(task.AssignPath, 1)
}

// If the master cannot delete an assignment, it logs the task and the cause.
func TestParkedTaskIsLogged(t *testing.T) {
	q := newCluster(t)
	log := make(logLines, 1000)
	q.master(func(c *master.Config) { c.Log = zerolog.New(log).Level(zerolog.WarnLevel) })
	w := q.worker("w1", 1)
	id := q.submit(1, "true")[0]
	w.has(1)
	_, err := q.s.Create(t.Context(), w.addChild(id)+"/y", nil, coordinator.Persistent)
	q.must(err)
	q.cancel(id)
	q.await("a line about "+string(id), func(ctx context.Context) bool {
		for {
			select {
			case line := <-log:
				var said struct{ Task, Err string }
				q.must(json.Unmarshal([]byte(line), &said))
				if said.Task == string(id) && strings.Contains(said.Err, "delete "+task.AssignmentPath(w.name, id)) {
					return true
				}
			case <-ctx.Done():
				return false
			}
		}
	})
}

// Waiting tasks expire while the master's connection is cut repeatedly. In addition, a manually
// created znode has taken the task number that a hook would get. Each task must get exactly one
// hook.
func TestOneHookForEachTaskThatAMasterEnds(t *testing.T) {
	q := newCluster(t)
	p, byProxy := q.proxy()
	spec := task.Spec{Shell: "true", Name: "late", Expire: 1e6, OnFailure: &task.Spec{Shell: "mail"}}
	ids := q.submit(150, string(spec.WithRequires().Encode()))
	_, err := q.s.Create(t.Context(), task.Path("task-0000000160"), []byte("true"), coordinator.Persistent)
	q.must(err)
	for n := range 3 {
		p.CutAfter(zktest.Replies, 20_000+n*997)
	}
	q.leads(q.master(byProxy))
	for _, id := range ids {
		q.ends(id, task.StatusExpired)
	}
	hooks := make(map[task.ID]int)
	names, _, err := q.s.Children(t.Context(), task.TasksPath)
	q.must(err)
	for _, name := range names {
		data, _, err := q.s.Get(t.Context(), task.Path(task.ID(name)))
		q.must(err)
		if spec, err := task.ParseSpec(data); err != nil || spec.HookOf != "" {
			hooks[spec.HookOf]++
			if spec.Env["MW_ENDED_STATE"] != "expired" || spec.Env["MW_ENDED_ATTEMPTS"] != "0" {
				t.Errorf("%s: %s", name, data)
			}
		}
	}
	for _, id := range ids {
		if hooks[id] != 1 {
			t.Errorf("%s has %d hooks", id, hooks[id])
		}
	}
}
