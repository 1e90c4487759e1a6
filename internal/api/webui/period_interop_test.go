package webui_test

import "testing"

func TestInteropBrowserFiltersByTime(t *testing.T) {
	t.Parallel()
	c, b := newClusterWithWorkers(t), newBrowser(t)
	c.as("alice", "submit", "-d", "--hold", "true")
	p := b.signIn(c.urls[0], c.tokens["alice"])
	p.visit("tasks?since=2h")
	p.shows("since 2h")
	p.rows("Tasks", 1)

	// The field has the local time, and the URL has the time in UTC.
	p.call(p.session, "Emulation.setTimezoneOverride", map[string]any{"timezoneId": "Asia/Tokyo"}, nil)
	p.visit("tasks?since=2020-01-05T03:00:00Z")
	p.until("the field has the local time", `$$('input[name=since]')[0].value === '2020-01-05T12:00'`)
	p.eval(`$$('input[name=until]').forEach(field => { field.value = '2020-01-06T12:00'; field.dispatchEvent(new Event('change')); })`)
	p.hasInURL("since=2020-01-05T03", "until=2020-01-06T03")
	p.shows("No tasks match the filters.")
	p.use("Clear filters")
	p.rows("Tasks", 1)
	p.checkFaults()
}
