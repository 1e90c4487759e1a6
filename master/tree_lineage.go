package master

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A lineage holds the fields of a task's spec that can make it a descendant. They never change.
type lineage struct {
	ancestry  []task.Seq // see [taskstore.Ancestry]
	firstRun  task.Seq   // see [task.Spec].Journal
	depth     int
	isResumed bool
	isGone    bool
}

// isTruncated reports whether the ancestry lacks some tasks just above the parent.
func (l lineage) isTruncated() bool { return len(l.ancestry) > taskstore.MaxAncestors }

// mayOmit reports whether the task n, which has the lineage of, can be an ancestor that l does not name. Release 1.6.0
// names only the parent.
func (l lineage) mayOmit(n task.Seq, of lineage) bool {
	if l.isTruncated() {
		const last = taskstore.MaxAncestors - 1
		return len(of.ancestry) > last && of.ancestry[last] == l.ancestry[last] && n.Compare(l.ancestry[last+1]) < 0
	}
	isDeeper := of.depth+len(l.ancestry) < l.depth || l.depth == task.MaxDepth && len(l.ancestry) < l.depth
	return len(l.ancestry) > 0 && isDeeper && n.Compare(l.ancestry[0]) < 0
}

// continuation returns the ancestor whose lineage has the tasks that l omits. The ancestry must not be empty.
func (l lineage) continuation() task.Seq {
	if l.isTruncated() {
		return l.ancestry[taskstore.MaxAncestors]
	}
	return l.ancestry[0]
}

// A lineageCache lets the tree searches of a term read each unrelated task only once. Without it, every search beside
// a backlog of 100,000 children takes 750 ms of CPU time.
type lineageCache struct {
	// turn has capacity 1, and is full while a search uses the cache. Concurrent searches would read the same tasks.
	turn chan struct{}

	recent, older map[task.Seq]lineage // A rotation drops the entries that were not used since the previous rotation.
	rotated       time.Time
}

const lineageRotation = 10 * time.Minute

func newLineageCache() *lineageCache { return &lineageCache{turn: make(chan struct{}, 1)} }

// acquire waits for exclusive use of the cache. After a success, the caller must call release.
func (c *lineageCache) acquire(ctx context.Context) error {
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	if time.Since(c.rotated) > lineageRotation {
		c.recent, c.older, c.rotated = make(map[task.Seq]lineage), c.recent, time.Now()
	}
	return nil
}

func (c *lineageCache) release() { <-c.turn }

// load puts the given tasks into c.recent.
func (c *lineageCache) load(ctx context.Context, s *coordinator.Session, tasks []task.Seq) error {
	var unread []task.ID
	for _, n := range tasks {
		if _, ok := c.recent[n]; ok {
			continue
		}
		if l, ok := c.older[n]; ok {
			c.recent[n] = l
		} else {
			unread = append(unread, n.TaskID())
		}
	}
	for batch := range slices.Chunk(unread, readBatch) {
		snapshots, err := taskstore.LoadEach(ctx, s, batch, taskstore.Parts{})
		if err != nil {
			return err
		}
		for i := range snapshots {
			spec := &snapshots[i].Spec
			isGone := snapshots[i].Place == taskstore.Gone || snapshots[i].KeyRecord != nil // A key record has no lineage.
			l := lineage{ancestry: taskstore.Ancestry(spec), depth: spec.Depth, isGone: isGone}
			l.firstRun, l.isResumed = spec.Journal.Seq()
			n, _ := snapshots[i].ID.Seq()
			c.recent[n] = l
		}
	}
	return nil
}
