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

var (
	scale   = flag.Bool("scale", false, "measure the views with 100,000 tasks, an array of 1,000,000 and a workflow of 1,000 steps")
	batches = flag.Int("scale-batches", 100, "with -scale, the number of batches of 1,000 tasks")
)

// maxResponse limits the size of every response that a view loads.
const maxResponse = 500 << 10

// TestInteropBrowserScale logs how long each view takes to show its data, and checks the size of its responses.
// It measures a master without an index, the same master with its index, a failover and a restart.
func TestInteropBrowserScale(t *testing.T) {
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
	for batch := range *batches {
		specs := slices.Repeat([]task.Spec{{Shell: "true", Queue: "bulk"}}, 1000)
		for i := range specs {
			specs[i].Name = fmt.Sprint("job-", batch*1000+i)
		}
		must(client.SubmitMany(t.Context(), specs))
	}
	c.eventually(`"failed": ?[1-9]`, "status", sweep, "-o", "json")

	// The first texts of a view need no complete index. The last text may belong to an old task.
	views := [][]string{
		{"", "Throughput per", "Workflow large"},
		{"timeline?from=24h", "joined", "joined"},
		{"tasks", "job-", "Next"},
		{"tasks?q=job-424+true", "Any state", "job-424"},
		{"tasks?state=failed", "Any state", "step-999"},
		{"tasks/2000", "Why this task is waiting", "job-"},
		{"arrays", "Any state", "million"},
		{"tasks/" + sweep, "Each cell holds 200 elements", "failed with exit code 1", sweep + ".300"},
		{"tasks/" + sweep + "?first=998000&count=2000&select=999990-1000000", "Elements 998001–1000000", sweep + ".1000000"},
		{"tasks/" + sweep + ".300", "Failed with exit code 1", "No output."},
		{"workflows", "Any state", "large"},
		{"tasks/" + workflow, "1,000 steps", "Step step-999 failed"},
		{"schedules", "0 3 1 1 *", "nightly"},
		{"schedules/nightly", "0 3 1 1 *", "step-299"},
		{"workers", "w1", "alive"},
		{"workers/w1", "Recent failures", sweep + ".300"},
		{"queues", "Concurrency and rate limits", "bulk open"},
		{"cluster", "standalone", "active"},
		{"audit", "cron add", "alice"},
	}
	m := meter{t: t, usable: make(map[string]time.Duration), complete: make(map[string]time.Duration)}
	b := newBrowser(t)
	first, second := b.signInIdle(c.urls[0], c.tokens["admin"]), b.signInIdle(c.urls[1], c.tokens["admin"])
	m.measure("cold", first, views[0], time.Now())
	for _, v := range views {
		m.measure("warm", first, v, time.Now())
	}
	first.leave()

	// The standby has no index, and loads the queue for its scheduler at the same time.
	killed := time.Now()
	must(0, c.masters[0].Kill())
	m.measure("failover", second, views[0], killed)
	second.leave()

	// Each restart discards the index of the standby.
	for _, v := range views {
		must(0, c.masters[0].Start())
		first.until("the master accepts connections", `(fetch('v1/whoami').then(() => window.isUp = true, () => {}), window.isUp)`)
		m.measure("restart", first, v, time.Now())
		first.leave()
		must(0, c.masters[0].Kill())
		first.eval(`new Promise(function wait(done) { fetch('v1/whoami').then(() => wait(done), done); }).then(() => window.isUp = false)`)
	}
	status := c.awaitFile(fmt.Sprintf("/proc/%d/status", c.masters[1].PID()), `VmRSS:.*`)
	t.Logf("active master with an index: %s", strings.Join(strings.Fields(status), " "))
	for _, phase := range []string{"warm", "cold", "failover", "restart"} {
		t.Logf("slowest view, %-9s usable %6d ms, complete %6d ms", phase+":", m.usable[phase].Milliseconds(), m.complete[phase].Milliseconds())
	}
	t.Logf("largest response: %.0f KiB", m.largest/1024)
	first.checkFaults()
	second.checkFaults()
}

// signInIdle signs in without opening a view, so that the master does not load its index.
func (b *browser) signInIdle(url, token string) *tab {
	p := b.open(url + "/#/nothing")
	p.fill("Token", token)
	p.press("Enter")
	p.shows("Page not found")
	return p
}

// leave closes the current view, which ends its requests.
func (p *tab) leave() { p.visit("nothing", "Page not found") }

// A meter keeps the worst measurements.
type meter struct {
	t                *testing.T
	usable, complete map[string]time.Duration // by phase
	largest          float64
}

// measure opens a view, which consists of a path and texts. The view is usable when it shows its first
// texts and no placeholder. It is complete when it also shows its last text, and is not marked as partial.
func (m *meter) measure(phase string, p *tab, view []string, began time.Time) {
	p.leave()
	p.eval(`performance.clearResourceTimings()`)
	path, texts := view[0], view[1:]
	p.visit(path, texts[:len(texts)-1]...)
	p.until("the page has loaded", `!$('.loading')`)
	usable := time.Since(began)
	p.shows(texts[len(texts)-1])
	p.until("the view is complete", `!textOf($('main')).includes('still reading tasks')`)
	complete := time.Since(began)
	size := must(strconv.ParseFloat(p.eval(`Math.max(0, ...performance.getEntriesByType('resource').map(r => r.decodedBodySize))`), 64))
	m.t.Logf("%-8s usable %6d ms  complete %6d ms  largest response %3.0f KiB  #/%s", phase, usable.Milliseconds(), complete.Milliseconds(), size/1024, path)
	if size > maxResponse {
		m.t.Errorf("%s loaded a response of %.0f bytes", path, size)
	}
	m.usable[phase], m.complete[phase], m.largest = max(m.usable[phase], usable), max(m.complete[phase], complete), max(m.largest, size)
}
