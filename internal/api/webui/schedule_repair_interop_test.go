package webui_test

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

// TestInteropBrowserScheduleRepair deploys a corrected step, and repairs the schedule's runs in the browser.
func TestInteropBrowserScheduleRepair(t *testing.T) {
	t.Parallel()
	c, b := newCluster(t, nil), newBrowser(t)
	must(c.StartWorker("w1", 2))
	deploy := func(name, load string) {
		c.as("alice", "cron", "apply", c.file(name+".yaml", `{version: 2, schedule: {cron: "0 2 * 10 *", zone: UTC},
			tasks: {extract: "true", load: {after: extract, `+load+`}}}`))
		c.as("alice", "cron", "pause", name)
	}
	backfill := func(name, from, to string) (ids []string) {
		for line := range strings.Lines(c.as("alice", "cron", "backfill", name, "--from", "2025-10-"+from, "--to", "2025-10-"+to)) {
			ids = append(ids, must(task.ParseID(strings.Fields(line)[0])).Short())
		}
		return ids
	}
	deploy("sales", `run: "false"`)
	c.wait(backfill("sales", "02", "03")...)
	deploy("sales", `run: "true"`)
	p := b.signIn(c.urls[0], c.tokens["alice"])
	p.visit("schedules/sales", "Scheduled times in UTC")
	p.eval(axeSource(t))

	t.Log("a retry offers the present definition")
	p.use("Retry")
	p.shows("The definition has changed", "sales")
	p.checkAccessibility()
	p.use("Use the original definition")
	p.shows("The original definition is used.", "(failed)")
	p.use("Back", "Use the present definition")
	p.shows("The present definition is used.", "(changed)")
	p.confirm("Retried workflow")

	t.Log("a backfill reruns one step, and the repaired times do not look failed")
	p.visit("schedules/sales")
	p.until("the retry has succeeded", `$$('#runs .state.done').length === 1`)
	p.use("Backfill")
	p.fill("From", "2025-10-01", "To", "2025-10-03")
	p.chooseLast("Steps")
	p.use("Preview")
	p.shows("The step load and its dependents run again", "omitted: no stored run")
	p.checkAccessibility()
	p.use("Submit 2 runs")
	p.reports("Submitted 2 runs of sales")
	p.until("the reruns have succeeded", `$$('#runs .state.done').length === 3`)
	p.shows("has succeeded for this time")
	p.until("nothing looks failed", `$$('.cell.failed, #runs .state.failed, #runs .error').length === 0`)
	p.lacks("Retry")

	t.Log("a blocked schedule names a cause on a later page")
	deploy("stock", `run: "false", order-key: stock`)
	failed := backfill("stock", "01", "01")
	c.wait(failed...)
	first := backfill("stock", "02", "23")[0]
	p.visit("schedules/stock", "The schedule is blocked", "Run "+first+" for 2025-10-02", `the order key "stock" is blocked`)
	p.checkAccessibility()
	p.checkFaults()
}
