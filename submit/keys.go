package submit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

// ErrKeyUsed: keys of the caller's belong to other tasks than the submitted ones, as
// [KeyUsedError] says, or only some of the keys of a transaction are in use.
var ErrKeyUsed = errors.New("submit: key in use")

// A KeyUsedError says which task has a key that was given to a different one. It wraps
// [ErrKeyUsed]. Nothing was submitted in that transaction.
type KeyUsedError struct {
	Key  string
	Task task.ID
}

func (e *KeyUsedError) Error() string {
	return fmt.Sprintf("submit: the key %q belongs to %s, which is a different task", e.Key, e.Task)
}

func (e *KeyUsedError) Unwrap() error { return ErrKeyUsed }

// errDeleted: some of the tasks that were created since have been deleted, or their ACL
// keeps us from reading them, so it cannot be known whether one of them was ours.
var errDeleted = fmt.Errorf("%w: tasks created meanwhile have been deleted, or may not be read", coordinator.ErrUnknownOutcome)

// findKeys looks for tasks with the caller's keys. If there are none, or their keys are free
// again, it returns the snapshot at which that was so.
func (cr *creation) findKeys(ctx context.Context, s *coordinator.Session) ([]task.ID, snapshot, error) {
	if cr.b.frees { // a server that lags may not know that a task has ended
		if err := s.Sync(ctx, task.TasksPath); err != nil {
			return nil, snapshot{}, err
		}
	}
	tasks, v, err := cr.tasksWithKeys(ctx, s)
	if err == nil {
		v, err = cr.dropFree(ctx, s, v, tasks)
	}
	if err != nil {
		return nil, snapshot{}, err
	}
	ids, err := cr.b.match(tasks)
	return ids, v, err
}

// tasksWithKeys returns all tasks that have the caller's keys, and the snapshot as of which.
//
// The keys' znodes tell, but for tasks of which no master has made them yet, and for keys
// that never have one: for those it reads the tasks, as clients of the first release do.
func (cr *creation) tasksWithKeys(ctx context.Context, s *coordinator.Session) (map[string]foundTask, snapshot, error) {
	b := cr.b
	v, _, err := cr.c.readSnapshot(ctx, s) // before we look: a task with a key that comes later raises the version
	if err != nil {
		return nil, snapshot{}, err
	}
	if b.repeats && !b.searched.known {
		if v, err = refuseUnkeyed(ctx, s, v); err != nil {
			return nil, snapshot{}, err
		}
	}
	tasks, err := cr.lookUp(ctx, s, v.tree)
	if err != nil {
		return nil, snapshot{}, err
	}
	var rest []string // keys whose tasks may have no znode for them
	since := b.searched
	if !since.sameTree(v) {
		since = v
		since.next = task.ParseKeyed(v.data).Below
	}
	for i, key := range b.keys {
		if _, found := tasks[key]; !found && b.callers[i] && (mayLackNode(key) || !v.allKeyed()) {
			rest = append(rest, key)
		}
	}
	if b.search && !b.searched.known {
		since = snapshot{} // from the first task on
	}
	if len(rest) > 0 {
		found, err := cr.c.index.search(ctx, s, since, rest)
		if err != nil {
			return nil, snapshot{}, err
		}
		if !since.known { // after /tasks: what goes into the history meanwhile is found there
			if err := found.searchHistory(ctx, s, rest); err != nil {
				return nil, snapshot{}, err
			}
		}
		maps.Copy(tasks, found.tasks)
		if len(found.tasks) == 0 {
			b.searched = found.now
		}
	}
	cr.tree = v.tree
	return tasks, v, nil
}

// dropFree takes the tasks whose keys are free by now out of tasks. Our clock may be wrong: if
// it says that one is, the service is asked what time it is, by raising the version. So it
// returns a new snapshot.
func (cr *creation) dropFree(ctx context.Context, s *coordinator.Session, v snapshot, tasks map[string]foundTask) (snapshot, error) {
	isFree := func(t foundTask, now time.Time) bool { return !t.free.IsZero() && !now.Before(t.free) }
	ours := time.Now()
	if !slices.ContainsFunc(slices.Collect(maps.Values(tasks)), func(t foundTask) bool { return isFree(t, ours) }) {
		return v, nil
	}
	v, now, err := v.raise(ctx, s)
	if err != nil {
		return v, err
	}
	maps.DeleteFunc(tasks, func(_ string, t foundTask) bool { return isFree(t, now) })
	return v, nil
}

// refuseUnkeyed makes sure that no create of a task without a key that was sent before can
// succeed any more. It returns a new snapshot, as it raises the version.
func refuseUnkeyed(ctx context.Context, s *coordinator.Session, v snapshot) (snapshot, error) {
	_, err := s.Set(ctx, task.KeysPath, nil, coordinator.AnyVersion)
	if errors.Is(err, coordinator.ErrUnknownOutcome) {
		return v, fmt.Errorf("%w: %v", errOutdated, err) // no task is in doubt
	}
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return v, fmt.Errorf("submit: refuse the create that is repeated: %w", err)
	}
	v, _, err = v.raise(ctx, s) // for those that were sent when there was no /keys
	return v, err
}

// lookUp returns the tasks of that tree that have the caller's keys, as far as the keys'
// znodes tell. It notes which keys have one.
func (cr *creation) lookUp(ctx context.Context, s *coordinator.Session, in tree) (map[string]foundTask, error) {
	b := cr.b
	var mu sync.Mutex // protects tasks and b.nodes
	tasks := make(map[string]foundTask)
	b.nodes = make(map[string]int32)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readsInFlight)
	for i, key := range b.keys {
		if !b.callers[i] || !task.HasKeyNode(key) {
			continue
		}
		g.Go(func() error {
			k, err := cr.c.index.readKey(ctx, s, key, in)
			if err != nil {
				return fmt.Errorf("submit: look for the key %.100q: %w", key, err)
			}
			mu.Lock()
			defer mu.Unlock()
			if k.exists {
				b.nodes[key] = k.version
			}
			if k.task != (foundTask{}) {
				tasks[key] = k.task
			}
			return nil
		})
	}
	return tasks, g.Wait()
}

// findLost finds out whether a create whose reply was lost was executed. It returns the
// tasks' IDs if so, and none if it was not and cannot be any more.
func (cr *creation) findLost(ctx context.Context, s *coordinator.Session) ([]task.ID, error) {
	lost, log := cr.lost, cr.c.log
	// Raise the version: from here on, no create that was sent at the old one succeeds.
	raise := fence{task.TasksPath, lost.version}
	if !cr.b.keyed {
		raise = lost.fence
	}
	var data []byte // /keys has none
	if raise.path == task.TasksPath {
		data = lost.raised()
	}
	_, err := s.Set(ctx, raise.path, data, raise.version)
	if err != nil && !errors.Is(err, coordinator.ErrBadVersion) && !errors.Is(err, coordinator.ErrNoNode) {
		return nil, fmt.Errorf("submit: fence a lost create: %w", err)
	}
	if err := cr.c.index.dropSnapshot(ctx, s, lost); err != nil {
		return nil, fmt.Errorf("submit: look for a lost create: %w", err)
	}
	if cr.b.hasKeyNodes() {
		if ids, known, err := cr.findLostByKeys(ctx, s); err != nil || known {
			return ids, err
		}
	}
	found, err := cr.c.index.search(ctx, s, lost, cr.b.keys)
	if err != nil {
		return nil, err
	}
	ids, err := cr.b.match(found.tasks)
	if err != nil {
		return nil, err
	}
	if ids == nil && !found.complete() {
		if ids, err = cr.findLostFinished(ctx, s, found); err != nil {
			return nil, fmt.Errorf("submit: look for a lost create: %w", err)
		}
	}
	if ids != nil {
		log.Debug().Str("task", string(ids[0])).Msg("lost create was executed")
		cr.tree = found.now.tree
		return ids, nil
	}
	log.Debug().Msg("lost create was not executed")
	return nil, nil
}

// findLostFinished is the end of findLost if some of the tasks that were created since are not in
// /tasks any more: it reads those of the history, too.
func (cr *creation) findLostFinished(ctx context.Context, s *coordinator.Session, f *found) ([]task.ID, error) {
	n := f.now.next - f.from
	if n > maxScan {
		return nil, errDeleted
	}
	tasks, err := readTasks(ctx, s, lastCreated(f.now.next, int(n)), nil)
	if err != nil {
		return nil, err
	}
	byKey := make(map[string]foundTask)
	for _, t := range tasks {
		byKey[t.Spec.Key] = foundTask{id: t.ID}
	}
	ids, err := cr.b.match(byKey)
	if err == nil && ids == nil && len(tasks) < int(n) {
		err = errDeleted
	}
	return ids, err
}

// findLostByKeys is findLost for tasks with which znodes for their keys were created. They are
// there as long as anything is known of the tasks. known is false if tasks may have been
// deleted for good, because there is no history.
func (cr *creation) findLostByKeys(ctx context.Context, s *coordinator.Session) (ids []task.ID, known bool, err error) {
	tasks, now, err := cr.tasksWithKeys(ctx, s)
	if err == nil {
		maps.DeleteFunc(tasks, func(_ string, t foundTask) bool { return cr.lost.sameTree(now) && cr.lost.has(t.id) }) // their keys were free
		ids, err = cr.b.match(tasks)
	}
	if err != nil || ids != nil || len(cr.b.nodes) > 0 {
		return ids, ids != nil, err
	}
	_, known, err = s.Exists(ctx, task.HistoryPath)
	return nil, known, err
}

// match returns the IDs of the batch's tasks if all of them were found, and none if none
// was. It is an error if a key belongs to a different task, or only some were found.
func (b *batch) match(tasks map[string]foundTask) ([]task.ID, error) {
	var ids []task.ID
	for i, key := range b.keys {
		t, ok := tasks[key]
		if !ok {
			continue
		}
		if t.spec != "" && t.spec != task.DigestSpec(b.specs[i]) {
			return nil, &KeyUsedError{Key: key, Task: t.id}
		}
		ids = append(ids, t.id)
		b.joined = t.by != b.by && (t.by != "" || !b.sent)
	}
	if n := len(ids); n > 0 && n < len(b.keys) {
		return nil, fmt.Errorf("submit: %d of %d keys: %w", n, len(b.keys), ErrKeyUsed)
	}
	return ids, nil
}
