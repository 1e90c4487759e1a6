package host_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
	"github.com/mwqueue/mw/zkserver/reference"
)

func TestInteropBedOwnersAreIsolatedByDefault(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{})
	h1, w1 := bed.AddHost("h1"), bed.AddHost("w1")
	w1.Run("rm /usr/sbin/useradd") // as in the container image
	start(w1, "join "+tokenIn(start(h1, "init --address h1 -- --slots 4").Output(), "worker")+" -- --slots 4")
	login := func(owner string) testbed.Shell {
		token := h1.Run("mw token create " + owner)
		return h1.As("alice").With("MW_URL=https://h1:7181", "MW_TLS_CA=/var/lib/mw-cluster/ca.pem", "MW_TOKEN="+token)
	}
	ann, eve := login("ann"), login("eve")

	const who = `mw submit --nodes 2 'srun id' | sort -u`
	if got := ann.Run(who); strings.Count(got, "uid=") != 1 || !strings.Contains(got, "(mw-ann)") || !strings.Contains(got, "(mw)") {
		t.Errorf("ann's ranks ran as %s, want one account on both hosts, in the group mw", got)
	}

	// The marker is in every place that holds data of ann's tasks, but in no command line.
	ann.WriteFile("marker", "marker-of-ann\n")
	ann.WriteFile("hold", `for f in copy ~/copy $TMPDIR/copy /tmp/copy.$$ /dev/shm/copy.$$ $MW_RESULT; do cat marker >$f; done
		cat marker; touch /tmp/ready.$MW_INDEX; [ -z "$MW_INDEX" ] || exec sleep 600`)
	const submit = "mw submit --constraint node=h1 "
	ann.Run("mw secret set PW <marker; " + submit + "--key first --input marker --input hold 'sh hold'")
	ann.Run(submit + "--detach --after key=first --array 1-2 --secret PW --input marker --input hold 'sh hold'")
	h1.Await("test -e /tmp/ready.1 -a -e /tmp/ready.2")
	const search = submit + `'grep -rlas -D skip "marker-of-an[n]" /proc/[0-9]*/environ /proc/[0-9]*/cwd/copy /var/lib /tmp /dev/shm
		for p in $(pgrep -x sleep -u mw-ann); do kill -0 $p 2>/dev/null && echo signal; done; true'`
	if got := eve.Run(search); got != "" {
		t.Errorf("eve's task reaches ann's data:\n%s", got)
	}
	if got := ann.Run(search); !strings.Contains(got, "environ") || !strings.Contains(got, "signal") {
		t.Errorf("the search misses ann's own data:\n%s", got)
	}

	h1.Run("mw cluster accounts shared")
	ann.Run(who + ` | grep '^uid=[0-9]*(mw) '`)
	h1.Run("mw zk set /accounts {}; mw zk create /accounts/inherited-sharing") // as after an upgrade from release 1.2.0
	h1.Await("(mw doctor || true) | grep 'mw cluster accounts isolated'")
	h1.Run("mw cluster accounts isolated; ! (mw doctor -o id || true) | grep isolation")
	ann.Run(who + " | grep mw-ann")
	mustFail(t, w1, "mw cluster accounts shared", 77, "server role is required")
}

// startPrometheus runs Prometheus with the configuration on the manual's page. The result waits until a query has a value.
func startPrometheus(t *testing.T, monitor, server *testbed.Host) (await func(query string)) {
	monitor.WriteFile("ca.pem", server.Run("cat /var/lib/mw-cluster/ca.pem"))
	monitor.WriteFile("mw.token", server.Run("mw token create prometheus --role viewer"))
	monitor.WriteFile("prometheus.yml", regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(readProcedures(t, "cluster.md"))[1])
	monitor.Install("../../../deploy/alerts.yml", "/root/alerts.yml")
	monitor.Start("prometheus --config.file prometheus.yml --storage.tsdb.path data --web.listen-address 127.0.0.1:9090")
	return func(query string) {
		t.Helper()
		monitor.Await("curl -fsS 127.0.0.1:9090/api/v1/query --data-urlencode " + testbed.Quote("query="+query) + " | grep value")
	}
}

func TestInteropBedMetricsReportDeadHost(t *testing.T) {
	t.Parallel()
	testbed.Need(t)
	reference.Install(t, "/usr/bin/prometheus", "prometheus")
	bed := testbed.New(t, testbed.Config{})
	h1, w1, monitor := bed.AddHost("h1"), bed.AddHost("w1"), bed.AddHost("monitor")
	start(w1, "join "+tokenIn(start(h1, "init --address h1").Output(), "worker"))
	await := startPrometheus(t, monitor, h1)
	monitor.Run(`curl -s -o /dev/null -w '%{http_code}' --cacert ca.pem -H 'Authorization: Bearer mwt_x' https://h1:7182/metrics/master | grep 401`)
	await("sum(up) == 5 and count(mw_worker_slots{state='free'}) == 2 and sum(mw_master_leading) == 1 and sum(mw_host_agent_up) == 2")

	w1.PowerOff()
	h1.Await("(mw doctor || true) | grep '^hosts .*w1.* is down'")
	await("mw_host_worker_up{host='w1'} == 0")
	h1.Run("mw cluster remove w1")
	h1.Await("! (mw doctor -o id || true) | grep hosts")
}
