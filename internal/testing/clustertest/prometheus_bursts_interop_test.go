package clustertest_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

// Prometheus does not count the first value of a series as an increase. The alerts must count it,
// because a burst can be over before the first scrape of its series.
func TestInteropAlertsFireForBursts(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	reference.Install(t, "/usr/bin/promtool", "prometheus")
	ended := func(status, values string) series {
		return series{`mw_tasks_ended_total{queue="night",name="load",status="` + status + `"}`, values}
	}
	const old, appears = "0x30 ", "_x31 " // Each burst is first scraped in minute 31.
	started := func(values string) series { return series{"process_start_time_seconds", values} }
	running, young := started("-3600x60"), started(appears+"1830x30")
	tests := "rule_files: [" + must(filepath.Abs(deploy+"alerts.yml"))(t) + "]\nevaluation_interval: 1m\ntests:\n"
	for _, c := range []struct {
		what, alert string
		series      []series
	}{
		{"failures in a known series", "MwFailuresRise", []series{ended("failed", old+"40x30")}},
		{"failures in a new series", "MwFailuresRise", []series{running, ended("failed", appears+"40x30"), ended("done", appears+"0x30")}},
		{"a new series in a new Prometheus", "MwFailuresRise", []series{started("_x29 -3600x30"), ended("failed", appears+"40x30")}},
		{"the first timeouts", "MwFailuresRise", []series{running, ended("timed_out", appears+"40x30"), ended("done", "0+1x60")}},
		{"failures that skip many dependents", "MwFailuresRise", []series{ended("failed", old+"40x30"), ended("skipped", old+"400x30")}},
		{"failures on a worker that exits", "MwFailuresRise", []series{started(appears + "1830 stale"), ended("failed", appears+"40 stale")}},
		{"few failures on a new worker", "", []series{young, ended("failed", appears+"40x30"), ended("done", appears+"4000x30")}},
		{"few failures before a restart", "", []series{
			started("-3600x32 1950x30"), ended("failed", old+"40 40 0x30"), ended("done", old+"4000 4000 5x30"),
		}},
		{"one failed scrape", "", []series{ended("failed", "0x2 40x13 stale 40x40")}},
		{"deaths before the first scrape of a master", "MwWorkersDie", []series{young, {"mw_worker_deaths_total", appears + "3x30"}}},
		{"failures in a scrape that drops the start time", "MwFailuresRise", []series{ended("failed", appears+"40x30")}},
		{"deaths in a scrape that drops the start time", "MwWorkersDie", []series{{"mw_worker_deaths_total", appears + "3x30"}}},
		{"a hook fails just after a takeover", "MwHookFailed", []series{{"mw_hooks_failed_timestamp_seconds", appears + "1830x30"}}},
	} {
		tests += fmt.Sprintf("- name: %s\n  interval: 1m\n  input_series:\n  - {series: mw_master_leading, values: 1x60}\n", c.what)
		for _, s := range c.series {
			tests += fmt.Sprintf("  - {series: '%s', values: '%s'}\n", s.name, s.values)
		}
		tests += "  promql_expr_test:\n"
		for minute, fires := range map[int]bool{30: false, 31: true, 32: true, 40: true, 50: false} {
			tests += fmt.Sprintf("  - expr: count by (alertname) (ALERTS{alertname!='MwTaskFailed'})\n    eval_time: %dm\n", minute)
			if fires && c.alert != "" {
				tests += fmt.Sprintf("    exp_samples: [{labels: '{alertname=\"%s\"}', value: 1}]\n", c.alert)
			}
		}
	}
	testRules(t, tests)
}

// One final failure triggers MwTaskFailed for its queue and name, for 15 minutes.
func TestInteropAlertsFireForOneFailure(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	reference.Install(t, "/usr/bin/promtool", "prometheus")
	tests := "rule_files: [" + must(filepath.Abs(deploy+"alerts.yml"))(t) + "]\nevaluation_interval: 1m\ntests:\n"
	const restartWithSameCount = "a restarted process that reaches its earlier count"
	for _, c := range []struct {
		what, status, values string // Each change is first scraped in minute 31.
		fires                bool
	}{
		{"a known series", "failed", "0x30 1x30", true},
		{"a series with earlier failures", "failed", "7x30 8x30", true},
		{"a new series", "failed", "_x31 1x30", true},
		{"a restarted process", "failed", "7x30 1x30", true},
		{restartWithSameCount, "failed", "1x29 stale 1x30", true},
		{"a process that exits", "timed_out", "_x31 1 stale", true},
		{"a poison task", "dead", "_x31 1x30", true},
		{"a lost task", "lost", "_x31 1x30", true},
		{"an expired task", "expired", "_x31 1x30", true},
		{"a new series without failures", "failed", "_x31 0x30", false},
		{"a cancelled task", "cancelled", "_x31 1x30", false},
		{"a skipped task", "skipped", "_x31 1x30", false},
	} {
		started := "-3600x60"
		if c.what == restartWithSameCount {
			started = "-3600x29 stale 1830x30"
		}
		tests += fmt.Sprintf(`- name: %s
  interval: 1m
  input_series:
  - {series: 'process_start_time_seconds{instance="m2"}', values: '%s'}
  - {series: 'mw_tasks_ended_total{instance="m2",queue="night",name="load",status="%s"}', values: '%s'}
  - {series: 'mw_tasks_ended_total{instance="m2",queue="night",name="load",status="done"}', values: '0+100x60'}
  - {series: 'mw_tasks_ended_total{instance="m2",queue="night",name="mail",status="failed"}', values: '0x60'}
  promql_expr_test:
`, c.what, started, c.status, c.values)
		for minute, fires := range map[int]bool{30: false, 31: true, 40: true, 50: false} {
			tests += fmt.Sprintf("  - expr: ALERTS{alertname='MwTaskFailed'}\n    eval_time: %dm\n", minute)
			if fires && c.fires {
				const alert = `ALERTS{alertname="MwTaskFailed",alertstate="firing",severity="info",queue="night",name="load"}`
				tests += "    exp_samples: [{labels: '" + alert + "', value: 1}]\n"
			}
		}
	}
	testRules(t, tests)
}

// testRules runs a file of promtool tests.
func testRules(t *testing.T, tests string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "tests.yml")
	if err := os.WriteFile(file, []byte(tests), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("/usr/bin/promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
