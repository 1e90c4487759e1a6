package durable

import (
	"errors"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// useMemory publishes a usage, as a percentage of the memory budget.
func (f *fixture) useMemory(percent int64) {
	_ = f.s.Delete(f.Context(), limits.BacklogPath, coordinator.AnyVersion) // It is missing at first.
	record := limits.Backlog{Scopes: limits.MemoryUsage{Used: percent << 20, Budget: 100 << 20}.Entries()}
	must(f.s.Create(f.Context(), limits.BacklogPath, record.Encode(), coordinator.Persistent))
}

func TestFullBudgetRefusesOnlyMessagesThatCanWait(t *testing.T) {
	const derived = "00000000-0000-5000-8000-00000000000"
	withTask(t, func(f *fixture) {
		var a task.Attempt
		journal.Suspend("receive:awaited#1", journal.Indefinite).Record(&a)
		must(f.s.Create(f.Context(), task.AttemptPath(testTask, 1), a.Encode(), coordinator.Persistent))
		for _, tt := range []struct {
			name, topic, key string
			percent          int64
			isRefused        bool
		}{
			{"with room", "a", "1", 90, false},
			{"a second unread message", "a", "2", 110, true},
			{"a repeated message", "a", "1", 110, false},
			{"the first of its topic", "b", "1", 110, false},
			{"from a running task", "a", derived + "1", 110, false},
			{"from a running task, at the ceiling", "a", derived + "2", 160, true},
			{"the first of its topic, at the ceiling", "c", "1", 160, true},
			{"the end of a wait", "awaited", "1", 160, false},
			{"after the end of the wait", "awaited", "2", 160, true},
		} {
			f.useMemory(tt.percent)
			err := Send(f.Context(), f.s, nil, testTask, new(task.Spec), Message{Topic: tt.topic, Key: tt.key})
			if _, isFull := errors.AsType[*FullError](err); isFull != tt.isRefused || !isFull && err != nil {
				f.Errorf("%s: got %v, want a refusal: %t", tt.name, err, tt.isRefused)
			}
		}
	})
}

func TestFullBudgetMovesValuesToTheBlobStore(t *testing.T) {
	withTask(t, func(f *fixture) {
		w, value := f.assign(), strings.Repeat("x", 3000)
		w.Blobs = duringUpload{do: func() {}}
		if reply := f.step(w, 1, value, nil); reply.Blob != "" {
			f.Error("a short value went to the blob store although the servers have room")
		}
		f.useMemory(100)
		if reply := f.step(w, 2, value, nil); reply.Blob == "" || string(reply.Value) != value {
			f.Errorf("with a full budget, the step has the blob %q and %d bytes", reply.Blob, len(reply.Value))
		}
		w.Blobs = noBlobs{err: coordinator.ErrTryLater}
		f.step(w, 3, value, nil)
	})
}
