package clustertest_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

// A ruleTest is a promtool test. It maps a minute to the alerts that fire at that time.
type ruleTest struct {
	name   string
	series []series
	firing map[int][]string
}

func runRuleTests(t *testing.T, all []ruleTest) {
	t.Helper()
	reference.Install(t, "/usr/bin/promtool", "prometheus")
	var text strings.Builder
	fmt.Fprintf(&text, "rule_files: [%s]\nevaluation_interval: 1m\ntests:\n", must(filepath.Abs(deploy+"alerts.yml"))(t))
	for _, test := range all {
		fmt.Fprintf(&text, "- name: %q\n  interval: 1m\n  input_series:\n", test.name)
		for _, s := range test.series {
			fmt.Fprintf(&text, "  - {series: '%s', values: '%s'}\n", s.name, s.values)
		}
		text.WriteString("  promql_expr_test:\n")
		for minute, alerts := range test.firing {
			var samples []string
			for _, name := range alerts {
				samples = append(samples, fmt.Sprintf(`{labels: '{alertname="%s"}', value: 1}`, name))
			}
			// promtool's report has the expression, but not the name of the test.
			fmt.Fprintf(&text, "  - {expr: %q, eval_time: %dm, exp_samples: [%s]}\n",
				`count by (alertname) (ALERTS{alertstate="firing"}) # `+test.name, minute, strings.Join(samples, ", "))
		}
	}
	testRules(t, text.String())
}

// withGap makes a series absent from minute "from" until before minute "to".
func withGap(t *testing.T, s series, from, to int) series {
	t.Helper()
	var values []string
	for _, field := range strings.Fields(s.values) {
		run, times, isRun := strings.Cut(field, "x")
		if !isRun {
			values = append(values, field)
			continue
		}
		var value, step float64
		var n int
		_, _ = fmt.Sscanf(run, "%g%g", &value, &step) // The step is optional.
		must(fmt.Sscan(times, &n))(t)
		for i := range n + 1 {
			values = append(values, fmt.Sprintf("%f", value+float64(i)*step))
		}
	}
	for i := from; i < to; i++ {
		values[i] = "_"
	}
	values[from] = "stale"
	return series{s.name, strings.Join(values, " ")}
}

// Every alert keeps firing if its metrics miss a scrape, as in a failover or a restart.
func TestInteropAlertsOutlastAMissedScrape(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	var tests []ruleTest
	for _, c := range alertCases {
		// The series "up" has no gaps. A server's lag ends with its leader's term, and a healthy cluster has no alert.
		if strings.HasPrefix(c.series.name, "up{") || c.alert == "MwServerLags" || c.alert == "" || c.quiet > c.fires {
			continue
		}
		alerts := []string{c.alert}
		if c.alert == "MwFailuresRise" {
			alerts = append(alerts, "MwTaskFailed")
		}
		test := ruleTest{name: c.what, firing: map[int][]string{c.fires + 1: alerts, c.fires + 2: alerts}}
		for _, s := range healthy {
			if s.name == c.series.name {
				s = c.series
			}
			test.series = append(test.series, withGap(t, s, c.fires+1, c.fires+2))
		}
		tests = append(tests, test)
	}
	runRuleTests(t, tests)
}

// The processes of a healthy cluster have counted many failures long ago. No gap in the data makes them look new.
func TestInteropAlertsIgnoreOldEvents(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	old := []series{
		{`process_start_time_seconds{instance="m1"}`, "-86400x80"},
		{`mw_tasks_ended_total{instance="m1",queue="night",name="load",status="failed"}`, "40x80"},
		{`mw_worker_deaths_total{instance="m1"}`, "9x80"},
		{`mw_hooks_failed_total{instance="m1"}`, "9x80"},
		{`mw_hooks_failed_timestamp_seconds{instance="m1"}`, "-3600x80"},
		{`mw_journal_sweeps_failed_total{instance="m1"}`, "9x80"},
		{`watches_refused_total{instance="zk1"}`, "9x80"},
	}
	base := slices.DeleteFunc(slices.Clone(healthy), func(s series) bool {
		return slices.ContainsFunc(old, func(o series) bool { return o.name == s.name })
	})
	quiet := make(map[int][]string)
	for minute := range 70 {
		quiet[minute] = nil
	}
	var tests []ruleTest
	for name, gap := range map[string][2]int{
		"Prometheus starts without data": {0, 30},
		"one scrape fails":               {30, 31},
		"a gap of 7 minutes":             {30, 37},
		"a gap of 25 minutes":            {20, 45},
	} {
		test := ruleTest{name, slices.Clone(base), quiet}
		for _, s := range old {
			test.series = append(test.series, withGap(t, s, gap[0], gap[1]))
		}
		tests = append(tests, test)
	}
	for name, counts := range map[string]string{"a restart": "40x29 stale 0x40", "a restart that ends a series": "40x29 stale"} {
		tests = append(tests, ruleTest{name, []series{
			{"mw_master_leading", "1x80"},
			{old[0].name, "-86400x29 stale 1830x40"}, {old[1].name, counts}, {old[2].name, counts},
		}, quiet})
	}
	runRuleTests(t, tests)
}

// A fault that is too short for its alert stays too short if a failover follows, or if the repair removes its series.
func TestInteropAlertsDoNotProlongShortFaults(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	var tests []ruleTest
	for name, minutes := range map[string]int{
		`mw_store_state{state="unavailable",`: 2, `mw_backlog_full{`: 1, `mw_backlog_high{`: 5, `mw_workers{state="unhealthy",`: 5,
		`mw_tasks_disconnected{`: 10, `mw_hooks_blocked{`: 5, `mw_order_keys_blocked{`: 5,
		`mw_schedule_waits_blocked{`: 5, `mw_store_warning{kind="space",`: 15, `mw_store_warning{kind="collection",`: 30,
	} {
		tests = append(tests, ruleTest{name, []series{
			{"mw_master_leading", "1x40"},
			{name + `instance="m1"}`, fmt.Sprintf("1x%d stale", minutes-1)},
			{`mw_workers{instance="m2",state="ready"}`, fmt.Sprintf("_x%d 1x9", minutes)},
			{`mw_store_state{instance="m2",state="ok"}`, fmt.Sprintf("_x%d 1x9", minutes)},
		}, map[int][]string{minutes: nil, minutes + 1: nil}})
	}
	runRuleTests(t, tests)
}

func TestInteropAlertsAcrossFailoversAndDeploys(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	steady := func(more ...series) []series {
		return append(more, series{"mw_master_leading", "1x80"}, series{`mw_workers{state="ready"}`, "1x80"})
	}
	// The active master is m1 until minute 12, and m2 from minute 14.
	failover := func(more ...series) []series {
		return append(more,
			series{`mw_master_leading{instance="m1"}`, "1x12 stale"}, series{`mw_master_leading{instance="m2"}`, "0x13 1x60"},
			series{`mw_workers{instance="m1",state="ready"}`, "1x12 stale"}, series{`mw_workers{instance="m2",state="ready"}`, "_x14 1x60"})
	}
	const onM1, onM2 = `mw_tasks_unserved{instance="m1",queue="q",handler="h"}`, `mw_tasks_unserved{instance="m2",queue="q",handler="h"}`
	unserved, dropped, deadlock := []string{"MwTasksUnserved"}, []string{"MwFailuresDropped"}, []string{"MwOrderKeyDeadlock"}
	runRuleTests(t, []ruleTest{
		{"a failover does not delay the alert, and the repair ends it",
			failover(series{onM1, "_x11 5 5 stale"}, series{onM2, "_x14 5x6 stale"}),
			map[int][]string{13: nil, 14: unserved, 20: unserved, 21: nil}},
		{"a repair during a failover", failover(series{onM1, "_x11 5 5 stale"}), map[int][]string{13: nil, 14: nil, 15: nil}},
		{"several short deploys", steady(series{onM1, "_x11 5 5 5 stale 5 5 5 stale"}),
			map[int][]string{13: nil, 14: nil, 15: nil, 17: nil, 18: nil}},
		{"the new master has not read the history", failover(
			series{`mw_history_failures_dropped_timestamp_seconds{instance="m1"}`, "0x5 300x6 stale"},
			series{`mw_history_failures_dropped_timestamp_seconds{instance="m2"}`, "_x14 0x2 300x60"},
		), map[int][]string{12: dropped, 13: dropped, 16: dropped, 17: dropped, 65: nil}},
		{"the new master has not found a deadlock yet", []series{
			{"mw_master_leading", "1x40"}, {`mw_workers{state="ready"}`, "1x40"},
			{`mw_order_key_deadlocks{instance="m1"}`, "1x12 stale"}, {`mw_order_key_deadlocks{instance="m2"}`, "_x13 0 1x5 0x9"},
		}, map[int][]string{12: deadlock, 13: deadlock, 14: deadlock, 20: nil}},
		{"two deaths are not three", steady(series{"mw_worker_deaths_total", "0x20 2x30"}), map[int][]string{21: nil, 30: nil}},
		{"a short burst of submits", steady(series{"mw_task_ids_left", "1700000000-60000x80"}), map[int][]string{30: nil}},
		{"1,000 tasks per second for a day", []series{{"mw_master_leading", "1x1460"}, {"mw_task_ids_left", "1800000000-60000x1460"}},
			map[int][]string{1440: nil, 1456: {"MwTaskIDsRunOut"}}},
	})
}
