package coordinator_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A childSet reconstructs a directory's children from the updates of FollowSequence.
type childSet struct {
	t      *testing.T
	states <-chan coordinator.Entries
	names  map[string]bool
	exists bool
	czxid  int64
	whole  int // number of full listings received
}

func followTasks(ctx context.Context, t *testing.T, s *coordinator.Session) *childSet {
	return &childSet{t: t, states: s.FollowSequence(ctx, "/tasks", "task-"), names: make(map[string]bool)}
}

// drain applies all available updates without waiting.
func (r *childSet) drain() {
	for {
		synctest.Wait()
		select {
		case e, ok := <-r.states:
			if !ok {
				return
			}
			r.apply(e)
		default:
			return
		}
	}
}

func (r *childSet) apply(e coordinator.Entries) {
	r.t.Helper()
	r.exists = e.Exists
	if e.Whole {
		r.whole++
		r.czxid = e.Stat.Czxid
		clear(r.names)
	} else if e.Stat.Czxid != r.czxid {
		r.t.Fatalf("got an update for directory %d after a listing of directory %d", e.Stat.Czxid, r.czxid)
	}
	for _, name := range e.Names {
		if !e.Whole && r.names[name] {
			r.t.Errorf("%s was sent twice", name)
		}
		r.names[name] = true
	}
}

// createTasks creates n tasks.
func createTasks(t testing.TB, s *coordinator.Session, n int) {
	t.Helper()
	for ; n > 0; n -= coordinator.MaxMultiOps {
		var ops []coordinator.Op
		for range min(n, coordinator.MaxMultiOps) {
			ops = append(ops, coordinator.CreateOp("/tasks/task-", nil, coordinator.Sequential))
		}
		_, err := s.Multi(t.Context(), ops...)
		must(t, err)
	}
}

// Sequential znodes are sent immediately, without listing the directory. Afterwards the directory
// is listed once, to set a watch that detects non-sequential names.
func TestBigDirectoryIsNotListedAtEachChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s := connect(t, cfg)
		createTasks(t, s, 2000)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r := followTasks(ctx, t, s)
		time.Sleep(10 * time.Second)
		r.drain()
		if len(r.names) != 2000 || r.whole != 1 {
			t.Fatalf("%d names in %d listings", len(r.names), r.whole)
		}
		for i := range 300 {
			created := create(t, s, "/tasks/task-", coordinator.Sequential)
			time.Sleep(5 * time.Millisecond) // In virtual time, this is the latency while no watch is set.
			r.drain()
			if name := created[len("/tasks/"):]; !r.names[name] {
				t.Fatalf("%s (task %d) was not sent", name, i)
			}
			time.Sleep(time.Duration(i) * time.Millisecond / 10)
		}
		if r.whole > 1 {
			t.Errorf("%d listings for 300 tasks", r.whole-1)
		}
		createTasks(t, s, 3000) // a burst
		time.Sleep(50 * time.Millisecond)
		r.drain()
		if len(r.names) != 5300 {
			t.Errorf("%d names, want 5300", len(r.names))
		}
		r.whole = 0
		time.Sleep(30 * time.Second)
		r.drain()
		if r.whole > 2 {
			t.Errorf("got %d listings of an idle directory", r.whole)
		}
	})
}

// The server pushes a new task's data, so the client sends no read request.
func TestTaskDataIsPrefetched(t *testing.T) {
	for _, others := range []int{0, 3, 300} { // small directories, and a directory that is followed incrementally
		synctest.Test(t, func(t *testing.T) {
			cfg, _ := inMemory(t)
			other := connect(t, cfg)
			createTasks(t, other, others)
			var asked zktest.Tally
			cfg.Dial = asked.Through(cfg.Dial)
			tasks := connect(t, cfg).FollowTasksAndRead(t.Context(), func() bool { return true })
			<-tasks
			for range 3 {
				time.Sleep(time.Minute)
				synctest.Wait()
				asked.Counts()
				path := create(t, other, "/tasks/task-", coordinator.Sequential)
				var data []byte
				for data == nil { // a listing may arrive first
					data = (<-tasks).Read[path[len("/tasks/"):]].Bytes
				}
				if asked := asked.Counts(); string(data) != "data" || asked[wire.OpGetData]+asked[wire.OpGetChildren2]+asked[wire.OpExists] > 0 {
					t.Errorf("%d others: a task came with %q, after %v", others, data, asked)
				}
			}
		})
	}
}

// A manually created task has a sequence number far ahead of the server's counter. That must not
// make every new task trigger a listing.
func TestManualNumberCausesNoListings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s := connect(t, cfg)
		createTasks(t, s, 1000)
		create(t, s, "/tasks/task-2000000000", coordinator.Persistent)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r := followTasks(ctx, t, s)
		time.Sleep(10 * time.Second)
		r.drain()
		r.whole = 0
		for range 100 {
			created := create(t, s, "/tasks/task-", coordinator.Sequential)
			time.Sleep(100 * time.Millisecond)
			r.drain()
			if name := created[len("/tasks/"):]; !r.names[name] {
				t.Fatalf("%s was not sent", name)
			}
		}
		if r.whole > 1 {
			t.Errorf("%d listings for 100 tasks", r.whole)
		}
	})
}

// A manually created znode has the next sequence number before the server assigns that number.
func TestManualNextNumberCausesNoBusyLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		other := connect(t, cfg)
		createTasks(t, other, 300)
		var asked zktest.Tally
		cfg.Dial = asked.Through(cfg.Dial)
		r := followTasks(t.Context(), t, connect(t, cfg))
		time.Sleep(time.Minute)
		r.drain()
		// This create also advances the server's counter from 300 to 301.
		create(t, other, "/tasks/task-0000000301", coordinator.Persistent)
		time.Sleep(10 * time.Second)
		asked.Counts()
		time.Sleep(10 * time.Second)
		n := 0
		for _, of := range asked.Counts() {
			n += of
		}
		if n > 2000 {
			t.Errorf("sent %d requests in 10 s", n)
		}
	})
}

// Manually created names, deletions and a recreated directory are detected within 1.5 s, whenever
// they occur.
func TestChangesOutOfSequenceAreNoticed(t *testing.T) {
	const soon = 1500 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s := connect(t, cfg)
		createTasks(t, s, 1000)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r := followTasks(ctx, t, s)
		for _, wait := range []time.Duration{0, 3 * time.Millisecond, 100 * time.Millisecond, 10 * time.Second} {
			time.Sleep(wait)
			create(t, s, "/tasks/task-", coordinator.Sequential)
			time.Sleep(wait)
			create(t, s, fmt.Sprintf("/tasks/by-hand-%d", wait), coordinator.Persistent)
			next := create(t, s, "/tasks/task-", coordinator.Sequential) // the manual create consumed the previous number
			time.Sleep(soon)
			r.drain()
			if !r.names[fmt.Sprintf("by-hand-%d", wait)] || !r.names[next[len("/tasks/"):]] {
				t.Errorf("after %v: the manual name or the next task was not sent", wait)
			}
			must(t, s.Delete(t.Context(), next, 0))
			time.Sleep(soon)
			r.drain()
			if r.names[next[len("/tasks/"):]] {
				t.Errorf("after %v: a deletion is not noticed", wait)
			}
		}
		deleteAllTasks(t, s)
		must(t, s.Delete(t.Context(), "/tasks", coordinator.AnyVersion))
		time.Sleep(soon)
		r.drain()
		if len(r.names) > 0 || r.exists {
			t.Errorf("%d names remain after the directory was deleted", len(r.names))
		}
		must(t, s.EnsureTree(t.Context()))
		createTasks(t, s, 700)
		time.Sleep(soon)
		r.drain()
		if len(r.names) != 700 || !r.exists {
			t.Errorf("%d names in the new directory", len(r.names))
		}
		cancel()
		for range r.states {
		}
	})
}

func deleteAllTasks(t testing.TB, s *coordinator.Session) {
	t.Helper()
	names, _, err := s.Children(t.Context(), "/tasks")
	must(t, err)
	for some := range slices.Chunk(names, coordinator.MaxMultiOps) {
		var ops []coordinator.Op
		for _, name := range some {
			ops = append(ops, coordinator.DeleteOp("/tasks/"+name, coordinator.AnyVersion))
		}
		_, err := s.Multi(t.Context(), ops...)
		must(t, err)
	}
}

// After random changes to the directory and random connection failures, the receiver converges to
// the actual children.
func TestSequenceConvergesUnderRandomChanges(t *testing.T) {
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	synctest.Test(t, func(t *testing.T) {
		defer func() {
			if t.Failed() {
				t.Logf("seed %d", seed)
			}
		}()
		front := zktest.NewListener()
		server := zktest.NewServer(t, zktest.InMemory)
		proxy := zktest.NewMemoryProxy(t, front, server.Listener())
		other := connect(t, coordinator.Config{Dial: server.Dial, SessionTimeout: time.Minute})
		s := connect(t, coordinator.Config{Dial: front.Dial, SessionTimeout: 10 * time.Second})
		ctx, cancel := context.WithCancel(t.Context())
		defer func() { cancel() }()
		r := followTasks(ctx, t, s)
		hand := 0
		for round := range 40 {
			for range random.IntN(8) {
				switch random.IntN(12) {
				case 0:
					createTasks(t, other, random.IntN(800))
				case 1:
					hand++
					create(t, other, fmt.Sprintf("/tasks/x%d", hand), coordinator.Persistent)
				case 2:
					deleteSome(t, other, random)
				case 3:
					if random.IntN(4) == 0 {
						deleteAllTasks(t, other)
						must(t, other.Delete(t.Context(), "/tasks", coordinator.AnyVersion))
						time.Sleep(time.Duration(random.IntN(2)) * time.Second)
						must(t, other.EnsureTree(t.Context()))
					}
				case 4:
					proxy.Cut()
				case 5:
					proxy.CutAfter(zktest.Replies, random.IntN(20000))
				case 6:
					if random.IntN(4) == 0 {
						if random.IntN(2) == 0 {
							_ = s.Close() // may or may not be confirmed
						} else {
							proxy.SetMode(zktest.Silence)
							<-s.Context().Done()
							proxy.SetMode(zktest.Pass)
						}
						for range r.states {
						}
						s = connect(t, coordinator.Config{Dial: front.Dial, SessionTimeout: 10 * time.Second})
						r = followTasks(ctx, t, s)
					}
				default:
					create(t, other, "/tasks/task-", coordinator.Sequential)
				}
				if random.IntN(2) == 0 {
					time.Sleep(time.Duration(random.IntN(3000)) * 100 * time.Microsecond)
				}
				if random.IntN(3) == 0 {
					r.drain()
				}
			}
			time.Sleep(3 * time.Second)
			r.drain()
			names, _, err := other.Children(t.Context(), "/tasks")
			must(t, err)
			if got := slices.Sorted(maps.Keys(r.names)); !slices.Equal(got, slices.Sorted(slices.Values(names))) {
				t.Fatalf("seed %d, round %d: got %d names, want %d", seed, round, len(got), len(names))
			}
		}
	})
}

func deleteSome(t testing.TB, s *coordinator.Session, random *rand.Rand) {
	t.Helper()
	names, _, err := s.Children(t.Context(), "/tasks")
	must(t, err)
	for range min(len(names), 1+random.IntN(20)) {
		i := random.IntN(len(names))
		must(t, s.Delete(t.Context(), "/tasks/"+names[i], coordinator.AnyVersion))
		names = slices.Delete(names, i, i+1)
	}
}
