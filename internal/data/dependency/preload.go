package dependency

import (
	"context"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// maxPreloaded limits the dependencies whose records a Reader holds in memory.
const maxPreloaded = 4

// A preloadedTask holds the records of a finished task, which never change.
type preloadedTask struct {
	completion taskstore.Completion
	spec       []byte
}

// Preload reads the specs and results of the first dependencies in one round trip, for later calls. It omits
// the tasks that are unfinished or cannot be read.
func (d *Reader) Preload(ctx context.Context, after []task.After) {
	after = after[:min(len(after), maxPreloaded)]
	var reads []coordinator.Read
	for _, a := range after {
		reads = append(append(reads, taskstore.CompletionReads(a.Task)...), coordinator.ReadData(task.Path(a.Task)))
	}
	got := d.Session.ReadEach(ctx, reads)
	d.preloaded = make(map[task.ID]*preloadedTask, len(after))
	for _, a := range after {
		t := new(preloadedTask)
		n := copy(t.completion[:], got)
		if status, spec := got[0], got[n]; status.Err == nil && spec.Err == nil {
			t.spec, d.preloaded[a.Task] = spec.Bytes, t
		}
		got = got[n+1:]
	}
}

func (d Reader) completion(ctx context.Context, id task.ID) *taskstore.Completion {
	if t := d.preloaded[id]; t != nil {
		return &t.completion
	}
	return &taskstore.Completions(ctx, d.Session, []task.ID{id})[0]
}
