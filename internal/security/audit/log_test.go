package audit

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func withLog(t *testing.T, test func(*testing.T, Log)) {
	synctest.Test(t, func(t *testing.T) {
		server := zktest.NewServer(t, zktest.InMemory)
		sessions := coordinator.NewClient(coordinator.Config{Servers: []string{server.Addr()}, Dial: server.Dial})
		defer sessions.Close()
		test(t, Log{Sessions: sessions, User: "local"})
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestQueries(t *testing.T) {
	withLog(t, func(t *testing.T, l Log) {
		alice := caller.With(t.Context(), caller.Identity{Name: "alice", Verified: true})
		l.Record(t.Context(), "drain", "w1", "")
		l.Warn(l.Append(alice, ForTasks("cancel", task.Seq(7).TaskID(), task.Seq(8).TaskID())))
		time.Sleep(time.Hour)
		done, cancel := context.WithCancel(alice)
		cancel()
		l.Record(done, "limit set", "api", "3")
		for want, q := range map[string]Query{
			"local drain, alice! cancel, alice! limit set": {},
			"alice! cancel, alice! limit set":              {Limit: 2},
			"local drain":                                  {User: "local"},
			"alice! cancel":                                {Task: task.Seq(8).TaskID()},
			"alice! limit set":                             {Since: time.Now().Add(-time.Minute)},
			"":                                             {Task: task.Seq(9).TaskID()},
		} {
			var got []string
			for _, e := range must(l.Read(t.Context(), q)) {
				got = append(got, e.User+map[bool]string{true: "! ", false: " "}[e.Verified]+e.Action)
			}
			if strings.Join(got, ", ") != want {
				t.Errorf("%+v: got %q, want %q", q, got, want)
			}
		}
	})
}

func TestLogIsBoundedAndKeepsSettings(t *testing.T) {
	withLog(t, func(t *testing.T, l Log) {
		ctx := t.Context()
		l.Record(ctx, "token create", "bob", "")
		l.Record(ctx, "cron rm", "oldest", "")
		s, filler := must(l.Sessions.Session(ctx)), coordinator.CreateOp(tasksPart+"/"+namePrefix, []byte(`{"action":"hold"}`), coordinator.Sequential)
		for range Keep / 250 {
			must(s.Multi(ctx, slices.Repeat([]coordinator.Op{filler}, 250)...))
		}
		for range trimBatch - 1 {
			l.Record(ctx, "cron rm", "newest", "")
		}
		all := must(l.Read(ctx, Query{}))
		if len(all) != Keep+1 || all[0].Target != "bob" || all[1].Action != "hold" || all[Keep].Target != "newest" {
			t.Errorf("got %d entries, starting with %+v", len(all), all[:2])
		}
	})
}

func TestEntryForScatteredTasksIsBounded(t *testing.T) {
	var ids []task.ID
	for n := range task.Seq(10_000) {
		ids = append(ids, (4_000_000_000 + 2*n).TaskID())
	}
	e := ForTasks("cancel", ids...)
	if size := len(must(json.Marshal(e))); size > 2500 || e.Count != 10_000 || !e.Truncated {
		t.Errorf("got %d bytes, count %d, truncated %v", size, e.Count, e.Truncated)
	}
	if !e.mayConcern(ids[0]) || !e.mayConcern(ids[5000]) || e.mayConcern(task.Seq(4_000_000_001).TaskID()) || e.mayConcern(task.Seq(4_000_020_000).TaskID()) {
		t.Errorf("wrong matches for %s", e.Tasks)
	}
}
