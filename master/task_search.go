package master

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/mwqueue/mw/internal/policy/taskindex"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// maxSearchBytes limits the body of a search.
const maxSearchBytes = 1 << 20

// searchTasks serves POST /search, which takes a [taskindex.Query] and responds with a [taskindex.Result]. A standby
// responds with the zero result.
func (c *candidate) searchTasks(w http.ResponseWriter, r *http.Request) {
	var q taskindex.Query
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSearchBytes)).Decode(&q); err != nil {
		http.Error(w, "the body must be a query", http.StatusBadRequest)
		return
	}
	f := q.Filter()
	c.serveInStages(w, r, func(b *board.Board) func() any {
		if c.reader.term == nil {
			return func() any { return taskindex.Result{} }
		}
		found, archive := b.Search(f), c.reader.archive
		found.Term = c.reader.term.Number()
		return func() any { // Tasks move to the history, so it is searched last.
			archive.Search(f, &found)
			return found
		}
	})
}

// indexFinished reads the specs of finished tasks in the background, and passes them to the scheduler's search index.
func (l *leader) indexFinished(ctx context.Context, tasks []task.Seq) {
	if len(tasks) == 0 {
		return
	}
	l.start(func() {
		ids := make([]task.ID, len(tasks))
		for i, n := range tasks {
			ids[i] = n.TaskID()
		}
		specs := make(map[task.Seq]*task.Spec)
		for i, got := range taskstore.Specs(ctx, l.s, ids...) {
			if got.Err == nil {
				spec, _ := taskstore.ParseSpec(got.Bytes) // no filter matches an unparsable spec
				specs[tasks[i]] = &spec
			}
		}
		select {
		case l.updates <- func(b *board.Board) { b.SpecsRead(specs) }:
		case <-ctx.Done():
		}
	})
}
