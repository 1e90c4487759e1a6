package enroll

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/store/inventory"
)

func TestHostStatusFollowsRegistryAndCalls(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	s := must(f.sessions.Session(ctx))
	expect := func(after time.Duration, agentDown, workerDown bool) {
		t.Helper()
		all := must(inventory.ReadHosts(ctx, s, time.Now().Add(after)))
		if len(all) != 1 || all[0].Name != "h1" || all[0].AgentDown != agentDown || all[0].WorkerDown != workerDown {
			t.Errorf("after %s: got %+v, want h1 with AgentDown %v and WorkerDown %v", after, all, agentDown, workerDown)
		}
	}
	must(0, inventory.AddHost(ctx, s, inventory.Host{Name: "removed", Role: string(Worker)}))
	must(0, f.publishHosts(ctx))
	expect(time.Hour, false, false) // An older server does not record its own agent's calls.

	must(f.renew(ctx, Renewal{Name: "h1", Secret: "first", CAHash: hashOf(""), RunsWorker: true}))
	expect(-time.Hour, false, true)
	expect(2*inventory.HostSilenceLimit, true, true)
}
