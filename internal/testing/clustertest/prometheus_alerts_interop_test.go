package clustertest_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

const deploy = "../../../deploy/"

// A series is an input series for a promtool test, with one value per minute.
type series struct{ name, values string }

// healthy holds the metrics of a cluster without problems.
var healthy = []series{
	{`mw_master_leading{instance="m1"}`, "1x80"},
	{`mw_workers{state="ready"}`, "2x80"},
	{`mw_workers{state="quarantined"}`, "0x80"},
	{`mw_tasks_disconnected{instance="m1"}`, "0x80"},
	{`mw_queue_waiting{queue="night"}`, "3x80"},
	{`mw_queue_oldest_waiting_seconds{queue="night"}`, "60x80"},
	{`mw_backlog_high{scope="cluster"}`, "0x80"},
	{`mw_backlog_full{scope="queue",name="night"}`, "0x80"},
	{`mw_tasks_ended_total{queue="night",status="done"}`, "0+50x80"},
	{`mw_tasks_ended_total{queue="night",status="failed"}`, "0x80"},
	{`mw_history_failures_dropped_timestamp_seconds{instance="m1"}`, "0x80"},
	{`mw_worker_deaths_total{instance="m1"}`, "0x80"},
	{`mw_hooks_failed_timestamp_seconds{instance="m1"}`, "0x80"},
	{`mw_tasks_unserved{queue="night",handler="load"}`, "0x80"},
	{`mw_token_start_timestamp_seconds{name="shop"}`, "-3e7x80"},
	{`mw_token_expiry_timestamp_seconds{name="shop"}`, "3e6x80"},
	{`mw_order_keys_blocked{instance="m1"}`, "0x80"},
	{`mw_order_key_deadlocks{instance="m1"}`, "0x80"},
	{`mw_schedule_waits_blocked{instance="m1"}`, "0x80"},
	{`mw_tasks_with_unread_messages{instance="m1"}`, "0x80"},
	{`mw_journal_sweeps_failed_total{instance="m1"}`, "0x80"},
	{`mw_hooks_blocked{instance="m1"}`, "0x80"},
	{`mw_task_ids_left{instance="m1"}`, "1700000000-50x80"},
	{`mw_store_state{state="missing"}`, "0x80"},
	{`mw_store_warning{kind="space"}`, "0x80"},
	{`mw_store_warning{kind="collection"}`, "0x80"},
	{`mw_worker_spool_blobs{instance="w1"}`, "0x80"},
	{`up{job="mw-server",instance="zk1"}`, "1x80"},
	{`up{job="mw-agent",instance="h1"}`, "1x80"},
	{`mw_host_agent_up{host="w1"}`, "1x80"},
	{`mw_host_worker_up{host="w1"}`, "1x80"},
	{`member_2_lag{instance="zk1"}`, "3x80"},
	{`fsynctime_sum{instance="zk1"}`, "0+1000x80"},
	{`fsynctime_count{instance="zk1"}`, "0+1000x80"},
	{`watches_refused_total{instance="zk1"}`, "0x80"},
	{`data_disk_available_bytes{instance="zk1"}`, "5e9x80"},
	{`data_disk_size_bytes{instance="zk1"}`, "1e10x80"},
	{`mw_certificate_start_timestamp_seconds{instance="m1"}`, "-3e7x80"},
	{`mw_certificate_expiry_timestamp_seconds{instance="m1"}`, "3e6x80"},
}

// An alertCase is a fault that must trigger one alert.
type alertCase struct {
	alert, what  string
	series       series // replaces the healthy series of the same name
	quiet, fires int    // the alert must not fire in minute "quiet", and must fire in minute "fires"
}

// alertCases lists the faults. Each fault begins in minute 11.
var alertCases = []alertCase{
	{"", "nothing", healthy[0], 10, 70},
	{"MwNoMaster", "the master is stopped", series{`mw_master_leading{instance="m1"}`, "1x10 0x70"}, 12, 13},
	{"MwNoWorker", "the last worker is drained", series{`mw_workers{state="ready"}`, "2x10 0x70"}, 15, 16},
	{"MwWorkerBroken", "a worker loses a mount", series{`mw_workers{state="quarantined"}`, "0x10 1x70"}, 15, 16},
	{"MwTasksDisconnected", "a node loses power", series{`mw_tasks_disconnected{instance="m1"}`, "0x10 1x70"}, 20, 21},
	{"MwTaskWaitsTooLong", "no worker meets a task's requirements", series{`mw_queue_oldest_waiting_seconds{queue="night"}`, "0+60x80"}, 65, 66},
	{"MwMemoryBudgetHigh", "journals fill the servers", series{`mw_memory_budget_ratio{instance="m1"}`, "0x10 0.8x70"}, 15, 16},
	{"MwMemoryBudgetFull", "a flood fills the servers", series{`mw_memory_budget_ratio{instance="m1"}`, "0x10 1x70"}, 11, 12},
	{"MwBacklogHigh", "a client submits in a loop", series{`mw_backlog_high{scope="cluster"}`, "0x10 1x70"}, 15, 16},
	{"MwBacklogFull", "a queue reaches its limit", series{`mw_backlog_full{scope="queue",name="night"}`, "0x10 1x70"}, 11, 12},
	{"MwFailuresRise", "a shared dependency is broken", series{`mw_tasks_ended_total{queue="night",status="failed"}`, "0x10 0+40x70"}, 11, 17},
	{"MwTaskFailed", "one task fails", series{`mw_tasks_ended_total{queue="night",status="failed"}`, "0x10 1x70"}, 10, 11},
	{"MwFailuresDropped", "failures fill the history", series{`mw_history_failures_dropped_timestamp_seconds{instance="m1"}`, "0x10 660x70"}, 10, 11},
	{"MwFailuresDropped", "an hour passes after the last drop", series{`mw_history_failures_dropped_timestamp_seconds{instance="m1"}`, "0x10 660x70"}, 71, 70},
	{"MwHookFailed", "the mail server is down", series{`mw_hooks_failed_timestamp_seconds{instance="m1"}`, "0x10 660x70"}, 10, 11},
	{"MwHookFailed", "15 minutes pass after the failure", series{`mw_hooks_failed_timestamp_seconds{instance="m1"}`, "0x10 660x70"}, 26, 25},
	{"MwTasksUnserved", "a pool dies", series{`mw_tasks_unserved{queue="night",handler="load"}`, "0x10 20x70"}, 13, 14},
	{"MwTokenExpires", "a token has 30 days left", series{`mw_token_expiry_timestamp_seconds{name="shop"}`, "2592630x80"}, 15, 16},
	{"MwOrderKeyBlocked", "a failed task blocks its key", series{`mw_order_keys_blocked{instance="m1"}`, "0x10 1x70"}, 15, 16},
	{"MwOrderKeyDeadlock", "a task waits for a grandchild with its key", series{`mw_order_key_deadlocks{instance="m1"}`, "0x10 1x70"}, 15, 16},
	{"MwScheduleWaitBlocked", "a report waits for a failed load", series{`mw_schedule_waits_blocked{instance="m1"}`, "0x10 1x70"}, 15, 16},
	{"MwUnreadMessages", "a function returns before it has read a message", series{`mw_tasks_with_unread_messages{instance="m1"}`, "0x10 1x70"}, 10, 11},
	{"MwJournalsNotDeleted", "every sweep fails", series{`mw_journal_sweeps_failed_total{instance="m1"}`, "0x10 1+1x70"}, 24, 28},
	{"MwHookBlocked", "no worker can run a hook", series{`mw_hooks_blocked{instance="m1"}`, "0x10 1x70"}, 15, 16},
	{"MwWorkersDie", "a task kills its workers", series{`mw_worker_deaths_total{instance="m1"}`, "0x10 1+1x70"}, 12, 15},
	{"MwTaskIDsRunOut", "few task IDs remain", series{`mw_task_ids_left{instance="m1"}`, "1000000010-1x80"}, 25, 26},
	{"MwCertificateExpires", "30 days remain", series{`mw_certificate_expiry_timestamp_seconds{instance="m1"}`, "2592630x80"}, 15, 16},
	{"MwStoreFailing", "the store is not mounted", series{`mw_store_state{state="missing"}`, "0x10 1x70"}, 12, 13},
	{"MwStoreAlmostFull", "artifacts pile up", series{`mw_store_warning{kind="space"}`, "0x10 1x70"}, 25, 26},
	{"MwStoreNotCollected", "the cluster was restored", series{`mw_store_warning{kind="collection"}`, "0x10 1x70"}, 40, 41},
	{"MwUploadsPending", "a worker cannot reach the store", series{`mw_worker_spool_blobs{instance="w1"}`, "0x10 3x70"}, 40, 41},
	{"MwServerDown", "a server has crashed", series{`up{job="mw-server",instance="zk1"}`, "1x10 0x70"}, 12, 13},
	{"MwHostDown", "a worker host loses power", series{`mw_host_worker_up{host="w1"}`, "1x10 0x70"}, 12, 13},
	{"MwAgentDown", "a worker's agent is stopped", series{`mw_host_agent_up{host="w1"}`, "1x10 0x70"}, 12, 13},
	{"MwAgentUnreachable", "a server's agent is stopped", series{`up{job="mw-agent",instance="h1"}`, "1x10 0x70"}, 12, 13},
	{"MwServerLags", "a member has a slow network", series{`member_2_lag{instance="zk1"}`, "3x10 50000x70"}, 15, 16},
	{"MwServerDiskSlow", "the disk is overloaded", series{`fsynctime_sum{instance="zk1"}`, "0+1000x10 10000+400000x70"}, 15, 20},
	{"MwServerLimitReached", "a client leaks watches", series{`watches_refused_total{instance="zk1"}`, "0x10 5x70"}, 10, 11},
	{"MwServerDiskFull", "the disk is full", series{`data_disk_available_bytes{instance="zk1"}`, "5e9x10 5e8x70"}, 15, 16},
}

// A cluster without workers raises no alert while its queues are empty or paused.
func TestInteropAlertsAllowScalingToZero(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	reference.Install(t, "/usr/bin/promtool", "prometheus")
	tests := "rule_files: [" + must(filepath.Abs(deploy+"alerts.yml"))(t) + "]\nevaluation_interval: 1m\ntests:\n"
	for name, waiting := range map[string]string{"empty": "0x80", "paused": "3x80"} {
		changed := map[string]string{
			`mw_workers{state="ready"}`:                      "2x10 0x70",
			`mw_queue_waiting{queue="night"}`:                waiting,
			`mw_queue_oldest_waiting_seconds{queue="night"}`: "0x80",
		}
		tests += fmt.Sprintf("- name: %s\n  interval: 1m\n  input_series:\n", name)
		for _, s := range healthy {
			tests += fmt.Sprintf("  - {series: '%s', values: '%s'}\n", s.name, cmp.Or(changed[s.name], s.values))
		}
		tests += "  promql_expr_test: [{expr: ALERTS, eval_time: 70m}]\n"
	}
	testRules(t, tests)
}

// Each fault triggers its alert from deploy/alerts.yml, and no other alert.
func TestInteropAlertsFireForTheirCauses(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	reference.Install(t, "/usr/bin/promtool", "prometheus")
	rules, err := filepath.Abs(deploy + "alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	text := string(must(os.ReadFile(rules))(t))
	tests := "rule_files: [" + rules + "]\nevaluation_interval: 1m\ntests:\n"
	for _, c := range alertCases {
		tests += fmt.Sprintf("- name: %s\n  interval: 1m\n  input_series:\n", c.what)
		for _, s := range healthy {
			if s.name == c.series.name {
				s = c.series
			}
			tests += fmt.Sprintf("  - {series: '%s', values: '%s'}\n", s.name, s.values)
		}
		firing := `count by (alertname) (ALERTS{alertstate="firing"})`
		if c.alert == "MwFailuresRise" { // Its failures also trigger MwTaskFailed.
			firing = `count by (alertname) (ALERTS{alertstate="firing",alertname!="MwTaskFailed"})`
		}
		tests += fmt.Sprintf("  promql_expr_test:\n  - {expr: '%s', eval_time: %dm}\n", firing, c.quiet)
		tests += fmt.Sprintf("  - expr: '%s'\n    eval_time: %dm\n", firing, c.fires)
		if c.alert != "" {
			tests += fmt.Sprintf("    exp_samples: [{labels: '{alertname=\"%s\"}', value: 1}]\n", c.alert)
		}
	}
	testRules(t, tests)
	anchors := strings.ToLower(strings.ReplaceAll(string(must(os.ReadFile("../../../docs/operations/monitoring.md"))(t)), " ", "-"))
	for _, rule := range strings.Split(text, "- alert: ")[1:] {
		name, _, _ := strings.Cut(rule, "\n")
		if !slices.ContainsFunc(alertCases, func(c alertCase) bool { return c.alert == name }) {
			t.Errorf("no test case triggers %s", name)
		}
		link := regexp.MustCompile(`runbook_url: .*/docs/operations/monitoring.md#(.*)`).FindStringSubmatch(rule)
		if len(link) == 0 || !strings.Contains(anchors, "\n###-"+link[1]+"\n") {
			t.Errorf("%s: docs/operations/monitoring.md has no section for the link %q", name, link)
		}
	}
}

// Prometheus keeps scraping a server that has been removed, because that server's last list of targets stays in use.
func TestInteropAlertsEndWithAServersRemoval(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	reference.Install(t, "/usr/bin/promtool", "prometheus")
	tests := "rule_files: [" + must(filepath.Abs(deploy+"alerts.yml"))(t) + "]\nevaluation_interval: 1m\ntests:\n"
	for _, c := range []struct {
		what   string
		series []string
		alerts int
	}{
		{"another server is removed", []string{`mw_host_removed{host="h2"}`, `mw_host_agent_up{job="mw-agent",instance="h1"}`}, 2},
		{"the server is removed", []string{`mw_host_removed{host="h3",instance="h1"}`, `mw_host_removed{host="h3",instance="h2"}`}, 0},
		{"a successor has the name", []string{`process_start_time_seconds{job="mw-server",instance="h3"}`, `mw_host_agent_up{job="mw-agent",instance="h3"}`}, 0},
	} {
		tests += fmt.Sprintf("- name: %s\n  interval: 1m\n  input_series:\n", c.what)
		for _, job := range []string{"mw-server", "mw-agent"} {
			tests += fmt.Sprintf("  - {series: 'up{job=\"%s\",instance=\"h3\"}', values: 0x5}\n", job)
		}
		for _, name := range c.series {
			tests += fmt.Sprintf("  - {series: '%s', values: 1x5}\n", name)
		}
		tests += "  promql_expr_test:\n  - expr: count(ALERTS{instance='h3'}) or vector(0)\n    eval_time: 5m\n"
		tests += fmt.Sprintf("    exp_samples: [{labels: '{}', value: %d}]\n", c.alerts)
	}
	testRules(t, tests)
}
