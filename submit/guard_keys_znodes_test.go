package submit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
)

var uniqueSpec = task.Spec{Shell: "true", Key: "sync", Unique: true}

// finished submits a task through the client, and gives it a status.
func (c *busyClient) finished(ctx context.Context, client *Client, spec task.Spec) task.ID {
	c.t.Helper()
	h, err := client.Submit(ctx, spec)
	c.check(err)
	if h.Joined() {
		c.t.Fatalf("the submit returned the existing task %s", h.ID())
	}
	_, err = c.s.Create(c.ctx, task.StatusPath(h.ID()), []byte(task.StatusDone), coordinator.Persistent)
	c.check(err)
	return h.ID()
}

// lookedUp returns a submit that has found its key free, and has not sent its transaction yet.
func (c *busyClient) lookedUp(spec task.Spec) *singleCreate {
	c.t.Helper()
	batches, err := newBatches([]task.Spec{c.owned(c.ctx, spec)})
	c.check(err)
	sub := c.creator.newSubmission(batches[0], submitOptions{}, nil)
	sub.chooseKeyProtocol(c.ctx)
	if holders, err := sub.checkGuards(c.ctx, c.s); err != nil || holders != nil {
		c.t.Fatalf("the lookup returned %v, %v, want a free key", holders, err)
	}
	return &singleCreate{sub.b, sub.at}
}

func (c *busyClient) tasksVersion() int32 {
	stat, _, err := c.s.Exists(c.ctx, task.TasksPath)
	c.check(err)
	return stat.Version
}

func (c *busyClient) keyRecord(key string) task.Key {
	data, _, err := c.s.Get(c.ctx, task.KeyPath(caller.ScopedKey(c.ctx, key)))
	c.check(err)
	return task.ParseKey(data)
}

// asDirectRetry submits a user's key as a client without a token does when it retries the user's task.
func (c *busyClient) asDirectRetry(spec task.Spec) task.ID {
	return c.finished(caller.Inheriting(c.t.Context()), c.other, c.owned(c.ctx, spec))
}

func TestDelayedTakeoverOfAKeyIsRejected(t *testing.T) {
	withToken := func(c *busyClient) task.ID { return c.finished(c.ctx, c.other, uniqueSpec) }
	direct := func(c *busyClient) task.ID { return c.asDirectRetry(uniqueSpec) }
	twice := func(c *busyClient) task.ID {
		withToken(c)
		return withToken(c)
	}
	remove := func(c *busyClient, holder task.ID) {
		_, err := c.s.Multi(c.ctx,
			coordinator.DeleteOp(task.KeyPath(caller.ScopedKey(c.ctx, uniqueSpec.Key)), coordinator.AnyVersion),
			coordinator.DeleteOp(task.StatusPath(holder), coordinator.AnyVersion),
			coordinator.DeleteOp(task.Path(holder), coordinator.AnyVersion))
		c.check(err)
	}
	tests := map[string]struct {
		before    func(*busyClient) task.ID
		meanwhile func(c *busyClient, holder task.ID)
	}{
		"another master takes the key":   {withToken, func(c *busyClient, _ task.ID) { withToken(c) }},
		"a direct client takes the key":  {withToken, func(c *busyClient, _ task.ID) { direct(c) }},
		"direct clients pass the key on": {direct, func(c *busyClient, _ task.ID) { direct(c) }},
		"the holder is removed, and the key is used again": {withToken, func(c *busyClient, holder task.ID) {
			remove(c, holder)
			withToken(c)
		}},
		"the second holder is removed, and the key is used twice": {twice, func(c *busyClient, holder task.ID) {
			remove(c, holder)
			twice(c)
		}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			withBusyClient(t, func(c *busyClient) {
				holder := tt.before(c)
				delayed := c.lookedUp(uniqueSpec)
				tt.meanwhile(c, holder)
				if _, err := c.s.Multi(c.ctx, delayed.b.multi(delayed.at)...); !coordinator.IsOutdated(err) {
					c.t.Errorf("the delayed transaction returned %v, want a conflict", err)
				}
			})
		})
	}
}

// A master of 1.5.0 would attribute a record without an ID to the previous holder.
func TestTakeoverRecordsTheNewHolder(t *testing.T) {
	withBusyClient(t, func(c *busyClient) {
		first := c.finished(c.ctx, c.Client, uniqueSpec)
		second := c.finished(c.ctx, c.Client, uniqueSpec)
		if k := c.keyRecord(uniqueSpec.Key); k.Task != second || k.From.TaskID() == first {
			c.t.Errorf("the record is %+v, want the task %s and a number after %s", k, second, first)
		}
	})
}

func TestKeyThatIsOlderThanTasksIsRenewed(t *testing.T) {
	withBusyClient(t, func(c *busyClient) {
		ids, _, err := c.s.Children(c.ctx, task.TasksPath)
		c.check(err)
		for _, id := range ids {
			c.check(c.s.Delete(c.ctx, task.Path(task.ID(id)), coordinator.AnyVersion))
		}
		c.check(c.s.Delete(c.ctx, task.TasksPath, coordinator.AnyVersion))
		if first, again := c.submitKey("a"), c.submitKey("a"); first.Joined() || again.ID() != first.ID() {
			c.t.Errorf("got %s (joined: %v) and %s, want one new task", first.ID(), first.Joined(), again.ID())
		}
	})
}

func TestKeysOfTokensDoNotWriteToTasks(t *testing.T) {
	withBusyClient(t, func(c *busyClient) {
		synctest.Wait()
		before := c.tasksVersion()
		c.submitKey("lasting")
		expiring := task.Spec{Shell: "true", Key: "expiring", KeyFor: task.Duration(time.Second)}
		for range 2 {
			c.finished(c.ctx, c.Client, expiring)
			time.Sleep(2 * time.Second)
		}
		if c.tasksVersion() != before {
			c.t.Error("the submits wrote to /tasks")
		}
	})
}

func TestConflictOnOneKeyFailsNoOtherSubmit(t *testing.T) {
	withBusyClient(t, func(c *busyClient) {
		group := []*singleCreate{c.lookedUp(keyedSpec("x")), c.lookedUp(keyedSpec("taken")), c.lookedUp(keyedSpec("y"))}
		_, err := c.other.Submit(c.ctx, keyedSpec("taken"))
		c.check(err)
		c.requests.Counts()
		answers := sendShared(c.ctx, c.s, group)
		if n := c.requests.Counts()[wire.OpMulti]; n != 2 || !isKeyConflict(answers[1].err) {
			c.t.Errorf("%d transactions and the error %v, want 2 and a conflict on the key", n, answers[1].err)
		}
		for i, key := range map[int]string{0: "x", 2: "y"} {
			c.check(answers[i].err)
			ids, err := group[i].b.created(answers[i].results)
			c.check(err)
			if holder, err := c.TaskWithKey(c.ctx, key); holder != ids[0] {
				c.t.Errorf("the key %s belongs to %s (%v), but its submit returned %s", key, holder, err, ids[0])
			}
		}
	})
}

func TestCallKeyIsFoundWithoutADigestOrAnID(t *testing.T) {
	withBusyClient(t, func(c *busyClient) {
		spec := keyedSpec(caller.NewCallKey())
		id := c.finished(c.ctx, c.Client, spec)
		if k := c.keyRecord(spec.Key); k.Spec != "" || k.Key != "" {
			c.t.Errorf("the record is %+v, want no digest and no copy of the key", k)
		}
		repeat := func(place string) {
			if h, err := c.other.Submit(c.ctx, spec); err != nil || h.ID() != id {
				c.t.Errorf("a repeat with the task in %s returned %v, %v, want %s", place, h, err, id)
			}
			if _, err := c.other.Submit(c.ctx, task.Spec{Shell: "false", Key: spec.Key}); !errors.Is(err, ErrKeyUsed) {
				c.t.Errorf("another command with the task in %s returned %v, want %v", place, err, ErrKeyUsed)
			}
		}
		repeat(task.TasksPath)

		data, _, err := c.s.Get(c.ctx, task.Path(id))
		c.check(err)
		block := task.ParseHistory(0, nil)
		block.Add(task.Finished{ID: id, Spec: task.Inline(data), Status: task.StatusDone})
		_, err = c.s.Multi(c.ctx,
			coordinator.DeleteOp(task.StatusPath(id), coordinator.AnyVersion),
			coordinator.DeleteOp(task.Path(id), coordinator.AnyVersion),
			coordinator.CreateOp(task.HistoryPath, nil, coordinator.Persistent),
			coordinator.CreateOp(task.HistoryBlockPath(0), block.Encode(), coordinator.Persistent))
		c.check(err)
		repeat(task.HistoryPath)

		c.requests.Counts()
		c.submitKey(spec.Key)
		if counts := c.requests.Counts(); counts[wire.OpGetChildren2]+counts[wire.OpGetChildren] > 0 || counts[wire.OpGetData] > 2*readsInFlight {
			c.t.Errorf("a repeat of an archived task made the requests %v, want no listing and few reads", counts)
		}
	})
}
