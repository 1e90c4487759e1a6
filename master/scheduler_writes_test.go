package master

import (
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A new listing can make the scheduler repeat a move before the first one is sent.
func TestRejectedDuplicateKeepsTheFirstMove(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	s, err := coordinator.Connect(ctx, coordinator.Config{Servers: []string{zktest.NewServer(t).Addr()}, SessionTimeout: coordinator.LongTimeout})
	check(err)
	defer s.Close()
	check(s.EnsureTree(ctx))
	_, err = s.Create(ctx, task.AssignmentsPath("w"), nil, coordinator.Persistent)
	check(err)
	term, err := s.Campaign(ctx, "master")
	check(err)

	remove := board.Move{Kind: board.RemoveList, From: "w"}
	out, err := writer{term: term, s: s, retries: newRetryState(s, term)}.execute(ctx, []board.Move{remove, remove})
	check(err)
	if len(out) != 2 || out[0].Result != board.Outdated || out[1].Result != board.Done {
		t.Errorf("the outcomes are %+v, want one outdated move and one successful move", out)
	}
	if left, _, err := s.Children(ctx, task.AssignPath); err != nil || len(left) > 0 {
		t.Errorf("%s has %v, %v; want no children", task.AssignPath, left, err)
	}
}
