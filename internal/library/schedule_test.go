package library_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestScheduleKeepsLargeArgumentsAndEarlierRuns(t *testing.T) {
	c := newAPICluster(t)
	stored := orPanic(submit.Open(submit.Config{Coordinator: c.servers}))
	defer stored.Close()
	kind, yearly, large := mw.Define[string, mw.None]("report"), mw.Cron("@yearly", time.UTC), strings.Repeat("x", 4<<10)

	for name, client := range map[string]*mw.Client{
		"direct": c.open(mw.ClientConfig{Coordinator: c.servers}),
		"http":   c.login("alice", auth.User),
	} {
		c.expect("<nil>")(kind.Schedule(ctx, client, name, yearly, "small", mw.NoOverlap()))
		s := orPanic(stored.Schedule(ctx, name))
		first := orPanic(stored.SubmitExtraRun(ctx, s, submit.ExtraRun{}))
		orPanic(stored.SubmitExtraRun(ctx, s, submit.ExtraRun{Queue: true}))

		c.expect("<nil>")(kind.Schedule(ctx, client, name, yearly, large, mw.NoOverlap()))
		s = orPanic(stored.Schedule(ctx, name))
		c.expect(large)(s.Spec)
		if want := task.NewIDList(first.ID()); s.Earlier != want {
			t.Errorf("%s: earlier runs = %q, want %q", name, s.Earlier, want)
		}

		c.expect("<nil>")(kind.Schedule(ctx, client, name, yearly, "small", mw.RunMissed(), mw.NoOverlap()))
		if s = orPanic(stored.Schedule(ctx, name)); s.Missed != task.MissedAll || s.Overlap != task.OverlapQueue {
			t.Errorf("%s: missed = %q and overlap = %q, want all and queue", name, s.Missed, s.Overlap)
		}
	}
}

func TestScheduleKeepsTimedPauseWhenTimesChange(t *testing.T) {
	c, kind := newAPICluster(t), mw.Define[string, mw.None]("report")
	queue := orPanic(ops.Open(submit.Config{Coordinator: c.servers}))
	defer queue.Close()
	for name, client := range map[string]*mw.Client{
		"direct": c.open(mw.ClientConfig{Coordinator: c.servers}),
		"http":   c.login("alice", auth.User),
	} {
		c.expect("<nil>")(kind.Schedule(ctx, client, name, mw.Cron("@yearly", time.UTC), ""))
		c.expect("<nil>")(queue.PauseSchedule(ctx, name, time.Hour))
		c.expect("<nil>")(kind.Schedule(ctx, client, name, mw.Cron("@monthly", time.UTC), ""))
		s := orPanic(queue.Schedule(ctx, name))
		c.expect("@monthly paused")(name, s.Cron, s.State)
	}
}

func TestDirectScheduleWritesNoAuditEntry(t *testing.T) {
	c, kind := newAPICluster(t), mw.Define[string, mw.None]("report")
	queue := orPanic(ops.Open(submit.Config{Coordinator: c.servers}))
	defer queue.Close()
	client := c.open(mw.ClientConfig{Coordinator: c.servers})
	c.expect("<nil>")(kind.Schedule(ctx, client, "yearly", mw.Cron("@yearly", time.UTC), ""))
	c.expect("<nil>")(queue.PauseSchedule(ctx, "yearly", 0))
	var actions []string
	for _, e := range orPanic(queue.Audit(ctx, audit.Query{})) {
		if e.Target == "yearly" {
			actions = append(actions, e.Action)
		}
	}
	c.expect("[cron pause]")(actions)
}

func TestScheduleOfAnotherOwnerNeedsAnOption(t *testing.T) {
	c, kind, yearly := newAPICluster(t), mw.Define[string, mw.None]("report"), mw.Cron("@yearly", time.UTC)
	alice, direct := c.login("alice", auth.User), c.open(mw.ClientConfig{Coordinator: c.servers})
	c.expect("<nil>")(kind.Schedule(ctx, alice, "s", yearly, "first"))
	c.expect("another owner, alice: pass the option AnyOwner")(kind.Schedule(ctx, direct, "s", yearly, "second"))
	c.expect("<nil>")(kind.Schedule(ctx, alice, "s", yearly, "first"))
	c.expect("<nil>")(kind.Schedule(ctx, direct, "s", yearly, "second", mw.AnyOwner()))
	c.expect("<nil>")(kind.Schedule(ctx, direct, "s", yearly, "third"))
}
