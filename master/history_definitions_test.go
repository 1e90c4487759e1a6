package master_test

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

// noise returns text of about the given size that hardly compresses.
func noise(seed int, size int) string {
	data := make([]byte, size*3/4)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(data)
	return base64.StdEncoding.EncodeToString(data)
}

// failed creates one failed task for each command, and returns the commands by task.
func (q *cluster) failed(commands ...string) map[task.ID]string {
	byID := make(map[task.ID]string)
	for i, command := range commands {
		id := q.submit(1, fmt.Sprintf(`{"name":"n%d","shell":%q}`, i, command))[0]
		q.end(task.StatusFailed, id)
		byID[id] = command
	}
	return byID
}

// wholeInHistory returns how many of the tasks are in the history. Each of them must have its command.
func (q *cluster) wholeInHistory(commands map[task.ID]string) (n int) {
	q.t.Helper()
	for id, command := range commands {
		t, err := taskstore.LoadArchived(q.t.Context(), q.s, id)
		q.must(err)
		if t.Place == taskstore.Gone {
			continue
		}
		n++
		if t.SpecGone || t.Spec.Shell != command || t.Spec.Name == "" {
			q.t.Errorf("%s has the name %q and the command %.20q, want %.20q", id, t.Spec.Name, t.Spec.Shell, command)
		}
	}
	return n
}

func TestDefinitionsAreSharedAndCollected(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		shared := noise(1, 5000)
		tasks := q.failed(shared, shared, noise(2, 400<<10), noise(3, 400<<10))
		first := q.master(inMemory, retainOneMinute)
		time.Sleep(3 * time.Minute)
		q.children(records.DefinitionsPath, 3)
		first.stop()

		// A master that died between two transactions has left a part without a record.
		_, err := q.s.Create(q.t.Context(), records.DefinitionDigestOf(nil).Path(), records.PackDefinition(nil), coordinator.Persistent)
		q.must(err)
		later := q.failed(shared)
		q.master(inMemory, retainOneMinute)
		time.Sleep(3 * time.Minute)
		q.children(records.DefinitionsPath, 3)
		if n := q.wholeInHistory(tasks) + q.wholeInHistory(later); n != 5 {
			t.Errorf("the history has %d tasks, want 5", n)
		}

		c := q.openClient()
		q.control(c.RemoveMany, []task.ID{task.Seq(0).TaskID(), task.Seq(2).TaskID()}, nil)
		q.children(records.DefinitionsPath, 2)
		if n := q.wholeInHistory(tasks); n != 2 {
			t.Errorf("the history has %d of the first tasks after the removal, want 2", n)
		}
	})
}

// Specs that fit into a record one by one can exceed the size of their block together.
func TestFullBlockKeepsItsSpecs(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		var ids []task.ID
		commands := make(map[task.ID]string)
		for i := range task.HistoryBlock {
			command := noise(i, 2000)
			id := q.submit(1, fmt.Sprintf(`{"name":"n","shell":%q}`, command))[0]
			ids = append(ids, id)
			if i%50 == 0 {
				commands[id] = command
			}
		}
		for i, id := range ids {
			q.endWith(task.Attempt{Result: task.Tail(noise(1000+i, 1000))}, id)
		}
		time.Sleep(time.Minute) // all tasks then move together
		q.master(inMemory, retainOneMinute)
		time.Sleep(3 * time.Minute)
		q.children(records.DefinitionsPath, task.HistoryBlock)
		if n := q.wholeInHistory(commands); n != len(commands) {
			t.Errorf("the history has %d of %d tasks", n, len(commands))
		}
	})
}

func TestDefinitionsCountTowardTheHistorysSize(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		var commands []string
		for i := range 16 {
			commands = append(commands, noise(i, 20<<10))
		}
		tasks := q.failed(commands...)
		huge := q.submit(1, noise(99, 100<<10))
		q.end(task.StatusFailed, huge...)
		// Failures can add half to the limit.
		q.master(inMemory, retainOneMinute, func(c *master.Config) { c.HistoryBytes = 140 << 10 })
		time.Sleep(3 * time.Minute)
		q.children(records.DefinitionsPath, 8)
		records := q.history(0)
		if n := q.wholeInHistory(tasks); n != 8 || records[0].ID != task.Seq(8).TaskID() {
			t.Errorf("the history has %d tasks from %s on, want the newest 8", n, records[0].ID)
		}
		if last := records[len(records)-1]; last.ID != huge[0] || last.Definition != nil {
			t.Errorf("the last record is %+v, want the huge task without a definition", last)
		}
	})
}

// An array can have more children than one transaction can delete, so some are deleted before its record is written.
func TestArrayWithManyChildrenKeepsItsElements(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		const blocks = task.MaxValueBlocks
		shape := task.Array{Count: blocks}
		for k := range blocks {
			shape.Values = append(shape.Values, k)
		}
		ids := q.submit(2, string(task.Spec{Shell: "echo {}", Array: &shape}.WithRequires().Encode()))
		whole, interrupted := ids[0], ids[1]
		create := func(path string) {
			_, err := q.s.Create(q.t.Context(), path, []byte("1\n"), coordinator.Persistent)
			q.must(err)
		}
		for k := range blocks {
			create(taskstore.Values(whole, k))
			create(taskstore.Results(whole, k))
		}
		create(taskstore.Results(interrupted, 0)) // A master has deleted the other children, and then died.
		q.end(task.StatusFailed, ids...)
		time.Sleep(2 * time.Hour)
		q.master(inMemory, retainOneMinute, func(c *master.Config) { c.History = time.Hour })
		time.Sleep(3 * time.Minute)

		all := func(string) bool { return true }
		kept, err := taskstore.LoadArchivedArray(q.t.Context(), q.s, whole, all)
		if err != nil || len(kept.Children) != 2*blocks {
			t.Errorf("the history has %d children, %v; want %d", len(kept.Children), err, 2*blocks)
		}
		rest, err := taskstore.LoadArchived(q.t.Context(), q.s, interrupted)
		if err != nil || rest.Place != taskstore.Archived || rest.ElementsKept {
			t.Errorf("the incomplete array is %+v, %v; want a record without elements", rest, err)
		}
	})
}
