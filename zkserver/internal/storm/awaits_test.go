package storm

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/coordinator"
)

// These are the parent znodes of a chain. Their children are named by step numbers.
const (
	runningSteps  = "/running"
	finishedSteps = "/finished"
)

func stepPath(parent string, step int64) string { return fmt.Sprint(parent, "/", step) }

// A chain adds two roles to a workload, which use the server as the queue does between a step and its dependent.
// The finisher completes one step after another, like a worker. The follower awaits each step's status together
// with a listing of the running steps, like the master's completion watch.
type chain struct {
	*load
	finished, followed atomic.Int64 // the next step of each role

	completions []completion // owned by the follower until the workload has stopped
}

// A completion is the answer to one await.
type completion struct {
	step    int64
	status  string
	zxid    int64 // of the status
	running []string
}

func startChain(l *load) *chain {
	ch := &chain{load: l}
	l.createRoots(runningSteps, finishedSteps, stepPath(runningSteps, 0))
	l.startClients("finisher", ch.finisher)
	l.all.Go(func() {
		for l.ctx.Err() == nil {
			ch.follow(l.ctx)
		}
	})
	return ch
}

// finisher gives each step a status, and replaces it with the next step in the same transaction. Every try writes a
// different status, so a status from a lost write cannot match the final one.
func (ch *chain) finisher(ctx context.Context, c *client) {
	for ctx.Err() == nil {
		step := ch.finished.Load()
		_, err := c.conn.Multi(
			&zk.DeleteRequest{Path: stepPath(runningSteps, step), Version: -1},
			&zk.CreateRequest{Path: stepPath(finishedSteps, step), Data: []byte(c.value()), Acl: openACL},
			&zk.CreateRequest{Path: stepPath(runningSteps, step+1), Acl: openACL})
		if err != nil { // This try or an earlier one may have succeeded anyway.
			_, _, err = c.conn.Get(stepPath(finishedSteps, step))
		}
		if err == nil {
			ch.finished.Add(1)
		}
		c.pause(ctx, 200*time.Millisecond)
	}
}

// follow awaits steps with the master's client library, until its session ends or a request fails.
func (ch *chain) follow(ctx context.Context) {
	s, err := coordinator.Connect(ctx, coordinator.Config{Servers: ch.addrs, SessionTimeout: sessionTimeout})
	if err != nil {
		return
	}
	defer s.Close()
	for {
		step := ch.followed.Load()
		got, err := s.AwaitThenRead(ctx, coordinator.ReadData(stepPath(finishedSteps, step)), coordinator.ReadChildren(runningSteps))
		if err != nil || got[0].Err != nil || got[1].Err != nil {
			return
		}
		ch.completions = append(ch.completions, completion{step, string(got[0].Bytes), got[0].Stat.Czxid, got[1].Names})
		ch.followed.Add(1)
	}
}

// awaitFollower waits until the follower has received all earlier steps and a few more. The follower catches up
// meanwhile, so the server must answer awaits that were pending.
func (ch *chain) awaitFollower() {
	ch.t.Helper()
	step := ch.finished.Load() + 5
	await(ch.t, 3*time.Minute, fmt.Sprint("the status of step ", step), func() bool { return ch.followed.Load() > step })
}

// check verifies that each awaited status is in the final tree, and that its listing was not older than the status.
// The workload must have stopped.
func (ch *chain) check(tree map[string]znode) {
	for _, c := range ch.completions {
		if z := tree[stepPath(finishedSteps, c.step)]; z.data != c.status || z.stat.Czxid != c.zxid {
			ch.t.Errorf("an await returned the status %q at %#x for step %d, but the final status is %q at %#x",
				c.status, c.zxid, c.step, z.data, z.stat.Czxid)
		}
		isFinished := func(name string) bool {
			step, err := strconv.ParseInt(name, 10, 64)
			return err != nil || step <= c.step
		}
		if len(c.running) != 1 || slices.ContainsFunc(c.running, isFinished) {
			ch.t.Errorf("the status of step %d came with the running steps %v, want one later step", c.step, c.running)
		}
	}
	ch.t.Logf("%d steps awaited", len(ch.completions))
}
