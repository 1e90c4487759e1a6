package history

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/taskindex"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// A SearchIndex finds tasks in the history during one term; see package taskindex. It is safe for concurrent use.
//
// A task is added before the transaction that archives it, and removed after the transaction that deletes it. A task
// that the scheduler has forgotten is therefore in the index.
type SearchIndex struct {
	s *coordinator.Session

	mu     sync.Mutex // protects the fields below
	blocks map[task.Seq]*taskindex.ArchivedBlock
	unread map[task.Seq]bool // the blocks that may have tasks of earlier terms; nil until the blocks have been listed
}

// SearchIndex returns the history's index. The caller must run [SearchIndex.Load].
func (h *History) SearchIndex() *SearchIndex { return h.search }

// Search sets the Blocks and Archived fields of a result.
func (x *SearchIndex) Search(f *taskindex.Filter, found *taskindex.Result) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, n := range slices.Sorted(maps.Keys(x.blocks)) {
		if x.unread == nil || x.unread[n] {
			continue
		}
		found.Blocks.Add(uint32(n))
		for number := range x.blocks[n].Select(f).Numbers(n) {
			found.Archived.Add(uint32(number))
		}
	}
}

// add records tasks that are about to be archived.
func (x *SearchIndex) add(tasks []*finished) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range tasks {
		x.blockLocked(blockOf(t)).Add(t.move.Unit.Task, t.terms, t.record.Status, t.record.Ended)
	}
}

func (x *SearchIndex) blockLocked(n task.Seq) *taskindex.ArchivedBlock {
	if x.blocks[n] == nil {
		x.blocks[n] = new(taskindex.ArchivedBlock)
	}
	return x.blocks[n]
}

// removeTasks forgets tasks that have been deleted from block n.
func (x *SearchIndex) removeTasks(n task.Seq, tasks records.TaskSet) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if b := x.blocks[n]; b != nil {
		for number := range tasks.All() {
			b.Known.Remove(task.Seq(number))
		}
	}
}

// removeBlock forgets a block that has been deleted.
func (x *SearchIndex) removeBlock(n task.Seq) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.blocks, n)
	delete(x.unread, n)
}

// loadDelay lets a new master assign tasks before it reads the history.
const loadDelay = time.Second

// Load adds the blocks of earlier terms, and returns when it is done or ctx is. Until then, clients read those blocks.
func (x *SearchIndex) Load(ctx context.Context) {
	for pause := loadDelay; async.Sleep(ctx, pause) == nil; pause = time.Minute {
		if err := x.load(ctx); err == nil || errors.Is(err, coordinator.ErrNoAuth) {
			return
		}
	}
}

func (x *SearchIndex) load(ctx context.Context) error {
	names, _, err := x.s.Children(ctx, task.HistoryPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	unread := make(map[task.Seq]bool)
	for _, name := range names {
		if n, ok := task.ParseHistoryBlock(name); ok {
			unread[n] = true
		}
	}
	blocks := slices.Sorted(maps.Keys(unread))
	x.mu.Lock()
	x.unread = unread
	x.mu.Unlock()
	for _, n := range slices.Backward(blocks) {
		if err := x.loadBlock(ctx, n); err != nil && !errors.Is(err, coordinator.ErrNoAuth) {
			return err
		}
	}
	return nil
}

func (x *SearchIndex) loadBlock(ctx context.Context, n task.Seq) error {
	block, err := taskstore.History(ctx, x.s, n)
	if err != nil {
		return err
	}
	stored := block.Tasks()
	if err := taskstore.RestoreSpecs(ctx, x.s, stored); err != nil {
		return err
	}
	terms := make([][]taskindex.Term, len(stored))
	for i := range stored {
		spec, isWhole := stored[i].Known()
		if terms[i] = taskindex.AppendTerms(nil, &spec); !isWhole {
			terms[i] = taskindex.AppendShortened(terms[i], &spec)
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.unread[n] { // the block has been deleted
		return nil
	}
	for i := range stored {
		number, _ := stored[i].ID.Seq()
		x.blockLocked(n).Add(number, terms[i], stored[i].Status, stored[i].Ended)
	}
	delete(x.unread, n)
	return nil
}
