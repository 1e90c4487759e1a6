package costs

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// listingBudget is what one operation may receive from the server. The names of 10,000 tasks alone take 190,000 bytes.
const listingBudget = 100_000

func TestListingsSkipUnrelatedTasks(t *testing.T) { testListings(t, 3000, 5000) }

func TestLongListingsDoNotGrowWithUnrelatedTasks(t *testing.T) { testListings(t, 10_000, 100_000) }

// A deep chain takes one search for all tasks with dependencies, instead of one search per level.
func TestRepairFindsDeepChainInBacklog(t *testing.T) {
	b := startBacklog(t)
	b.startMaster()
	last := b.submit(task.Spec{Handler: "fail"})
	chain := []task.ID{last.ID()}
	for range 40 {
		last = b.submit(task.Spec{Handler: "next", After: []task.After{{Task: last.ID()}}})
		chain = append(chain, last.ID())
	}
	_, err := last.Wait(t.Context())
	b.must(err)
	b.growTo(3000)
	b.awaitBudget("a repair of a chain", 5*listingBudget, func(c *submit.Client) { b.wantRepair(c, chain...) })
}

// oldTasks are the tasks to find, all of which are older than the unrelated tasks.
type oldTasks struct {
	failed, skipped, skippedInTurn, retried, child, held, edited task.ID
}

func testListings(t *testing.T, few, many int) {
	b := startBacklog(t)
	stop := b.startMaster()
	old := b.submitOldTasks()
	for _, n := range []int{few, many} {
		b.growTo(n)
		b.checkListings(old)
		b.checkUsage()
		if n > 4000 { // In a small queue, a search counts all tasks.
			b.checkFirstSearches(old)
		}
		b.checkWorkflow(n / 10)
	}
	b.wantPage(b.client, submit.Query{Limit: 1}, slices.MaxFunc(b.unrelated, task.CompareIDs))

	night := submit.Query{Queue: "night"}
	b.must(b.client.EditMany(t.Context(), []task.ID{old.edited}, task.Edit{Queue: "night"}, b.mustSucceed))
	b.wantPage(b.client, night, old.edited)
	newest := b.submit(task.Spec{Handler: "late", Queue: "night"}).ID()
	b.wantPage(b.client, night, newest, old.edited)

	stop()
	b.wantPage(b.client, night, newest, old.edited)
	stop = b.startMaster()
	b.wantPage(b.client, submit.Query{States: []string{"failed"}}, old.failed)

	b.must(b.client.CancelMany(t.Context(), b.unrelated, b.mustSucceed))
	b.awaitHistory()
	b.checkListings(old)
	stop()
	b.startMaster()
	b.checkListings(old)
}

func (b *backlog) mustSucceed(id task.ID, err error) {
	if err != nil {
		b.t.Errorf("%s: %v", id, err)
	}
}

func (b *backlog) submitOldTasks() (old oldTasks) {
	finished := func(spec task.Spec) task.ID {
		h := b.submit(spec)
		_, err := h.Wait(b.t.Context())
		b.must(err)
		return h.ID()
	}
	old.failed = finished(task.Spec{Handler: "fail", Owner: "ann", Labels: map[string]string{"customer": "17"}})
	old.skipped = finished(task.Spec{Handler: "next", After: []task.After{{Task: old.failed}}})
	old.skippedInTurn = finished(task.Spec{Handler: "next", After: []task.After{{Task: old.skipped}}})
	old.retried = finished(task.Spec{Handler: "fail"})
	b.submit(task.Spec{Handler: "fixed", RetryOf: old.retried, RetryRoot: old.retried})
	old.child = b.submit(task.Spec{Handler: "child", Name: "mail", Parent: old.failed}).ID()
	old.held = b.submit(task.Spec{Handler: "other", Held: true}).ID()
	old.edited = b.submit(task.Spec{Handler: "other"}).ID()
	return old
}

// awaitHistory waits until the finished tasks have left /tasks.
func (b *backlog) awaitHistory() {
	monitor := b.client.Monitor()
	b.await(func() string {
		o, err := monitor.Look(b.t.Context())
		if b.must(err); o.Total > 30 {
			return fmt.Sprintf("%d tasks are not in the history", o.Total)
		}
		return ""
	})
}

func (b *backlog) checkListings(old oldTasks) {
	b.awaitBudget("a repair of an old failure", listingBudget, func(c *submit.Client) {
		b.wantRepair(c, old.failed, old.skipped, old.skippedInTurn)
	})
	unsuccessful := []string{"failed", "timed_out", "dead", "lost", "expired", "skipped"}
	for _, tt := range []struct {
		name  string
		query submit.Query
		want  []task.ID
	}{
		{"a missing label", submit.Query{Labels: []string{"customer=18"}}, nil},
		{"a rare label", submit.Query{Labels: []string{"customer"}}, []task.ID{old.failed}},
		{"a distinct label", submit.Query{Labels: []string{"app=shop", "order=7"}}, b.unrelated[7:8]},
		{"a common label and a state", submit.Query{Labels: []string{"app"}, States: []string{"held"}}, nil},
		{"a name", submit.Query{Name: "mail"}, []task.ID{old.child}},
		{"a handler", submit.Query{Handler: "fail"}, []task.ID{old.retried, old.failed}},
		{"an owner", submit.Query{Owner: "ann"}, []task.ID{old.failed}},
		{"a queue", submit.Query{Queue: "empty"}, nil},
		{"a parent", submit.Query{Parent: old.failed}, []task.ID{old.child}},
		{"held", submit.Query{States: []string{"held"}}, []task.ID{old.held}},
		{"retried", submit.Query{States: []string{"retried"}, Queue: "default"}, []task.ID{old.retried}},
		{"unsuccessful", submit.Query{States: unsuccessful}, []task.ID{old.skippedInTurn, old.skipped, old.failed}},
		{"recent failures", submit.Query{States: []string{"failed"}, Since: time.Now().Add(-time.Hour)}, []task.ID{old.failed}},
		{"a time", submit.Query{Since: time.Now().Add(time.Minute)}, nil},
	} {
		b.awaitBudget("a search for "+tt.name, listingBudget, func(c *submit.Client) {
			b.wantPage(c, tt.query, tt.want...)
			got, err := c.Matching(b.t.Context(), tt.query)
			if b.must(err); !slices.Equal(got, tt.want) {
				b.t.Fatalf("%+v matches %v, want %v", tt.query, got, tt.want)
			}
		})
	}
	newest := slices.SortedFunc(slices.Values(b.unrelated), task.CompareIDs)
	slices.Reverse(newest)
	b.awaitBudget("two pages of a common handler", listingBudget, func(c *submit.Client) {
		q := submit.Query{Handler: "bulk", Limit: 20}
		q.Before = b.wantPage(c, q, newest[:20]...).Next
		b.wantPage(c, q, newest[20:40]...)
	})
}

// wantRepair checks that a repair of the first task would run exactly the given tasks.
func (b *backlog) wantRepair(c *submit.Client, want ...task.ID) {
	var planned []task.ID
	b.must(c.Repairer().Repair(b.t.Context(), want[:1], retries.PlanRequest{DryRun: true}, func(r submit.Rerun, err error) {
		b.mustSucceed(r.Of, err)
		planned = append(planned, r.Of)
	}))
	if !slices.Equal(planned, want) {
		b.t.Fatalf("the repair runs %v, want %v", planned, want)
	}
}

func (b *backlog) wantPage(c *submit.Client, q submit.Query, want ...task.ID) submit.Listing {
	b.t.Helper()
	q.NoControl = true
	page, err := c.Tasks(b.t.Context(), q)
	b.must(err)
	var got []task.ID
	for _, t := range page.Tasks {
		got = append(got, t.ID)
	}
	if !slices.Equal(got, want) || page.More != (len(want) == q.Limit && q.Limit > 0) {
		b.t.Fatalf("%+v lists %v (more: %t), want %v", q, got, page.More, want)
	}
	return page
}
