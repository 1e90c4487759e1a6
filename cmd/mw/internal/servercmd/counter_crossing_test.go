package servercmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops/doctor"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// half is the number of tasks that are submitted on each side of the point under test.
const half = 300

func TestLongCounterCrossing(t *testing.T) {
	t.Parallel()
	var wg sync.WaitGroup // the cases mostly wait for the retention time, so they ignore -parallel
	defer wg.Wait()
	run := func(name string, test func(*testing.T)) { wg.Go(func() { t.Run(name, test) }) }
	for name, at := range map[string]task.Seq{"2^31": 1 << 31, "2^32": 0} {
		run(name, func(t *testing.T) { cross(t, startServer(t, at-half).Addr(), at, func(*submit.Client) {}) })
	}
	run("restore", func(t *testing.T) {
		s := startServer(t, 0)
		cross(t, s.Addr(), half+maxSkip, func(*submit.Client) {
			s.Stop()
			var file bytes.Buffer
			check(t, zkserver.BackupDir(t.Context(), s.Dir(), &file))
			b := must(zkserver.ReadBackup(&file))(t)
			b.EndSessions()
			e := newQueueEditor(b.Tree, b.Zxid)
			e.Skip(e.Clusters()[0], maxSkip)
			b.Tree = must(e.Tree())(t)
			check(t, os.RemoveAll(s.Dir()))
			check(t, b.Restore(s.Dir()))
			s.Restart()
		})
	})
}

func TestInteropCounterCrossing(t *testing.T) {
	reference.Need(t)
	t.Run("2^31", func(t *testing.T) {
		t.Parallel()
		s, dir := startApache(t, 1<<31-10_000_000-half)
		cross(t, s.Addr(), 1<<31, func(c *submit.Client) {
			if _, err := c.Submit(t.Context(), task.Spec{Shell: "true"}); !errors.Is(err, records.ErrCounterExhausted) {
				t.Fatalf("submit near the limit: %v, want ErrExhausted", err)
			}
			facts := doctor.Look(t.Context(), doctor.Config{Coordinator: config(s.Addr()), Servers: []doctor.Server{{Addr: s.Addr()}}})
			if found := doctor.Examine(facts).Findings; !slices.ContainsFunc(found, func(f doctor.Finding) bool { return f.Check == "counter" }) {
				t.Errorf("the doctor does not report the counter: %v", found)
			}
			s.Kill()
			state := must(apache.Read(dir, ""))(t)
			state.DropEphemerals()
			e := newQueueEditor(must(state.Tree())(t), state.Zxid)
			if !e.Wrap(e.Clusters()[0]) {
				t.Fatal("Wrap did nothing")
			}
			check(t, os.RemoveAll(dir))
			must(apache.Write(dir, apache.FromTree(must(e.Tree())(t), state.Zxid)))(t)
			s.Restart()
		})
	})
	t.Run("2^32", func(t *testing.T) {
		t.Parallel()
		s, _ := startApache(t, 1<<32-half)
		cross(t, s.Addr(), 0, func(*submit.Client) {})
	})
}

// The maintenance step exists because Apache ZooKeeper issues the last name again and again.
func TestInteropApacheCounterSticks(t *testing.T) {
	reference.Need(t)
	server, _ := startApache(t, 1<<31-1)
	s := must(coordinator.Connect(t.Context(), config(server.Addr())))(t)
	defer s.Close()
	for range 2 {
		path := must(s.Create(t.Context(), task.PathPrefix, nil, coordinator.Sequential))(t)
		if path != "/tasks/task-2147483647" {
			t.Fatalf("created %s, want task-2147483647", path)
		}
		check(t, s.Delete(t.Context(), path, coordinator.AnyVersion))
	}
	if _, err := open(t, server.Addr()).Submit(t.Context(), task.Spec{Shell: "true"}); !errors.Is(err, records.ErrCounterExhausted) {
		t.Errorf("submit: %v, want ErrExhausted", err)
	}
}

// cross runs tasks with idempotency keys and dependencies. It calls between after the first half,
// and expects the second half to begin at the given number.
func cross(t *testing.T, addr string, second task.Seq, between func(*submit.Client)) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	c := open(t, addr)
	specs := make([]task.Spec, 2*half)
	for i := range specs {
		specs[i] = task.Spec{Handler: "count", Key: fmt.Sprint("key-", i), Payload: fmt.Append(nil, i)}
	}
	specs[1].Key = "" // This task leaves no key record, so it shows when the history has been trimmed.
	var handles []*submit.Handle
	submitAll := func(specs []task.Spec) { handles = append(handles, must(c.SubmitMany(ctx, specs))(t)...) }
	submitAll(specs[:half])
	between(c)
	specs[half].After = []task.After{{Task: handles[half-1].ID()}}
	submitAll(specs[half:])
	if got := handles[half].ID(); got != second.TaskID() {
		t.Fatalf("the second half begins with %s, want %s", got, second.TaskID())
	}
	ids := make([]task.ID, len(handles))
	for i, h := range handles {
		ids[i] = h.ID()
	}
	wantNewest := func(n int) {
		t.Helper()
		var got []task.ID
		for _, listed := range slices.Backward(must(c.Tasks(ctx, submit.Query{Limit: n}))(t).Tasks) {
			got = append(got, listed.ID)
		}
		if want := ids[len(ids)-n:]; !slices.Equal(got, want) {
			t.Errorf("listed %d tasks, want %s to %s in order", len(got), want[0], want[n-1])
		}
	}
	wantKey := func(i int) {
		t.Helper()
		if h := must(c.Submit(ctx, specs[i]))(t); h.ID() != ids[i] || !h.Joined() {
			t.Errorf("the key of %s was submitted again as %s", ids[i], h.ID())
		}
	}
	wantNewest(len(ids))
	for _, i := range []int{0, half - 1, half, 2*half - 1} {
		wantKey(i)
	}
	if got := len(must(c.Monitor().Look(ctx))(t).Tasks); got < half {
		t.Errorf("the monitor shows %d tasks, want at least %d", got, half)
	}
	var submitted []task.ID
	for e, err := range c.Events(ctx, submit.Cursor{}, false) {
		check(t, err)
		submitted = append(submitted, e.Task)
	}
	if !slices.Equal(submitted, ids) {
		t.Errorf("%d submit events, want %d in order", len(submitted), len(ids))
	}

	var mu sync.Mutex // protects runs
	runs := make(map[string]int)
	m := must(master.New(master.Config{Coordinator: config(addr), Retention: 5 * time.Second, HistoryTasks: half + 1}))(t)
	w := must(worker.New(worker.Config{Coordinator: config(addr), Name: "w", Slots: 4, Dir: t.TempDir(), Handlers: map[string]worker.Handler{
		"count": func(_ context.Context, t worker.Task) ([]byte, error) {
			mu.Lock()
			defer mu.Unlock()
			runs[string(t.Payload)]++
			return nil, nil
		},
	}}))(t)
	wg.Go(func() { _ = m.Run(ctx) })
	wg.Go(func() { _ = w.Run(ctx, nil) })
	ended := make(map[task.ID]bool)
	for e, err := range c.Events(ctx, submit.Cursor{}, true) {
		check(t, err)
		if e.Event != submit.EventEnded {
			continue
		}
		if ended[e.Task] || e.Status != task.StatusDone {
			t.Errorf("%s ended as %s; seen before: %v", e.Task, e.Status, ended[e.Task])
		}
		if e.Task == ids[half] && !ended[ids[half-1]] {
			t.Errorf("%s ended before its dependency", e.Task)
		}
		if ended[e.Task] = true; len(ended) == len(ids) {
			break
		}
	}

	s := must(coordinator.Connect(ctx, config(addr)))(t)
	defer s.Close()
	for tasks := range s.FollowChildren(ctx, task.TasksPath) {
		if len(tasks.Names) == 0 {
			break
		}
	}
	for range s.FollowData(ctx, task.HistoryPath) {
		if _, _, err := c.Task(ctx, ids[1]); errors.Is(err, submit.ErrNoTask) {
			break
		}
	}
	check(t, ctx.Err())
	c = open(t, addr)
	wantNewest(half + 1)
	wantKey(0)
	wantKey(half - 1)
	wantKey(2*half - 1)
	late := must(c.Submit(ctx, task.Spec{Handler: "count", Payload: []byte("-1"), After: specs[half].After}))(t)
	if r := must(late.Wait(ctx))(t); r.Status != task.StatusDone {
		t.Errorf("a task that depends on an archived task ended as %s", r.Status)
	}
	mu.Lock()
	defer mu.Unlock()
	for payload, n := range runs {
		if n != 1 {
			t.Errorf("task %s ran %d times", payload, n)
		}
	}
	if len(runs) != len(ids)+1 {
		t.Errorf("%d tasks ran, want %d", len(runs), len(ids)+1)
	}
}

// treeAt returns an empty queue whose next task has the given number.
func treeAt(t *testing.T, next task.Seq) *tree.Tree {
	paths := strings.Fields("/tasks /assign /workers /keys /queues /limits /schedules")
	return must(tree.Load(1, func(yield func(tree.Record) bool) {
		for _, path := range paths {
			r := tree.Record{Path: path, ACL: []tree.ACL{{Perms: tree.PermAll, Scheme: "world", ID: "anyone"}}, Czxid: 1, Mzxid: 1, Pzxid: 1, Ctime: time.Now().UnixMilli()}
			if path == task.TasksPath {
				r.Creates, r.Version, r.Data = int32(next), 1, task.Keyed{Version: 1, Below: next}.Encode()
			}
			if !yield(r) {
				return
			}
		}
	}))(t)
}

func startServer(t *testing.T, next task.Seq) *zktest.Server {
	return zktest.NewServer(t, func(cfg *zkserver.Config) {
		cfg.Dir = t.TempDir()
		check(t, zkserver.Import(cfg.Dir, treeAt(t, next)))
	})
}

func startApache(t *testing.T, next task.Seq) (s *reference.Server, dataDir string) {
	dataDir = filepath.Join(t.TempDir(), "data")
	must(apache.Write(dataDir, apache.FromTree(treeAt(t, next), 1)))(t)
	return reference.Start(t, reference.Version39, "dataDir="+dataDir), dataDir
}

func config(addr string) coordinator.Config { return coordinator.Config{Servers: []string{addr}} }

func open(t *testing.T, addr string) *submit.Client {
	c := must(submit.Open(submit.Config{Coordinator: config(addr)}))(t)
	t.Cleanup(func() { c.Close() })
	return c
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must returns a function that returns v, or fails the test if err is not nil.
func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return v
	}
}
