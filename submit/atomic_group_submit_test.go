package submit_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// chain returns n members, each of which depends on the previous member.
func chain(n int) []submit.Member {
	members := make([]submit.Member, n)
	for i := range members {
		members[i] = submit.Member{Name: fmt.Sprint("step ", i), Spec: task.Spec{Shell: fmt.Sprintf("echo %04d", i)}}
		if i > 0 {
			members[i].After = []submit.MemberAfter{{Member: i - 1}}
		}
	}
	return members
}

// released returns the tasks for which a release request exists.
func released(t *testing.T, c *submit.Client) (ids []task.ID) {
	t.Helper()
	for one, err := range c.All(t.Context(), submit.Query{}) {
		if err != nil {
			t.Fatal(err)
		}
		if one.Spec.Control == task.ControlRelease {
			ids = append(ids, one.Spec.Task)
		}
	}
	return ids
}

// The submitter can die at any point of a group submit. No task starts in that case, and repeating
// the call adds the missing tasks.
func TestRepeatedGroupSubmitAddsMissingTasks(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	members := chain(60)
	ctx, die := context.WithCancel(t.Context())
	defer die()
	var race racingQueue
	race.before(members[20].Spec.Shell, die)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return racingConn{conn, &race}, err
	}
	dying, err := submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: []string{addr}, Dial: dial}})
	if err != nil {
		t.Fatal(err)
	}
	defer dying.Close()
	if _, err := dying.SubmitTogether(ctx, "nightly", members); !errors.Is(err, context.Canceled) {
		t.Fatalf("interrupted submit: %v", err)
	}
	c := open(t, addr)
	if ids := released(t, c); len(ids) > 0 || len(shellCommands(t, s)) > 50 {
		t.Fatalf("after the interruption: released %v, and %d tasks exist", ids, len(shellCommands(t, s)))
	}
	handles, err := c.SubmitTogether(t.Context(), "nightly", members)
	if err != nil {
		t.Fatal(err)
	}
	for i, h := range handles {
		one, _, err := c.Task(t.Context(), h.ID())
		if err != nil || one.Spec.Shell != members[i].Spec.Shell || one.Spec.HeldWith == "" {
			t.Fatalf("task %d: %+v, %v", i, one.Spec, err)
		}
		if i > 0 && one.Spec.After[0].Task != handles[i-1].ID() {
			t.Fatalf("task %d depends on %v, want %s", i, one.Spec.After, handles[i-1].ID())
		}
	}
	start := released(t, c)
	if n := len(shellCommands(t, s)); n != 60+2 || len(start) != 1 {
		t.Fatalf("%d tasks, released %v", n, start)
	}
	if err := finish(s, start[0], task.StatusDone); err != nil {
		t.Fatal(err)
	}
	again, err := c.SubmitTogether(t.Context(), "nightly", members)
	if err != nil || again[59].ID() != handles[59].ID() || len(shellCommands(t, s)) != 60+2 {
		t.Errorf("third submit: %v, and %d tasks exist", err, len(shellCommands(t, s)))
	}
	members[7].Spec.Shell = "other"
	if _, err := c.SubmitTogether(t.Context(), "nightly", members); !errors.Is(err, submit.ErrKeyUsed) {
		t.Errorf("other tasks with the same key: %v", err)
	}
}

func TestMemberWithOwnKeyIsDeduplicated(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	members := chain(3)
	members[1].Spec.Key = "data-v3"
	first, err := c.SubmitTogether(t.Context(), "", members)
	if err != nil {
		t.Fatal(err)
	}
	if err := finish(s, first[1].ID(), task.StatusDone); err != nil {
		t.Fatal(err)
	}
	second, err := c.SubmitTogether(t.Context(), "", members)
	if err != nil {
		t.Fatal(err)
	}
	if second[0].ID() == first[0].ID() || second[1].ID() != first[1].ID() || !second[1].Joined() {
		t.Errorf("first %v, then %v", first, second)
	}
	members[1].Spec.Shell = "other"
	if _, err := c.SubmitTogether(t.Context(), "", members); !errors.Is(err, submit.ErrKeyUsed) {
		t.Errorf("another task with that key: %v", err)
	}
}

func TestDependencyCycleIsRejected(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	members := chain(3)
	members[0].After = []submit.MemberAfter{{Member: 2}}
	if _, err := c.SubmitTogether(t.Context(), "", members); err == nil || len(shellCommands(t, s)) > 0 {
		t.Errorf("got error %v and %d tasks, want an error and no tasks", err, len(shellCommands(t, s)))
	}
}
