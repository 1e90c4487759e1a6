package webui_test

import (
	"os"
	"path/filepath"
	"testing"
)

// A retryScene has a browser, and commands that log their names. A command fails while a file has its name.
type retryScene struct {
	*cluster
	b *browser
	p *tab
}

func newRetryScene(t *testing.T) retryScene {
	t.Parallel()
	c, b := newCluster(t, nil), newBrowser(t)
	must(c.StartWorker("w1", 1))
	p := b.signIn(c.urls[0], c.tokens["alice"])
	p.eval(axeSource(t))
	return retryScene{c, b, p}
}

func (s retryScene) logged(name string) string {
	return "printf " + name + " >>" + filepath.Join(s.dir, "calls") + "; test ! -e " + filepath.Join(s.dir, "broken-"+name)
}

// expectCalls waits for tasks and their retries, checks the commands since the last check, and ends the failures.
func (s retryScene) expectCalls(want string, ids ...string) {
	s.p.t.Helper()
	s.wait(append([]string{"--with-retries"}, ids...)...)
	s.awaitFile(filepath.Join(s.dir, "calls"), "^"+want+"$")
	s.file("calls", "")
	for _, path := range must(filepath.Glob(filepath.Join(s.dir, "broken-*"))) {
		must(0, os.Remove(path))
	}
}

func TestInteropBrowserRetryAfterCleanup(t *testing.T) {
	s := newRetryScene(t)
	file := s.file("stage.yaml", `
version: 2
tasks:
  stage: "`+s.logged("a")+`"
  load: {after: stage, run: "`+s.logged("b")+`"}
  clean: {finally: true, run: "`+s.logged("z")+`"}`)
	for _, tt := range []struct{ answer, plan, calls string }{
		{"Reuse the work", "2 tasks to run, 1 task reused.", "bz"},
		{"Run from this step", "3 tasks to run.", "abz"},
		{"Start over", "Everything runs from the start", "abz"},
	} {
		s.file("broken-b", "")
		run := s.as("alice", "submit", "--id-only", "--file", file)
		s.expectCalls("abz", run)
		s.p.visit("tasks/"+run, "Step load failed")
		s.p.use("Retry")
		s.p.shows("A cleanup may have removed earlier work")
		s.p.checkAccessibility()
		s.p.use(tt.answer)
		s.p.shows(tt.plan)
		s.p.confirm("workflow " + run + " as")
		s.expectCalls(tt.calls, run)
	}
	s.p.checkFaults()
}

func TestInteropBrowserRetryKeepsTheJournal(t *testing.T) {
	s := newRetryScene(t)
	s.file("broken-b", "")
	id := s.as("alice", "submit", "-d", s.Binary()+` step charge -- sh -c '`+s.logged("a")+`'; `+s.logged("b"))
	s.expectCalls("ab", id)
	other := s.b.signIn(s.urls[0], s.tokens["alice"])
	for _, p := range []*tab{other, s.p} {
		p.visit("tasks/"+id, "charge", "Rerun all")
		p.use("Retry")
		p.shows("1 task to run")
	}
	s.file("broken-b", "")
	s.p.confirm("Retried task " + id)
	s.expectCalls("b", id)
	other.confirm("Nothing was submitted: task " + id + " was already retried as")

	s.p.until("the retry has failed", `textOf($('.heading .state')) === 'failed'`)
	s.p.use("Rerun all")
	s.p.shows("Everything runs from the start")
	s.p.confirm("Reran task")
	s.expectCalls("ab", id)
	s.p.checkFaults()
}

func TestInteropBrowserBulkRetry(t *testing.T) {
	s := newRetryScene(t)
	submit := func(args ...string) string {
		return s.as("alice", append([]string{"submit", "-d", "--label", "bulk=yes"}, args...)...)
	}
	s.file("broken-b", "")
	done := submit(s.logged("a"))
	failed := submit("--after", done, s.logged("b"))
	dependent := s.as("alice", "submit", "-d", "--after", failed, s.logged("c"))
	submit("--hold", "true")
	s.expectCalls("ab", dependent)

	s.p.visit("tasks?label=bulk")
	s.p.rows("Tasks", 3)
	s.p.focus("Select all tasks on this page")
	s.p.press(" ")
	s.p.use("Retry")
	s.p.shows("2 tasks to run", "1 refused", "has not ended", "1 task has succeeded or was already retried.")
	s.p.checkAccessibility()
	s.p.confirm("Retried 1 of 3 tasks.")
	s.expectCalls("bc", dependent)

	s.p.focus("Select task " + done)
	s.p.press(" ")
	s.p.use("Rerun all")
	s.p.confirm("Reran")
	s.expectCalls("a", done)
	s.p.checkFaults()
}

func TestInteropBrowserRetriesAnElementOnce(t *testing.T) {
	s := newRetryScene(t)
	s.file("broken-5", "")
	id := s.as("alice", "submit", "-d", "--array", "3-7:2", s.logged("{}"))
	s.expectCalls("357", id)
	other := s.b.signIn(s.urls[0], s.tokens["alice"])
	for _, p := range []*tab{other, s.p} {
		p.visit("tasks/"+id+".5", "Element "+id+".5")
		p.use("Retry")
		p.shows("The element runs again")
	}
	s.p.confirm("Retried element " + id + ".5.")
	s.expectCalls("5", id)
	other.press("Enter")
	other.shows("already retried")
	s.p.checkFaults()
}
