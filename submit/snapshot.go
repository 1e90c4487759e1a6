package submit

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// A snapshot is /tasks as a submit has seen it. A create is made conditional on a version, so
// that it can be refused later; its next number tells which tasks are newer.
type snapshot struct {
	known   bool
	session *coordinator.Session // that has seen it: the next one may find another tree
	tree    tree
	data    []byte // of /tasks; written back as it is to raise the version
	version int32

	// next is the number that the next task gets. It may lack its highest bit until one
	// number is known, see [task.NextSeq].
	next task.Seq

	// fence is what creates of tasks without keys check. Zero: not read.
	fence fence
}

// A fence is a znode with a version that is raised only after a reply was lost. That is /keys,
// since each submit with a key raises the version of /tasks, and would refuse all others that
// are under way. Where there is no /keys, it is /tasks.
type fence struct {
	path    string
	version int32
}

// op refuses the transaction if the version has been raised.
func (f fence) op() coordinator.Op { return coordinator.CheckOp(f.path, f.version) }

// newSnapshot makes a snapshot of what a session has read of /tasks.
func (x *taskIndex) newSnapshot(s *coordinator.Session, data []byte, stat coordinator.Stat, next task.Seq) snapshot {
	return snapshot{known: true, session: s, tree: *x.noteTree(s, newTree(stat)), data: data, version: stat.Version, next: next}
}

// sameTree reports whether both snapshots are of the same /tasks. Numbers and versions
// of a deleted one mean nothing in the next.
func (v snapshot) sameTree(w snapshot) bool { return v.tree == w.tree }

// has reports whether a task of the snapshot's tree was there already.
func (v snapshot) has(id task.ID) bool {
	n, ok := id.Seq()
	return ok && n < v.next.Near(n)
}

// allKeyed reports whether every task with a key of a caller's has a znode for the key, as
// long as /tasks has the snapshot's version.
func (v snapshot) allKeyed() bool { return task.ParseKeyed(v.data).All(v.version) }

// raised returns the data to write to /tasks in order to raise the version. Whoever creates
// a task with a key in the same transaction has to create the key's znode if allKeyed.
func (v snapshot) raised() []byte {
	if !v.allKeyed() {
		return v.data
	}
	return task.Keyed{Version: v.version + 1, Below: v.next}.Encode()
}

// raise raises the version of /tasks. It returns the snapshot after that, and what time it is for
// the service.
func (v snapshot) raise(ctx context.Context, s *coordinator.Session) (snapshot, time.Time, error) {
	stat, err := s.Set(ctx, task.TasksPath, v.raised(), v.version)
	if errors.Is(err, coordinator.ErrBadVersion) || errors.Is(err, coordinator.ErrUnknownOutcome) {
		return v, time.Time{}, fmt.Errorf("%w: %v", errOutdated, err) // no task is in doubt
	}
	if err != nil {
		return v, time.Time{}, fmt.Errorf("submit: raise the version of %s: %w", task.TasksPath, err)
	}
	v.data, v.version = v.raised(), stat.Version
	return v, stat.Mtime, nil
}

// after returns the snapshot after a transaction that has raised the version first.
func (v snapshot) after(results []coordinator.OpResult) snapshot {
	v.data, v.version = v.raised(), results[0].Stat.Version
	return v
}

// newestKeyed returns the client's snapshot in place of one at which keys had no znodes, if
// that is newer: with another key, this client has raised the version since. If all keys in use
// have znodes at both, ours are still not in use, or their znodes cannot be created.
func (x *taskIndex) newestKeyed(v snapshot) snapshot {
	x.mu.Lock()
	defer x.mu.Unlock()
	now := x.snapshot
	if now.session != v.session || !now.sameTree(v) || now.version-v.version <= 0 || !now.allKeyed() || !v.allKeyed() {
		return v
	}
	now.next = max(now.next, v.next)
	return now
}

// currentSnapshot returns the client's latest snapshot in that session, or reads one. It has a
// fence.
func (c *Client) currentSnapshot(ctx context.Context, s *coordinator.Session) (snapshot, error) {
	c.index.mu.Lock()
	v := c.index.snapshot
	c.index.mu.Unlock()
	if v.known && v.session == s && v.fence != (fence{}) {
		return v, nil
	}
	v, got, err := c.readSnapshot(ctx, s, coordinator.ReadExists(task.KeysPath))
	if err != nil {
		return snapshot{}, err
	}
	switch keys := got[0]; {
	case keys.Err == nil:
		v.fence = fence{task.KeysPath, keys.Stat.Version}
	case errors.Is(keys.Err, coordinator.ErrNoNode):
		v.fence = fence{task.TasksPath, v.version}
	default:
		return snapshot{}, fmt.Errorf("submit: %w", keys.Err)
	}
	c.index.keepSnapshot(v)
	return v, nil
}

// readSnapshot reads /tasks, and creates it if it is missing; and what else is to be read in the same round
// trip. An outdated snapshot does no harm: a create at its version is refused, and a search from its number
// takes longer.
func (c *Client) readSnapshot(ctx context.Context, s *coordinator.Session, after ...coordinator.Read) (snapshot, []coordinator.Got, error) {
	reads := append([]coordinator.Read{coordinator.ReadData(task.TasksPath)}, after...)
	got := s.ReadEach(ctx, reads)
	if errors.Is(got[0].Err, coordinator.ErrNoNode) {
		if err := c.createTasksRoot(ctx, s); err != nil {
			return snapshot{}, nil, err
		}
		got = s.ReadEach(ctx, reads)
	}
	tasks := got[0]
	if tasks.Err != nil {
		return snapshot{}, nil, fmt.Errorf("submit: %w", tasks.Err)
	}
	c.index.mu.Lock()
	near := max(c.index.snapshot.next, task.ParseKeyed(tasks.Bytes).Below)
	c.index.mu.Unlock()
	next := task.NextSeq(tasks.Stat.Cversion, tasks.Stat.NumChildren, near)
	return c.index.newSnapshot(s, tasks.Bytes, tasks.Stat, next), got[1:], nil
}

// createTasksRoot creates /tasks for a submit that comes before the first master; the
// task waits there. The rest of the tree, and the chroot above all, is left to masters
// and workers, unless we know who may do what: then the queue must be closed from the start.
func (c *Client) createTasksRoot(ctx context.Context, s *coordinator.Session) error {
	var err error
	if c.cfg.Coordinator.Identities != nil {
		err = s.EnsureTree(ctx)
	} else {
		_, err = s.Create(ctx, task.TasksPath, nil, coordinator.Persistent)
	}
	switch {
	case err == nil, errors.Is(err, coordinator.ErrNodeExists):
		return nil
	case errors.Is(err, coordinator.ErrNoNode): // the chroot was deleted since the client connected
		return c.noQueue()
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		// No task is in doubt, so the caller must not hear of one. The next try looks again.
		return fmt.Errorf("%w: create %s: %v", errOutdated, task.TasksPath, err)
	}
	return fmt.Errorf("submit: %w", err)
}

// keepSnapshot makes v the client's snapshot, with what the client knows besides: of later
// creates, and the fence.
func (x *taskIndex) keepSnapshot(v snapshot) {
	x.mu.Lock()
	defer x.mu.Unlock()
	old := x.snapshot
	if old.known && v.sameTree(old) && v.version == old.version {
		v.next = max(v.next, old.next)
	}
	if v.fence == (fence{}) && old.session == v.session && old.fence.path == task.KeysPath {
		v.fence = old.fence
	}
	x.snapshot = v
}

// noteCreated notes that a create at v has given a task number n: whatever this client
// creates from now on gets a higher one. If n was given out before v, the task is in
// another tree, which v knows nothing of. It returns the tree that the task is in, if
// that is known.
func (x *taskIndex) noteCreated(v snapshot, n task.Seq) tree {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case n < v.next.Near(n):
		x.snapshot, x.treeSession = snapshot{}, nil
		return tree{}
	case v.sameTree(x.snapshot):
		x.snapshot.next = max(x.snapshot.next.Near(n), n+1)
	}
	return v.tree
}

// dropSnapshot forgets a snapshot whose version or fence was refused. It syncs first, so that the
// next one shows the change.
func (x *taskIndex) dropSnapshot(ctx context.Context, s *coordinator.Session, refused snapshot) error {
	if err := s.Sync(ctx, task.TasksPath); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.snapshot.version == refused.version || x.snapshot.fence == refused.fence {
		x.snapshot = snapshot{}
	}
	return nil
}

// A taskIndex caches what a client has read about /tasks, and looks up tasks by idempotency key. It
// is safe for concurrent use.
type taskIndex struct {
	mu          sync.Mutex           // protects the fields below
	snapshot    snapshot             // the latest view of /tasks; zero before the first read
	tree        *tree                // the generation of /tasks
	treeSession *coordinator.Session // the session in which the generation was read
}
