package master_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// wantOwners checks how many of each owner's tasks are assigned to w, in the form "NAME:COUNT".
func (q *cluster) wantOwners(want string, ids map[string][]task.ID, w *fakeWorker) {
	q.t.Helper()
	time.Sleep(time.Second)
	assigned := w.assigned("any tasks", func([]string) bool { return true })
	var got []string
	for owner, all := range ids {
		n := len(slices.DeleteFunc(slices.Clone(all), func(id task.ID) bool { return !slices.Contains(assigned, string(id)) }))
		got = append(got, fmt.Sprintf("%s:%d", owner, n))
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		q.t.Errorf("assigned tasks: got %q, want %q", got, want)
	}
}

func TestOwnerLimitsOnRunningTasks(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, c, first := q.t.Context(), q.openClient(), q.master(inMemory)
		q.leads(first)
		q.must(c.SetOwnerLimits(ctx, limits.DefaultOwner, limits.Owner{MaxRunning: new(2)}))
		q.must(c.SetOwnerLimits(ctx, "bob", limits.Owner{MaxRunning: new(3)}))
		q.must(c.SetOwnerLimits(ctx, "ci", limits.Owner{MaxRunning: new(0)}))
		time.Sleep(time.Second)
		ids := map[string][]task.ID{"": q.submit(5, "true")}
		for _, owner := range []string{"alice", "bob", "ci"} {
			for _, queue := range []string{"default", "other"} {
				ids[owner] = append(ids[owner], q.submit(2, string(task.Spec{Shell: "true", Owner: owner, Queue: queue}.Encode()))...)
			}
		}
		w := q.worker("w", 100)
		q.wantOwners(":5 alice:2 bob:3 ci:4", ids, w)

		first.stop()
		q.leads(q.master(inMemory))
		q.wantOwners(":5 alice:2 bob:3 ci:4", ids, w)

		q.must(c.SetOwnerLimits(ctx, limits.DefaultOwner, limits.Owner{}))
		q.wantOwners(":5 alice:4 bob:3 ci:4", ids, w)
	})
}

func TestOwnerLimitsOnWaitingTasks(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, c := q.t.Context(), q.openClient()
		q.leads(q.master(inMemory))
		q.must(c.SetOwnerLimits(ctx, limits.DefaultOwner, limits.Owner{MaxWaiting: new(3)}))
		q.must(c.SetOwnerLimits(ctx, "bob", limits.Owner{MaxWaiting: new(5)}))
		q.must(c.SetOwnerLimits(ctx, "ci", limits.Owner{MaxWaiting: new(0)}))
		for owner, want := range map[string]int{"alice": 3, "bob": 5, "ci": 8, "": 8} {
			q.wantAccepted(c, task.Spec{Shell: "true", Owner: owner}, 8, want)
		}
		time.Sleep(time.Second)
		alice := q.openClient(func(c *submit.Config) { c.Owner = "alice" })
		_, _, err := alice.SubmitWorkflow(ctx, parallelSteps(1)) // The workflow itself counts too.
		if full, ok := errors.AsType[*submit.FullError](err); !ok || *full != (submit.FullError{Scope: "owner", Name: "alice", Limit: 3, Waiting: 3, Wanted: 2}) {
			t.Errorf("got %v, want a FullError for alice", err)
		}
		q.must(c.SetOwnerLimits(ctx, limits.DefaultOwner, limits.Owner{}))
		time.Sleep(time.Second)
		q.wantAccepted(alice, task.Spec{Shell: "true"}, 4, 4)
	})
}
