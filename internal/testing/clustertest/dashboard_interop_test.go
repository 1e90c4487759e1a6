package clustertest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/reference"
)

// A monitoredCluster is a cluster in which every process serves metrics on its own address. The
// addresses are keyed by the target names in deploy/prometheus.yml.
type monitoredCluster struct {
	*clustertest.Cluster
	addresses map[string]string
	apis      map[string]string // the addresses of the masters' APIs, by process name
}

func startMonitoredCluster(t *testing.T) monitoredCluster {
	t.Helper()
	at := make(map[string]string)
	variables := make(map[string]string) // keyed by process name
	for target, of := range map[string]string{
		"zk1:7000": "server1 SERVER", "zk2:7000": "server2 SERVER", "zk3:7000": "server3 SERVER",
		"master1:9101": "m1 MASTER", "master2:9101": "m2 MASTER", "worker1:9102": "w1 WORKER", "worker2:9102": "w2 WORKER",
	} {
		held := must(clustertest.HoldAddress())(t)
		t.Cleanup(held.Release)
		name, role, _ := strings.Cut(of, " ")
		at[target], variables[name] = held.String(), "MW_"+role+"_METRICS="+held.String()
	}
	apis := make(map[string]string)
	for _, name := range []string{"m1", "m2"} {
		held := must(clustertest.HoldAddress())(t)
		t.Cleanup(held.Release)
		apis[name] = held.String()
	}
	via := func(name string) []string {
		return []string{"/usr/bin/env", variables[name], "MW_MASTER_API_LISTEN=" + apis[name]}
	}
	return monitoredCluster{startCluster(t, clustertest.Config{Members: 3, SessionTimeout: longSession, Via: via}), at, apis}
}

// startPrometheus starts Prometheus with deploy/prometheus.yml, changing only the targets, the
// scrape interval, and the given pairs of old and new text.
func (c monitoredCluster) startPrometheus(t *testing.T, replace ...string) (url string) {
	t.Helper()
	reference.Install(t, "/usr/bin/prometheus", "prometheus")
	dir, addr := t.TempDir(), reference.FreeAddr(t)
	replace = append(replace, "15s", "200ms")
	for target, address := range c.addresses {
		replace = append(replace, target, address)
	}
	for _, name := range []string{"prometheus.yml", "alerts.yml"} {
		text := strings.NewReplacer(replace...).Replace(string(must(os.ReadFile(deploy + name))(t)))
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("/usr/bin/prometheus", "--config.file="+dir+"/prometheus.yml", "--storage.tsdb.path="+dir+"/data", "--web.listen-address="+addr)
	log := must(os.Create(filepath.Join(dir, "prometheus.log")))(t)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		log.Close()
		if t.Failed() {
			t.Logf("prometheus logged:\n%s", must(os.ReadFile(log.Name()))(t))
		}
	})
	return "http://" + addr
}

// getPrometheus calls the Prometheus API and decodes the response's "data" field into the second
// argument. It reports whether the call succeeded.
func getPrometheus(address string, into any) (ok bool) {
	resp, err := http.Get(address)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	answer := struct{ Data any }{into}
	return json.NewDecoder(resp.Body).Decode(&answer) == nil && resp.StatusCode == http.StatusOK
}

// dashboardQueries returns the dashboard's queries, keyed by panel title and reference ID.
func dashboardQueries(t *testing.T) map[string]string {
	t.Helper()
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, RefID string }
		}
	}
	if err := json.Unmarshal(must(os.ReadFile(deploy+"dashboard.json"))(t), &dashboard); err != nil {
		t.Fatal(err)
	}
	found := make(map[string]string)
	for _, p := range dashboard.Panels {
		for _, q := range p.Targets {
			found[p.Title+" "+q.RefID] = strings.NewReplacer("$__rate_interval", "1m", "$queue", ".*").Replace(q.Expr)
		}
	}
	return found
}

// Every dashboard query returns data after tasks have run, failed and been retried.
func TestInteropDashboardShowsAQueue(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	c := startMonitoredCluster(t)
	prometheus := c.startPrometheus(t)
	for _, name := range []string{"m1", "m2"} {
		must(c.StartMaster(name))(t)
	}
	must(c.StartWorker("w1", 2))(t)
	must(c.StartWorker("w2", 2))(t)
	submit := func(args ...string) {
		t.Helper()
		cmd := exec.Command(c.Binary(), append([]string{"submit", "--detach"}, args...)...)
		cmd.Env = c.Environ()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("mw submit %q: %v\n%s", args, err, out)
		}
	}
	submit("--on", "disk=none", "never runs")
	open := dashboardQueries(t)
	if len(open) < 15 {
		t.Fatalf("only %d queries in the dashboard", len(open))
	}
	for began := time.Now(); len(open) > 0; time.Sleep(200 * time.Millisecond) { // poll once per scrape interval
		submit("--name", "report", "--queue", "night", "--retries", "1", "--backoff", "10ms", "exit 3")
		submit("--array", "1-10", "true")
		for name, query := range open {
			var data struct{ Result []struct{ Value [2]any } }
			if getPrometheus(prometheus+"/api/v1/query?query="+url.QueryEscape(query), &data) && len(data.Result) > 0 && fmt.Sprint(data.Result[0].Value[1]) != "NaN" {
				delete(open, name)
			}
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("no data for %q", open)
		}
	}

	var rules struct {
		Groups []struct {
			Rules []struct{ Name, Health, LastError string }
		}
	}
	if !getPrometheus(prometheus+"/api/v1/rules", &rules) || len(rules.Groups) == 0 {
		t.Fatal("no rules")
	}
	for _, r := range rules.Groups[0].Rules {
		if r.Health != "ok" {
			t.Errorf("rule %s: %s %s", r.Name, r.Health, r.LastError)
		}
	}
}
