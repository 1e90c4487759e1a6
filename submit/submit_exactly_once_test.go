package submit_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"
)

func TestSubmitGeneratesKey(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	h, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	data, _, err := s.Get(t.Context(), task.Path(h.ID()))
	if err != nil {
		t.Fatal(err)
	}
	if spec, err := task.ParseSpec(data); err != nil || spec.Shell != "true" || spec.Key == "" {
		t.Errorf("task holds %s (%v), want shell true and a key", data, err)
	}
}

// The connection breaks before the reply to a create request arrives. The client must find the task
// instead of creating a duplicate.
func TestLostReplyMakesOneTask(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	proxy := zktest.NewProxy(t, addr)
	c := open(t, proxy.Addr())
	if _, err := c.Submit(t.Context(), task.Spec{Shell: "first"}); err != nil {
		t.Fatal(err)
	}
	proxy.SetMode(zktest.DropReplies)
	created := taskWaiter(t, s)
	submitted := make(chan error, 1)
	go func() {
		_, err := c.Submit(t.Context(), task.Spec{Shell: "second"})
		submitted <- err
	}()
	created(2) // the task exists, but the client has no reply
	proxy.Cut()
	proxy.SetMode(zktest.Pass)
	if err := <-submitted; err != nil {
		t.Fatal(err)
	}
	if got, want := shellCommands(t, s), []string{"first", "second"}; !slices.Equal(got, want) {
		t.Errorf("tasks = %q, want %q", got, want)
	}
}

// The connection breaks before the create request reaches the server. The client must detect that
// the task does not exist, and create it.
func TestLostRequestMakesOneTask(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	proxy := zktest.NewProxy(t, addr)
	c := open(t, proxy.Addr())
	if _, err := c.Submit(t.Context(), task.Spec{Shell: "first"}); err != nil {
		t.Fatal(err)
	}
	proxy.CutAfter(zktest.Requests, 10) // in the middle of the next request
	if _, err := c.Submit(t.Context(), task.Spec{Shell: "second"}); err != nil {
		t.Fatal(err)
	}
	if got, want := shellCommands(t, s), []string{"first", "second"}; !slices.Equal(got, want) {
		t.Errorf("tasks = %q, want %q", got, want)
	}
}

// A create request is delayed in transit. It must not be applied after the client has given up on
// it and created the task again.
func TestDelayedCreateIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := zktest.NewServer(t, zktest.InMemory)
		s, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{server.Addr()}, Dial: server.Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		ways := map[string]*zktest.Listener{"one:1": zktest.NewListener(), "another:1": zktest.NewListener()}
		slow, fast := zktest.NewMemoryProxy(t, ways["one:1"], server.Listener()), zktest.NewMemoryProxy(t, ways["another:1"], server.Listener())
		c, err := submit.Open(submit.Config{Coordinator: coordinator.Config{
			Servers: slices.Collect(maps.Keys(ways)),
			Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
				return ways[addr].Dial(ctx, network, addr)
			},
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Submit(t.Context(), task.Spec{Shell: "first"}); err != nil {
			t.Fatal(err)
		}
		// The client's current server stops responding, so the client fails over to the other
		// server.
		if slow.Conns() == 0 {
			slow, fast = fast, slow
		}
		slow.SetMode(zktest.Silence)
		if _, err := c.Submit(t.Context(), task.Spec{Shell: "second"}); err != nil {
			t.Fatal(err)
		}
		slow.SetMode(zktest.Pass) // the delayed request arrives
		if err := s.Sync(t.Context(), task.TasksPath); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Submit(t.Context(), task.Spec{Shell: "third"}); err != nil {
			t.Fatal(err)
		}
		if got, want := shellCommands(t, s), []string{"first", "second", "third"}; !slices.Equal(got, want) {
			t.Errorf("tasks = %q, want %q", got, want)
		}
	})
}

func TestFlakyNetworkCreatesNoDuplicates(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("the race detector finds go-zookeeper's own race, of lastZxid, when it renews watches; tested without -short")
	}
	addr := server(t)
	s := connect(t, addr)
	proxy := zktest.NewProxy(t, addr)
	c := open(t, proxy.Addr())
	const round = 325 // tasks
	all := numbered(4 * round)
	handles := make([]*submit.Handle, len(all))
	lost := make(map[string]int) // replies to writes that took effect
	for first := 0; first < len(all); first += round {
		specs, created := all[first:first+round], handles[first:first+round]
		var err error
		if created[0], err = c.Submit(t.Context(), specs[0]); err != nil { // The client is connected again.
			t.Fatal(err)
		}
		proxy.SetMode(zktest.DropReplies)
		kind := []string{"batch", "single"}[first/round%2]
		var g errgroup.Group
		if kind == "batch" {
			g.Go(func() error {
				batch, err := c.SubmitMany(t.Context(), specs[1:])
				copy(created[1:], batch)
				return err
			})
		}
		for i := 1; i < len(specs) && kind == "single"; i++ {
			g.Go(func() (err error) {
				created[i], err = c.Submit(t.Context(), specs[i])
				return err
			})
		}
		if exceedsTasks(t, s, first+1) {
			lost[kind]++
		}
		proxy.CutAfter(zktest.Replies, first) // interrupts the recovery, at another point in each round
		proxy.SetMode(zktest.Pass)
		proxy.Cut()
		if err := g.Wait(); err != nil {
			t.Fatal(err)
		}
		proxy.CutAfter(zktest.Replies, -1)
	}
	if lost["batch"] == 0 || lost["single"] == 0 {
		t.Errorf("lost replies: %v, want some of both kinds", lost)
	}

	got := shellCommands(t, s)
	if len(got) != len(all) {
		t.Errorf("%d tasks in the tree, want %d", len(got), len(all))
	}
	if unique := slices.Compact(slices.Clone(got)); len(unique) != len(got) {
		t.Errorf("got %d duplicate tasks, want 0", len(got)-len(unique))
	}
	for i, h := range handles {
		if h == nil {
			t.Fatalf("no handle for spec %d", i)
		}
		data, _, err := s.Get(t.Context(), task.Path(h.ID()))
		if err != nil || !strings.Contains(string(data), all[i].Shell) {
			t.Fatalf("handle %d is %s, which holds %s (%v), want %s", i, h.ID(), data, err, all[i].Shell)
		}
	}
}

// exceedsTasks reports whether more than n tasks exist within a few seconds.
func exceedsTasks(t *testing.T, s *coordinator.Session, n int) bool {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	for state := range s.FollowChildren(ctx, task.TasksPath) {
		if len(state.Names) > n {
			return true
		}
	}
	return false
}

func TestSameKeyReturnsSameTask(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	var g errgroup.Group
	ids := make([]task.ID, 12)
	for i := range ids {
		c := open(t, addr)
		g.Go(func() error {
			h, err := c.Submit(t.Context(), task.Spec{Shell: "true", Key: "nightly"})
			if err == nil {
				ids[i] = h.ID()
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	if got := shellCommands(t, s); len(got) != 1 {
		t.Errorf("%d tasks, want 1", len(got))
	}
	if unique := slices.Compact(ids); len(unique) != 1 {
		t.Errorf("the clients got %v, want the same task", ids)
	}
}

func TestKeyWithDifferentSpecIsRejected(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	first, err := c.Submit(t.Context(), task.Spec{Shell: "true", Key: "nightly"})
	if err != nil {
		t.Fatal(err)
	}
	by := `{ "shell": "echo by hand",   "key":"hand" }`
	if _, err := s.Create(t.Context(), task.PathPrefix, []byte(by), coordinator.Sequential); err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name string
		spec task.Spec
		want task.ID // the task named by the KeyUsedError; empty if there is no error
	}{
		{name: "the same", spec: task.Spec{Shell: "true", Key: "nightly"}},
		{name: "another command", spec: task.Spec{Shell: "false", Key: "nightly"}, want: first.ID()},
		{name: "a program of that name", spec: task.Spec{Argv: []string{"true"}, Key: "nightly"}, want: first.ID()},
		{name: "another timeout", spec: task.Spec{Shell: "true", Key: "nightly", Timeout: 1}, want: first.ID()},
		{name: "same spec, formatted differently", spec: task.Spec{Shell: "echo by hand", Key: "hand"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := c.Submit(t.Context(), tt.spec)
			var holder task.ID
			if used, ok := errors.AsType[*submit.KeyUsedError](err); ok {
				holder = used.Task
			} else if err != nil {
				t.Fatal(err)
			}
			if holder != tt.want || errors.Is(err, submit.ErrKeyUsed) != (tt.want != "") {
				t.Errorf("submit: %v, want the key to belong to %q", err, tt.want)
			}
		})
	}
	if got, want := shellCommands(t, s), []string{"echo by hand", "true"}; !slices.Equal(got, want) {
		t.Errorf("tasks = %q, want %q", got, want)
	}
}

// Manually created znodes occupy upcoming sequence numbers. A failed create request does not
// advance the sequence counter, so the client has to skip these numbers.
func TestOccupiedSequenceNumbersAreSkipped(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	taken := func(numbers ...int) {
		t.Helper()
		for _, n := range numbers {
			path := fmt.Sprintf("%s%010d", task.PathPrefix, n)
			if _, err := s.Create(t.Context(), path, []byte("by hand"), coordinator.Persistent); err != nil {
				t.Fatal(err)
			}
		}
	}
	taken(3, 4, 5, 7, 108, 109, 150) // creating these 7 znodes advances the sequence counter to 7
	c := open(t, addr)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	h, err := c.Submit(ctx, task.Spec{Shell: "single"})
	if err != nil {
		t.Fatal(err)
	}
	if want := task.ID("task-0000000008"); h.ID() != want {
		t.Errorf("the task is %s, want %s", h.ID(), want)
	}
	handles, err := c.SubmitMany(ctx, numbered(250))
	if err != nil {
		t.Fatal(err)
	}
	for i, h := range handles {
		data, _, err := s.Get(ctx, task.Path(h.ID()))
		if want := fmt.Sprintf("echo %04d", i); err != nil || !strings.Contains(string(data), want) {
			t.Fatalf("handle %d is %s, which holds %s (%v), want %s", i, h.ID(), data, err, want)
		}
	}
	if got, want := len(shellCommands(t, s)), 7+1+250; got != want {
		t.Errorf("%d znodes below /tasks, want %d", got, want)
	}
}

// More consecutive numbers are occupied than one transaction can skip. Tasks that are still held when
// the counter comes around again have this effect.
func TestSubmitPassesManyTakenNumbers(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	var ops []coordinator.Op
	for n := range 400 {
		path := fmt.Sprintf("%s%010d", task.PathPrefix, 400+n)
		ops = append(ops, coordinator.CreateOp(path, nil, coordinator.Persistent))
	}
	if _, err := s.Multi(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if h, err := open(t, addr).Submit(ctx, task.Spec{Shell: "true"}); err != nil || h.ID() != "task-0000000800" {
		t.Errorf("submit: %v, %v, want task 800", h, err)
	}
}

// While the server's disk is full, Submit keeps retrying and logs one warning.
func TestSubmitWaitsWhileTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		server := zktest.NewServer(t, zktest.OnDisk(disk), zktest.InMemory)
		var log bytes.Buffer
		c, err := submit.Open(submit.Config{
			Coordinator: coordinator.Config{SessionTimeout: 10 * time.Second, Dial: server.Dial, Servers: []string{"memory:1"}},
			Log:         zerolog.New(&log),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.Connect(t.Context()); err != nil {
			t.Fatal(err)
		}
		disk.SetCapacity(1)
		before := fillDisk(t, c)

		submitted := make(chan error, 1)
		go func() {
			_, err := c.Submit(t.Context(), task.Spec{Shell: "true"})
			submitted <- err
		}()
		time.Sleep(20 * time.Second)
		select {
		case err := <-submitted:
			t.Fatalf("submit on a full disk: %v", err)
		default:
		}
		disk.SetCapacity(1 << 30)
		if err := <-submitted; err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(log.String(), "service is rejecting requests"); n != 1 {
			t.Errorf("got %d warnings, want 1:\n%s", n, log.String())
		}
		l, err := c.Tasks(t.Context(), submit.Query{})
		if err != nil || l.Total != before+1 {
			t.Errorf("%d tasks (%v), want %d", l.Total, err, before+1)
		}
	})
}

// fillDisk submits large tasks until the disk is full, and returns how many were created.
func fillDisk(t *testing.T, c *submit.Client) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	large := task.Spec{Shell: strings.Repeat("x", 400<<10)}
	for n := 0; ; n++ {
		// Wait for the server to try allocating its next log segment, so that the allocation fails
		// before the current segment is full.
		synctest.Wait()
		_, err := c.Submit(ctx, large)
		if errors.Is(err, coordinator.ErrTryLater) {
			if _, err := c.Tasks(t.Context(), submit.Query{}); err != nil {
				t.Errorf("a read on a full disk: %v", err)
			}
			return n
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
