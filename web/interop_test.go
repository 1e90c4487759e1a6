package web_test

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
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

// A queue is real processes, and a client of theirs.
type queue struct {
	*mwtest.Cluster
	*submit.Client
	t      *testing.T
	master *mwtest.Process
}

func newQueue(t *testing.T) *queue {
	t.Helper()
	reference.Interop(t)
	tmp := []string{"env", "TMPDIR=" + t.TempDir()} // a worker that is killed leaves its sockets there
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

func (q *queue) Close() error { return nil } // both have one, and are closed in the end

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

// address returns where the master says that its page is.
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
		time.Sleep(10 * time.Millisecond) // real processes have no other sign
	}
	return ""
}

func short(h *submit.Handle) string { return h.ID().Short() }

func TestInteropThePageInChromium(t *testing.T) {
	q := newQueue(t)
	first := q.worker("first", 1)
	p := newBrowser(t).open(q.address())
	p.shows("No tasks yet")

	// A task that is watched while its worker is killed.
	counting := q.submit(task.Spec{Name: "count", Shell: `while :; do echo "tick $((i += 1)) $MW_WORKER"; sleep .05; done`})
	p.press("2")
	p.shows("● running")
	p.press("j", "Enter")
	p.shows("tick 3 first")
	q.worker("second", 1)
	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}
	p.shows("tick 3 second")
	p.until("both attempts are on the time line", `document.querySelectorAll('.attempts li').length === 2`)

	// Cancelled and retried by keyboard.
	p.press("c")
	p.shows("Cancel task " + short(counting) + "?")
	p.press("Enter")
	p.until("it is cancelled", `document.querySelector('.facts .state').textContent.includes('cancelled')`)
	p.press("r")
	p.shows("Run task " + short(counting) + " again?")
	p.press("Enter")
	p.shows("again as ")
	p.press("2")
	p.until("the new one runs", `[...document.querySelectorAll('tbody tr')].some(row => row.textContent.includes('running'))`)
	p.press("j", "c")
	p.until("it asks", `document.querySelector('dialog[open]')`)
	p.press("Enter")
	p.until("nothing runs", `!document.querySelector('tbody').innerText.includes('running')`)

	// A standby shows the same.
	second, err := q.StartMaster("m2")
	if err != nil {
		t.Fatal(err)
	}
	standby := p.open(q.addressOf(second))
	standby.shows("standby")
	standby.shows("Workers that died")
	standby.eval(`location.hash = '#/tasks'`)
	standby.until("there is a row", `document.querySelector('td.command')`)
	standby.eval(`document.querySelector('td.command').click()`)
	standby.until("a click anywhere in it opens the task", `location.hash.startsWith('#/task?id=')`)
	p.call(p.session, "Page.bringToFront", nil, nil) // what nobody sees is not pushed

	// Names and output stay text.
	const evil = `<img src=x onerror="document.title='run'"><b>bold</b>`
	text := q.submit(task.Spec{Name: evil, Shell: `printf '\033[31m<script>document.title="run"</script><b>out</b>\n'`})
	p.shows(evil)
	p.eval("location.hash = '#/task?id=" + short(text) + "'")
	p.shows(`␛[31m<script>document.title="run"</script><b>out</b>`)
	p.until("there is no markup of theirs", `!document.querySelector('main b, main img, main script') && document.title !== 'run'`)

	// The page of another origin, in the same browser.
	running := q.submit(task.Spec{Shell: "sleep 60"})
	p.eval("location.hash = '#/task?id=" + short(running) + "'")
	p.shows("● running")
	base, _, _ := strings.Cut(q.address(), "?")
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!doctype html><title>other</title>") }))
	defer site.Close()
	other := p.open(site.URL)
	other.until("the other site is open", `document.title === 'other'`)
	for _, path := range []string{"page/tasks", "page/live", "api/board"} {
		if got := other.eval(`fetch('` + base + path + `', {credentials: 'include'}).then(() => 'read', () => 'refused')`); got != "refused" {
			t.Errorf("another origin asks for %s: %s", path, got)
		}
	}
	other.eval(`fetch('` + base + `page/do', {method: 'POST', mode: 'no-cors', credentials: 'include', body: '{"do":"cancel","name":"` + string(running.ID()) + `"}'})`)
	if on, err := running.Running(t.Context()); err != nil || !on {
		t.Errorf("after another origin asked to cancel it, the task runs: %v, %v", on, err)
	}
	if err := running.Cancel(t.Context()); err != nil {
		t.Error(err)
	}
	p.call(p.session, "Page.bringToFront", nil, nil) // what nobody sees is not pushed
	p.until("our own page follows", `document.querySelector('.facts .state').textContent.includes('cancelled')`)
}

var manyTasks = flag.Int("page.tasks", 0, "measure the page beside that many waiting tasks")

// TestInteropTheFigures measures how soon the page is there, and how soon it shows a change.
func TestInteropTheFigures(t *testing.T) {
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
	settle(t, q.Client)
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
	t.Logf("a new task is there %v after its submit has returned, at most %v", took[len(took)/2].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
}

// settle waits until the master has read all tasks.
func settle(t *testing.T, c *submit.Client) {
	t.Helper()
	h, err := c.Submit(t.Context(), task.Spec{Shell: "true", Queue: "nobody"})
	if err == nil {
		err = h.Cancel(context.WithoutCancel(t.Context()))
	}
	if err != nil {
		t.Fatal(err)
	}
}
