package clustertest_test

import (
	"context"
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

var alertMinute = flag.Duration("alerts.minute", 10*time.Second,
	"the length of a minute in the waiting times of TestInteropAlertsInPrometheus")

// A real Prometheus stays quiet during a rolling deploy. It then reports a dead pool across a failover, and a token
// that expires soon. The repairs end both alerts.
func TestInteropAlertsInPrometheus(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	reference.Install(t, "/usr/bin/python3", "python3")
	minutes := func(n time.Duration) string { return fmt.Sprintf("%dms", (n * *alertMinute).Milliseconds()) }
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute+10**alertMinute)
	defer cancel()
	c := liveCluster{monitoredCluster: startMonitoredCluster(t), t: t}
	client := openClient(t, c.Cluster)
	active := must(c.StartMaster("m1"))(t)
	await(t, ctx, "an active master", func() bool { return must(client.Leads(ctx))(t) })
	standby := must(c.StartMaster("m2"))(t)
	await(t, ctx, "the standby's API", func() bool { return logged(standby, "serving the HTTP API") })
	workers := []*clustertest.Process{must(c.StartWorker("w1", 2))(t), must(c.StartWorker("w2", 2))(t)}
	c.token = c.mw("token", "create", "pool", "--role", "worker", "--expires", "90d")
	pool := []*exec.Cmd{c.startPython(), c.startPython(), c.startPython()}
	// The scrape interval is also the scrape timeout. A shorter interval raises MwNoMaster on a busy machine.
	c.prometheus = c.startPrometheus(t, "15s", "1s",
		"for: 2m", "for: "+minutes(2), "for: 3m", "for: "+minutes(3), "for: 5m", "for: "+minutes(5), "[2m]", "["+minutes(2)+"]")
	c.await(ctx, `sum(up) == 7 and sum(mw_workers{state="ready"}) == 5`)

	call := task.Spec{Handler: "succeed", Payload: []byte(`{"marker":""}`)}
	loading, stopLoad := context.WithCancel(ctx)
	var load sync.WaitGroup
	defer load.Wait()
	defer stopLoad()
	for _, spec := range []task.Spec{call, call, call, {Shell: "sleep 0.2"}, {Shell: "sleep 0.2"}, {Shell: "sleep 0.2"}} {
		load.Go(func() {
			for loading.Err() == nil {
				h, err := client.Submit(ctx, spec)
				if err == nil {
					_, err = h.Wait(ctx)
				}
				if err != nil {
					t.Errorf("a task during the deploy: %v", err)
					return
				}
			}
		})
	}
	deployed := time.Now()
	for i, old := range pool {
		must(0, old.Process.Signal(syscall.SIGTERM))(t)
		must(0, old.Wait())(t)
		pool[i] = c.startPython()
	}
	for _, w := range workers {
		must(0, w.Terminate())(t)
		<-w.Done()
		must(0, w.Start())(t)
	}
	c.await(ctx, fmt.Sprintf(`count(process_start_time_seconds{job="mw-worker"} > %d) == 2 and sum(mw_workers{state="ready"}) == 5`,
		deployed.Unix()))
	stopLoad()
	load.Wait()
	c.await(ctx, `count(mw_worker_deaths_total == 0) == 2`) // Neither master has counted the deploy.

	crashed := time.Now()
	for _, p := range pool[1:] { // Three crashes would raise MwWorkersDie.
		must(0, p.Process.Signal(syscall.SIGTERM))(t)
		must(0, p.Wait())(t)
	}
	must(0, pool[0].Process.Kill())(t)
	c.await(ctx, `sum(mw_workers{state="ready"}) == 2`)
	c.wantFired()

	// The API cannot create a token in the past.
	day := func(n int) string { return time.Now().AddDate(0, 0, n).Format(time.RFC3339) }
	record := fmt.Sprintf(`{"owner":"shop","role":"user","sha256":"00","created":%q,"expires":%q}`, day(-80), day(10))
	must(openSession(t, c.Cluster).Create(ctx, task.TokensPath+"/shop", []byte(record), coordinator.Persistent))(t)

	waiting := must(client.Submit(ctx, call))(t)
	const unserved, expires = `alertname="MwTasksUnserved",queue="default",handler="succeed"`, `alertname="MwTokenExpires",name="shop"`
	c.await(ctx, fmt.Sprintf("time() - ALERTS_FOR_STATE{%s} > %f", unserved, alertMinute.Seconds()))
	failover := time.Now()
	must(0, active.Kill())(t)
	c.await(ctx, `ALERTS{alertstate="firing",`+unserved+`}`)
	t.Logf("MwTasksUnserved fired %v after the pool's end", time.Since(crashed).Round(time.Second))
	if !c.has(fmt.Sprintf("ALERTS_FOR_STATE{%s} < %d", unserved, failover.Unix())) {
		t.Error("the failover has restarted the alert's waiting time")
	}
	const warning = `no live worker can run 1 waiting task with handler "succeed" in queue default`
	if status := c.mw("status"); !strings.Contains(status, warning) {
		t.Errorf("mw status lacks the warning %q:\n%s", warning, status)
	}
	c.startPython()
	must(waiting.Wait(ctx))(t)
	c.await(ctx, `absent(ALERTS{`+unserved+`})`)

	c.await(ctx, `ALERTS{alertstate="firing",`+expires+`}`)
	c.mw("token", "revoke", "shop")
	c.await(ctx, `absent(ALERTS)`)
	c.wantFired(unserved, expires)
}

// A liveCluster is a monitored cluster with a running Prometheus.
type liveCluster struct {
	monitoredCluster
	t          *testing.T
	prometheus string // its URL
	token      string // for Python workers
}

// mw runs a command, and returns its output.
func (c *liveCluster) mw(args ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), c.Binary(), args...)
	cmd.Env = c.Environ()
	return strings.TrimSpace(string(must(cmd.Output())(c.t)))
}

// startPython starts a Python worker that uses the API of the master m2.
func (c *liveCluster) startPython() *exec.Cmd {
	t := c.t
	path := must(filepath.Abs("../../../python/src"))(t) + ":" + must(filepath.Abs("testdata/ledger"))(t)
	cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-B", "-m", "mwqueue", "worker", "handlers", "--concurrency=1")
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PYTHONPATH=" + path, "HOME=" + cmd.Dir, "MW_URL=http://" + c.apis["m2"], "MW_TOKEN=" + c.token}
	log := must(os.Create(filepath.Join(cmd.Dir, "worker.log")))(t)
	cmd.Stdout, cmd.Stderr = log, log
	must(0, cmd.Start())(t)
	t.Cleanup(func() {
		_ = cmd.Wait() // The test has already waited for the workers that it stopped.
		log.Close()
		if t.Failed() {
			t.Logf("a Python worker logged:\n%s", must(os.ReadFile(log.Name()))(t))
		}
	})
	return cmd
}

// query returns the labels of a query's result. It fails while Prometheus is starting.
func (c *liveCluster) query(expression string) (result []struct{ Metric map[string]string }, ok bool) {
	data := struct{ Result any }{&result}
	ok = getPrometheus(c.prometheus+"/api/v1/query?query="+url.QueryEscape(expression), &data)
	return result, ok
}

func (c *liveCluster) has(expression string) bool {
	result, _ := c.query(expression)
	return len(result) > 0
}

func (c *liveCluster) await(ctx context.Context, expression string) {
	c.t.Helper()
	tick := time.Tick(200 * time.Millisecond)
	await(c.t, ctx, expression, func() bool {
		<-tick
		return c.has(expression)
	})
}

// wantFired checks that no alert has ever fired, except those with the given label matchers.
func (c *liveCluster) wantFired(matchers ...string) {
	c.t.Helper()
	expression := `count_over_time(ALERTS{alertstate="firing"}[1h])`
	for _, m := range matchers {
		expression += " unless count_over_time(ALERTS{" + m + "}[1h])"
	}
	if result, ok := c.query(expression); !ok || len(result) > 0 {
		c.t.Errorf("unexpected alerts: %v (the query succeeded: %t)", result, ok)
	}
}
