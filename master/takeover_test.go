package master_test

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestLongStandbyReplacesSilentMaster(t *testing.T) {
	t.Parallel()
	testSilentMaster(t, zktest.NewServer(t).Addr())
}

func TestInteropApacheStandbyReplacesSilentMaster(t *testing.T) {
	reference.Need(t)
	if took := testSilentMaster(t, reference.Start(t, "tickTime=2000").Addr()); took > 5*time.Second {
		t.Errorf("the takeover took %v, want at most 5s", took)
	}
}

// testSilentMaster cuts the active master off from its server. It checks that a standby takes over, and
// gives a worker on that host no task until the worker responds.
func testSilentMaster(t *testing.T, server string) (took time.Duration) {
	q := &cluster{t: t, cfg: coordinator.Config{Servers: []string{server}, SessionTimeout: coordinator.LongTimeout}}
	q.s = q.connect(q.cfg)
	link := zktest.NewProxy(t, server)
	q.leads(q.master(func(c *master.Config) { c.Coordinator.Servers = []string{link.Addr()} }))
	standby := q.master()

	port, err := direct.Listen(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, nil, "")
	q.must(err)
	defer port.Close()
	onHost := q.registered("on-host", string(task.Registration{Name: "on-host", Slots: 8, Direct: port.Record()}.Encode()))
	port.SetInstance(onHost.name)
	elsewhere := q.worker("elsewhere", 1)

	link.SetMode(zktest.Silence)
	began := time.Now()
	ids := q.submit(2, "true")
	q.leads(standby)
	elsewhere.hasOnly(ids[0])
	took = time.Since(began)
	t.Logf("a task was assigned after %v", took)
	onHost.has(0)

	responses := port.HTTP()
	q.background(func(context.Context) { _ = http.Serve(responses, http.NotFoundHandler()) }) // ends with port.Close
	onHost.hasOnly(ids[1])
	link.SetMode(zktest.Pass)
	return took
}
