package clustertest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

var (
	scaleWorkers = flag.String("scale.workers", "12", "comma-separated numbers of workers in TestLongManyWorkers; a baseline run uses two")
	scaleRounds  = flag.Int("scale.rounds", 1, "number of rounds in TestElementRates, TestLongManyWorkers and TestLongManySettings, which print the medians")
	scaleIdle    = flag.Duration("scale.idle", 0, "how long TestLongManyWorkers measures the CPU time of each idle cluster")
	scaleTasks   = flag.Int("scale.tasks", 500, "number of tasks that TestLongManyWorkers measures")
	scaleNetns   = flag.Bool("scale.netns", false, "run each worker in its own process and network namespace, with /bin/true as the task; requires root and ip")
)

const (
	scaleSlots = 10 // slots per worker

	// workersPerHost limits the workers in one process, because each worker needs eight file descriptors.
	workersPerHost = 1000
)

// init runs many workers in this process if it was started by startWorkerHost. Each worker has its
// own session, registration and master connection, as if it ran on its own machine.
func init() {
	servers := os.Getenv("MW_TEST_WORKER_HOST")
	if servers == "" {
		return
	}
	n, _ := strconv.Atoi(os.Getenv("MW_TEST_COUNT"))
	host, _ := strconv.Atoi(os.Getenv("MW_TEST_NUMBER"))
	// Each worker has its own loopback address, and all listen on the same port. If they shared an address,
	// 10,000 workers would use most of its ports, and the kernel's search for a free port would take all CPU time.
	var g errgroup.Group
	port := 0
	for i := range n {
		ip := net.IPv4(127, byte(1+host), byte(i/250), byte(1+i%250))
		listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: ip, Port: port})
		if err != nil {
			log.Fatal(err)
		}
		port = listener.Addr().(*net.TCPAddr).Port
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: ip}, Control: choosePortOnConnect}
		g.Go(func() error {
			w, err := worker.New(worker.Config{
				Coordinator: coordinator.Config{Servers: []string{servers}, SessionTimeout: longSession, Dial: dialer.DialContext},
				Name:        fmt.Sprintf("w%d", host*workersPerHost+i+1), Dir: filepath.Join(os.Getenv("MW_TEST_DIR"), strconv.Itoa(i+1)),
				Slots: scaleSlots, Listener: listener,
				Handlers: map[string]worker.Handler{
					"nothing": func(context.Context, worker.Task) ([]byte, error) { return nil, nil },
				},
			})
			if err != nil {
				return err
			}
			return w.Run(context.Background(), nil)
		})
	}
	log.Fatal(g.Wait())
}

// choosePortOnConnect lets sockets with different local addresses share a port.
func choosePortOnConnect(_, _ string, c syscall.RawConn) (err error) {
	const bindAddressNoPort = 24 // IP_BIND_ADDRESS_NO_PORT, which package unix defines only for Linux
	failed := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, bindAddressNoPort, 1) })
	return errors.Join(failed, err)
}

// TestLongManyWorkers runs the same load on two workers and on many workers. Under that load it kills the
// master, and then half of the workers. All tasks must finish, and no live worker may be declared dead.
// With -v it prints the medians of throughput, CPU time, memory and recovery times.
func TestLongManyWorkers(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // killed workers leave their sockets in TMPDIR
	sizes := []int{2}
	for size := range strings.SplitSeq(*scaleWorkers, ",") {
		sizes = append(sizes, must(strconv.Atoi(size))(t))
	}
	results := scaleResults{unit: "workers"}
	for round := range *scaleRounds {
		for _, workers := range sizes {
			t.Run(fmt.Sprintf("round %d, %d workers", round+1, workers), func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				c := startScaleCluster(ctx, t, workers, func(name string, value float64) {
					t.Logf("%s: %.1f", name, value)
					results.add(name, workers, value)
				})
				c.measureLoad(ctx, t)
				c.measureIdle(t)
				c.killMaster(ctx, t)
				if workers > 2 {
					c.killHalf(ctx, t)
				}
			})
		}
	}
	t.Logf("medians of %d rounds with %d tasks:\n%s", *scaleRounds, *scaleTasks, results.table(sizes))
}

// A scaleCluster is the cluster of one run of TestLongManyWorkers.
type scaleCluster struct {
	*haCluster
	hosts  []workerHost
	client *submit.Client
	spec   task.Spec
	record func(name string, value float64)
}

// A workerHost is a process that runs workers.
type workerHost struct {
	pid     int
	workers []string
	kill    func() error
}

// startScaleCluster starts all workers at once, and waits until both masters monitor them.
func startScaleCluster(ctx context.Context, t *testing.T, workers int, record func(string, float64)) *scaleCluster {
	t.Helper()
	conns := strconv.Itoa(workers + 100)
	cfg := clustertest.Config{SessionTimeout: longSession, ServerFlags: []string{"--set", "maxCnxns=" + conns, "--set", "maxClientCnxns=" + conns}}
	if *scaleNetns {
		n := newNetwork(t)
		cfg.Servers, cfg.Via = n.startServer(), n.enter
	}
	c := &scaleCluster{haCluster: startHACluster(t, cfg, 0), spec: task.Spec{Handler: "nothing"}, record: record}
	begun := time.Now()
	if *scaleNetns {
		c.spec = task.Spec{Argv: []string{"/bin/true"}}
		for i := range workers {
			p := must(c.StartWorker(fmt.Sprintf("w%d", i+1), scaleSlots))(t)
			c.hosts = append(c.hosts, workerHost{p.PID(), []string{p.Name}, p.Kill})
		}
	} else {
		// Use at least two processes, so that half of the workers can be killed. The baseline needs only one.
		each := min(workersPerHost, max(2, (workers+1)/2))
		for started := 0; started < workers; started += each {
			c.hosts = append(c.hosts, startWorkerHost(t, c.Cluster, len(c.hosts), min(each, workers-started)))
		}
	}
	await(t, ctx, "all workers", func() bool { return c.count(ctx, t, task.WorkersPath) == workers })
	for _, m := range []*clustertest.Process{c.active, c.standby} {
		await(t, ctx, m.Name+" to connect to all workers", func() bool {
			time.Sleep(time.Duration(workers) * 20 * time.Microsecond) // listing many descriptors is expensive
			return len(must(os.ReadDir(fmt.Sprintf("/proc/%d/fd", m.PID())))(t)) > workers
		})
	}
	record("all workers connected, ms", milliseconds(time.Since(begun)))
	c.client = openClient(t, c.Cluster)
	return c
}

// startWorkerHost starts a process that runs n workers. Each host has a different number.
func startWorkerHost(t *testing.T, c *clustertest.Cluster, number, n int) workerHost {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "MW_TEST_WORKER_HOST="+c.Servers(), "MW_TEST_NUMBER="+strconv.Itoa(number),
		"MW_TEST_COUNT="+strconv.Itoa(n), "MW_TEST_DIR="+t.TempDir())
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	h := workerHost{pid: cmd.Process.Pid, kill: cmd.Process.Kill}
	for i := range n {
		h.workers = append(h.workers, fmt.Sprintf("w%d", number*workersPerHost+i+1))
	}
	return h
}

// count returns the number of a znode's children, without listing them.
func (c *scaleCluster) count(ctx context.Context, t *testing.T, path string) int {
	t.Helper()
	stat, _, err := c.session.Exists(ctx, path)
	if err != nil {
		t.Fatal(err)
	}
	return stat.NumChildren
}

// These rows of the results are also printed relative to the baseline.
const (
	rateRow        = "tasks per second"
	masterCPURow   = "CPU per task, µs: master"
	settingsCPURow = "master's CPU time, ms"
)

// measureLoad records the throughput, and the CPU time per task of each kind of process.
func (c *scaleCluster) measureLoad(ctx context.Context, t *testing.T) {
	// Warm up connections, caches and the master's rate estimates. The master moves a task to the history only
	// after 10,000 newer tasks have finished and 5 s have passed. A large run continues until that has begun,
	// because a fast cluster would otherwise finish the measurement without paying for the history.
	const retained, minAge = 10_000, 5 * time.Second
	runTasks(ctx, t, c.client, c.spec, *scaleTasks)
	for begun := time.Now(); *scaleTasks > retained && time.Since(begun) < minAge; {
		runTasks(ctx, t, c.client, c.spec, *scaleTasks)
	}
	before := c.cpuTimes(t)
	took := runTasks(ctx, t, c.client, c.spec, *scaleTasks)
	after := c.cpuTimes(t)
	c.record(rateRow, float64(*scaleTasks)/took.Seconds())
	for i, p := range after {
		c.record("CPU per task, µs: "+p.name, float64((p.used-before[i].used).Microseconds())/float64(*scaleTasks))
	}
	c.record("master's peak memory, MiB", float64(memoryOf(t, c.active.PID(), "VmHWM")>>20))
}

// measureIdle records the CPU usage of the cluster without tasks, if the -scale.idle flag is set.
func (c *scaleCluster) measureIdle(t *testing.T) {
	if *scaleIdle == 0 {
		return
	}
	time.Sleep(*scaleIdle) // the master first moves the finished tasks to the history
	before := c.cpuTimes(t)
	time.Sleep(*scaleIdle)
	for i, p := range c.cpuTimes(t) {
		c.record("idle CPU, % of a core: "+p.name, 100*float64(p.used-before[i].used)/float64(*scaleIdle))
	}
}

// A cpuUsage is the CPU time of all processes of one kind.
type cpuUsage struct {
	name string
	used time.Duration
}

func (c *scaleCluster) cpuTimes(t *testing.T) (all []cpuUsage) {
	t.Helper()
	if s := c.Server(); s != nil {
		all = append(all, cpuUsage{"server", cpuTime(t, s.PID())})
	}
	workers := cpuUsage{name: "workers"}
	for _, h := range c.hosts {
		workers.used += cpuTime(t, h.pid)
	}
	return append(all, cpuUsage{"master", cpuTime(t, c.active.PID())}, cpuUsage{"standby", cpuTime(t, c.standby.PID())},
		workers, cpuUsage{"client", cpuTime(t, os.Getpid())})
}

// killMaster kills the active master while tasks run, and waits for all tasks to succeed. It
// records an upper bound for the time until the standby's first assignment.
func (c *scaleCluster) killMaster(ctx context.Context, t *testing.T) {
	workers := c.instances(ctx, t)
	running := c.submitLoad(ctx, t)
	begun := time.Now()
	if err := c.active.Kill(); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "the standby to lead", func() bool { return c.leader(ctx, t) == c.standby.Addr })
	first := workers[:min(len(workers), 32)] // among idle workers, these get tasks first
	before := c.assignedTo(ctx, t, first)
	await(t, ctx, "an assignment", func() bool {
		running = append(running, must(c.client.Submit(ctx, c.spec))(t)) // in case the load has finished
		return c.assignedTo(ctx, t, first) > before
	})
	c.record("master killed: first assignment, ms", milliseconds(time.Since(begun)))
	awaitDone(ctx, t, running)
	c.checkInstances(ctx, t, workers)
}

// assignedTo returns the number of assignments that the workers have ever had.
func (c *scaleCluster) assignedTo(ctx context.Context, t *testing.T, workers []string) (n int) {
	t.Helper()
	var reads []coordinator.Read
	for _, name := range workers {
		reads = append(reads, coordinator.ReadExists(task.AssignmentsPath(name)))
	}
	for _, got := range c.session.ReadEach(ctx, reads) {
		stat := must(got.Stat, got.Err)(t)
		n += (int(stat.Cversion) + stat.NumChildren) / 2 // Cversion counts creations and deletions
	}
	return n
}

// killHalf kills half of the workers while tasks run. It waits until the master has removed them and
// all tasks have succeeded.
func (c *scaleCluster) killHalf(ctx context.Context, t *testing.T) {
	victims, killed := c.hosts[len(c.hosts)/2:], make(map[string]bool)
	for _, h := range victims {
		for _, name := range h.workers {
			killed[name] = true
		}
	}
	survivors := slices.DeleteFunc(c.instances(ctx, t), func(name string) bool { return killed[task.InstanceName(name)] })
	running := c.submitLoad(ctx, t)
	begun := time.Now()
	for _, h := range victims {
		if err := h.kill(); err != nil {
			t.Fatal(err)
		}
	}
	await(t, ctx, "the master to remove the dead workers", func() bool {
		return c.count(ctx, t, task.AssignPath) <= len(survivors) && c.count(ctx, t, task.WorkersPath) <= len(survivors)
	})
	awaitDone(ctx, t, running)
	c.record("half of the workers killed: all recovered, ms", milliseconds(time.Since(begun)))
	c.record("new master's peak memory, MiB", float64(memoryOf(t, c.standby.PID(), "VmHWM")>>20))
	c.checkInstances(ctx, t, survivors)
}

func (c *scaleCluster) submitLoad(ctx context.Context, t *testing.T) []*submit.Handle {
	t.Helper()
	return must(c.client.SubmitMany(ctx, slices.Repeat([]task.Spec{c.spec}, *scaleTasks)))(t)
}

// instances returns the sorted names of the registered workers.
func (c *scaleCluster) instances(ctx context.Context, t *testing.T) []string {
	t.Helper()
	names, _, err := c.session.Children(ctx, task.WorkersPath)
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	return names
}

// checkInstances fails the test if a live worker was declared dead. Such a worker registers again
// under another instance name.
func (c *scaleCluster) checkInstances(ctx context.Context, t *testing.T, want []string) {
	t.Helper()
	if got := c.instances(ctx, t); !slices.Equal(got, want) {
		t.Errorf("the %d registered workers are not the %d instances that are alive", len(got), len(want))
	}
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// scaleResults holds the measurements of all rounds.
type scaleResults struct {
	unit   string                       // what the columns count
	rows   []string                     // in the order of measurement
	values map[string]map[int][]float64 // by row and column
}

func (r *scaleResults) add(row string, size int, value float64) {
	if r.values == nil {
		r.values = make(map[string]map[int][]float64)
	}
	if r.values[row] == nil {
		r.rows, r.values[row] = append(r.rows, row), make(map[int][]float64)
	}
	r.values[row][size] = append(r.values[row][size], value)
}

// table formats the medians, with one column per size.
func (r *scaleResults) table(sizes []int) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	line := func(name, format string, value func(size int) float64) {
		fmt.Fprint(w, name)
		for _, size := range sizes {
			fmt.Fprint(w, "\t", strings.Replace(fmt.Sprintf(format, value(size)), "NaN", "–", 1))
		}
		fmt.Fprintln(w)
	}
	line(r.unit, "%.0f", func(size int) float64 { return float64(size) })
	for _, row := range r.rows {
		median := func(size int) float64 {
			all := slices.Sorted(slices.Values(r.values[row][size]))
			if len(all) == 0 {
				return math.NaN()
			}
			return all[len(all)/2]
		}
		line(row, "%.1f", median)
		if row == rateRow || row == masterCPURow || row == settingsCPURow {
			line("  relative to the first column", "%.2f", func(size int) float64 { return median(size) / median(sizes[0]) })
		}
	}
	_ = w.Flush() // a strings.Builder never fails
	return b.String()
}

// runTasks runs n tasks and returns the elapsed time.
func runTasks(ctx context.Context, t *testing.T, client *submit.Client, spec task.Spec, n int) time.Duration {
	t.Helper()
	begun := time.Now()
	awaitDone(ctx, t, must(client.SubmitMany(ctx, slices.Repeat([]task.Spec{spec}, n)))(t))
	return time.Since(begun)
}

// awaitDone waits until every task has succeeded. A missing task is accepted, because the master
// deletes the oldest finished tasks.
func awaitDone(ctx context.Context, t *testing.T, handles []*submit.Handle) {
	t.Helper()
	for _, h := range handles {
		r, err := h.Wait(ctx)
		if errors.Is(err, submit.ErrNoTask) {
			continue
		}
		if err != nil || r.Status != task.StatusDone {
			t.Fatalf("%s: %s, %v", h.ID(), r.Status, err)
		}
	}
}

// cpuTime returns the CPU time that a process has used.
func cpuTime(t *testing.T, pid int) time.Duration {
	t.Helper()
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &used); err != nil { // the clock that clock_getcpuclockid(3) returns on Linux
		t.Fatalf("read the CPU time of process %d: %v", pid, err)
	}
	return time.Duration(used.Nano())
}
