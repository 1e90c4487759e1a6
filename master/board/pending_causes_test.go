package board

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// checkCauses verifies that an idle board has a cause for every waiting unit.
func checkCauses(b *Board) error {
	for u, r := range b.units.all() {
		if a := b.arrays.find(u); a != nil && a.Array == nil { // the array waits for a read
			continue
		}
		if r.state == waiting && r.class != unread && len(b.Causes(u)) == 0 {
			return fmt.Errorf("%v of class %+v waits without a cause", u, b.classes.of(r).classKey)
		}
	}
	for _, c := range b.classes.all[plain:] {
		for _, q := range []*readyQueue{&c.waiting, &c.suspects} {
			if !q.isTrimmed {
				continue
			}
			if err := checkWorkerCauses(b, q.first(), c); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkWorkerCauses verifies that a unit that waits only for workers has a cause on enough workers with a free slot.
func checkWorkerCauses(b *Board, u Unit, c *class) error {
	causes := b.causesByWorker(u)
	a := b.arrays.byTask[u.Task]
	awaitsRead := c.isArray && (a == nil || a.Array == nil)
	if !c.mayStart() || c.isKeyed() || c.isManaged || awaitsRead || len(b.workers.sharers[u]) > 0 {
		return nil
	}
	var free []string
	for name, w := range b.workers.byName {
		mayLag := c.timeout > 0 && w.health.Restricted // A blocked class notices deadlines only once per minute.
		if causes[name] == "" && len(w.assigned) < w.reg.Slots && !mayLag {
			free = append(free, name)
		}
	}
	if len(free) >= max(1, c.nodes) {
		return fmt.Errorf("%v of class %+v waits, but has no cause on %q", u, c.classKey, free)
	}
	return nil
}

// Each case changes an idle worker, and then submits a task.
func TestWorkerCauses(t *testing.T) {
	for want, change := range map[placement.Cause]func(*task.Registration, *task.Spec){
		placement.Draining:     func(w *task.Registration, _ *task.Spec) { w.Draining = true },
		placement.Unhealthy:    func(w *task.Registration, _ *task.Spec) { w.Unhealthy = "disk full" },
		placement.WorkerPaused: func(w *task.Registration, _ *task.Spec) { w.Blocked = true },
		placement.Unsuitable:   func(w *task.Registration, _ *task.Spec) { w.Queues = []string{"other"} },
		placement.OnlyChildren: func(w *task.Registration, _ *task.Spec) { w.Lent = 16 * w.Slots },
		placement.NoCapacity:   func(w *task.Registration, _ *task.Spec) { w.Stopping = w.Slots },
		placement.WorkerTimeLimit: func(w *task.Registration, s *task.Spec) {
			w.Deadline, s.Timeout = time.Unix(1, 0), task.Duration(time.Hour)
		},
	} {
		s := newClusterSim(1, 1, 0, nil)
		s.kinds = []task.Spec{{}}
		s.join(1)
		w := s.workers[s.names[0]]
		change(&w.reg, &s.kinds[0])
		s.b.WorkerRegistered(w.name, w.reg.Encode())
		s.submit(1, 0)
		s.runFor(time.Second)
		if got := s.b.DetailedReport(Unit{}).Workers[w.name]; got != want {
			t.Errorf("cause = %q, want %q", got, want)
		}
	}
}

// Each case submits three equal tasks to one worker with 8 slots and 4 GPUs, and checks the last task.
func TestCauses(t *testing.T) {
	type causes = []placement.Cause
	for _, tt := range []struct {
		spec task.Spec
		want causes
	}{
		{task.Spec{}, nil},
		{task.Spec{Queue: "paused"}, causes{placement.QueuePaused}},
		{task.Spec{Queue: "web"}, causes{placement.QueueLimit}},
		{task.Spec{Owner: "user2"}, causes{placement.OwnerLimit}},
		{task.Spec{Needs: task.Amounts{"license": 1}}, causes{placement.ClusterLimit}},
		{task.Spec{Needs: task.Amounts{task.GPUs: 2}}, causes{placement.NoCapacity}},
		{task.Spec{Needs: task.Amounts{task.GPUs: 5}}, causes{placement.NoWorker}},
		{task.Spec{Nodes: 2}, causes{placement.NoWorker}},
		{task.Spec{Queue: "web", Needs: task.Amounts{task.CPUs: 4}}, causes{placement.QueueLimit, placement.NoCapacity}},
	} {
		s := newClusterSim(1, 1, 0, nil)
		s.kinds = []task.Spec{tt.spec}
		s.b.QueueSet("paused", task.Queue{Paused: true}, 1)
		s.join(1)
		s.submit(3, 0)
		s.runFor(time.Second)
		if got := s.b.Causes(Unit{Task: 2}); !slices.Equal(got, tt.want) {
			t.Errorf("%s: causes = %q, want %q", tt.spec.Encode(), got, tt.want)
		}
	}
}
