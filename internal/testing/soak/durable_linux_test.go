package soak

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/policy/journal"
)

var order = mw.Define[int, int]("order", mw.Durable())

// handleOrder returns the sum of its argument and a message.
func handleOrder(ctx context.Context, n int) (int, error) {
	n, err := mw.Step(ctx, "charge", func(context.Context) (int, error) { return n, nil })
	if err != nil {
		return 0, err
	}
	tip, err := mw.Receive[int](ctx, "approval", mw.Forever)
	if err != nil {
		return 0, err
	}
	if _, err := mw.Receive[int](ctx, "approval", time.Second); !errors.Is(err, mw.ErrNoMessage) {
		return -1, err
	}
	return n + tip, nil
}

// message sends a message to a task. The idempotency key makes a repeated request harmless.
func (u *user) message(id, topic, value string) {
	u.call("POST", "/tasks/"+id+"/messages", object{"topic": topic, "value": value, "key": u.key})
}

func (u *user) durableHandler() {
	id := u.submit(object{"handler": "order", "run": u.n})
	u.message(id, "approval", "1")
	u.message(id, "approval", "1")
	u.expect(id, "result", fmt.Sprint(u.n+1))
}

func (u *user) durableScript() {
	id := u.submit(object{"run": `set -e
		mw step charge -- printenv MW_FENCE >> ` + u.mark() + `
		mw receive approval > $MW_RESULT
		mw sleep packing 2s`})
	u.awaitMark()
	u.message(id, "approval", u.key)
	u.expect(id, "result", u.key)
	if charges := u.awaitMark(); len(charges) != 1 {
		u.failf("a step of %s returned %v", id, charges)
	}
}

// removeSleeper removes a task that has a step and an unread message; see [load.checkJournals].
func (u *user) removeSleeper() {
	id := u.submit(object{"run": "mw step first -- echo started >> " + u.mark() + " && mw sleep long 24h"})
	u.awaitMark()
	u.message(id, "unread", "1")
	u.call("POST", "/tasks/"+id+"/cancel", nil, http.StatusConflict)
	u.await(id, "cancelled")
	u.call("DELETE", "/tasks/"+id, nil, http.StatusNotFound)
	if u.err == nil {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.removed = append(u.removed, id)
	}
}

// checkJournals verifies that removed tasks leave no steps or messages, and that no wake-up remains. It runs
// after the faults, because a master must stay active for a minute before it deletes a journal.
func (l *load) checkJournals(ctx context.Context) {
	must(l.t, retry(ctx, func() error {
		paths, err := l.c.cli(ctx, "", "zk", "ls", "-R", journal.RootPath)
		for _, leak := range append([]string{journal.WakeupsPath + "/"}, l.removed...) {
			if strings.Contains(paths, leak) {
				return fmt.Errorf("%s still has a znode for %s", journal.RootPath, leak)
			}
		}
		return err
	}))
}

// orderKey runs three tasks with rising priorities. The first needs a retry, and the second blocks the key
// until it is removed.
func (u *user) orderKey() {
	var ids []string
	for i, end := range []string{"test $MW_ATTEMPT -ge 2", "false", "true"} {
		run := fmt.Sprintf("echo %d >> %s; %s", i, u.mark(), end)
		ids = append(ids, u.submit(object{"run": run, "order-key": u.key, "priority": i, "retries": 1, "backoff": "500ms..1s"}))
	}
	u.await(ids[1], "failed")
	if ran := u.awaitMark(); len(ran) != 2 {
		u.failf("%v ran while %s blocked its key", ran, ids[1])
	}
	u.call("DELETE", "/tasks/"+ids[1], nil, http.StatusNotFound)
	u.await(ids[2], "done")
	text, err := os.ReadFile(u.mark())
	if got := slices.Compact(strings.Fields(string(text))); !slices.Equal(got, []string{"0", "1", "2"}) {
		u.failf("%v ran in the order %v (%v)", ids, got, err)
	}
}

// reuseChild checks that a parent keeps its finished child for longer than the retention period.
func (u *user) reuseChild() {
	run := fmt.Sprintf("mw submit 'echo $MW_TASK_ID >> %s' && mw sleep outlast %v", u.mark(), retention+15*time.Second)
	id := u.submit(object{"run": run, "retries": 10, "backoff": "1s..5s"})
	u.await(id, "done")
	children := u.awaitMark()
	if len(children) != 1 {
		u.failf("%s had the children %v", id, children)
		return
	}
	u.until(func() error {
		out, err := u.c.cli(u.ctx, "", "zk", "ls", "/tasks")
		if err == nil && strings.Contains(out, children[0]) {
			err = fmt.Errorf("the child %s keeps its znode after the end of %s", children[0], id)
		}
		return err
	})
}
