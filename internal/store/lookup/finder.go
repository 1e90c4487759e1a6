// Package lookup reads the retries of a task and the past runs of a schedule from ZooKeeper, for package retries.
// Clients, masters and workers share it, so that they reach the same outcome.
//
// A retry's spec refers to its original. The active master's [Indexer] stores the opposite link under /retries. A
// [Finder] reads those links, and scans the specs of the tasks that the index does not cover: the newest tasks, or
// all tasks under a master without an index. It caches its scans, because a spec's links never change.
package lookup

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A Finder finds retries and caches its scans. The zero Finder is ready for use. It is safe for
// concurrent use.
type Finder struct {
	// AskMaster returns the [Indexer.Coverage] of the active master, or the zero value. It may be nil.
	AskMaster func(context.Context, *coordinator.Session) Coverage

	once sync.Once
	lock chan struct{} // protects the fields below; unlike a mutex, a context can interrupt the wait

	tree   int64               // creation zxid of /tasks; the cache is valid only for that znode
	blocks map[task.Seq]*block // by first task number
	cached int                 // number of cached blocks and links
}

// A block holds the retries among the task numbers of one history block.
type block struct {
	from, to task.Seq // the half-open range of numbers that have been scanned
	links    []retries.Link
	parents  map[task.ID]bool // the tasks that the links refer to
}

// maxCached is the number of blocks and links at which the cache is discarded.
const maxCached = 500_000

// A Reach is the maximum number of unindexed tasks that a search scans. If there are more, the
// search scans the oldest and the newest of them. A missed retry never turns a failure into a success.
type Reach int

const (
	Everything Reach = 0
	Nearby     Reach = 10_240 // for displays, which must respond quickly
)

// A Family is a run together with the later runs of its family, oldest first.
type Family []retries.Run

// Outcome returns the outcome of the first run.
func (f Family) Outcome() retries.Outcome { return retries.Resolve(f[0], f[1:]) }

// Outcome returns the state of a task, counting its retries. It does not search for the retries of a
// task that is done.
func (f *Finder) Outcome(ctx context.Context, s *coordinator.Session, id task.ID, reach Reach) (retries.Outcome, error) {
	run, ended, err := readRun(ctx, s, id)
	family := Family{run}
	if err == nil && run.Status != task.StatusDone {
		family, err = f.familyOf(ctx, s, run, ended, reach)
	}
	if err != nil {
		return retries.Outcome{}, err
	}
	return family.Outcome(), nil
}

// Family reads a task and the later runs of its family. The error wraps [ErrNoTask] if the task does
// not exist.
func (f *Finder) Family(ctx context.Context, s *coordinator.Session, id task.ID, reach Reach) (Family, error) {
	run, ended, err := readRun(ctx, s, id)
	if err != nil {
		return nil, err
	}
	return f.familyOf(ctx, s, run, ended, reach)
}

// Whole reads the family of a task from its first run on. If that run has expired, the result starts
// with the oldest run that can stand for it. The error wraps [ErrNoTask] if there is no such run.
func (f *Finder) Whole(ctx context.Context, s *coordinator.Session, member retries.Link) (Family, error) {
	first := retries.Link{ID: member.FamilyRoot()}
	family, err := f.Family(ctx, s, first.ID, Everything)
	if !errors.Is(err, ErrNoTask) {
		return family, err
	}
	if family, err = f.readLater(ctx, s, first, time.Time{}, Everything); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(family, func(r retries.Run) bool { return !r.Partial }); i >= 0 {
		return family[i:], nil
	}
	return nil, ErrNoTask
}

// Runs reads all runs of a family that still exist, even if its first run has expired.
func (f *Finder) Runs(ctx context.Context, s *coordinator.Session, root task.ID) (Family, error) {
	family, err := f.Family(ctx, s, root, Everything)
	if errors.Is(err, ErrNoTask) {
		return f.readLater(ctx, s, retries.Link{ID: root}, time.Time{}, Everything)
	}
	return family, err
}

func (f *Finder) familyOf(ctx context.Context, s *coordinator.Session, run retries.Run, ended time.Time, reach Reach) (Family, error) {
	if run.IsArray || run.IsRetry() { // later runs may have been submitted before this run ended
		ended = time.Time{}
	} else if run.Status == "" {
		return Family{run}, nil
	}
	later, err := f.readLater(ctx, s, run.Link, ended, reach)
	return append(Family{run}, later...), err
}

// readLater reads the runs that are newer than l and belong to its family.
func (f *Finder) readLater(ctx context.Context, s *coordinator.Session, l retries.Link, since time.Time, reach Reach) (Family, error) {
	seq, ok := l.ID.Seq()
	if !ok {
		return nil, nil
	}
	covered, err := f.coverage(ctx, s)
	if err != nil {
		return nil, err
	}
	later, err := Indexed(ctx, s, l.FamilyRoot(), l.ID)
	if err != nil {
		return nil, err
	}
	later = l.Later(later)
	if err := f.visitBlocks(ctx, s, covered, seq+1, since, reach, func(b *block) {
		isParent := func(member retries.Link) bool { return b.parents[member.ID] }
		if b.parents[l.FamilyRoot()] || isParent(l) || slices.ContainsFunc(later, isParent) {
			later = l.Later(Sorted(append(later, b.links...)))
		}
	}); err != nil {
		return nil, err
	}
	return Read(ctx, s, later)
}

// Read reads the given runs, and omits those that do not exist.
func Read(ctx context.Context, s *coordinator.Session, links []retries.Link) (runs Family, err error) {
	for _, l := range links {
		run, _, err := readRun(ctx, s, l.ID)
		if errors.Is(err, ErrNoTask) {
			continue
		}
		if err != nil {
			return nil, err
		}
		runs = append(runs, run)
	}
	return runs, nil
}

// Unindexed returns the retries from the given number on that a later call of [Indexed] may omit.
func (f *Finder) Unindexed(ctx context.Context, s *coordinator.Session, from task.Seq, reach Reach) (links []retries.Link, _ error) {
	covered, err := f.coverage(ctx, s)
	if err == nil {
		err = f.visitBlocks(ctx, s, covered, from, time.Time{}, reach, func(b *block) { links = append(links, b.links...) })
	}
	return links, err
}

// visitBlocks visits the blocks with the numbers from "from" on, oldest first. It may omit blocks whose
// tasks were submitted before the time "since", and tasks that the index covers.
func (f *Finder) visitBlocks(ctx context.Context, s *coordinator.Session, covered Coverage, from task.Seq, since time.Time, reach Reach, visit func(*block)) error {
	next, tasks, err := taskstore.Counter(ctx, s)
	if err != nil || tasks.Czxid == 0 {
		return err
	}
	next = next.Near(from)
	floor := blockOf(from)                                                      // whole blocks are scanned, because they also serve other searches
	if covered.Tree == tasks.Czxid && covered.Below.Compare(next+maxGap) <= 0 { // the master may be ahead of this server
		floor, from = newer(floor, covered.Below), newer(from, covered.Below)
	}
	if from.Compare(next) >= 0 {
		return nil
	}
	if from, err = skipOlder(ctx, s, from, next, since); err != nil {
		return err
	}
	blocks, err := blocksToScan(ctx, s, from, next, tasks.NumChildren, reach)
	for i := 0; i < len(blocks) && err == nil; i++ {
		err = f.visitBlock(ctx, s, tasks.Czxid, newer(floor, blocks[i]), next, visit)
	}
	return err
}

func newer(a, b task.Seq) task.Seq { return slices.MaxFunc([]task.Seq{a, b}, task.Seq.Compare) }

// skipOlder advances "from" past tasks that were submitted before the given time, by binary search.
func skipOlder(ctx context.Context, s *coordinator.Session, from, to task.Seq, since time.Time) (task.Seq, error) {
	for !since.IsZero() && to-from > task.HistoryBlock {
		middle := from + (to-from)/2
		stat, exists, err := s.Exists(ctx, task.Path(middle.TaskID()))
		if err != nil && !errors.Is(err, coordinator.ErrNoAuth) {
			return 0, err
		}
		if exists && stat.Ctime.Before(since) {
			from = middle
		} else {
			to = middle
		}
	}
	return from, nil
}

// maxGap is the number of tasks outside /tasks above which a search lists the existing blocks, because
// most of those tasks have probably been deleted.
const maxGap = 200_000

// blocksToScan returns the first task number of each block that may hold the tasks from "from" up to,
// but excluding, "next". The blocks are sorted oldest first. The "live" parameter is the number of tasks in /tasks.
func blocksToScan(ctx context.Context, s *coordinator.Session, from, next task.Seq, live int, reach Reach) (blocks []task.Seq, err error) {
	first := blockOf(from)
	if reach == Everything && int(next-from) > live+maxGap {
		blocks, err = existingBlocks(ctx, s)
		blocks = slices.DeleteFunc(blocks, func(n task.Seq) bool { return n-first >= next-first })
		slices.SortFunc(blocks, task.Seq.Compare)
		return slices.Compact(blocks), err
	}
	last, half := (next-1-first)/task.HistoryBlock, task.Seq(reach)/task.HistoryBlock/2
	for i := task.Seq(0); i <= last; i++ {
		if reach != Everything && i > half && last-i > half {
			i = last - half
		}
		blocks = append(blocks, first+i*task.HistoryBlock)
	}
	return blocks, nil
}

// blockOf returns the first task number of the history block that n belongs to.
func blockOf(n task.Seq) task.Seq { return task.HistoryOf(n) * task.HistoryBlock }

// existingBlocks returns the first task number of each block that has a task in /tasks or the history.
// The result is unsorted and has duplicates.
func existingBlocks(ctx context.Context, s *coordinator.Session) (blocks []task.Seq, err error) {
	for _, path := range []string{task.TasksPath, task.HistoryPath} { // tasks move in this direction
		names, _, err := s.Children(ctx, path)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return nil, err
		}
		for _, name := range names {
			if seq, ok := task.ParseSeq(name); ok && path == task.TasksPath {
				blocks = append(blocks, blockOf(seq))
			} else if n, ok := task.ParseHistoryBlock(name); ok {
				blocks = append(blocks, n*task.HistoryBlock)
			}
		}
	}
	return blocks, nil
}

// visitBlock scans the unscanned numbers in [from, next) that belong to the block of "from". It then calls
// the visit function, which must not keep the block.
func (f *Finder) visitBlock(ctx context.Context, s *coordinator.Session, tree int64, from, next task.Seq, visit func(*block)) error {
	f.once.Do(func() { f.lock = make(chan struct{}, 1) })
	select {
	case f.lock <- struct{}{}:
		defer func() { <-f.lock }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if f.blocks == nil || f.tree != tree || f.cached > maxCached {
		f.tree, f.blocks, f.cached = tree, make(map[task.Seq]*block), 0
	}
	first := blockOf(from)
	b := f.blocks[first]
	if b == nil || from.Compare(b.from) < 0 || from.Compare(b.to) > 0 {
		b = &block{from: from, to: from, parents: make(map[task.ID]bool)}
		f.blocks[first] = b
		f.cached++
	}
	var ids []task.ID
	for n := b.to; n.Compare(next) < 0 && blockOf(n) == first; n++ {
		ids = append(ids, n.TaskID())
	}
	if len(ids) > 0 {
		links, err := scan(ctx, s, ids)
		if err != nil {
			return err
		}
		b.to, b.links = b.to+task.Seq(len(ids)), append(b.links, links...)
		for _, l := range links {
			b.parents[l.Of], b.parents[l.Root] = true, true
		}
		f.cached += len(links)
	}
	visit(b)
	return nil
}

// marker occurs in the encoded spec of every retry.
const marker = "retry_"

// parseLink returns the link in an encoded spec, or nil if the task is no retry.
func parseLink(n task.Seq, data []byte) *retries.Link {
	if !bytes.Contains(data, []byte(marker)) {
		return nil
	}
	spec, _ := task.ParseSpec(data) // an invalid spec is no retry
	if link := retries.LinkOf(n.TaskID(), spec); link.IsRetry() {
		return &link
	}
	return nil
}

// scan returns the retries among the given tasks, oldest first. The history and the key records are read last, so
// that scan finds a task that moves there in the meantime.
func scan(ctx context.Context, s *coordinator.Session, ids []task.ID) (links []retries.Link, err error) {
	missing, blocks := make(map[task.ID]bool), make(map[task.Seq]bool)
	for i, got := range taskstore.Specs(ctx, s, ids...) {
		n, _ := ids[i].Seq()
		switch link := parseLink(n, got.Bytes); {
		case link != nil:
			links = append(links, *link)
		case errors.Is(got.Err, coordinator.ErrNoNode):
			missing[ids[i]], blocks[task.HistoryOf(n)] = true, true
		case got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoAuth):
			return nil, got.Err
		}
	}
	for n := range blocks {
		history, err := taskstore.History(ctx, s, n)
		if err != nil {
			return nil, err
		}
		for _, f := range history.Having(marker) {
			spec, _ := f.Known()
			if link := retries.LinkOf(f.ID, spec); missing[f.ID] && link.IsRetry() {
				links = append(links, link)
			}
		}
		for number := range history.Numbers().All() {
			delete(missing, task.Seq(number).TaskID())
		}
	}
	remaining, err := taskstore.KeyRecords(ctx, s, slices.Collect(maps.Keys(missing)))
	for id, record := range remaining {
		if link := retries.LinkOf(id, record.Spec); link.IsRetry() {
			links = append(links, link)
		}
	}
	return Sorted(links), err
}

// A Client is a [Finder] that outlives sessions.
type Client struct {
	Finder *Finder

	// WithSession calls its argument with a live session, and again after a transient error.
	WithSession func(context.Context, func(*coordinator.Session) error) error
}

// Outcome is like [Finder.Outcome].
func (c Client) Outcome(ctx context.Context, id task.ID, reach Reach) (o retries.Outcome, err error) {
	err = c.WithSession(ctx, func(s *coordinator.Session) (err error) {
		o, err = c.Finder.Outcome(ctx, s, id, reach)
		return err
	})
	return o, err
}

// Family is like [Finder.Family].
func (c Client) Family(ctx context.Context, id task.ID, reach Reach) (f Family, err error) {
	err = c.WithSession(ctx, func(s *coordinator.Session) (err error) {
		f, err = c.Finder.Family(ctx, s, id, reach)
		return err
	})
	return f, err
}

// Whole is like [Finder.Whole].
func (c Client) Whole(ctx context.Context, member retries.Link) (f Family, err error) {
	err = c.WithSession(ctx, func(s *coordinator.Session) (err error) {
		f, err = c.Finder.Whole(ctx, s, member)
		return err
	})
	return f, err
}

// Runs is like [Finder.Runs].
func (c Client) Runs(ctx context.Context, root task.ID) (f Family, err error) {
	err = c.WithSession(ctx, func(s *coordinator.Session) (err error) {
		f, err = c.Finder.Runs(ctx, s, root)
		return err
	})
	return f, err
}
