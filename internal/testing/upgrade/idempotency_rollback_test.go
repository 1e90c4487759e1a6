package upgrade_test

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// The keys that users chose under the working tree's masters still refer to their tasks after a rollback to 1.5.0.
func TestInteropIdempotencyAfterRollback(t *testing.T) {
	requireInterop(t)
	released, working := buildVersions(t)
	c := newKeyCluster(t, start(t, clustertest.Config{Binary: current}))
	c.startMasters(time.Second, working, working, working)
	c.startClients(working, released)

	// A finished task releases a unique key, so only waiting tasks have such keys.
	lasting := func(prefix, queue string) []submitCall {
		return []submitCall{{Key: prefix + "-key", Queue: queue}, {Key: prefix + "-key-for", KeyFor: time.Hour, Queue: queue}}
	}
	archived := c.submitInEachScope(lasting("archived", "")...)
	c.awaitArchived(archivableIDs(archived))

	c.startMasters(time.Hour, working, working, working)
	finished := c.submitInEachScope(lasting("finished", "")...)
	c.awaitState(finished, "done")
	waiting := c.submitInEachScope(append(lasting("waiting", "idle"), submitCall{Unique: "unique", Queue: "idle"})...)
	once, twice := submitCall{Unique: "debounced", Debounce: time.Hour}, submitCall{Unique: "replaced", Debounce: time.Hour}
	c.submitInEachScope(twice)
	debounced := c.submitInEachScope(once, twice)

	lastingAndUnique := slices.Concat(archived, finished, waiting)
	c.startMasters(time.Hour, released, released, released)
	c.checkLookups(slices.Concat(lastingAndUnique, debounced))
	c.checkRepeats(lastingAndUnique)

	// A repeated debounced submit replaces the key's task.
	replacements := c.submitInEachScope(once, twice)
	c.awaitState(debounced, "cancelled")

	// The keys also survive when 1.5.0 archives their tasks.
	c.startMasters(time.Second, released, released, released)
	c.awaitArchived(archivableIDs(finished))
	c.checkLookups(slices.Concat(lastingAndUnique, replacements))
	c.checkRepeats(lastingAndUnique)
}

// A keyHolder is a task with an idempotency key.
type keyHolder struct {
	id     string
	call   submitCall
	client *keyClient
}

// archivableIDs omits the tasks with KeyFor, which stay in /tasks until their keys expire.
func archivableIDs(holders []keyHolder) (ids []string) {
	for _, h := range holders {
		if h.call.KeyFor == 0 {
			ids = append(ids, h.id)
		}
	}
	return ids
}

// submitInEachScope makes each call with the first token client and the first direct client.
func (c *keyCluster) submitInEachScope(calls ...submitCall) (holders []keyHolder) {
	for _, scope := range []string{tokenScope, directScope} {
		client := c.clientsOf(scope)[0]
		for _, call := range calls {
			holders = append(holders, keyHolder{must(client.submit(call))(c.t)[0], call, client})
		}
	}
	return holders
}

func (c *keyCluster) awaitState(holders []keyHolder, state string) {
	for _, h := range holders {
		await(c.t, h.id+" to be "+state, func() bool { return must(h.client.status(h.id))(c.t).State == state })
	}
}

// checkLookups checks that key=K finds each task, from every client of its scope.
func (c *keyCluster) checkLookups(holders []keyHolder) {
	c.t.Helper()
	for _, h := range holders {
		for _, client := range c.clientsOf(h.client.scope) {
			if got, err := client.status("key=" + h.call.key()); err != nil || got.ID != h.id {
				c.t.Errorf("%s: key=%s is %q (%v), want %s", client.name, h.call.key(), got.ID, err, h.id)
			}
		}
	}
}

// checkRepeats checks that a repeated submit returns each task, to every client of its scope.
func (c *keyCluster) checkRepeats(holders []keyHolder) {
	c.t.Helper()
	for _, h := range holders {
		for _, client := range c.clientsOf(h.client.scope) {
			if got, err := client.submit(h.call); err != nil || got[0] != h.id {
				c.t.Errorf("%s: the repeated submit of %s returned %v (%v), want %s", client.name, h.call.key(), got, err, h.id)
			}
		}
	}
}
