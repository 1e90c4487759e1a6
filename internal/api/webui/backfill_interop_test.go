package webui_test

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

// TestInteropBrowserBackfill backfills a schedule across the end of daylight saving time, in a browser with another time zone.
func TestInteropBrowserBackfill(t *testing.T) {
	t.Parallel()
	c, b := newCluster(t, nil), newBrowser(t)
	must(c.StartWorker("w1", 2))
	c.as("alice", "cron", "add", "load", "30 2 * 10 *", "--zone", "Europe/Berlin", "--file", c.file("load.yaml", `{version: 2, tasks: {extract: {run: "true"}}}`))
	c.as("alice", "cron", "pause", "load")
	printed := c.as("alice", "cron", "backfill", "load", "--from", "2025-10-27", "--to", "2025-10-27")
	existing := must(task.ParseID(strings.Fields(printed)[0])).Short()
	c.wait(existing)
	signIn := func(user string) *tab {
		p := b.signIn(c.urls[0], c.tokens[user])
		p.call(p.session, "Emulation.setTimezoneOverride", map[string]any{"timezoneId": "America/Los_Angeles"}, nil)
		p.visit("schedules/load", "Scheduled times in Europe/Berlin", "2025-10-27 02:30:00 +01:00")
		return p
	}
	p := signIn("alice")
	lists := func(selector string, want ...string) {
		t.Helper()
		text := strings.Join(want, ", ")
		p.until(selector+" lists "+text, `$$(`+quote(selector)+`).map(textOf).join(', ') === `+quote(text))
	}
	preview := func(from, to string) {
		t.Helper()
		p.fill("From", from, "To", to)
		p.use("Preview")
	}
	p.eval(axeSource(t))

	t.Log("a wrong period leaves the dialog open")
	p.use("Backfill")
	preview("2025-10-25", "monday")
	p.shows(`to: invalid time "monday"`)
	preview("2025-11-01", "2025-11-30")
	p.shows("no past time in this period")
	p.checkAccessibility()

	t.Log("the preview submits nothing")
	preview("2025-10-25", "2025-10-28")
	lists(".backfill-plan li", "2025-10-25 02:30:00 +02:00 runs", "2025-10-26 02:30:00 +02:00 runs",
		"2025-10-27 02:30:00 +01:00 omitted: run "+existing, "2025-10-28 02:30:00 +01:00 runs")
	p.checkAccessibility()
	if runs := c.as("alice", "cron", "history", "load"); strings.Count(runs, "task-") != 1 {
		t.Errorf("the runs after a preview are:\n%s", runs)
	}
	p.use("Submit 3 runs")
	p.reports("Submitted 3 runs of load")
	p.until("the focus has returned", `document.activeElement === control('Backfill')`)

	t.Log("the runs are in the order of their times")
	lists("#runs .row-link", "2025-10-28 02:30:00 +01:00", "2025-10-27 02:30:00 +01:00", "2025-10-26 02:30:00 +02:00", "2025-10-25 02:30:00 +02:00")
	lists(".run-grid thead th", "Step", "Oct 25 02:30 +02:00", "Oct 26 02:30 +02:00", "Oct 27 02:30 +01:00", "Oct 28 02:30 +01:00")
	p.until("all runs have succeeded", `$$('#runs .state.done').length === 4`)
	p.follow("#runs tr:last-child .row-link")
	p.shows("scheduled for 2025-10-25 02:30:00 +02:00")
	p.follow(".node")
	p.shows("Attempts", "Scheduled for 2025-10-25 02:30:00 +02:00")

	t.Log("successful times run again only on request")
	p.visit("schedules/load")
	p.use("Backfill")
	preview("2025-10-25", "2025-10-25 02:30")
	p.shows("Nothing to backfill")
	p.use("Back")
	p.focus("Also run successful times (--all)")
	p.press(" ")
	p.use("Preview", "Submit 1 run")
	p.reports("Submitted 1 run of load")
	p.rows("Runs", 5)

	t.Log("after a change of the times, the preview warns, and earlier times fill a second page")
	c.as("alice", "cron", "add", "load", "0 4 * 10 *", "--zone", "Europe/Berlin", "true")
	p.use("Backfill")
	preview("2025-10-27", "2025-10-27")
	p.shows("Run " + existing + " has succeeded for 2025-10-27 02:30:00 +01:00, which is not one of these times")
	p.use("Back")
	preview("2025-10-01", "2025-10-17")
	p.use("Submit 17 runs")
	p.reports("Submitted 17 runs")
	p.until("the first page has all new runs", `textOf($('#runs tr:last-child .row-link')) === '2025-10-03 04:00:00 +02:00'`)
	p.use("#runs: Next")
	lists("#runs .row-link", "2025-10-02 04:00:00 +02:00", "2025-10-01 04:00:00 +02:00")
	p.checkFaults()

	for _, user := range []string{"bob", "viewer"} {
		signIn(user).lacks("Backfill")
	}
	p = signIn("admin")
	p.use("Backfill")
	preview("2025-10-31", "2025-10-31")
	p.use("Submit 1 run")
	p.reports("Submitted 1 run of load")
	c.eventually(`admin +admin +verified +cron backfill`, "audit")
}
