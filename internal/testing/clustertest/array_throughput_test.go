package clustertest_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/tools/bench"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

var elementCount = flag.Int("elements", 0, "number of elements in TestElementRates and TestKilledWorkersElements; 0 skips both, because they take minutes and need an idle machine")

// init runs a worker if this process was started by startArrayWorker. If MW_TEST_TRACE names a
// file, the worker appends to it the index of each element that it starts.
func init() {
	servers := os.Getenv("MW_TEST_ELEMENTS")
	if servers == "" {
		return
	}
	trace, err := os.OpenFile(os.Getenv("MW_TEST_TRACE"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil && os.Getenv("MW_TEST_TRACE") != "" {
		log.Fatal(err)
	}
	w, err := worker.New(worker.Config{
		Coordinator: coordinator.Config{Servers: []string{servers}, SessionTimeout: 2 * time.Second},
		Name:        os.Getenv("MW_TEST_NAME"), Dir: os.Getenv("MW_TEST_DIR"), Slots: elementSlots, Listen: "127.0.0.1:0",
		Handlers: map[string]worker.Handler{
			"nothing": func(context.Context, worker.Task) ([]byte, error) { return nil, nil },
			"half": func(_ context.Context, t worker.Task) ([]byte, error) {
				if t.Index%2 == 0 {
					return nil, errors.New("even")
				}
				return nil, nil
			},
			"10ms": func(_ context.Context, t worker.Task) ([]byte, error) {
				_, err := fmt.Fprintln(trace, t.Index)
				time.Sleep(10 * time.Millisecond)
				return nil, err
			},
		},
	})
	if err == nil {
		err = w.Run(context.Background(), nil)
	}
	log.Fatal(err)
}

const elementSlots = 8

// startArrayWorker starts a child process that runs the worker defined in init.
func startArrayWorker(t *testing.T, c *clustertest.Cluster, name, dir, trace string) *os.Process {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "MW_TEST_ELEMENTS="+c.Servers(), "MW_TEST_NAME="+name, "MW_TEST_DIR="+dir, "MW_TEST_TRACE="+trace)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd.Process
}

// TestElementRates prints the throughput of arrays. The server, the master and two workers run as
// separate processes.
func TestElementRates(t *testing.T) {
	if *elementCount == 0 {
		t.Skip("a benchmark: go test ./internal/testing/clustertest -run TestElementRates -v -timeout 30m -args -elements 1000000")
	}
	results, commands := scaleResults{unit: "elements"}, max(*elementCount/200, 1)
	recorder := func(name string) func(string, float64) {
		return func(row string, value float64) { results.add(name+": "+row, *elementCount, value) }
	}
	for range *scaleRounds {
		for _, handler := range []string{"nothing", "half"} {
			t.Run(handler, func(t *testing.T) {
				c := startCluster(t, clustertest.Config{ServerFlags: []string{"--words", "mntr"}})
				m := must(c.StartMaster("m1"))(t)
				for _, name := range []string{"w1", "w2"} {
					startArrayWorker(t, c, name, t.TempDir(), "")
				}
				measureElements(t, c, m, task.Spec{Handler: handler}, *elementCount, recorder(handler))
			})
		}
		t.Run("command", func(t *testing.T) {
			c := startCluster(t, clustertest.Config{ServerFlags: []string{"--words", "mntr"}})
			m := must(c.StartMaster("m1"))(t)
			for _, name := range []string{"w1", "w2"} {
				must(c.StartWorker(name, elementSlots))(t)
			}
			record := recorder(fmt.Sprintf("%d commands", commands))
			before := must(bench.ForkExec(t.Context()))(t).PerSecond()
			rate := measureElements(t, c, m, task.Spec{Argv: []string{"/bin/true"}}, commands, record)
			after := must(bench.ForkExec(t.Context()))(t).PerSecond()
			record("% of the fork/exec rate", 100*rate/(before+after)*2)
		})
	}
	t.Logf("medians of %d rounds:\n%s", *scaleRounds, results.table([]int{*elementCount}))
}

// measureElements runs a job array and returns its throughput in elements per second. The time is
// measured from submission until the array's final state is recorded.
func measureElements(t *testing.T, c *clustertest.Cluster, m *clustertest.Process, spec task.Spec, count int, record func(string, float64)) float64 {
	ctx, client := t.Context(), openClient(t, c)
	run := func(n int) submit.Result {
		spec.Array = &task.Array{Count: n}
		a := must(client.SubmitArray(ctx, spec, submit.Elements{}))(t)
		return must(a.Wait(ctx))(t)
	}
	run(100) // warm up connections, caches and assignments
	tree, memory, peak := treeSize(t, c), memoryOf(t, m.PID(), "VmRSS"), 0
	measured := make(chan int)
	measuring, stop := context.WithCancel(ctx)
	go func() {
		for measuring.Err() == nil {
			peak = max(peak, treeSize(t, c))
			time.Sleep(100 * time.Millisecond)
		}
		measured <- peak
	}()
	began := time.Now()
	r := run(count)
	took := time.Since(began)
	stop()
	peak = <-measured
	rate := float64(count) / took.Seconds()
	t.Logf("%d elements in %.1f s: %s", count, took.Seconds(), r.Status)
	record("elements per second", rate)
	record("peak growth of the server's data, KiB", float64(peak-tree)/(1<<10))
	record("final growth of the server's data, KiB", float64(treeSize(t, c)-tree)/(1<<10))
	record("peak growth of the master's memory, MiB", float64(memoryOf(t, m.PID(), "VmHWM")-memory)/(1<<20))
	return rate
}

var dataSize = regexp.MustCompile(`zk_approximate_data_size\s+(\d+)`)

// treeSize returns the total size of all znode paths and data, in bytes.
func treeSize(t *testing.T, c *clustertest.Cluster) int {
	found := dataSize.FindStringSubmatch(fourLetterWord(c.Servers(), "mntr"))
	if found == nil {
		t.Error("mntr did not report zk_approximate_data_size")
		return 0
	}
	size, _ := strconv.Atoi(found[1])
	return size
}

// memoryOf returns a memory field of /proc/PID/status, in bytes.
func memoryOf(t *testing.T, pid int, name string) int {
	t.Helper()
	status := must(os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "status")))(t)
	found := regexp.MustCompile(name + `:\s+(\d+) kB`).FindSubmatch(status)
	if found == nil {
		t.Fatalf("no %s in\n%s", name, status)
	}
	kb, _ := strconv.Atoi(string(found[1]))
	return kb << 10
}

// While a job array runs on three workers, a worker is killed every 2 seconds. Each element takes
// 10 ms and must be recorded exactly once. An element may run again only if it started within 100
// ms before its worker was killed.
func TestKilledWorkersElements(t *testing.T) {
	if *elementCount == 0 {
		t.Skip("takes a minute: go test ./internal/testing/clustertest -run TestKilledWorkersElements -v -timeout 30m -args -elements 100000")
	}
	const killEvery = 2 * time.Second
	c := startCluster(t, clustertest.Config{})
	must(c.StartMaster("m1"))(t)
	dir, traces := t.TempDir(), t.TempDir()
	started := 0
	start := func(name string) *os.Process {
		started++
		return startArrayWorker(t, c, name, filepath.Join(dir, name), filepath.Join(traces, fmt.Sprint(started)))
	}
	var workers [3]*os.Process
	for i := range workers {
		workers[i] = start(fmt.Sprintf("w%d", i))
	}
	ctx, client := t.Context(), openClient(t, c)
	began := time.Now()
	a := must(client.SubmitArray(ctx, task.Spec{Handler: "10ms", Array: &task.Array{Count: *elementCount}}, submit.Elements{}))(t)
	ended := make(chan submit.Result)
	go func() {
		r, err := a.Wait(ctx)
		if err != nil {
			t.Error(err)
		}
		ended <- r
	}()
	kills := 0
	var r submit.Result
	for kill := time.Tick(killEvery); r.Status == ""; {
		select {
		case r = <-ended:
		case <-kill:
			i := kills % len(workers)
			if err := workers[i].Kill(); err != nil {
				t.Fatal(err)
			}
			_, _ = workers[i].Wait()
			workers[i] = start(fmt.Sprintf("w%d", i))
			kills++
		}
	}
	took := time.Since(began)
	progress := must(a.Progress(ctx))(t)
	if counts := progress.Counts(); counts.Done != *elementCount {
		t.Errorf("%s, %+v, want all done", r.Status, counts)
	}
	again, most := 0, 0
	// For each element, the last worker that ran it. Workers are killed in the order in which they
	// started.
	by := make([]int, *elementCount)
	repeated := make([]int, started+1)
	for worker := 1; worker <= started; worker++ {
		text, err := os.ReadFile(filepath.Join(traces, fmt.Sprint(worker)))
		if err != nil && !os.IsNotExist(err) { // the last workers may not have run any element
			t.Fatal(err)
		}
		for line := range bytes.Lines(text) {
			position := must(strconv.Atoi(string(bytes.TrimSpace(line))))(t)
			if before := by[position]; before > 0 {
				again++
				repeated[before]++
				most = max(most, repeated[before])
			}
			by[position] = worker
		}
	}
	for position, worker := range by {
		if worker == 0 {
			t.Errorf("element %d is %s but never ran", position, progress.At(position).Status())
		}
	}
	// Each slot of a killed worker may repeat 11 elements: 100 ms of finished elements, plus the
	// running element.
	perKill := float64(again) / float64(max(kills, 1))
	t.Logf("%d elements of 10 ms in %.0f s, with %d workers killed: %d ran again, %.1f for each slot of a killed worker, at most %.1f",
		*elementCount, took.Seconds(), kills, again, perKill/elementSlots, float64(most)/elementSlots)
	if perKill > 11*elementSlots {
		t.Errorf("%.0f elements ran again for each killed worker", perKill)
	}
}
