package host_test

import (
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
)

func TestInteropSystemdPassEnv(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{Systemd: true})
	h1, w1 := bed.AddHost("h1"), bed.AddHost("w1")
	const initHost = "mw cluster init --systemd --address h1 -- --label host=h1 --pass-env DATABASE_URL"
	joinToken := tokenIn(h1.With("DATABASE_URL=db1").Run("AWS_REGION=eu "+initHost+" 2>&1"), "worker")
	join := w1.With("DATABASE_URL=db2", "JOIN_TOKEN="+joinToken).Start(`mw cluster join --temporary $JOIN_TOKEN -- --label host=w1 --pass-env '*'`)
	join.AwaitOutput("^w1 is ready$")

	ann := h1.As("alice").With("MW_URL=https://h1:7181", "MW_TLS_CA=/var/lib/mw-cluster/ca.pem", "MW_TOKEN="+h1.Run("mw token create ann"))
	expect := func(host, want string) {
		t.Helper()
		// The task's own credential must still work, and the host's credentials must be absent.
		const command = `mw ps >/dev/null && echo $USER $DATABASE_URL $AWS_REGION $JOIN_TOKEN $MW_ACCESS $NOTIFY_SOCKET`
		if got := ann.Run("mw submit --on host=" + host + " " + testbed.Quote(command)); got != want {
			t.Errorf("a task on %s printed %q, want %q", host, got, want)
		}
	}
	expect("h1", "mw-ann db1")
	expect("w1", "mw-ann db2")

	// Another pattern needs only a reload, and the host keeps the variables of the first call.
	const pid = "systemctl show --value -p MainPID mw-worker"
	before := h1.Run(pid)
	h1.Run(initHost + " --pass-env 'AWS_*'")
	expect("h1", "mw-ann db1 eu")
	if after := h1.Run(pid); after != before {
		t.Errorf("the worker has restarted: its process ID was %s, and is %s", before, after)
	}
}
