package coordinator_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// next receives the next state, or fails the test after five seconds.
func next[T any](t testing.TB, states <-chan T) T {
	t.Helper()
	select {
	case state, ok := <-states:
		if !ok {
			t.Fatal("the channel was closed")
		}
		return state
	case <-time.After(5 * time.Second):
		t.Fatal("timed out waiting for a state")
		panic("unreachable")
	}
}

func TestFollowData(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	states := s.FollowData(timeoutCtx(t, 10*time.Second), "/tasks/x")
	if d := next(t, states); d.Exists {
		t.Errorf("a missing znode = %+v", d)
	}
	create(t, other, "/tasks/x", coordinator.Persistent)
	if d := next(t, states); !d.Exists || string(d.Bytes) != "data" || d.Stat.Version != 0 {
		t.Errorf("created = %+v", d)
	}
	_, err := other.Set(t.Context(), "/tasks/x", []byte("more"), 0)
	must(t, err)
	if d := next(t, states); string(d.Bytes) != "more" || d.Stat.Version != 1 {
		t.Errorf("changed = %+v", d)
	}
	must(t, other.Delete(t.Context(), "/tasks/x", 1))
	if d := next(t, states); d.Exists {
		t.Errorf("deleted = %+v", d)
	}
}

func TestFollowChildren(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	ctx, cancel := context.WithCancel(t.Context())
	states := s.FollowChildren(ctx, "/assign/w1")
	if c := next(t, states); c.Exists {
		t.Errorf("a missing znode = %+v", c)
	}
	create(t, other, "/assign/w1", coordinator.Persistent)
	if c := next(t, states); !c.Exists || len(c.Names) != 0 {
		t.Errorf("created = %+v", c)
	}
	create(t, other, "/assign/w1/a", coordinator.Persistent)
	if c := next(t, states); len(c.Names) != 1 || c.Names[0] != "a" {
		t.Errorf("one child = %+v", c)
	}
	must(t, other.Delete(t.Context(), "/assign/w1/a", 0))
	if c := next(t, states); len(c.Names) != 0 || !c.Exists {
		t.Errorf("no child = %+v", c)
	}
	must(t, other.Delete(t.Context(), "/assign/w1", 0))
	if c := next(t, states); c.Exists {
		t.Errorf("deleted = %+v", c)
	}
	cancel()
	for range states {
	}
}

func TestDebouncedFollowMergesChanges(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	gathering, enough := make(chan struct{}), make(chan struct{})
	create(t, other, "/assign/w1", coordinator.Persistent)
	states := s.FollowChildrenAtLeisure(t.Context(), "/assign/w1", func(context.Context) {
		gathering <- struct{}{}
		<-enough
	})
	next(t, states)
	create(t, other, "/assign/w1/a", coordinator.Persistent)
	<-gathering
	create(t, other, "/assign/w1/b", coordinator.Persistent)
	close(enough)
	if c := next(t, states); len(c.Names) != 2 {
		t.Errorf("after both changes = %+v", c)
	}
}

// A recreated parent has a new Czxid. A program that caches children by name can thus detect that
// the same names refer to new znodes.
func TestRecreatedParentIsReported(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	path := create(t, other, "/tasks/task-", coordinator.Sequential)
	states := s.FollowChildren(timeoutCtx(t, 10*time.Second), "/tasks")
	first := next(t, states)
	must(t, other.Delete(t.Context(), path, 0))
	must(t, other.Delete(t.Context(), "/tasks", 0))
	must(t, other.EnsureTree(t.Context()))
	if again := create(t, other, "/tasks/task-", coordinator.Sequential); again != path {
		t.Fatalf("the sequence did not restart: got %s", again)
	}
	for {
		c := next(t, states)
		if !c.Exists && (len(c.Names) > 0 || c.Stat != (coordinator.Stat{})) {
			t.Fatalf("a missing znode = %+v", c)
		}
		if c.Exists && c.Stat.Czxid != first.Stat.Czxid && len(c.Names) == 1 {
			return
		}
	}
}

// A second subscriber never receives a state from before it subscribed, although it shares the
// first subscriber's watch.
func TestFollowersShareAPath(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s := v.connect(t)
	ctx := timeoutCtx(t, 10*time.Second)
	one := s.FollowChildren(ctx, "/tasks")
	next(t, one)
	for i := range 20 {
		create(t, s, fmt.Sprintf("/tasks/t%d", i), coordinator.Persistent)
		ctx, cancel := context.WithCancel(ctx)
		two := s.FollowChildren(ctx, "/tasks")
		if c := next(t, two); len(c.Names) < i+1 {
			t.Fatalf("a new subscriber got %d children, want at least %d", len(c.Names), i+1)
		}
		cancel()
		for range two {
		}
	}
	for len(next(t, one).Names) != 20 {
	}
}

// Changes and connection losses occur in random order. Every subscriber must end up with the latest
// state.
func TestFollowersNeverMissTheLastState(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	v := newService(t)
	proxy := zktest.NewProxy(t, v.addr)
	s, other := v.via(proxy).connect(t), v.connect(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // the test takes 30 s on a loaded machine
	defer cancel()

	const paths = 100
	var last [paths]int32
	seen := make(chan struct{}, 1)
	var mu sync.Mutex // protects versions
	var versions [paths]int32
	var children, withData int
	changed := func(set func()) {
		mu.Lock()
		set()
		mu.Unlock()
		select {
		case seen <- struct{}{}:
		default:
		}
	}
	for i := range paths {
		path := fmt.Sprintf("/workers/w%d", i)
		create(t, other, path, coordinator.Persistent)
		go func() {
			for d := range s.FollowData(ctx, path) {
				changed(func() { versions[i] = d.Stat.Version })
			}
		}()
	}
	go func() {
		for c := range s.FollowChildren(ctx, "/tasks") {
			changed(func() { children = len(c.Names) })
		}
	}()
	go func() {
		for c := range s.FollowChildrenAndRead(ctx, "/tasks") {
			changed(func() { withData = len(c.Names) })
		}
	}()

	created := 0
	for range 400 {
		switch i := random.IntN(paths); random.IntN(10) {
		case 0:
			proxy.Cut()
		case 1:
			proxy.CutAfter(zktest.Replies, random.IntN(2000))
		case 2, 3:
			create(t, other, "/tasks/task-", coordinator.Sequential)
			created++
		default:
			stat, err := other.Set(ctx, fmt.Sprintf("/workers/w%d", i), nil, coordinator.AnyVersion)
			must(t, err)
			last[i] = stat.Version
		}
	}
	done := func() bool {
		mu.Lock()
		defer mu.Unlock()
		return versions == last && children == created && withData == created
	}
	for !done() {
		select {
		case <-seen:
		case <-time.After(10 * time.Second):
			t.Fatalf("seed %d: versions %v, want %v; %d and %d children, want %d; %v", seed, versions, last, children, withData, created, context.Cause(s.Context()))
		}
	}
}

// Continuous changes are coalesced into fewer states.
func TestFrequentChangesAreCoalesced(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	var ops []coordinator.Op
	for range coordinator.MaxMultiOps {
		ops = append(ops, coordinator.CreateOp("/tasks/task-", nil, coordinator.Sequential))
	}
	for range 10 {
		_, err := other.Multi(t.Context(), ops...)
		must(t, err)
	}
	states := s.FollowChildren(timeoutCtx(t, 20*time.Second), "/tasks")
	next(t, states)
	const writers, changes = 8, 200
	for range writers { // a single writer is too slow on a loaded machine
		go func() {
			for range changes / writers {
				_, _ = other.Create(context.Background(), "/tasks/task-", nil, coordinator.Sequential)
			}
		}()
	}
	n := 0
	for len(next(t, states).Names) < 10*coordinator.MaxMultiOps+changes {
		n++
	}
	if n > changes/2 {
		t.Errorf("%d states for %d changes", n, changes)
	}
}

// FollowChildrenAndRead receives the data of new children with the list, without further requests.
func TestChildDataIsPrefetched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, proxy := inMemory(t)
		other := connect(t, cfg)
		var asked zktest.Tally
		cfg.Dial = asked.Through(cfg.Dial)
		s := connect(t, cfg)
		create(t, other, "/assign/w", coordinator.Persistent)
		create(t, other, "/assign/w/0", coordinator.Persistent)
		lists := s.FollowChildrenAndRead(t.Context(), "/assign/w")
		if c := <-lists; len(c.Names) != 1 || !c.Exists {
			t.Fatalf("the first list is %+v", c)
		}
		have := func(want ...string) coordinator.Children {
			t.Helper()
			time.Sleep(time.Second)
			c := <-lists
			if slices.Sort(c.Names); !slices.Equal(c.Names, want) {
				t.Fatalf("children %q, want %q", c.Names, want)
			}
			return c
		}
		synctest.Wait()
		asked.Counts()
		create(t, other, "/assign/w/1", coordinator.Persistent)
		time.Sleep(time.Second)
		create(t, other, "/assign/w/2", coordinator.Persistent)
		if c := have("0", "1", "2"); !plainServer && (string(c.Read["1"].Bytes) != "data" || string(c.Read["2"].Bytes) != "data" || len(c.Read) != 2) {
			t.Errorf("prefetched data after a skipped state = %+v", c.Read)
		}
		if n := asked.Counts(); !plainServer && n[wire.OpGetChildren2]+n[wire.OpGetData] > 0 {
			t.Errorf("unexpected requests: %v", n)
		}
		second := s.FollowChildrenAndRead(t.Context(), "/assign/w")
		if c := <-second; len(c.Names) != 3 {
			t.Errorf("second subscriber got %+v", c)
		}
		have("0", "1", "2")
		proxy.Cut()
		have("0", "1", "2")
		must(t, other.Delete(t.Context(), "/assign/w/1", 0))
		have("0", "2")
		must(t, errors.Join(other.Delete(t.Context(), "/assign/w/0", 0), other.Delete(t.Context(), "/assign/w/2", 0), other.Delete(t.Context(), "/assign/w", 0)))
		if c := have(); c.Exists {
			t.Errorf("deleted: %+v", c)
		}
		create(t, other, "/assign/w", coordinator.Persistent)
		create(t, other, "/assign/w/3", coordinator.Persistent)
		have("3")
	})
}

// A single new child is reported immediately. After a burst, the next push is delayed.
func TestPushesAreDelayedAfterBurst(t *testing.T) {
	if plainServer {
		t.Skip("requires the await extension")
	}
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s, other := connect(t, cfg), connect(t, cfg)
		create(t, other, "/assign/w", coordinator.Persistent)
		lists := s.FollowChildrenAndRead(t.Context(), "/assign/w")
		<-lists
		time.Sleep(time.Second)
		told := func(names ...string) time.Duration {
			t.Helper()
			var ops []coordinator.Op
			for _, name := range names {
				ops = append(ops, coordinator.CreateOp("/assign/w/"+name, nil, coordinator.Persistent))
			}
			began := time.Now()
			_, err := other.Multi(t.Context(), ops...)
			must(t, err)
			<-lists
			return time.Since(began)
		}
		alone, again, many, after := told("a"), told("b"), told("c", "d"), told("e")
		if max(alone, again, many) > 100*time.Microsecond || after < time.Millisecond || after > 3*time.Millisecond {
			t.Errorf("latencies = %v, %v, %v; after the burst: %v", alone, again, many, after)
		}
	})
}

func TestAwaitAnyChild(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	ctx := timeoutCtx(t, 10*time.Second)
	must(t, s.AwaitAnyChild(ctx, "/tasks/x"))
	create(t, other, "/tasks/x", coordinator.Persistent)
	if err := s.AwaitAnyChild(timeoutCtx(t, 20*time.Millisecond), "/tasks/x"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("AwaitAnyChild = %v, want DeadlineExceeded", err)
	}
	done := make(chan error)
	go func() { done <- s.AwaitAnyChild(ctx, "/tasks/x") }()
	create(t, other, "/tasks/x/y", coordinator.Persistent)
	must(t, <-done)
	go func() { done <- s.AwaitAnyChild(ctx, "/tasks/x/y") }()
	must(t, s.Close())
	if err := <-done; !errors.Is(err, coordinator.ErrClosed) {
		t.Errorf("AwaitAnyChild = %v, want ErrClosed", err)
	}
}

func TestAwait(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	ctx := timeoutCtx(t, 10*time.Second)
	done := make(chan error)
	go func() { done <- s.AwaitExists(ctx, "/tasks/x") }()
	create(t, other, "/tasks/x", coordinator.Persistent)
	must(t, <-done)
	must(t, s.AwaitExists(ctx, "/tasks/x"))
	go func() { done <- s.AwaitGone(ctx, "/tasks/x") }()
	must(t, other.Delete(ctx, "/tasks/x", 0))
	must(t, <-done)

	if err := s.AwaitExists(timeoutCtx(t, 20*time.Millisecond), "/tasks/x"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("AwaitExists = %v, want DeadlineExceeded", err)
	}
	if err := s.AwaitExists(ctx, "tasks"); !errors.Is(err, coordinator.ErrInvalidPath) {
		t.Errorf("AwaitExists of a bad path = %v", err)
	}
	go func() { done <- s.AwaitExists(ctx, "/tasks/x") }()
	must(t, s.Close())
	if err := <-done; !errors.Is(err, coordinator.ErrClosed) {
		t.Errorf("AwaitExists = %v, want ErrClosed", err)
	}
}

func TestAwaitThenRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, proxy := inMemory(t)
		s := connect(t, cfg)
		reads := []coordinator.Read{coordinator.ReadData("/tasks/x"), coordinator.ReadChildren("/tasks"), coordinator.ReadData("/tasks/y")}
		for name, meanwhile := range map[string]func(){
			"nothing":     func() {},
			"a reconnect": proxy.Cut,
			"a silence": func() {
				proxy.SetMode(zktest.Silence)
				time.Sleep(time.Second)
				proxy.SetMode(zktest.Pass)
			},
		} {
			done := make(chan []coordinator.Got, 1)
			go func() {
				got, err := s.AwaitThenRead(t.Context(), reads...)
				must(t, err)
				done <- got
			}()
			time.Sleep(time.Second)
			meanwhile()
			time.Sleep(time.Second)
			create(t, s, "/tasks/x", coordinator.Persistent)
			got := <-done
			if string(got[0].Bytes) != "data" || !slices.Equal(got[1].Names, []string{"x"}) || !errors.Is(got[2].Err, coordinator.ErrNoNode) {
				t.Errorf("after %s: %+v", name, got)
			}
			must(t, s.Delete(t.Context(), "/tasks/x", 0))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.AwaitThenRead(ctx, reads...); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("AwaitThenRead of a missing znode = %v, want DeadlineExceeded", err)
		}
		if _, err := s.AwaitThenRead(t.Context(), coordinator.ReadData("tasks")); !errors.Is(err, coordinator.ErrInvalidPath) {
			t.Errorf("a bad path: %v", err)
		}
		if _, err := s.AwaitThenRead(t.Context()); err == nil {
			t.Error("AwaitThenRead without reads succeeded, want an error")
		}
	})
}

// The paths exceed the watch limit. The excess paths are polled, and no change is missed.
func TestTooManyWatchesArePolled(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("polls for a second")
	}
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	ctx := timeoutCtx(t, 30*time.Second)
	name := make([]byte, 300)
	for i := range name {
		name[i] = 'n'
	}
	const paths = 400 // 300 bytes each, 120 KB in total
	var wg sync.WaitGroup
	for i := range paths {
		path := fmt.Sprintf("/tasks/%s%d", name, i)
		wg.Go(func() {
			if err := s.AwaitExists(ctx, path); err != nil {
				t.Error(err)
			}
		})
	}
	for i := range paths {
		create(t, other, fmt.Sprintf("/tasks/%s%d", name, i), coordinator.Persistent)
	}
	wg.Wait()
}

// plainServer hides mw's protocol extensions from test sessions, so that the server behaves like
// Apache ZooKeeper.
var plainServer = false

// The Await and Follow methods behave the same whether or not the server supports awaits.
func TestFollowWithoutAwaitExtension(t *testing.T) {
	plainServer = true
	defer func() { plainServer = false }()
	for name, test := range map[string]func(*testing.T){
		"await":                    TestAwait,
		"await, then read":         TestAwaitThenRead,
		"data":                     TestFollowData,
		"children":                 TestFollowChildren,
		"children, with data":      TestChildDataIsPrefetched,
		"shared":                   TestFollowersShareAPath,
		"recreated parent":         TestRecreatedParentIsReported,
		"sequence, big":            TestBigDirectoryIsNotListedAtEachChange,
		"sequence, manual number":  TestManualNumberCausesNoListings,
		"sequence, next":           TestManualNextNumberCausesNoBusyLoop,
		"sequence, other names":    TestChangesOutOfSequenceAreNoticed,
		"sequence, random changes": TestSequenceConvergesUnderRandomChanges,
		"quiet":                    TestFollowersResync,
	} {
		t.Run(name, test)
	}
}
