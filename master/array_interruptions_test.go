package master_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// elementEvents returns the events that name elements.
func elementEvents(ctx context.Context, c *submit.Client, since time.Time, follow bool) (lines []string) {
	for e, err := range c.Events(ctx, submit.CursorAt(since), follow) {
		if err != nil && ctx.Err() == nil {
			lines = append(lines, err.Error())
		}
		if names := e.Elements + e.FirstNames; names != "" {
			lines = append(lines, fmt.Sprintf("%s %s %s", e.Event, names, task.InstanceName(e.Worker)))
		}
	}
	return lines
}

// A follower receives each event once, and the history has the same events.
func TestInterruptionsAreEventsAndReachTheHistory(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		t := q.t
		began, c := time.Now(), q.openClient()
		first := q.master(inMemory)
		following, stop := context.WithCancel(t.Context())
		followed := make(chan []string)
		go func() { followed <- elementEvents(following, c, began, true) }()

		id := q.array(`{"shell":"true","array":{"count":3,"first":10,"step":10}}`)
		a := q.elementWorker("a", 1, 10*time.Second)
		a.ends = func(position, _ int) (array.Letter, bool) { return array.Done, position == 1 }
		q.background(a.work)
		time.Sleep(time.Minute)
		q.background(q.elementWorker("b", 1, 10*time.Second).work)
		time.Sleep(time.Minute)
		stop()
		want := []string{"interrupted 0.20 a", "left 0.20 a", "repeated 0.20 b"}
		if got := <-followed; !slices.Equal(got, want) {
			t.Errorf("a follower has received %q, want %q", got, want)
		}

		first.stop()
		time.Sleep(10 * time.Minute)
		q.master(inMemory, retainOneMinute, func(c *master.Config) { c.History = 5 * time.Minute })
		time.Sleep(2 * time.Minute)
		if archived, err := taskstore.Load(t.Context(), q.s, id, taskstore.Parts{}); err != nil || archived.Place != taskstore.Archived {
			t.Fatalf("the array is not in the history: %v", err)
		}
		if got := elementEvents(t.Context(), c, began, false); !slices.Equal(got, want) {
			t.Errorf("the history has the events %q, want %q", got, want)
		}
	})
}
