package submit_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// The master retires a key's finished task after a submit has read the task's spec, and before the
// submit reads its status. The missing status must not make the task look unfinished.
func TestKeyOfTaskThatIsRetiredDuringLookup(t *testing.T) {
	tests := []struct {
		name    string
		spec    task.Spec
		deleted bool // the task does not move to the history
		joins   bool
	}{
		{name: "unique", spec: task.Spec{Unique: true}},
		{name: "unique, deleted", spec: task.Spec{Unique: true}, deleted: true},
		{name: "expired", spec: task.Spec{KeyFor: task.Duration(time.Minute)}},
		{name: "not expired", spec: task.Spec{KeyFor: task.Duration(24 * time.Hour)}, joins: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, spec := newRacingQueue(t), tt.spec
				spec.Shell, spec.Key = "true", "nightly"
				first, err := q.c.Submit(t.Context(), spec)
				if err != nil {
					t.Fatal(err)
				}
				id := first.ID()
				if err := finish(q.s, id, task.StatusDone); err != nil {
					t.Fatal(err)
				}
				retire := []coordinator.Op{
					coordinator.DeleteOp(task.StatusPath(id), coordinator.AnyVersion),
					coordinator.DeleteOp(task.Path(id), coordinator.AnyVersion),
				}
				if tt.deleted {
					retire = append(retire, coordinator.DeleteOp(task.KeyPath(spec.Key), coordinator.AnyVersion))
				} else {
					key, block := task.NewKey(spec.Key, spec.Encode()), task.ParseHistory(0, nil)
					key.Task = id
					block.Add(task.Finished{ID: id, Spec: task.Inline(spec.Encode()), Status: task.StatusDone, Ended: time.Now().Add(-time.Hour)})
					retire = append(retire,
						coordinator.SetOp(task.KeyPath(spec.Key), key.Encode(), coordinator.AnyVersion),
						coordinator.CreateOp(task.HistoryPath, nil, coordinator.Persistent),
						coordinator.CreateOp(task.HistoryBlockPath(0), block.Encode(), coordinator.Persistent))
				}
				q.before(task.StatusPath(id), func() { q.commit(retire...) })

				second, err := q.c.Submit(t.Context(), spec)
				if err != nil {
					t.Fatal(err)
				}
				if joins := second.ID() == id; joins != tt.joins || second.Joined() != tt.joins {
					t.Errorf("got %s after %s, joined: %v, want joined: %v", second.ID(), id, second.Joined(), tt.joins)
				}
			})
		})
	}
}

// A task that waits for a retry has an attempt znode but no status, and keeps its unique key.
func TestUniqueKeyIsHeldBetweenAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, spec := newRacingQueue(t), task.Spec{Shell: "false", Key: "nightly", Unique: true}
		first, err := q.c.Submit(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		q.commit(coordinator.CreateOp(task.AttemptPath(first.ID(), 1), task.Attempt{Exit: 1}.Encode(), coordinator.Persistent))
		second, err := q.c.Submit(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		if second.ID() != first.ID() {
			t.Errorf("got %s, want %s", second.ID(), first.ID())
		}
	})
}
