package master_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

func (q *cluster) cancelTree(root task.ID, permission *auth.Permission) task.ID {
	n, _ := root.Seq()
	payload := records.TreePayload(records.TaskSetOf([]uint32{uint32(n)}), permission)
	return q.submit(1, fmt.Sprintf(`{"control":"cancel_tree","requires":["bulk","cancel_tree"],"payload":%s}`, payload))[0]
}

func childSpec(parent task.ID, fields string) string {
	return fmt.Sprintf(`{"shell":"true","parent":%q,"depth":1%s}`, parent, fields)
}

func (q *cluster) child(parent task.ID, fields string) task.ID {
	return q.submit(1, childSpec(parent, fields))[0]
}

// have checks the status of tasks, also in the history. The status of an unfinished task is empty.
func (q *cluster) have(want task.Status, ids ...task.ID) {
	q.t.Helper()
	all, err := taskstore.LoadEach(q.t.Context(), q.s, ids, taskstore.Parts{})
	q.must(err)
	for _, t := range all {
		if t.Status != want || t.Place == taskstore.Gone {
			q.t.Fatalf("the status of %s is %q, want %q", t.ID, t.Status, want)
		}
	}
}

// slowWorker registers a worker that stops a cancelled task only in [fakeWorker.stop].
func (q *cluster) slowWorker(slots int) *fakeWorker {
	return q.registered("slow", string(task.Registration{Name: "slow", Slots: slots, Cancels: true}.Encode()))
}

func (w *fakeWorker) isStopping(id task.ID) {
	w.q.t.Helper()
	w.assigned("the cancellation", func(names []string) bool { return slices.Contains(names, string(id)+task.CancelSuffix) })
}

func (w *fakeWorker) stop(id task.ID) {
	w.isStopping(id)
	_, err := w.s.Multi(w.q.t.Context(),
		coordinator.DeleteOp(task.CancelPath(w.name, id), coordinator.AnyVersion),
		coordinator.CreateOp(task.StatusPath(id), []byte(task.StatusCancelled), coordinator.Persistent))
	w.q.must(err)
}

func TestTreeCancellationIncludesLateChildrenAcrossFailover(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		m := q.master(inMemory)
		q.leads(m)
		w := q.slowWorker(4)
		root := q.submit(1, "true")[0]
		running := q.child(root, "")
		w.has(2)
		unrelated := q.child(q.finished(`{"shell":"true","held":true}`), `,"held":true`)
		request := q.cancelTree(root, nil)
		w.isStopping(running)

		late := q.child(root, "")
		q.ends(late, task.StatusCancelled)
		if got := w.has(2); len(q.outcomes(late)) > 1 || slices.ContainsFunc(got, func(name string) bool { return strings.HasPrefix(name, string(late)) }) {
			t.Errorf("the late child was assigned: %v", got)
		}
		w.stop(root)
		m.stop()
		duringFailover := q.child(running, `,"held":true`)
		q.master(inMemory)
		q.ends(duringFailover, task.StatusCancelled)
		q.have("", request)

		last := q.child(running, `,"held":true`)
		w.stop(running)
		q.ends(request, task.StatusDone)
		q.have(task.StatusCancelled, last)
		q.have("", unrelated)
	})
}

func TestTreeCancellationStopsParentBeforeChild(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		w := q.slowWorker(2)
		root := q.submit(1, "true")[0]
		middle := q.child(root, "")
		w.has(2)
		leaf := q.child(middle, `,"held":true`)
		q.cancelTree(root, nil)
		w.isStopping(root)
		time.Sleep(time.Second)
		if got := w.has(2); !slices.Contains(got, string(middle)) {
			t.Errorf("the worker has %v, but the root has had no time to stop", got)
		}
		w.isStopping(middle) // The root may be waiting for it.
		time.Sleep(time.Second)
		q.have("", leaf)
		w.stop(middle)
		time.Sleep(100 * time.Millisecond)
		q.have(task.StatusCancelled, leaf)
	})
}

func TestTreeCancellationPassesThroughTheHistory(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		root := q.finished("true")
		large := q.child(root, fmt.Sprintf(`,"env":{"A":%q}`, strings.Repeat("x", 20_000)))
		q.end(task.StatusDone, large)
		leaves := q.submit(2500, childSpec(large+".3", ""))
		q.master(inMemory, func(c *master.Config) { c.Retention = 10 * time.Second })
		time.Sleep(time.Minute)
		q.keeps("before the cancellation", leaves...)
		q.ends(q.cancelTree(root, nil), task.StatusDone)
		q.have(task.StatusCancelled, leaves...)
		q.have(task.StatusDone, root, large)
	})
}

func TestTreeCancellationReportsOrphansWithoutAncestors(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		root, deleted := q.finished("true"), q.submit(1, "true")[0]
		n, _ := root.Seq()
		recorded := q.submit(1, fmt.Sprintf(`{"shell":"true","parent":%q,"ancestors":"%d","depth":2}`, deleted, n))[0]
		doubtful := q.submit(1, fmt.Sprintf(`{"shell":"true","parent":%q,"depth":2}`, deleted))[0] // as release 1.6.0 stores it
		tooShallow := q.child(deleted, "")
		_, err := q.s.Multi(q.t.Context(), coordinator.DeleteOp(task.Path(deleted), coordinator.AnyVersion))
		q.must(err)
		q.master(inMemory)
		request := q.cancelTree(root, nil)
		q.ends(request, task.StatusDone)
		q.have(task.StatusCancelled, recorded)
		q.have("", doubtful, tooShallow)
		snapshot, err := taskstore.Load(q.t.Context(), q.s, request, taskstore.Parts{Attempts: 1})
		q.must(err)
		report, _ := records.ParseBulkReport(snapshot.Last().Result)
		if want, _ := doubtful.Seq(); !slices.Equal(slices.Collect(report.Untraced.All()), []uint32{uint32(want)}) {
			q.t.Errorf("the untraced tasks are %v, want %s", report.Untraced, doubtful)
		}
	})
}

func TestTreeCancellationLeavesWhatItsSenderMayNotCancel(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		root := q.submit(1, `{"shell":"true","owner":"ann"}`)[0]
		foreign, ownerless := q.child(root, `,"owner":"bob"`), q.child(root, "")
		outOfScope, own := q.child(root, `,"owner":"ann","queue":"gpu"`), q.child(foreign, `,"owner":"ann"`)
		request := q.cancelTree(root, &auth.Permission{Owner: "ann", Holder: "ann", Scope: auth.Scope{Queues: []string{"default"}}})
		q.ends(request, task.StatusDone)
		q.have(task.StatusCancelled, root, own)
		q.have("", foreign, ownerless, outOfScope)

		stored, err := taskstore.Load(q.t.Context(), q.s, request, taskstore.Parts{Attempts: 1})
		q.must(err)
		if report, _ := records.ParseBulkReport(stored.Last().Result); report.Forbidden.Len() != 3 {
			t.Errorf("the report is %s, want three forbidden tasks", stored.Last().Result)
		}
	})
}

func TestForbiddenLateChildStillStarts(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		w := q.slowWorker(2)
		root := q.submit(1, `{"shell":"true","owner":"ann"}`)[0]
		w.hasOnly(root)
		q.cancelTree(root, &auth.Permission{Owner: "ann", Holder: "ann"})
		w.isStopping(root)
		foreign := q.child(root, `,"owner":"bob"`)
		if got := w.has(2); !slices.Contains(got, string(foreign)) {
			t.Errorf("the worker has %v, want %s among them", got, foreign)
		}
	})
}

func TestTreeCancellationsReadABacklogOnce(t *testing.T) {
	inBubble(t, func(q *cluster, link *faultyLink) {
		roots := q.submit(2, "true")
		child := q.child(roots[1], "")
		backlog := q.submit(2500, childSpec(q.finished("true"), ""))
		q.leads(link.master(inMemory))
		link.SetDelay(10*time.Millisecond, 11*time.Millisecond)
		var took []time.Duration
		for _, root := range roots {
			time.Sleep(10 * time.Second)
			start := time.Now()
			q.ends(q.cancelTree(root, nil), task.StatusDone)
			took = append(took, time.Since(start))
		}
		if took[1] > took[0]/2 {
			t.Errorf("the requests took %v, so the second has read the backlog again", took)
		}
		q.have(task.StatusCancelled, child)
		q.have("", backlog[0])
	})
}

// The end of the root releases its finished children, which are the only link to its grandchildren.
func TestTreeCancellationKeepsFinishedDescendants(t *testing.T) {
	inBubble(t, func(q *cluster, link *faultyLink) {
		root := q.submit(1, "true")[0]
		middle := q.finished("%s", childSpec(root, ""))
		leaf := q.child(middle, "")
		q.submit(2500, childSpec(q.finished("true"), "")) // They slow the search down.
		q.leads(link.master(inMemory, func(c *master.Config) { c.Retention, c.History = 10*time.Second, -1 }))
		time.Sleep(time.Minute)
		link.SetDelay(10*time.Millisecond, 11*time.Millisecond)
		q.ends(q.cancelTree(root, nil), task.StatusDone)
		q.have(task.StatusCancelled, leaf)

		time.Sleep(time.Minute)
		if _, err := taskstore.Load(q.t.Context(), q.s, middle, taskstore.Parts{}); !errors.Is(err, taskstore.ErrNoTask) {
			t.Errorf("after the cancellation, reading %s returns %v, want ErrNoTask", middle, err)
		}
	})
}
