package costs

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A cost is the work of the client, the server, the master and the worker together.
type cost struct{ requests, loggedBytes, allocations, allocatedBytes float64 }

// workloads holds the budgets per unit, about 10% above the measured costs. Before you raise a budget for a new
// option, make sure that only the tasks that use the option pay for it.
var workloads = []struct {
	name   string
	units  int
	run    func(c *cluster, units int)
	budget cost
}{
	{"task", 50, runSingleTasks, cost{8.9, 1350, 420, 41_000}},
	{"task in a batch, archived", 512, runAndArchive, cost{4.6, 955, 170, 33_000}},
	{"element", 1000, runArray, cost{0.12, 25, 43, 6500}},
	{"step", 50, runChain, cost{13, 1700, 600, 78_500}},
	{"task in a batch, through the HTTP API", 200, runThroughAPI, cost{7.3, 1110, 272, 60_000}},
}

// The cluster runs in virtual time on one processor, so the machine's load has almost no effect on batching. What
// remains only adds work, so a workload passes if one of its rounds is within the budget.
func TestCostsStayWithinBudgets(t *testing.T) {
	const maxRounds = 10
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for _, w := range workloads {
		t.Run(w.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t)
				w.run(c, w.units) // fills caches and pools
				for range maxRounds {
					got := c.measure(w.units, w.run)
					if t.Logf("%+.5v", got); got.isWithin(w.budget) {
						return
					}
				}
				t.Errorf("every round exceeds the budget of %+v", w.budget)
			})
		})
	}
}

func (c cost) isWithin(budget cost) bool {
	if isDebugBuild() {
		return c.requests <= 2*budget.requests && c.loggedBytes <= 2*budget.loggedBytes
	}
	return c.requests <= budget.requests && c.loggedBytes <= budget.loggedBytes &&
		c.allocations <= budget.allocations && c.allocatedBytes <= budget.allocatedBytes
}

// isDebugBuild reports whether the build changes the costs. The race detector randomizes the order of goroutines,
// which affects batching, and makes sync.Pool drop values. More values escape to the heap without inlining.
func isDebugBuild() bool {
	info, _ := debug.ReadBuildInfo()
	return testing.CoverMode() != "" || slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-race" || s.Key == "-gcflags" && (strings.Contains(s.Value, "-l") || strings.Contains(s.Value, "-N"))
	})
}

var plain = task.Spec{Handler: "work"}

func runSingleTasks(c *cluster, n int) {
	for range n {
		h, err := c.client.Submit(c.t.Context(), plain)
		c.must(err)
		c.wait(h)
		time.Sleep(settleTime)
	}
}

func runAndArchive(c *cluster, n int) {
	handles, err := c.client.SubmitMany(c.t.Context(), slices.Repeat([]task.Spec{plain}, n))
	c.must(err)
	c.wait(handles[n-1])
	time.Sleep(2 * retention)
}

func runArray(c *cluster, n int) {
	spec := plain
	spec.Array = &task.Array{Count: n}
	a, err := c.client.SubmitArray(c.t.Context(), spec, submit.Elements{})
	c.must(err)
	c.wait(a.Handle)
}

func runChain(c *cluster, n int) {
	plan := make([]task.Step, n)
	for i := range plan {
		if plan[i] = (task.Step{Name: fmt.Sprint("s", i), Spec: plain}); i > 0 {
			plan[i].After = []task.StepAfter{{Step: i - 1}}
		}
	}
	h, _, err := c.client.SubmitWorkflow(c.t.Context(), task.Spec{Workflow: &task.Workflow{Plan: plan}})
	c.must(err)
	c.wait(h)
}

// runThroughAPI gives each task a key, and waits for all tasks in one request, as the TypeScript client does.
func runThroughAPI(c *cluster, n int) {
	requests := make([]string, n)
	for i := range requests {
		requests[i] = fmt.Sprintf(`{"handler":%q,"key":%q}`, plain.Handler, rand.Text())
	}
	var submitted api.Submitted
	c.must(json.Unmarshal(c.post("/v1/tasks", []byte("["+strings.Join(requests, ",")+"]")), &submitted))
	wait, err := json.Marshal(api.WaitRequest{Refs: submitted.Tasks})
	c.must(err)
	if done := bytes.Count(c.post("/v1/tasks/wait", wait), []byte(`"state":"done"`)); done != n {
		c.t.Fatalf("%d tasks are done, want %d", done, n)
	}
}
