package web_test

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

// A queue is a cluster of real processes with a connected client.
type queue struct {
	*mwtest.Cluster
	*submit.Client
	t      *testing.T
	master *mwtest.Process
}

func newQueue(t *testing.T) *queue {
	t.Helper()
	reference.Interop(t)
	tmp := []string{"env", "TMPDIR=" + t.TempDir()} // A killed worker leaves its sockets in TMPDIR.
	c, err := mwtest.Start(mwtest.Config{Dir: t.TempDir(), Via: func(string) []string { return tmp }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	q := &queue{Cluster: c, t: t}
	if q.master, err = c.StartMaster("m1"); err != nil {
		t.Fatal(err)
	}
	if q.Client, err = submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: []string{c.Servers()}}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { q.Client.Close() })
	return q
}

// Close resolves the ambiguity between the Close methods of the two embedded types. It does
// nothing, because t.Cleanup closes both.
func (q *queue) Close() error { return nil }

func (q *queue) worker(name string, slots int) *mwtest.Process {
	q.t.Helper()
	w, err := q.StartWorker(name, slots)
	if err != nil {
		q.t.Fatal(err)
	}
	return w
}

func (q *queue) submit(s task.Spec) *submit.Handle {
	q.t.Helper()
	h, err := q.Submit(q.t.Context(), s)
	if err != nil {
		q.t.Fatal(err)
	}
	return h
}

var address = regexp.MustCompile(`http://[0-9.:]+/\?key=[A-Z0-9]+`)

// address returns the most recent login URL in the first master's log.
func (q *queue) address() string { return q.addressOf(q.master) }

func (q *queue) addressOf(m *mwtest.Process) string {
	q.t.Helper()
	for q.t.Context().Err() == nil {
		log, err := os.ReadFile(m.Log)
		if err != nil {
			q.t.Fatal(err)
		}
		if all := address.FindAllString(string(log), -1); len(all) > 0 {
			return all[len(all)-1]
		}
		time.Sleep(10 * time.Millisecond) // Poll, because the log file has no change notification.
	}
	return ""
}

func short(h *submit.Handle) string { return h.ID().Short() }

func TestInteropUIInChromium(t *testing.T) {
	q := newQueue(t)
	first := q.worker("first", 1)
	p := newBrowser(t).open(q.address())
	p.waitForText("No tasks yet")

	// Follow a task's output while its worker is killed.
	counting := q.submit(task.Spec{Name: "count", Shell: `while :; do echo "tick $((i += 1)) $MW_WORKER"; sleep .05; done`})
	p.press("2")
	p.waitForText("● running")
	p.press("j", "Enter")
	p.waitForText("tick 3 first")
	q.worker("second", 1)
	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}
	p.waitForText("tick 3 second")
	p.until("both attempts are on the time line", `document.querySelectorAll('.attempts li').length === 2`)

	// Cancel and retry the task with keyboard shortcuts.
	p.press("c")
	p.waitForText("Cancel task " + short(counting) + "?")
	p.press("Enter")
	p.until("it is cancelled", `document.querySelector('.facts .state').textContent.includes('cancelled')`)
	p.press("r")
	p.waitForText("Retry task " + short(counting) + "?")
	p.press("Enter")
	p.waitForText("again as ")
	p.press("2")
	p.until("the new one runs", `[...document.querySelectorAll('tbody tr')].some(row => row.textContent.includes('running'))`)
	p.press("j", "c")
	p.until("the confirmation dialog is open", `document.querySelector('dialog[open]')`)
	p.press("Enter")
	p.until("nothing runs", `!document.querySelector('tbody').innerText.includes('running')`)

	// A standby serves the same data.
	second, err := q.StartMaster("m2")
	if err != nil {
		t.Fatal(err)
	}
	standby := p.open(q.addressOf(second))
	standby.waitForText("standby")
	standby.waitForText("Lost workers")
	standby.eval(`location.hash = '#/tasks'`)
	standby.until("there is a row", `document.querySelector('td.command')`)
	standby.eval(`document.querySelector('td.command').click()`)
	standby.until("a click anywhere in it opens the task", `location.hash.startsWith('#/task?id=')`)
	p.call(p.session, "Page.bringToFront", nil, nil) // A hidden tab receives no updates.

	// Markup in names and output is displayed as text.
	const evil = `<img src=x onerror="document.title='run'"><b>bold</b>`
	text := q.submit(task.Spec{Name: evil, Shell: `printf '\033[31m<script>document.title="run"</script><b>out</b>\n'`})
	p.waitForText(evil)
	p.eval("location.hash = '#/task?id=" + short(text) + "'")
	p.waitForText(`␛[31m<script>document.title="run"</script><b>out</b>`)
	p.until("no markup was injected", `!document.querySelector('main b, main img, main script') && document.title !== 'run'`)

	// A page from another origin in the same browser can neither read nor cancel tasks.
	running := q.submit(task.Spec{Shell: "sleep 60"})
	p.eval("location.hash = '#/task?id=" + short(running) + "'")
	p.waitForText("● running")
	base, _, _ := strings.Cut(q.address(), "?")
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!doctype html><title>other</title>") }))
	defer site.Close()
	other := p.open(site.URL)
	other.until("the other site is open", `document.title === 'other'`)
	for _, path := range []string{"page/tasks", "page/live", "api/board"} {
		if got := other.eval(`fetch('` + base + path + `', {credentials: 'include'}).then(() => 'read', () => 'refused')`); got != "refused" {
			t.Errorf("cross-origin fetch of %s: got %s, want refused", path, got)
		}
	}
	other.eval(`fetch('` + base + `page/do', {method: 'POST', mode: 'no-cors', credentials: 'include', body: '{"do":"cancel","name":"` + string(running.ID()) + `"}'})`)
	if on, err := running.Running(t.Context()); err != nil || !on {
		t.Errorf("after a cross-origin cancel: running = %v, %v, want true", on, err)
	}
	if err := running.Cancel(t.Context()); err != nil {
		t.Error(err)
	}
	p.call(p.session, "Page.bringToFront", nil, nil) // A hidden tab receives no updates.
	p.until("the UI shows the cancellation", `document.querySelector('.facts .state').textContent.includes('cancelled')`)
}

func TestInteropOverviewShowsDrainingWorkers(t *testing.T) {
	q := newQueue(t)
	w := q.worker("first", 1)
	q.submit(task.Spec{Shell: "sleep 60"})
	p := newBrowser(t).open(q.address())
	p.waitForText("■")
	if _, err := q.Drain(t.Context(), "first", task.Drain{Draining: true}); err != nil {
		t.Fatal(err)
	}
	p.waitForText("first drained")
	if err := w.Terminate(); err != nil {
		t.Fatal(err)
	}
	p.waitForText("first draining")
}

// Loading the page of a failed task is expensive, because it searches all later tasks for a retry.
// The page must therefore not reload on every change of a busy queue.
func TestInteropFinishedTaskIsNotReloadedOnEveryChange(t *testing.T) {
	q := newQueue(t)
	h := q.submit(task.Spec{Shell: "true"})
	if err := h.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	p := newBrowser(t).open(q.address())
	p.until("the overview is open", `document.querySelector('.figure strong')`)
	p.eval("location.hash = '#/task?id=" + short(h) + "'")
	p.waitForText("The task never ran")
	p.eval(`window.loads = 0; const real = fetch; window.fetch = (...args) => (loads++, real(...args));
		new EventSource('/page/live').onmessage = e => { window.waiting = JSON.parse(e.data).tasks.waiting }; 0`)
	began := time.Now()
	for i := range 20 {
		q.submit(task.Spec{Shell: "true"})
		p.until("the change is pushed", fmt.Sprint("window.waiting === ", i+1))
	}
	periodic := int(time.Since(began)/(3*time.Second)) + 2
	if got := p.eval(fmt.Sprintf("loads <= %d ? 'few' : String(loads)", periodic)); got != "few" {
		t.Errorf("the task was loaded %s times, want at most %d", got, periodic)
	}
}

var manyTasks = flag.Int("page.tasks", 0, "measure the UI's latency with this many waiting tasks")

// TestInteropLatency measures how long the UI takes to load and to show a new task.
func TestInteropLatency(t *testing.T) {
	if *manyTasks == 0 {
		t.Skip("-page.tasks is not given")
	}
	q := newQueue(t)
	specs := slices.Repeat([]task.Spec{{Shell: "true", Queue: "nobody"}}, 1000)
	for range *manyTasks / len(specs) {
		if _, err := q.SubmitMany(t.Context(), specs); err != nil {
			t.Fatal(err)
		}
	}
	waitForMaster(t, q.Client)
	p := newBrowser(t).open(q.address())
	p.until("the browser has started", `document.querySelector('.figure strong')`)
	began := time.Now()
	p.eval("window.isOld = true; location.reload()")
	p.until("the counts are there", `!window.isOld && document.querySelector('.figure strong')`)
	t.Logf("the page is open after %v", time.Since(began).Round(time.Millisecond))
	began = time.Now()
	p.press("2")
	p.until("the tasks are there", `document.querySelectorAll('tbody tr').length >= 50`)
	t.Logf("the list of tasks after %v", time.Since(began).Round(time.Millisecond))
	var took []time.Duration
	for range 40 {
		h := q.submit(task.Spec{Shell: "true", Queue: "nobody"})
		began := time.Now()
		p.until("the new task is there", `document.querySelector('tbody a')?.textContent === '`+short(h)+`'`)
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	t.Logf("a new task appears after its submit returns: p50 %v, max %v", took[len(took)/2].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
}

// waitForMaster waits until the master has read all tasks.
func waitForMaster(t *testing.T, c *submit.Client) {
	t.Helper()
	h, err := c.Submit(t.Context(), task.Spec{Shell: "true", Queue: "nobody"})
	if err == nil {
		err = h.Cancel(context.WithoutCancel(t.Context()))
	}
	if err != nil {
		t.Fatal(err)
	}
}

var (
	picturesOf = flag.String("pictures.of", "", "take screenshots of the web UI at this login URL")
	picturesIn = flag.String("pictures.in", "", "directory for the screenshots")
)

// TestInteropScreenshots takes screenshots of each page, at desktop and phone size, in light and
// dark mode.
func TestInteropScreenshots(t *testing.T) {
	if *picturesOf == "" {
		t.Skip("-pictures.of is not given")
	}
	p := newBrowser(t).open(*picturesOf)
	p.waitForText("Overview")
	for name, hash := range map[string]string{
		"overview": "#/", "tasks": "#/tasks", "failed": "#/tasks?state=failed", "task": "#/task?id=1", "waits": "#/task?id=9", "workers": "#/workers", "queues": "#/queues",
		"schedules": "#/schedules", "service": "#/service", "tree": "#/tree?path=/tasks/task-0000000001",
	} {
		p.eval("location.hash = '" + hash + "'")
		p.eval(`new Promise(done => setTimeout(done, 400))`)
		p.screenshot(filepath.Join(*picturesIn, name+"-desktop-light.png"), 1200, 800, false)
		p.screenshot(filepath.Join(*picturesIn, name+"-desktop-dark.png"), 1200, 800, true)
		p.screenshot(filepath.Join(*picturesIn, name+"-phone-light.png"), 390, 780, false)
		p.screenshot(filepath.Join(*picturesIn, name+"-phone-dark.png"), 390, 780, true)
	}
}
