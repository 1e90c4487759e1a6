package conformance

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	identity "github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/testing/faultproxy"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A master reads a key's znode, and then records the task that it archives there, at the version that it has read. In
// 1.5.0, a submit that reused the key in between recreated the znode with the same version. The key then referred to
// the archived task, so the next submit created a duplicate.
func TestArchivingKeepsReusedKey(t *testing.T) {
	for name, apply := range map[string]option{
		"unique":  withUnique,
		"key-for": func(s *task.Spec) { s.Key, s.KeyFor = "key", task.Duration(time.Second) },
	} {
		for client, user := range map[string]identity.Identity{"direct": {}, "token": {Name: "ann", Verified: true}} {
			t.Run(name+"/"+client, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { reuseKeyDuringArchiving(t, apply, user) })
			})
		}
	}
}

func reuseKeyDuringArchiving(t *testing.T, apply option, user identity.Identity) {
	const pause = time.Second
	server := zktest.NewServer(t, zktest.InMemory)
	c := &cluster{t: t, isVirtual: true, servers: coordinator.Config{Servers: []string{server.Addr()}, Dial: server.Dial}}
	c.direct = must(ops.Open(submit.Config{Coordinator: c.servers, HTTP: c.httpClient()}))
	t.Cleanup(func() { c.direct.Close() })

	// The proxy delays the master's first write to a key's znode.
	var isDelayed atomic.Bool
	writesKey := func(c faultproxy.Change) bool { return strings.HasPrefix(c.Path, task.KeysPath+"/") }
	proxy := &faultproxy.ZooKeeper{Server: server.Dial, FaultAt: func(changes []faultproxy.Change) *faultproxy.Fault {
		if slices.ContainsFunc(changes, writesKey) && !isDelayed.Swap(true) {
			return &faultproxy.Fault{Pause: pause}
		}
		return nil
	}}
	t.Cleanup(proxy.Close)
	delayed := coordinator.Config{Servers: c.servers.Servers, Dial: proxy.Dial}
	c.start(must(master.New(master.Config{Coordinator: delayed, Listener: c.listen(), Retention: 2 * time.Second})).Run)

	ctx := identity.With(t.Context(), user)
	spec := functionSpec("succeed") // No worker runs it.
	apply(&spec)
	first := must(c.direct.Submit(ctx, spec))
	check(ops.ControlOne(t.Context(), c.direct, ops.Cancel, first.ID))
	for deadline := time.Now().Add(patience); !isDelayed.Load(); time.Sleep(pause / 10) {
		if time.Now().After(deadline) {
			t.Fatal("the master did not write the key's znode")
		}
	}
	second := must(c.direct.Submit(ctx, spec))
	if second.ID == first.ID {
		t.Fatalf("the submit returned %s, whose key has expired", first.ID)
	}
	time.Sleep(2 * pause)
	if got := must(c.direct.Submit(ctx, spec)); got.ID != second.ID {
		t.Errorf("the repeated submit returned %s, want the waiting task %s", got.ID, second.ID)
	}
}
