package lookup

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

const (
	indexInterval = 100 * time.Millisecond // between updates while tasks arrive
	gapTimeout    = 2 * time.Second        // how long the scheduler may take to read the next spec
	firstSweep    = time.Minute            // after the start of a term, which may be shorter than sweepInterval
	sweepInterval = time.Hour
	errorPause    = time.Minute

	maxStoredLag  = 8192 // tasks between writes of the coverage, if none is a retry; less than [Nearby]
	linksPerWrite = 100
)

// An Indexer maintains the index during one term of a master. It uses the specs that the scheduler reads anyway, and
// reads only the others itself. It therefore covers the retries of all clients, at no cost for other tasks.
type Indexer struct {
	s    *coordinator.Session
	term *coordinator.Term
	wake chan struct{} // Observe sends, and Run receives

	// Only Run uses these fields.
	stored  Coverage
	version int32 // of /retries; -1 if it does not exist

	mu       sync.Mutex                 // protects the fields below
	covered  Coverage                   // zero until the index is usable
	observed map[task.Seq]*retries.Link // the tasks above the coverage; nil for a task that is no retry
}

// NewIndexer returns the Indexer for a term on session s.
func NewIndexer(s *coordinator.Session, term *coordinator.Term) *Indexer {
	return &Indexer{s: s, term: term, wake: make(chan struct{}, 1), observed: make(map[task.Seq]*retries.Link)}
}

// Coverage returns the current coverage, which is usually wider than the stored coverage.
func (x *Indexer) Coverage() Coverage {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.covered
}

// Observe records the encoded spec of a task. It does not block.
func (x *Indexer) Observe(n task.Seq, spec []byte) {
	link := parseLink(n, spec)
	x.mu.Lock()
	if x.covered.Tree == 0 || n.Compare(x.covered.Below) >= 0 {
		x.observed[n] = link
	}
	x.mu.Unlock()
	async.Wake(x.wake)
}

// Run maintains the index until the term ends.
func (x *Indexer) Run(log zerolog.Logger) {
	for ctx := x.term.Context(); ctx.Err() == nil; {
		if err := x.follow(ctx); ctx.Err() == nil && x.s.Context().Err() == nil {
			log.Warn().Err(err).Msg("cannot update the retry index; retrying in a minute")
		}
		_ = async.Sleep(ctx, errorPause) // the loop checks the context
		x.mu.Lock()
		clear(x.observed) // a lasting error must not fill the memory
		x.mu.Unlock()
	}
}

// follow extends the stored coverage until an error occurs.
func (x *Indexer) follow(ctx context.Context) error {
	stored, stat, err := readCoverage(ctx, x.s)
	x.stored, x.version = stored, stat.Version
	if stat.Czxid == 0 {
		x.version = -1
	}
	if err == nil {
		err = x.catchUp(ctx, stored)
	}
	sweeps := time.NewTicker(firstSweep)
	defer sweeps.Stop()
	var gap <-chan time.Time // fires if an unobserved task has stopped the coverage for gapTimeout
	for err == nil {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-sweeps.C:
			sweeps.Reset(sweepInterval)
			err = errors.Join(x.sweep(ctx), x.sweepClaims(ctx))
		case <-gap:
			gap, err = nil, x.catchUp(ctx, x.Coverage())
		case <-x.wake:
			c, links, hasGap := x.takeConsecutive()
			if !hasGap {
				gap = nil
			} else if gap == nil || c != x.Coverage() {
				gap = time.After(gapTimeout)
			}
			if err = x.extend(ctx, c, links); err == nil {
				err = async.Sleep(ctx, indexInterval)
			}
		}
	}
	return err
}

// takeConsecutive removes the observed tasks that directly follow the coverage. It returns the coverage that
// includes them, the retries among them, and whether observed tasks remain.
func (x *Indexer) takeConsecutive() (c Coverage, links []retries.Link, hasGap bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for c = x.covered; ; c.Below++ {
		link, ok := x.observed[c.Below]
		if !ok {
			return c, links, len(x.observed) > 0
		}
		if link != nil {
			links = append(links, *link)
		}
		delete(x.observed, c.Below)
	}
}

// catchUp extends a coverage to all existing tasks. It reads the specs that have not been observed.
func (x *Indexer) catchUp(ctx context.Context, c Coverage) error {
	next, tasks, err := taskstore.Counter(ctx, x.s)
	if err != nil {
		return err
	}
	if c.Tree != tasks.Czxid || c.Below.Compare(next) > 0 {
		c = Coverage{Tree: tasks.Czxid, Below: next - math.MaxInt32}
	}
	var blocks []task.Seq
	if c.Below != next && tasks.Pzxid != tasks.Czxid { // otherwise, no task has been created
		blocks, err = blocksToScan(ctx, x.s, c.Below, next, tasks.NumChildren, Everything)
	}
	for i := 0; i < len(blocks) && err == nil; i++ {
		from := newer(c.Below, blocks[i])
		c.Below = blocks[i] + min(next-blocks[i], task.HistoryBlock)
		var links []retries.Link
		if links, err = scan(ctx, x.s, x.mayBeRetries(from, c.Below)); err == nil {
			err = x.extend(ctx, c, links)
		}
	}
	if err != nil {
		return err
	}
	x.mu.Lock()
	maps.DeleteFunc(x.observed, func(n task.Seq, _ *retries.Link) bool { return n.Compare(next) < 0 })
	x.mu.Unlock()
	c.Below = next
	return x.extend(ctx, c, nil)
}

// mayBeRetries returns the tasks in [from, to), except those that are known to be no retries.
func (x *Indexer) mayBeRetries(from, to task.Seq) (ids []task.ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for n := from; n != to; n++ {
		if link, ok := x.observed[n]; !ok || link != nil {
			ids = append(ids, n.TaskID())
		}
	}
	return ids
}

// extend stores the links, which are sorted oldest first, and then publishes the coverage that includes them.
func (x *Indexer) extend(ctx context.Context, c Coverage, links []retries.Link) error {
	for len(links) > 0 || c.Below-x.stored.Below >= maxStoredLag {
		n, reached := min(len(links), linksPerWrite), c
		if n < len(links) {
			reached.Below, _ = links[n].ID.Seq()
		}
		if err := x.write(ctx, reached, links[:n]); err != nil {
			return err
		}
		links = links[n:]
	}
	c.Writes = x.stored.Writes
	x.mu.Lock()
	defer x.mu.Unlock()
	x.covered = c
	return nil
}

// write stores links and their coverage in one transaction.
func (x *Indexer) write(ctx context.Context, c Coverage, links []retries.Link) error {
	c.Writes = x.stored.Writes + 1
	data, _ := json.Marshal(c) // a struct of numbers cannot fail
	ops := []coordinator.Op{coordinator.SetOp(task.RetriesPath, data, x.version)}
	if x.version < 0 {
		ops[0] = coordinator.CreateOp(task.RetriesPath, data, coordinator.Persistent)
	}
	var paths []string
	for _, l := range links {
		for _, of := range validIDs(l.Of, l.Root) {
			paths = append(paths, linksPath(of), linksPath(of)+"/"+string(l.ID))
		}
	}
	slices.Sort(paths)
	paths = slices.Compact(paths)
	for i, got := range x.s.GetEach(ctx, paths) {
		if got.Err != nil { // if the znode exists after all, the transaction fails
			ops = append(ops, coordinator.CreateOp(paths[i], nil, coordinator.Persistent))
		}
	}
	if err := x.term.Write(ctx, ops...); err != nil {
		return err
	}
	x.stored, x.version = c, x.version+1
	return nil
}

// sweep deletes the links to retries that are gone. A link outlives its original, because it still holds the family
// together.
func (x *Indexer) sweep(ctx context.Context) error {
	if x.version < 0 {
		return nil
	}
	names, _, err := x.s.Children(ctx, task.RetriesPath)
	slices.Sort(names) // neighbors share their history blocks
	for some := range slices.Chunk(toIDs(names), task.HistoryBlock) {
		if err := x.sweepLinksOf(ctx, some); err != nil {
			return err
		}
	}
	return err
}

func (x *Indexer) sweepLinksOf(ctx context.Context, originals []task.ID) error {
	listed, err := readLinks(ctx, x.s, originals)
	if err != nil {
		return err
	}
	tasks, err := taskstore.LoadEach(ctx, x.s, slices.Concat(slices.Collect(maps.Values(listed))...), taskstore.Parts{})
	if err != nil {
		return err
	}
	exists := make(map[task.ID]bool)
	for _, t := range tasks {
		exists[t.ID] = t.Place != taskstore.Gone
	}
	var ops []coordinator.Op
	for of, ids := range listed {
		gone := slices.DeleteFunc(ids, func(id task.ID) bool { return exists[id] })
		for _, id := range gone {
			ops = append(ops, coordinator.DeleteOp(linksPath(of)+"/"+string(id), coordinator.AnyVersion))
		}
		if len(gone) == len(ids) {
			ops = append(ops, coordinator.DeleteOp(linksPath(of), coordinator.AnyVersion))
		}
	}
	for some := range slices.Chunk(ops, linksPerWrite) {
		if err := x.term.Write(ctx, some...); err != nil {
			return err
		}
	}
	return nil
}
