package master_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/record/owners"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

func TestTokenUsersCannotBypassWaitingLimits(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		c, alice := q.openClient(), caller.With(q.t.Context(), caller.Identity{Name: "alice", Verified: true})
		q.leads(q.master(inMemory))
		q.must(c.SetOwnerLimits(q.t.Context(), "alice", owners.Limits{MaxWaiting: new(3)}))
		time.Sleep(time.Second)

		w := &task.Workflow{}
		for _, name := range strings.Fields("a b c d") {
			w.Plan = append(w.Plan, task.Step{Name: name, Spec: task.Spec{Shell: "true"}})
		}
		h, err := c.Submit(alice, task.Spec{Workflow: w})
		q.must(err)
		time.Sleep(time.Second)
		if r, err := h.Result(alice); r.Status != task.StatusFailed || !strings.Contains(r.Last.Error, "owner alice has no room") {
			q.t.Errorf("a plan above the limit gave %+v, %v", r, err)
		}

		s, err := c.SealSchedule(alice, "s", task.Schedule{Cron: "* * * * *", Spec: "true"})
		q.must(err)
		q.schedule("s", string(s.Update(nil)))
		time.Sleep(10 * time.Minute)
		if n, why := len(q.times(time.Now()))-1, q.scheduled("s").Error; n != 3 || !strings.Contains(why, "owner alice has no room") {
			q.t.Errorf("the schedule created %d tasks and has the error %q, want 3 tasks and a full owner", n, why)
		}
	})
}
