package worker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestTaskWithoutTokenKeepsTheRemovedOwnersAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		sessions := coordinator.NewClient(coordinator.Config{Servers: []string{"memory:1"}, Dial: zktest.NewServer(t, zktest.InMemory).Dial})
		defer sessions.Close()
		s, err := sessions.Session(ctx)
		check(err)
		_, err = s.Create(ctx, task.TasksPath, nil, coordinator.Persistent)
		check(err)
		submit := func(spec task.Spec) *attempt {
			name, err := s.Create(ctx, task.PathPrefix, spec.Encode(), coordinator.Sequential)
			check(err)
			a := new(attempt)
			a.session, a.task, a.owner, a.spec = s, task.ID(name[len(task.TasksPath)+1:]), "bob", spec
			return a
		}
		old := submit(task.Spec{})
		time.Sleep(time.Second)
		check(seal.AddFormerOwner(ctx, s, "bob", nil, new(task.Seq(1))))
		for a, want := range map[*attempt]string{old: "bob", submit(task.Spec{HookOf: old.task}): "bob", submit(task.Spec{}): "bob#2"} {
			got, err := new(userTable).holderOf(ctx, a)
			if got != want || err != nil {
				t.Errorf("%s belongs to %s, %v; want %s", a.task, got, err, want)
			}
		}
	})
}
