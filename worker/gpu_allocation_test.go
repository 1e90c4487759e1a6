package worker

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/internal/gpu"
)

// An attempt waits for GPUs that another attempt holds, even an attempt of an earlier instance. It
// does not block other attempts while it waits.
func TestAttemptsHaveTheirOwnGPUs(t *testing.T) {
	noEnv := func(string) (string, bool) { return "", false }
	devices, err := gpu.Find(t.TempDir(), noEnv, gpu.Wanted{IDs: []string{"0", "2"}})
	if err != nil {
		t.Fatal(err)
	}
	pool := gpu.NewPool(devices)
	assign := func(s *slots, id task.ID, gpus int64) {
		spec := task.Spec{Shell: "true"}
		if gpus > 0 {
			spec.Needs = task.Amounts{task.GPUs: gpus}
		}
		s.found(s.add(id), &attempt{task: id, spec: spec}, time.Time{})
	}
	start := func(s *slots, want string) (ready []*assignment) {
		t.Helper()
		var got []string
		ready = s.start()
		for _, a := range ready {
			got = append(got, string(a.task)+":"+strings.Join(a.attempt.gpus.IDs, "+"))
		}
		if text := strings.Join(got, " "); text != want {
			t.Errorf("started %q, want %q", text, want)
		}
		return ready
	}

	before := newSlots(8, 0)
	before.gpus = pool
	assign(before, "a", 1)
	old := start(before, "a:0")[0]

	s := newSlots(8, 1)
	s.gpus = pool
	assign(s, "b", 2)
	assign(s, "c", 0)
	assign(s, "d", 1)
	assign(s, "e", 1)
	d := start(s, "c: d:2")[1]
	pool.Return(old.attempt.gpus)
	s.release()
	start(s, "e:0")
	pool.Return(d.attempt.gpus)
	start(s, "")
}

// Pools that share a host never allocate the same device, and count the devices of the others as busy.
func TestWorkersOnOneHostShareNoGPU(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("host locks need Linux")
	}
	newPool := func(tree string) *gpu.Pool {
		devices, err := gpu.Find(t.TempDir(), func(string) (string, bool) { return "", false }, gpu.Wanted{Count: 3})
		if err != nil {
			t.Fatal(err)
		}
		pool, locks := gpu.NewPool(devices), &gpuLocks{tree: tree}
		pool.SetLocker(locks)
		t.Cleanup(locks.UnlockAll)
		return pool
	}
	take := func(pool *gpu.Pool, needs task.Amounts, want string) gpu.Devices {
		t.Helper()
		d, _ := takeGPUs(pool, needs)
		if got := strings.Join(d.IDs, ","); got != want {
			t.Fatalf("%v got the devices %q, want %q", needs, got, want)
		}
		return d
	}
	tree := task.NewInstance("tree")
	first, second := newPool(tree), newPool(tree)
	take(first, task.Amounts{task.MilliGPUs: 500}, "0")
	whole := take(first, task.Amounts{task.GPUs: 1}, "1")
	take(second, task.Amounts{task.GPUs: 2}, "")
	if got := [2]int{first.Busy(), second.Busy()}; got != [2]int{0, 2} {
		t.Errorf("the pools count %v busy devices, want [0 2]", got)
	}
	take(second, task.Amounts{task.MilliGPUs: 500}, "2")
	take(newPool(tree+" elsewhere"), task.Amounts{task.GPUs: 3}, "0,1,2")

	first.Return(whole)
	for deadline := time.Now().Add(time.Minute); second.Busy() > 1 && time.Now().Before(deadline); {
		runtime.Gosched() // A child process of another test holds the socket until its exec.
	}
	take(second, task.Amounts{task.GPUs: 1}, "1")
}
