package master_test

import "testing"

// No worker sees these elements, so only the master can count them.
func TestMetricsCountExpiredElements(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master()
	q.leads(m)
	q.submit(1, `{"shell":"true","expire":0.001,"array":{"count":40},"requires":["array","expire"]}`)
	q.metrics(m, `mw_tasks_ended_total{queue="default",name="",status="expired"} 40`, "mw_hooks_blocked 0", "mw_hooks_failed_total 0")
}
