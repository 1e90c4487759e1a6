package server

import (
	"context"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
)

// A testQueue is a server, a master and a worker in the test's process. Package local does the same,
// but imports this package through the web UI.
type testQueue struct {
	addr      string
	workerDir string
}

func (q testQueue) Coordinator() coordinator.Config {
	return coordinator.Config{Servers: []string{q.addr}, SessionTimeout: time.Minute}
}

// startQueue runs a queue until the test ends. It completes the worker's configuration.
func startQueue(t testing.TB, store string, cfg worker.Config) testQueue {
	cfg.Name, cfg.Dir = "w1", t.TempDir()
	s := must(zkserver.Open(zkserver.Config{Listen: "127.0.0.1:0", Dir: t.TempDir(), Words: []string{"srvr", "mntr"}}))
	q := testQueue{s.Addr().String(), cfg.Dir}
	cfg.Coordinator, cfg.HookEnv = q.Coordinator(), []string{"MW_SERVERS=" + q.addr, "MW_ACCESS=none"}
	m, w := must(master.New(master.Config{Coordinator: q.Coordinator(), DefaultStore: store})), must(worker.New(cfg))
	background(t, s.Run)
	session := must(coordinator.Connect(t.Context(), q.Coordinator()))
	defer session.Close()
	if err := inventory.WriteAccounts(t.Context(), session, inventory.AccountSettings{Mode: inventory.AccountsShared}); err != nil { // as in mw dev
		t.Fatal(err)
	}
	background(t, m.Run)
	background(t, func(ctx context.Context) error { return w.Run(ctx, nil) })
	return q
}
