package coordinator_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A recipeWorkload runs lock contenders and election candidates against one ensemble, and checks
// their guarantees.
type recipeWorkload struct {
	t      *testing.T
	locked atomic.Int64 // number of acquisitions
	led    atomic.Int64
	inside atomic.Int32 // current holders of the lock
	fence  atomic.Int64 // greatest token seen
	term   atomic.Int32
}

// contend repeatedly acquires and releases the lock until ctx ends.
func (p *recipeWorkload) contend(ctx context.Context, s *coordinator.Session) {
	for ctx.Err() == nil {
		lock, err := s.Lock(ctx, "/locks/a")
		if err != nil {
			p.failUnlessCancelled(ctx, err)
			return
		}
		if p.inside.Add(1) != 1 {
			p.t.Error("two sessions hold the lock")
		}
		if before := p.fence.Swap(lock.Fence()); before >= lock.Fence() {
			p.t.Errorf("fence %d after %d", lock.Fence(), before)
		}
		p.locked.Add(1)
		held := lock.Held()
		p.inside.Add(-1)
		if err := lock.Unlock(context.WithoutCancel(ctx)); err != nil || !held {
			p.t.Errorf("unlock = %v; held before: %v", err, held)
		}
	}
}

// campaign repeatedly wins the election and resigns until ctx ends.
func (p *recipeWorkload) campaign(ctx context.Context, s *coordinator.Session) {
	for ctx.Err() == nil {
		term, err := s.Campaign(ctx, "m:1")
		if err != nil {
			p.failUnlessCancelled(ctx, err)
			return
		}
		if before := p.term.Swap(term.Number()); before >= term.Number() {
			p.t.Errorf("term %d after %d", term.Number(), before)
		}
		p.led.Add(1)
		if err := term.Resign(context.WithoutCancel(ctx)); err != nil {
			p.t.Errorf("resign: %v", err)
		}
	}
}

func (p *recipeWorkload) failUnlessCancelled(ctx context.Context, err error) {
	if !errors.Is(err, context.Canceled) || ctx.Err() == nil {
		p.t.Error(err)
	}
}

// Random servers stop, including the leader. Holders must keep their locks, contenders must make
// progress, and the group must keep its members.
func TestRecipesSurviveServerFailures(t *testing.T) {
	t.Parallel()
	e := zktest.NewEnsemble(t, 3)
	cfg := coordinator.Config{Servers: e.Addrs(), SessionTimeout: long, ConnectTimeout: time.Minute}
	e.Leader()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	p := &recipeWorkload{t: t}
	var wg sync.WaitGroup
	for range 4 {
		s := connect(t, cfg)
		wg.Go(func() { p.contend(ctx, s) })
	}
	for range 2 {
		s := connect(t, cfg)
		wg.Go(func() { p.campaign(ctx, s) })
	}
	s, other := connect(t, cfg), connect(t, cfg)
	kept, err := s.Lock(ctx, "/locks/kept")
	must(t, err)
	for _, data := range []string{"a:1", "b:1"} {
		_, err := s.Join(ctx, "/servers", []byte(data))
		must(t, err)
	}
	members := other.FollowMembers(ctx, "/servers")
	awaitMembers(t, members, "a:1", "b:1")

	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	for range 5 {
		victim := e.Servers()[rng.IntN(3)]
		if rng.IntN(2) == 0 {
			victim = e.Leader()
		}
		victim.Stop()
		locked, led := p.locked.Load(), p.led.Load()
		for end := time.Now().Add(time.Minute); p.locked.Load() < locked+20 || p.led.Load() < led+5; <-time.After(5 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("with one of three servers stopped, got only %d locks and %d terms in a minute", p.locked.Load()-locked, p.led.Load()-led)
			}
		}
		victim.Restart()
		e.Leader()
	}
	stop()
	wg.Wait()
	if !kept.Held() {
		t.Errorf("a live session lost its lock: %v", context.Cause(kept.Context()))
	}
	if _, err := other.Acquire(t.Context(), coordinator.LockRequest{Path: "/locks/kept", NoWait: true}); !errors.Is(err, coordinator.ErrLockHeld) {
		t.Errorf("Acquire of a held lock = %v, want ErrLockHeld", err)
	}
	awaitMembers(t, other.FollowMembers(timeoutCtx(t, 10*time.Second), "/servers"), "a:1", "b:1")
	t.Logf("%d locks, %d terms", p.locked.Load(), p.led.Load())
}
