package webui_test

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

var scale = flag.Bool("scale", false, "measure the views with 100,000 tasks, an array of 1,000,000 and a workflow of 1,000 steps")

// maxResponse limits the size of every response that a view loads.
const maxResponse = 500 << 10

// TestInteropScale logs how long each view takes to show its data, and checks the size of its responses.
func TestInteropScale(t *testing.T) {
	if !*scale {
		t.Skip("-scale is not given")
	}
	c := newCluster(t, map[string]string{"w1": "--queue default"})
	must(c.StartWorker("w1", 2))
	plan := func(name string, steps int) string {
		text := "name: " + name + "\ntasks:\n  step-0: {run: 'true'}\n"
		for i := 1; i < steps; i++ {
			text += fmt.Sprintf("  step-%d: {run: 'test %d != %d', after: step-%d}\n", i, i, steps-1, max(0, i-100))
		}
		return c.file(name+".yaml", text)
	}
	c.as("alice", "cron", "add", "nightly", "0 3 1 1 *", "--file", plan("nightly", 300)) // A schedule holds at most 64 KiB.
	c.as("alice", "submit", "-d", "--file", plan("large", 1000))
	workflow := c.as("alice", "ps", "--name", "large", "-o", "id")
	c.wait(workflow, c.as("alice", "cron", "run", "nightly"))

	// The array stays unfinished, with done, failed, cancelled, running and waiting elements.
	sweep := c.as("alice", "submit", "-d", "--name", "million", "--array", "1-1000000", `v={}; test $v -le 2000 || sleep 3600; test $((v % 300)) != 0`)
	c.mw("cancel", sweep+".600000-700000")
	client := must(submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: []string{c.Servers()}}}))
	defer client.Close()
	for batch := range 100 {
		specs := slices.Repeat([]task.Spec{{Shell: "true", Queue: "bulk"}}, 1000)
		for i := range specs {
			specs[i].Name = fmt.Sprint("job-", batch*1000+i)
		}
		must(client.SubmitMany(t.Context(), specs))
	}
	c.eventually(`"failed": ?[1-9]`, "status", sweep, "-o", "json")

	p := newBrowser(t).open(c.urls[0] + "/")
	p.shows("Sign in to mw")
	p.fill("Token", c.tokens["admin"])
	began := time.Now()
	p.press("Enter")
	p.shows("Throughput per")
	t.Logf("%6d ms  the first overview, while the index loads", time.Since(began).Milliseconds())
	for n := 20_000; n <= 100_000; n += 20_000 { // Each wait has its own deadline.
		p.until("the index grows", fmt.Sprintf(`Number(textOf($('main')).match(/newest ([\d,]+) so far/)?.[1].replace(',', '') ?? Infinity) >= %d`, n))
	}
	p.visit("tasks", "All 101,30")
	t.Logf("%6d ms  the index is complete", time.Since(began).Milliseconds())
	for _, v := range [][]string{
		{"", "Throughput per", "Workflow large"},
		{"timeline?from=1h", "joined"},
		{"tasks", "job-99"},
		{"tasks?q=job-4242", "All 11", "job-4242"},
		{"tasks?state=failed", "step-999"},
		{"tasks/50000", "Why this task is waiting"},
		{"arrays", "million"},
		{"tasks/" + sweep, "Each cell holds 200 elements", "failed with exit code 1", sweep + ".300"},
		{"tasks/" + sweep + "?first=998000&count=2000&select=999990-1000000", "Elements 998001–1000000", sweep + ".1000000"},
		{"tasks/" + sweep + ".300", "Failed with exit code 1", "No output."},
		{"workflows", "large"},
		{"tasks/" + workflow, "1,000 steps", "Step step-999 failed"},
		{"schedules", "0 3 1 1 *"},
		{"schedules/nightly", "Whole run", "step-299"},
		{"workers", "w1"},
		{"workers/w1", "step-999"},
		{"queues", "bulk open 100,000"},
		{"cluster", "standby", "standalone"},
		{"audit", "cron add"},
	} {
		p.visit("nothing", "Page not found")
		p.eval(`performance.clearResourceTimings()`)
		began := time.Now()
		p.visit(v[0], v[1:]...)
		p.until("the page has loaded", `!$('.loading')`)
		took := time.Since(began)
		size := must(strconv.ParseFloat(p.eval(`Math.max(0, ...performance.getEntriesByType('resource').map(r => r.decodedBodySize))`), 64))
		t.Logf("%6d ms  largest response %3.0f KiB  #/%s", took.Milliseconds(), size/1024, v[0])
		if size > maxResponse {
			t.Errorf("%s loaded a response of %.0f bytes", v[0], size)
		}
	}
	for i, m := range c.masters {
		status := c.awaitFile(fmt.Sprintf("/proc/%d/status", m.PID()), `VmRSS:.*`)
		t.Logf("master %d: %s", i+1, strings.Join(strings.Fields(status), " "))
	}
	p.checkFaults()
}
