package master_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// nodes registers fake workers with one slot each.
func (q *cluster) nodes(names ...string) (workers []*fakeWorker) {
	for _, name := range names {
		workers = append(workers, q.registered(name, string(task.Registration{Name: name, Slots: 1, Knows: task.Words(), Marks: true, Cancels: true}.Encode())))
	}
	time.Sleep(time.Second) // The master must know all workers, so that its choice is predictable.
	return workers
}

func (q *cluster) submitOnNodes(nodes int) task.ID {
	return q.submit(1, string(task.Spec{Shell: "true", Nodes: nodes}.WithRequires().Encode()))[0]
}

// held returns the worker's assignments and shares, after the master has had time to act.
func (w *fakeWorker) held() []string {
	time.Sleep(time.Second)
	synctest.Wait()
	names, _, err := w.q.s.Children(w.q.t.Context(), task.AssignmentsPath(w.name))
	w.q.must(err)
	return names
}

// expect checks what each worker holds, in a notation such as "0 0.node -".
func (q *cluster) expect(workers []*fakeWorker, want string) {
	q.t.Helper()
	var got []string
	for _, w := range workers {
		text := "-"
		for _, name := range w.held() {
			text = strings.TrimPrefix(text+"+"+task.ID(name).Short(), "-+")
		}
		got = append(got, text)
	}
	if strings.Join(got, " ") != want {
		q.t.Fatalf("the workers hold %q, want %q", got, want)
	}
}

// finish completes one of the worker's assignments or shares.
func (w *fakeWorker) finish(name string) {
	if _, isShare := records.CutGangShare(name); isShare {
		w.q.must(w.s.Delete(w.q.t.Context(), task.AssignmentPath(w.name, task.ID(name)), coordinator.AnyVersion))
	} else {
		w.q.must(w.report(w.q.t.Context(), task.ID(name), task.OutcomeDone, task.StatusDone))
	}
}

func TestNodesAreAssignedTogetherOrNotAtAll(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		first := q.master(inMemory)
		q.leads(first)
		w := q.nodes("a", "b", "c")
		tooLarge, one, two := q.submitOnNodes(4), q.submitOnNodes(2), q.submitOnNodes(2)
		q.expect(w, "1 1.node -")

		// A new master finds the share, and does not use its slot.
		first.stop()
		q.leads(q.master(inMemory))
		q.expect(w, "1 1.node -")
		w[0].finish(string(one))
		q.expect(w, "2 1.node 2.node")
		w[1].finish(string(one) + records.GangSuffix)
		w[0].finish(string(two))
		w[2].finish(string(two) + records.GangSuffix)

		// A task that cannot fit reserves nothing.
		time.Sleep(2 * time.Minute)
		q.submitOnNodes(3)
		q.expect(w, "3 3.node 3.node")
		if attempts := q.outcomes(tooLarge); len(attempts) > 0 {
			t.Errorf("the task that needs 4 of 3 workers has the attempts %v", attempts)
		}
	})
}

// Quick failures of multi-node tasks make their first worker a suspect, and no such task serves as a trial.
func TestMultiNodeTaskUsesSuspectWorkerOnlyIfNecessary(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		suspect := task.Registration{Name: "a", Slots: 1, Knows: task.Words(), Marks: true, Cancels: true, Failing: "exit code 1"}
		w := append([]*fakeWorker{q.registered("a", string(suspect.Encode()))}, q.nodes("b", "c")...)
		id := q.submitOnNodes(2)
		q.expect(w, "- 0 0.node")
		w[1].finish(string(id))
		w[2].finish(string(id) + records.GangSuffix)
		q.submitOnNodes(3)
		q.expect(w, "1 1.node 1.node")
	})
}

func TestNextAttemptWaitsForAllNodes(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		w := q.nodes("a", "b", "c", "d")
		id := q.submitOnNodes(2)
		q.expect(w, "0 0.node - -")
		w[0].die()
		q.expect(w[1:], "0.node - -")
		w[1].finish(string(id) + records.GangSuffix)
		q.expect(w[1:], "0 0.node -")

		// The share of a dead worker is deleted, which makes the first worker stop the attempt.
		w[2].die()
		q.children(task.AssignPath, 2)
		q.expect([]*fakeWorker{w[1], w[3]}, "0 -")
	})
}

// Small tasks keep both workers busy, and never finish at the same time.
func TestMultiNodeTaskIsNotStarved(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		w := q.nodes("a", "b")
		q.submit(2, "true")
		q.expect(w, "0 1")
		id, began := q.submitOnNodes(2), time.Now()
		q.submit(50, "true")
		for turn := 0; !slices.Contains(w[0].held(), string(id)); turn++ {
			if time.Since(began) > 2*time.Minute {
				t.Fatal("the task has starved")
			}
			if names := w[turn%2].held(); len(names) > 0 {
				w[turn%2].finish(names[0])
			}
			time.Sleep(5 * time.Second)
		}
		q.expect(w, "2 2.node")
	})
}
