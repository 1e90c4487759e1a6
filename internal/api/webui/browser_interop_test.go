package webui_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// markup is a text that must never be interpreted.
const markup = `<img src=x onerror="document.title='run'"><b>bold</b>`

// A scene holds the tasks that the views display. They belong to alice.
type scene struct {
	word, schedule, run, sweep, train, flaky string
	fixed                                    string // The workflow, the sweep and the flaky task fail until this file exists.
}

// newScene submits tasks whose names contain the given word. The owner sees the commands, so they do not contain
// their error messages literally.
func (c *cluster) newScene(word string) scene {
	s := scene{word: word, schedule: "nightly-" + word, fixed: filepath.Join(c.dir, "fixed-"+word)}
	c.as("alice", "cron", "add", s.schedule, "0 3 1 1 *", "--file", c.file(word+".yaml", fmt.Sprintf(`
name: %s
params: {region: eu}
tasks:
  extract: {run: "true"}
  transform: {run: "test -e %s || { echo column is mis''sing >&2; false; }", after: extract}
  load: {run: "true", after: transform}`, s.schedule, s.fixed)))
	s.run = c.as("alice", "cron", "run", s.schedule)
	s.sweep = c.as("alice", "submit", "-d", "--name", "sweep-"+word, "--array", "1-12",
		`case {} in 3|7) test -e `+s.fixed+` || { echo loss is Na''N >&2; exit 1; }; esac; echo output {}; echo result-{} >$MW_RESULT`)
	s.train = c.as("alice", "submit", "-d", "--name", word+markup+"\x1b[2J", "--label", "scene="+word, "--env", "TEXT="+markup,
		`printf '\033[31mred\033[0m plain\n\033]0;title\007%s\n10%%\r100%%\n' "$TEXT"; echo "$TEXT" >$MW_RESULT; echo '<script>document.title="run"</script>' >`+word+`.html`)
	s.flaky = c.as("alice", "submit", "-d", "--name", "flaky", "--retries", "1", "--backoff", "1ms", `echo try $MW_ATTEMPT; echo problem >&2; test -e `+s.fixed)
	c.wait(s.run, s.sweep, s.train, s.flaky)
	return s
}

// A view is a URL with texts that the page must show.
type view struct {
	path    string
	public  []string
	private string // A text that only the owner and administrators see.
}

func (s scene) views() []view {
	texts := func(all ...string) []string { return all }
	return []view{
		{"", texts("Worker sick is unhealthy", "Workflow "+s.schedule, "CPUs in use", "Throughput per", "default open"), "column is missing"},
		{"timeline?from=24h", texts("sick", "unhealthy", "joined"), ""},
		{"tasks?label=scene", texts(markup + "␛[2J"), ""},
		{"workflows", texts(s.schedule), "column is missing"},
		{"arrays", texts("2 of 12 elements failed"), ""},
		{"tasks/" + s.train, texts("Peak memory", "Attempts"), "red plain"},
		{"tasks/" + s.sweep, texts("12 elements", "10 done 2 failed"), "loss is NaN"},
		{"tasks/" + s.sweep + ".3", texts("Element " + s.sweep + ".3"), "loss is NaN"},
		{"tasks/" + s.run, texts("Step transform failed", "3 steps", "load skipped"), "column is missing"},
		{"schedules", texts(s.schedule, "0 3 1 1 *"), ""},
		{"schedules/" + s.schedule, texts("Whole run", "transform"), "column is missing"},
		{"workers", texts("disk is missing", "w1"), ""},
		{"workers/w1", texts("Recent failures", "transform", s.sweep+".7 sweep-"+s.word), "column is missing"},
		{"queues", texts("default open", "Owners"), ""},
		{"cluster", texts("active", "standby", "standalone"), ""},
		{"audit", texts("alice alice cron add"), ""},
		{"submit", texts("New task"), "Command line"},
	}
}

// TestInteropBrowserUI uses every view and action, with each role, both directly and behind nginx. All input
// comes from the keyboard, except for zooming.
func TestInteropBrowserUI(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"direct", "nginx"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			c, b := newClusterWithWorkers(t), newBrowser(t)
			url := c.urls[0]
			if way == "nginx" {
				url = c.nginx()
			}
			waiting, s := c.newBacklog(), c.newScene("first")
			for _, user := range []string{"viewer", "alice", "admin"} {
				if user == "admin" { // Alice has retried the first scene.
					s = c.newScene("second")
				}
				passed := t.Run(user, func(t *testing.T) {
					c, p := c.in(t), b.in(t).signIn(url, c.tokens[user])
					testViews(p, s, user)
					testTaskFilters(p, s, user)
					testListFilters(p, s, user)
					testCharts(p)
					testGraphsAndMaps(p, s, waiting, user)
					if user != "viewer" {
						testTaskPage(c, p, s)
						testArrayFiles(c, p, s.word)
						testRetry(c, p, s)
						testTaskActions(c, p, user)
						testBulkActions(c, p, user)
						testScheduleActions(c, p, s)
						testWorkflowActions(c, p, user)
						testClusterActions(c, p, user)
					}
					testSession(p, c.tokens[user], user)
					p.checkFaults()
				})
				if !passed {
					return
				}
			}
			if way == "direct" {
				testFunctions(c, b, url)
			}
		})
	}
}

// newClusterWithWorkers starts a cluster with the workers w1 and sick.
func newClusterWithWorkers(t *testing.T) *cluster {
	c := newCluster(t, map[string]string{"sick": `--health-check "echo disk is missing; false"`})
	must(c.StartWorker("w1", 4))
	must(c.StartWorker("sick", 1))
	return c
}

// privileged lists the controls that a viewer must not get.
var privileged = []string{
	"New task", "Submit", "Resume", "Retry", "Rerun", "Rerun all", "Delete", "Cancel", "Hold", "Release", "Release step", "Edit", "Edit a copy", "Run now", "Pause", "Drain",
	"Add a limit", "Export CSV", "Download", "Download stdout", "All as tar", "Select all tasks on this page",
}

func testViews(p *tab, s scene, user string) {
	for _, v := range s.views() {
		p.visit(v.path, v.public...)
		if user != "viewer" {
			p.shows(v.private)
			continue
		}
		p.until("the page has loaded", `!$('.loading')`)
		if v.private != "" && strings.Contains(p.eval(`textOf(document.body)`), v.private) {
			p.t.Errorf("%s shows %q to a viewer", v.path, v.private)
		}
		p.lacks(privileged...)
	}
}

func testTaskPage(c *cluster, p *tab, s scene) {
	p.visit("tasks/"+s.train, "3 lines")
	p.until("output has colors, and markup stays text", `textOf($('.ansi-1')) === 'red' && textOf($('.terminal')) === `+quote("red plain "+markup+" 100%")+
		` && textOf($('#result pre')) === `+quote(markup)+` && !$('main b, main img') && document.title.includes('<b>')`)
	p.fill("Search output", "PLAIN")
	p.until("the search is in the URL", `textOf($('mark')) === 'plain' && $$('.line').length === 1 && location.hash.endsWith('find=PLAIN')`)

	dir := p.downloadTo(c.t.TempDir())
	p.until("the files are listed", `$('#files td button')`)
	file := p.eval(`textOf($('#files td button'))`)
	download := func(control, name, pattern string) {
		c.t.Helper()
		p.use(control)
		c.awaitFile(filepath.Join(dir, name), pattern)
	}
	download(file, file, "<script>")
	download("Download stdout", s.train+".stdout.txt", "\x1b\\[31mred")
	download("#result: Download", s.train+".result", "<b>bold")
	download("All as tar", string(must(task.ParseID(s.train)))+".tar", "<script>")
	if cookies := p.cookies(); len(cookies) > 0 {
		c.t.Errorf("the browser has the cookies %v, want none", cookies)
	}

	p.visit("tasks/"+s.flaky, "Output All", "2 lines")
	p.use("Output of attempt 1")
	p.shows("try 1")
	p.use("stderr")
	p.until("only stderr is shown", `textOf($('.terminal')) === 'problem'`)
	download("Download stderr", s.flaky+".stderr.txt", "problem")

	// The element map, the table and the CSV file.
	p.visit("tasks/" + s.sweep)
	p.rows("Elements", 2)
	p.use("All 12")
	p.shows("result-12")
	download("Export CSV", "array-"+s.sweep+".csv", `\n12,done,0,.*,result-12,`)
	p.use("3, 7")
	p.rows("Elements", 2)
	p.fill("Numbers: 7,10-20", "9-11")
	p.rows("Elements", 3)
	p.until("the map has the focus", `($('.element-map').focus(), true)`)
	p.press("ArrowRight", "ArrowRight", "Enter")
	p.shows("Element "+s.sweep+".2", "output 2", "result-2")
	download("Download stdout", s.sweep+".2.stdout.txt", "output 2")
}

// testArrayFiles finds an element by its value, and downloads its files and those of the whole array.
func testArrayFiles(c *cluster, p *tab, word string) {
	distinct := c.as("alice", "submit", "-d", "--array", "1-2", "echo text-{} >{}.txt")
	conflicting := c.as("alice", "each", "-d", "--outputs", "*", "echo text-{} | tee {}.txt >cache", ":::", "apple", "Pear", word)
	c.wait(distinct, conflicting)
	dir := p.downloadTo(c.t.TempDir())

	p.visit("tasks/" + distinct)
	p.use("All files as tar")
	c.awaitFile(filepath.Join(dir, "array-"+distinct+".tar"), `(?s)\x001\.txt.*text-1.*2\.txt.*text-2`)

	p.visit("tasks/" + conflicting)
	p.use("All files as tar")
	p.shows("each element gets its own directory")
	p.confirm("")
	c.awaitFile(filepath.Join(dir, "array-"+conflicting+".tar"), `(?s)1/apple\.txt.*1/cache.*2/Pear\.txt.*2/cache.*text-Pear`)
	p.fill("Value", "pear")
	p.rows("Elements", 1)
	p.use(conflicting+".2", "cache")
	c.awaitFile(filepath.Join(dir, "cache"), "text-Pear")
}

func TestInteropBrowserCancelsDescendants(t *testing.T) {
	t.Parallel()
	c, b := newClusterWithWorkers(t), newBrowser(t)
	id := c.as("alice", "submit", "--detach", "--hold", "true")
	p := b.signIn(c.urls[0], c.tokens["alice"])
	p.visit("tasks/" + id)
	p.use("Cancel")
	p.shows("Also cancel all descendants")
	p.eval(`$('dialog [name=tree]').click()`)
	p.confirm("Cancelled task " + id + " and all descendants")
	p.until("the task is cancelled", `textOf($('.heading .state')) === 'cancelled'`)
	p.checkFaults()
}

func TestInteropBrowserReleasesOneGate(t *testing.T) {
	t.Parallel()
	c, b := newClusterWithWorkers(t), newBrowser(t)
	run := c.as("alice", "submit", "--id-only", "--file", c.file("deploy.yaml", `
tasks:
  staging: {hold: true, run: "true"}
  prod: {hold: true, run: "true"}`))
	other := b.signIn(c.urls[0], c.tokens["bob"])
	other.visit("tasks/"+run, "staging held", "prod held")
	other.lacks("Release step")

	p := b.signIn(c.urls[0], c.tokens["alice"])
	p.visit("tasks/"+run, "staging held", "prod held")
	p.use("Release step")
	p.confirm("Released step staging.")
	p.shows("staging done", "prod held")
	p.use("Release step")
	p.confirm("Released step prod.")
	p.shows("prod done")
	p.until("the workflow has succeeded", `textOf($('.heading .state')) === 'done'`)
	p.lacks("Release step")
	p.checkFaults()
}

// testRetry starts from the list of problems.
func testRetry(c *cluster, p *tab, s scene) {
	c.file(filepath.Base(s.fixed), "")
	p.visit("?problems=all", "2 of 12 elements failed: loss is NaN")
	for _, tt := range []struct{ id, kind, plan, result string }{
		{s.flaky, "task", "1 task to run.", "try 1"},
		{s.run, "workflow", "2 tasks to run, 1 task reused.", "done reused"},
		{s.sweep, "array", "2 elements to run, 10 elements reused.", "12 elements 12 done"},
	} {
		p.visit("?problems=all")
		p.follow(`#problems a[href="#/tasks/` + tt.id + `"]`)
		p.use("Retry")
		p.until("the dialog shows the plan", `$('.resume-plan li')`)
		p.shows(tt.plan)
		p.confirm("Retried " + tt.kind + " " + tt.id)
		p.shows(tt.result, "Original and retries")
		p.until("it has succeeded", `textOf($('.heading .state')) === 'done'`)
	}
	p.use("Rerun all")
	p.confirm("Reran array")
	p.until("all elements have run", `textOf($('main')).includes('12 elements 12 done') && !textOf($('main')).includes('This page merges')`)
	p.visit("tasks/" + s.sweep + ".1")
	p.use("Rerun")
	p.confirm("Reran element " + s.sweep + ".1.")
}

func testTaskActions(c *cluster, p *tab, word string) {
	state := func(want string) {
		p.t.Helper()
		p.until("the task is "+want, `textOf($('.heading .state')) === '`+want+`'`)
	}
	p.use("body: New task")
	p.fill("Command line", "echo started; sleep 3600", "Name", "form-"+word, "Queue", "nobody", "Start in", "1h", "Memory", "plenty")
	p.use("Submit")
	p.shows(`mem is "plenty"`)
	p.fill("Memory", "1M")
	p.use("Submit")
	p.shows("Why this task is waiting")
	id := p.eval(`location.hash.split('/').pop()`)
	p.use("Hold")
	state("held")
	p.use("Edit")
	p.shows("Edit task " + id)
	p.fill("Queue", "default", "Priority", "7", "Start in", "0s")
	p.use("Save")
	p.reports("Updated task " + id)
	p.use("Release")
	p.shows("Priority 7", "1 line")
	p.press("c")
	p.confirm("Cancelled task " + id)
	state("cancelled")
	p.use("Edit a copy")
	p.fill("Command line", "echo copied")
	p.use("Submit")
	p.shows("copied", "Priority 7", "mem 1 MiB")
	state("done")
	p.press("r")
	p.confirm("Reran task")
	p.shows("Retry of")
	state("done")
	p.use("Delete")
	p.confirm("Deleted task")

	// JSON.parse would change each of these fields.
	const argument = `{"order":1234567890123456789,"rate":1.0,"2":"\"}","1":[]}`
	p.use("body: New task")
	p.fill("Command line", argument, "Handler", "refund")
	p.use("Submit")
	p.shows("refund(" + argument + ")")
	p.press("c") // Only a finished task can be copied.
	p.confirm("Cancelled task")
	state("cancelled")
	p.use("Edit a copy")
	p.fill("Handler", "repay")
	p.use("Submit")
	p.shows("repay(" + argument + ")")

	p.use("body: New task")
	p.fill("Command line", "echo {} >$MW_RESULT", "Values of a job array", "red\ngreen")
	p.use("Submit")
	p.shows("2 elements", "green")
}

func testBulkActions(c *cluster, p *tab, word string) {
	first := c.as("alice", "submit", "-d", "--in", "1h", "--name", "bulk-"+word, "true")
	second := c.as("alice", "submit", "-d", "--after", first, "--name", "bulk-"+word, "true")
	p.visit("tasks/"+first, "Dependents", second+" bulk-"+word)
	p.visit("tasks/"+second, "Dependencies", first+" bulk-"+word)
	p.search("ULK-" + word)
	p.hasInURL("q=ULK")
	p.rows("Tasks", 2)
	p.press("j", "x")
	p.use("Select all 2")
	p.shows("2 selected")
	p.use("Hold")
	p.confirm("Held 2 tasks.")
	check := func(name string) {
		p.t.Helper()
		p.until("nothing is selected", `!$('.bulk')`)
		p.focus(name)
		p.press(" ")
	}
	check("Select all tasks on this page")
	p.use("Release")
	p.confirm("Released 2 tasks.")
	check("Select all tasks on this page")
	p.use("Delete", "dialog: Back")
	p.until("the dialog has closed", `!$('dialog')`)
	p.use("Clear")
	check("Select all tasks on this page")
	p.use("Cancel")
	p.confirm("Cancelled 2 tasks.")
	p.use("Cancelled or skipped 2")
	p.hasInURL("state=closed")
	p.rows("Tasks", 2)
	check("Select task " + second)
	p.use("Delete")
	p.confirm("Deleted 1 task.")
	check("Select task " + first)
	p.use("Retry")
	p.confirm("Retried 1 task as")
	p.shows("Retried 1 No tasks match")
}

func testScheduleActions(c *cluster, p *tab, s scene) {
	p.visit("tasks/" + s.run)
	p.until("the timeline has a failed step", `$$('.run-timeline .failed, .run-timeline .retried').length === 1`)
	p.visit("schedules/"+s.schedule, "Stored workflow", "test -e "+s.fixed)
	p.use("Run now")
	p.fill("region", "asia")
	p.confirm("Submitted " + s.schedule)
	c.eventually(`"region": ?"asia"`, "cron", "show", s.schedule, "-o", "json")
	p.until("the grid has a repaired, a resumed and a new run", `$$('.run-grid tbody tr:first-child .cell').map(cell => cell.classList[1]).join() === 'closed,done,done'`)
	p.use("Pause")
	p.confirm("Paused " + s.schedule)
	c.eventually(`"paused": ?true`, "cron", "show", s.schedule, "-o", "json")
	p.use("Unpause")
	p.reports("Unpaused")
}

func testWorkflowActions(c *cluster, p *tab, word string) {
	name := "slow-" + word
	c.as("alice", "cron", "add", name, "0 3 1 1 *", "--file", c.file("slow.yaml", "{name: "+name+", tasks: {first: {run: sleep 3600, array: 1-2}, second: {run: 'true', after: first}}}"))
	p.visit("schedules?q=" + name)
	p.rows("Schedules", 1)
	p.use("Run now")
	p.confirm("Submitted " + name)
	slow := p.eval(`messages.at(-1).match(/ as (\d+)/)[1]`)
	p.visit("tasks/" + slow)
	p.follow(".node.active")
	p.rows("Elements", 2)
	p.press("j", "Enter")
	p.shows("The output appears when")
	p.use("Cancel")
	p.confirm("Cancelled element")
	p.visit("tasks/"+slow, "2 steps")
	p.use("Cancel")
	p.confirm("Cancelled workflow " + slow)
	p.until("the graph is live", `$$('.node.closed').length === 2`)

	// A step and the list of runs also offer the workflow's actions.
	p.until("the workflow has finished", `control('Retry')`)
	p.follow(".node")
	p.shows("2 elements")
	p.use("Retry")
	p.confirm("Retried array")
	for _, step := range []struct{ runs, action, message string }{
		{"2", "Cancel", "Cancelled workflow"}, {"2", "Retry", "Retried workflow"}, {"3", "Cancel", "Cancelled workflow"},
	} {
		p.visit("schedules/" + name)
		p.until("the latest run is listed", `$$('#runs tbody tr').length === `+step.runs)
		p.use("#runs tbody tr:first-child: " + step.action)
		p.confirm(step.message)
	}
}

func testClusterActions(c *cluster, p *tab, user string) {
	other := c.as("bob", "submit", "-d", "--hold", "true")
	p.visit("tasks/"+other, "held")
	if user != "admin" {
		p.shows("Only bob, administrators and viewers for bob")
		p.lacks("Cancel", "Release", "Edit")
		p.visit("tasks?q=" + other + "&owner=bob")
		p.focus("Select task " + other)
		p.press(" ", "c")
		p.use("Cancel 1 task")
		p.shows("belongs to bob")
		p.press("Escape")
		p.visit("workers", "w1")
		p.lacks("Drain")
		p.visit("queues", "default open")
		p.lacks("Pause", "Edit", "Add a limit")
		return
	}
	p.use("Release")
	p.reports("Released task " + other)

	p.visit("workers/w1")
	p.use("Drain")
	p.confirm("Drained w1.")
	c.eventually(`w1\S* +drained`, "workers")
	p.use("Undrain")
	p.reports("Undrained w1.")

	p.visit("queues")
	p.use("#queues: Pause")
	p.confirm("Paused the queue default.")
	p.use("#queues: Resume", "#queues: Edit")
	p.fill("Concurrency limit", "9")
	p.confirm("Updated the queue default.")
	c.eventually(`default +open +1 +9`, "queue")
	p.use("Add a limit")
	p.fill("Name", "license", "Amount", "3")
	p.confirm("Set the limit license.")
	p.use("#limits: Edit")
	p.fill("Amount", "5", "Per", "1m")
	p.confirm("Set the limit license.")
	p.shows("5/")
	p.use("Remove")
	p.confirm("Removed the limit license.")
	p.shows("No limits.")
	p.visit("audit?user=admin", "admin admin drain w1", "admin admin limit rm license")
}

// TestInteropBrowserAccessibility checks every view with axe-core, on a desktop in light mode and on a phone in
// dark mode.
func TestInteropBrowserAccessibility(t *testing.T) {
	t.Parallel()
	c := newClusterWithWorkers(t)
	s, p := c.newScene("axe"), newBrowser(t).signIn(c.urls[0], c.tokens["admin"])
	p.eval(axeSource(t))
	check := func() {
		p.until("the page has loaded", `!$('.loading')`)
		p.emulate(1360, false)
		p.checkAccessibility()
		p.emulate(390, true)
		p.until("the page fits a phone", `document.documentElement.scrollWidth <= 390`)
		p.checkAccessibility()
		p.emulate(1360, false)
	}
	for _, v := range s.views() {
		p.visit(v.path, append(v.public, v.private)...)
		check()
	}
	p.eval(`document.activeElement.blur()`)
	p.press("?")
	p.shows("Keyboard shortcuts")
	check()
	p.press("Escape")
	p.use("body: Sign out")
	p.shows("Sign in to mw")
	check()
	p.checkFaults()
}

// TestInteropBrowserFailures kills a worker and then the active master under the open pages of every role.
func TestInteropBrowserFailures(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	first, b := must(c.StartWorker("first", 1)), newBrowser(t)
	began := time.Now()
	id := c.as("alice", "submit", "-d", "--name", "ticker", `while :; do echo "tick on $MW_WORKER"; test -e `+c.dir+`/later && echo later; sleep .2; done`)
	var direct, proxied []*tab // as alice, admin and viewer
	proxy, standby := c.nginx(), b.signIn(c.urls[1], c.tokens["viewer"])
	for _, user := range []string{"alice", "admin", "viewer"} {
		direct, proxied = append(direct, b.signIn(c.urls[0], c.tokens[user])), append(proxied, b.signIn(proxy, c.tokens[user]))
	}
	all := slices.Concat(direct, proxied)
	for _, p := range all {
		p.visit("tasks/"+id, "running first")
	}
	proxied[0].shows("tick on first")
	must(c.StartWorker("second", 1))
	must(0, first.Kill())
	proxied[0].shows("attempt 2 on second", "tick on second")
	timeline := "timeline?from=" + began.UTC().Format(time.RFC3339)
	standby.visit(timeline, "first died", "task "+id+" ticker from first")
	standby.until("an arrow leads from the lost attempt", `$('.move') && $('.attempt.warning rect').width.baseVal.value > 2`)
	standby.visit("timeline")
	standby.until("the timeline opens on the recent work", `textOf($('.tabs [aria-current]')) === 'Recent' &&
		$('.attempt.warning rect')?.x.baseVal.value < $('.lanes svg').width.baseVal.value / 2`)
	standby.visit("cluster", "standby")

	must(0, c.masters[0].Kill())
	c.file("later", "")
	for _, p := range direct {
		p.shows("Reconnecting")
	}
	for _, p := range proxied[:2] {
		p.until("the output continues", `textOf($('.terminal')).includes('later')`)
	}
	standby.until("the standby has taken over", `$$('#masters tbody tr').length === 1 && textOf($('#masters')).includes('`+c.urls[1]+`')`)
	proxied[0].press("c")
	proxied[0].confirm("Cancelled task " + id)
	standby.visit(timeline, "task "+id+" ticker from first")

	must(0, c.masters[0].Start())
	for _, p := range all {
		p.until("the page has recovered", `!textOf(document.body).includes('Reconnecting') && textOf($('.heading .state')) === 'cancelled'`)
		p.checkFaults()
	}
	standby.checkFaults()
}

func TestInteropBrowserSignIn(t *testing.T) {
	t.Parallel()
	// The second master uses the self-signed certificate of package httptest.
	site := httptest.NewTLSServer(http.NotFoundHandler())
	site.Close()
	c := newCluster(t, map[string]string{"m2": "--api-cert " + writeCertificate(t, site.TLS.Certificates[0])})
	c.urls = []string{c.urls[0], strings.Replace(c.urls[1], "http:", "https:", 1)}
	b := newBrowser(t)
	held := c.as("alice", "submit", "-d", "--hold", "true")

	// A shared link survives the sign-in, and a revoked token ends the session.
	p := b.open(c.urls[1] + "/#/tasks/" + held)
	p.fill("Token", "wrong")
	p.press("Enter")
	p.shows("the token is unknown")
	p.fill("Token", c.tokens["bob"])
	p.press("Enter")
	p.shows("Task "+held, "bob user")
	c.mw("token", "revoke", "bob")
	p.shows("Sign in to mw", "revoked")

	// "mw ui" passes a file to the browser, over both kinds of connection.
	for user, env := range map[string][]string{"alice user": {"MW_URL=" + c.urls[0], "MW_TOKEN=" + c.tokens["alice"]}, "carol admin": {"MW_USER=carol"}} {
		argument := filepath.Join(t.TempDir(), "argument")
		c.output(c.command(append(env, "BROWSER="+c.file("browser", "#!/bin/sh\necho \"$1\" >"+argument)), "ui"))
		b.open("file://"+c.awaitFile(argument, `/.*\.html`)).shows(user, "Overview")
	}

	// A sign-out revokes the sign-in of "mw ui", but not a pasted token.
	status := func(token string) int {
		r := must(http.NewRequest(http.MethodGet, c.urls[0]+"/v1/whoami", nil))
		r.Header.Set("Authorization", "Bearer "+token)
		response := must(http.DefaultClient.Do(r))
		defer response.Body.Close()
		return response.StatusCode
	}
	_, secret, _ := strings.Cut(c.output(c.command([]string{"MW_URL=" + c.urls[0], "MW_TOKEN=" + c.tokens["alice"]}, "ui", "--print")), "#token=")
	p = b.signIn(c.urls[0], secret)
	p.visit("tree", "Page not found")
	p.eval(`(window.working = fetch, window.fetch = () => Promise.reject(new TypeError()), true)`)
	p.use("body: Sign out")
	p.shows("its revocation failed")
	p.eval(`(window.fetch = working, true)`)
	p.use("Sign out again")
	p.until("the sign-out has succeeded", `!$('.error')`)
	p.fill("Token", c.tokens["alice"])
	p.press("Enter")
	p.shows("alice user")
	p.use("body: Sign out")
	p.shows("Sign in to mw")
	if got := [2]int{status(secret), status(c.tokens["alice"])}; got != [2]int{401, 200} {
		t.Errorf("the sign-in and the token get the statuses %v, want 401 and 200", got)
	}

	// The link in the master's log signs in an administrator, who can browse znodes.
	p = b.open(c.awaitLog(c.masters[0], `http://[0-9.:]+/\?key=\w+`))
	p.shows("Overview", "New task")
	p.visit("cluster", "Browse znodes")
	p.visit("tree?path=/tasks", "task-0")
	p.visit("tree?path=/tokens/alice", "Masked")
	p.visit("tasks/"+held, "Task "+held+" held")
	p.use("Cancel")
	p.confirm("Cancelled task " + held)
	p.checkFaults()
}

func writeCertificate(t *testing.T, cert tls.Certificate) string {
	path := filepath.Join(t.TempDir(), "api.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(cert.PrivateKey))})...)
	must(0, os.WriteFile(path, text, 0o600))
	return path
}

func TestInteropBrowserCopyKeepsOptions(t *testing.T) {
	t.Parallel()
	c, b := newClusterWithWorkers(t), newBrowser(t)
	id := c.as("alice", "submit", "-d", "--queue=nobody", "--nodes=2", "--timeout=1h", "--signal=group:USR1@90",
		"--retries=1", "--backoff=2s..5m", "--on-failure=echo failed", "true")
	p := b.in(t).signIn(c.urls[0], c.tokens["alice"])
	p.visit("submit?copy="+id, "The copy has no")
	p.use("Submit")
	p.shows("Why this task is waiting")
	copied := c.mw("status", "-o", "json", p.eval(`location.hash.split('/').pop()`))
	for _, want := range []string{`"nodes":2`, `"USR1","before":90,"to":"group"`, `"first":2,"most":300`, `"echo failed"`} {
		if !strings.Contains(copied, want) {
			t.Errorf("the copy lacks %s: %s", want, copied)
		}
	}
}
