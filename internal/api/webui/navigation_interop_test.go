package webui_test

import "fmt"

// The functions in this file are parts of TestInteropBrowserUI that change nothing, so every role runs them.

// A backlog holds waiting tasks that need several pages. They belong to alice.
type backlog struct{ workflow, array string }

func (c *cluster) newBacklog() backlog {
	text := "name: long\ntasks:\n  page-0: {run: 'true', hold: true}\n"
	for i := 1; i <= 60; i++ {
		text += fmt.Sprintf("  page-%d: {run: 'true', after: page-0}\n", i)
	}
	c.as("alice", "submit", "-d", "--file", c.file("long.yaml", text))
	return backlog{c.as("alice", "ps", "--name", "long", "-o", "id"), c.as("alice", "submit", "-d", "--hold", "--array", "1-6000", "true")}
}

func testTaskFilters(p *tab, s scene, user string) {
	p.press("3")
	p.fill("Owner", "alice", "Queue", "default", "Worker", "w1", "Label", "scene="+s.word)
	p.chooseLast("Period")
	p.hasInURL("owner=alice", "queue=default", "worker=w1", "label=scene", "since=7d")
	p.rows("Tasks", 1)
	p.chooseLast("State")
	p.shows("No tasks match the filters.")
	p.use("Clear filters", "Mine")
	p.hasInURL("tasks?owner=" + user)

	p.search("page-")
	p.use("Waiting 61")
	p.hasInURL("state=waiting")
	p.rows("Tasks", 50)
	p.use("Next")
	p.rows("Tasks", 11)
	p.use("First page")
	p.rows("Tasks", 50)
	p.press("j", "j", "k", "Enter")
	p.until("the first row is open", `textOf($('h1')) === 'page-60'`)
	p.search(s.train)
	p.shows("Peak memory")
}

func testListFilters(p *tab, s scene, user string) {
	p.visit("workers")
	p.fill("Name or label", "sick")
	p.rows("Workers", 1)

	p.visit("schedules")
	p.fill("Name or owner", "unknown")
	p.shows("No schedules match.")
	p.visit("schedules/" + s.schedule)
	p.follow(`.run-grid tr:not(:first-child) .cell.failed`)
	p.until("the failed step is open", `textOf($('h1')) === 'transform'`)

	p.visit("audit?limit=1")
	p.use("Show more")
	p.hasInURL("limit=301")
	p.fill("User", "nobody", "Task ID", s.run)
	p.chooseLast("Time range")
	p.hasInURL("user=nobody", "task="+s.run, "since=7d")
	p.shows("No entries.")
	if user == "admin" {
		p.visit("tree", "Children", "tasks")
	} else {
		p.visit("tree", "Page not found")
	}
}

func testCharts(p *tab) {
	p.visit("")
	p.use("24h")
	p.hasInURL("from=24h")
	p.shows("Backlog")
	p.chooseLast("Queue")
	p.shows("in this queue")
	p.until("a chart has the focus", `$('.chart canvas') && ($('.chart').focus(), true)`)
	p.press("ArrowLeft")
	p.until("a tooltip is shown", `textOf($('.tooltip')).includes('Waiting: ')`)
	p.zoom(".chart .u-over")
	p.follow(`#problems a[href="#/workers/sick"]`)
	p.shows("This worker is unhealthy")

	p.visit("timeline?from=24h")
	p.fill("Worker", "w1", "Queue", "default")
	p.hasInURL("worker=w1", "queue=default")
	p.until("the timeline has one lane and the focus", `$$('.lane-name').length === 1 && $('.attempt') && ($('.lanes > div').focus(), true)`)
	p.press("ArrowRight")
	p.until("a tooltip is shown", `textOf($('.tooltip')).includes('attempt')`)
	p.repeat("a bar opens its task or zooms in", `!location.hash.includes('from=24h')`, func() { p.press("ArrowRight", "Enter") })
	p.visit("timeline?from=24h")
	p.zoom(".lanes svg")

	// The page is not drawn between these events, as on a slow machine.
	p.visit("timeline?from=24h")
	p.until("a bar is drawn and dragged", `(bar => bar !== null && [['mousedown', 0], ['mouseup', -20], ['click', -20]].map(([type, dx]) =>
		bar.dispatchEvent(new MouseEvent(type, {bubbles: true, clientX: bar.getBoundingClientRect().x + dx}))).length > 0)($('.attempt rect'))`)
	p.until("a drag within a bar zooms in", `location.hash.startsWith('#/timeline') && location.hash.includes('to=')`)
}

func testGraphsAndMaps(p *tab, s scene, b backlog, user string) {
	p.visit("tasks/" + s.run)
	p.use("Failed 1")
	p.rows("Steps", 1)
	p.use("Show step")
	p.until("the failed step is open", `textOf($('h1')) === 'transform'`)

	p.visit("tasks/"+b.workflow, "61 steps")
	p.follow(`.node[title="page-*"]`)
	p.shows("1–50 of 60")
	p.use("Next")
	p.rows("Steps", 10)
	p.use("Previous")
	p.rows("Steps", 50)
	p.use("Clear the filter “page-*”")
	p.shows("1–50 of 61")
	p.fill("Step name", "page-60")
	p.rows("Steps", 1)

	p.visit("tasks/"+b.array, "Each cell holds 2 elements")
	if user == "viewer" {
		p.lacks(privileged...)
	} else {
		p.use("Next")
		p.shows(b.array + ".100")
	}
	p.until("the map has the focus", `($('.element-map').focus(), true)`)
	p.press("ArrowRight", "Enter")
	p.shows("Elements 1–2000")
	p.use("Show all")
	p.shows("Each cell holds 2 elements")
}

func testSession(p *tab, token, user string) {
	p.use("body: Shortcuts")
	p.confirm("")
	p.use("body: Sign out")
	p.shows("Sign in to mw")
	p.fill("Token", token)
	p.press("Enter")
	p.until("the user is signed in", `textOf($('.account strong')) === `+quote(user))
}
