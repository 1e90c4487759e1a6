package coordinator_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// awaitMembers receives states until the members' data equals want.
func awaitMembers(t *testing.T, states <-chan []coordinator.Member, want ...string) {
	t.Helper()
	var got []string
	for state := range states {
		got = got[:0]
		for _, m := range state {
			got = append(got, string(m.Data))
		}
		if slices.Equal(got, want) {
			return
		}
	}
	t.Fatalf("final members = %q, want %q", got, want)
}

func TestGroupIsFollowedAsMembersComeAndGo(t *testing.T) {
	t.Parallel()
	v := newService(t)
	one, two, client := v.connect(t), v.connect(t), v.connect(t)
	ctx := timeoutCtx(t, 10*time.Second)
	states := client.FollowMembers(ctx, "/servers")
	if first := <-states; len(first) != 0 {
		t.Errorf("members of a missing group = %v, want none", first)
	}
	a, err := one.Join(ctx, "/servers", []byte("a:1"))
	must(t, err)
	awaitMembers(t, states, "a:1")
	b, err := two.Join(ctx, "/servers", []byte("b:1"))
	must(t, err)
	awaitMembers(t, states, "a:1", "b:1")
	_, err = client.Create(ctx, "/servers/by-hand", []byte("c:1"), coordinator.Persistent)
	must(t, err)
	awaitMembers(t, states, "a:1", "b:1", "c:1")

	must(t, a.Leave(ctx))
	awaitMembers(t, states, "b:1", "c:1")
	if err := waitCause(t, a.Context()); !errors.Is(err, coordinator.ErrClosed) {
		t.Errorf("cause after leaving = %v", err)
	}
	must(t, a.Leave(ctx)) // Leave is idempotent
	must(t, client.Delete(ctx, "/servers/"+b.Name(), coordinator.AnyVersion))
	awaitMembers(t, states, "c:1")
	if err := waitCause(t, b.Context()); !errors.Is(err, coordinator.ErrEvicted) {
		t.Errorf("cause after being deleted = %v", err)
	}
}

// An unreachable member leaves the group when its session expires. Its own context is cancelled
// before that.
func TestUnreachableMemberLeavesGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, client, proxy := proxiedPair(t)
		ctx := timeoutCtx(t, 20*time.Second)
		m, err := one.Join(ctx, "/servers", []byte("a:1"))
		must(t, err)
		states := client.FollowMembers(ctx, "/servers")
		awaitMembers(t, states, "a:1")
		proxy.SetMode(zktest.Silence)
		awaitMembers(t, states)
		if m.Context().Err() == nil {
			t.Error("the member left the group before its context was cancelled")
		}
		if err := waitCause(t, m.Context()); !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("cause = %v", err)
		}
	})
}

// In a recreated group, the same names refer to different members.
func TestRecreatedGroupHasNewMembers(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, client := v.connect(t), v.connect(t)
	ctx := timeoutCtx(t, 10*time.Second)
	states := client.FollowMembers(ctx, "/servers")
	put := func(data string) {
		create(t, s, "/servers", coordinator.Persistent)
		_, err := s.Create(ctx, "/servers/s-", []byte(data), coordinator.EphemeralSequential)
		must(t, err)
		awaitMembers(t, states, data)
	}
	put("first")
	must(t, s.Delete(ctx, "/servers/s-0000000000", coordinator.AnyVersion))
	must(t, s.Delete(ctx, "/servers", coordinator.AnyVersion))
	put("second")
}

func TestFollowingAGroupEndsWithContextAndSession(t *testing.T) {
	t.Parallel()
	s := newService(t).connect(t)
	ctx, cancel := context.WithCancel(t.Context())
	states := s.FollowMembers(ctx, "/servers")
	<-states
	cancel()
	for range states {
	}
	states = s.FollowMembers(t.Context(), "/servers")
	<-states
	must(t, s.Close())
	for range states {
	}
	for range s.FollowMembers(t.Context(), "/servers") {
		t.Error("received a state from a closed session")
	}
}
