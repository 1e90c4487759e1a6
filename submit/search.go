package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

// readsInFlight is how many reads a call keeps under way: enough to fill the connection;
// with more, only latency grows.
const readsInFlight = 64

// found is the result of a search.
type found struct {
	tasks map[string]foundTask // by key
	now   snapshot             // at which the tasks were listed
	from  task.Seq             // the number that the search began with
	read  task.Seq             // how many tasks with numbers from there up to now were read
}

type foundTask struct {
	id   task.ID
	spec string // its digest; empty: unknown, as of a key's znode that was made by hand
	by   string // the submit that created it; empty: unknown

	// free is when the key can be given to another task; zero: not yet.
	free time.Time
}

// complete reports whether no task that was created since the search's first number can
// have escaped it. Each create uses up a number, so as many tasks must have been read as
// numbers were given. (A znode that was made by hand with a number that the service has
// not reached yet does not count.)
func (f *found) complete() bool { return f.read == f.now.next-f.from }

// search reads the tasks that are newer than since, the newest first, until all keys are
// found. If /tasks was deleted and created again since, it reads all tasks.
func (x *taskIndex) search(ctx context.Context, s *coordinator.Session, since snapshot, keys []string) (*found, error) {
	names, stat, err := s.Children(ctx, task.TasksPath)
	if err != nil {
		return nil, fmt.Errorf("submit: list %s: %w", task.TasksPath, err)
	}
	next := task.NextSeqAmong(stat.Cversion, stat.NumChildren, task.IDPrefix, names)
	f := &found{tasks: make(map[string]foundTask, len(keys)), now: x.newSnapshot(s, nil, stat, next)}
	if since.sameTree(f.now) {
		f.from = since.next.Near(f.now.next)
	}
	for window := range slices.Chunk(newestFirst(names, f.from), 4*readsInFlight) {
		if err := f.readTasks(ctx, s, window, keys); err != nil {
			return nil, fmt.Errorf("submit: read tasks: %w", err)
		}
		if len(f.tasks) == len(keys) {
			break
		}
	}
	return f, nil
}

// searchHistory looks in the history for those of the keys that never have a znode: a client made
// them up for a task, and somebody repeats that submit, perhaps much later.
func (f *found) searchHistory(ctx context.Context, s *coordinator.Session, keys []string) error {
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		_, found := f.tasks[key]
		return found || task.HasKeyNode(key)
	})
	if len(keys) == 0 {
		return nil
	}
	past, _, err := newWalk(ctx, s, nil, Query{})
	if len(keys) == 1 && err == nil {
		past.having = keys[0]
	}
	for err == nil && !past.done() {
		var tasks []Task
		tasks, err = past.next(ctx, s, blocksInFlight*task.HistoryBlock, nil)
		for _, t := range tasks {
			if _, twice := f.tasks[t.Spec.Key]; twice || !slices.Contains(keys, t.Spec.Key) {
				continue
			}
			found := foundTask{id: t.ID, free: freeAt(t.Spec, t.Ended)}
			if !t.SpecGone {
				found.spec = task.DigestSpec(t.Spec.Encode())
			}
			f.tasks[t.Spec.Key] = found
		}
	}
	if err != nil {
		return fmt.Errorf("submit: look for a key: %w", err)
	}
	return nil
}

// readTasks reads the specs of ids and notes those with one of keys.
func (f *found) readTasks(ctx context.Context, s *coordinator.Session, ids []task.ID, keys []string) error {
	var mu sync.Mutex // protects f
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readsInFlight)
	for _, id := range ids {
		g.Go(func() error {
			data, _, err := s.Get(ctx, task.Path(id))
			if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) {
				return nil // deleted since it was listed; or not ours, as everybody may read ours
			}
			if err != nil {
				return err
			}
			spec, err := task.ParseSpec(data)
			t := foundTask{id: id}
			isOurs := err == nil && slices.Contains(keys, spec.Key)
			if isOurs {
				t.spec = task.DigestSpec(data)
				if t.free, err = keyFree(ctx, s, id, spec); err != nil {
					return err
				}
			}
			mu.Lock()
			defer mu.Unlock()
			if n, ok := task.ParseSeq(string(id)); ok && n < f.now.next {
				f.read++
			}
			if old, twice := f.tasks[spec.Key]; isOurs && (!twice || task.CompareIDs(old.id, id) < 0) {
				f.tasks[spec.Key] = t // the key was free before
			}
			return nil
		})
	}
	return g.Wait()
}

// keyFree returns when the key of a task in /tasks is free; zero: not yet.
func keyFree(ctx context.Context, s *coordinator.Session, id task.ID, spec task.Spec) (time.Time, error) {
	if _, ok := spec.KeyFree(time.Time{}); !ok {
		return time.Time{}, nil
	}
	status, ended, err := s.Exists(ctx, task.StatusPath(id))
	if err != nil || !ended {
		return time.Time{}, err
	}
	return freeAt(spec, status.Ctime), nil
}

// freeAt returns when the key of a task that ended then is free; zero: not before the history
// forgets the task. One that is free at the end is so whatever the time is here.
func freeAt(spec task.Spec, ended time.Time) time.Time {
	switch at, ok := spec.KeyFree(ended); {
	case !ok:
		return time.Time{}
	case spec.KeyFor == 0:
		return time.Unix(0, 0)
	default:
		return at
	}
}

// newestFirst returns the tasks with numbers from that one on, the newest first.
func newestFirst(names []string, from task.Seq) []task.ID {
	type numbered struct {
		id task.ID
		n  task.Seq
	}
	var tasks []numbered // so that each number is parsed once, not at each comparison
	for _, name := range names {
		id := task.ID(name)
		if n, ok := id.Seq(); ok && n >= from {
			tasks = append(tasks, numbered{id, n})
		}
	}
	slices.SortFunc(tasks, func(a, b numbered) int { return cmp.Compare(b.n, a.n) })
	ids := make([]task.ID, len(tasks))
	for i, t := range tasks {
		ids[i] = t.id
	}
	return ids
}
