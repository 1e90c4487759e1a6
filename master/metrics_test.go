package master_test

import (
	"testing"

	"github.com/mwqueue/mw/master"
)

// No worker sees these elements, so only the master can count them.
func TestMetricsCountExpiredElements(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master()
	q.leads(m)
	q.submit(1, `{"shell":"true","expire":0.001,"array":{"count":40},"requires":["array","expire"]}`)
	q.metrics(m, `mw_tasks_ended_total{queue="default",name="",status="expired"} 40`, "mw_hooks_blocked 0", "mw_hooks_failed_total 0")
}

func TestMetricsNameTheFailuresThatTheMasterRecords(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master()
	q.leads(m)
	q.submit(1, `{"handler":"charge","expire":0.001,"requires":["expire"]}`)
	q.submit(1, `{"shell":"true","name":"sweep","expire":0.001,"array":{"count":40},"requires":["array","expire"]}`)
	q.metrics(m, `mw_tasks_ended_total{queue="default",name="charge",status="expired"} 1`,
		`mw_tasks_ended_total{queue="default",name="sweep",status="expired"} 40`)
}

func TestMetricsCountEachLostAttemptOnce(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master(func(c *master.Config) { c.MaxLost = 2 })
	q.leads(m)
	q.submit(1, `{"shell":"true","name":"load"}`)
	for _, name := range []string{"w1", "w2"} {
		w := q.worker(name, 1)
		w.has(1)
		w.die()
	}
	q.metrics(m, `mw_task_retries_total{queue="default",name="load",outcome="lost"} 1`,
		`mw_tasks_ended_total{queue="default",name="load",status="dead"} 1`)
}
