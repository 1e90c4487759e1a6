package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A keyNode is the result of looking up an idempotency key's znode.
type keyNode struct {
	exists  bool
	version int32
	task    foundTask // the task that holds the key; zero if that task no longer exists
	isStale bool      // the znode is older than /tasks, so its task number may have been reused
}

// readKey reads an idempotency key's znode and finds the task that holds the key.
func (x *taskIndex) readKey(ctx context.Context, s *coordinator.Session, key string, in generation) (keyNode, error) {
	for {
		data, stat, err := s.Get(ctx, task.KeyPath(key))
		if errors.Is(err, coordinator.ErrNoNode) {
			return keyNode{}, nil
		}
		if err != nil {
			return keyNode{}, err
		}
		k := task.ParseKey(data)
		n := keyNode{exists: true, version: stat.Version, isStale: stat.Czxid < in.czxid}
		if n.isStale {
			return n, nil
		}
		if n.task, err = x.taskOf(ctx, s, key, k, in); err != nil || n.task.id != "" {
			n.task.submitID, n.task.follows = k.By, k.Follows
			return n, err
		}
		// No task was found. Repeat the lookup if the key znode changed in the meantime; otherwise
		// the task is gone.
		now, exists, err := s.Exists(ctx, task.KeyPath(key))
		if err != nil || exists && now.Czxid == stat.Czxid && now.Version == stat.Version {
			return n, err
		}
	}
}

// taskOf finds the task that a key's record refers to. It returns the zero value if the task no
// longer exists.
func (x *taskIndex) taskOf(ctx context.Context, s *coordinator.Session, key string, k task.Key, in generation) (foundTask, error) {
	f := &searchResult{tasks: make(map[string]foundTask)}
	if k.Task != "" {
		if err := f.readTasks(ctx, s, []task.ID{k.Task}, []string{key}); err != nil || len(f.tasks) > 0 {
			return f.tasks[key], err
		}
		if err := taskstore.CheckLive(ctx, s, k.Task); !errors.Is(err, taskstore.ErrNoTask) { // the task is unreadable, or the key was created manually
			return foundTask{id: k.Task, spec: k.Spec}, err
		}
		return finishedWithKey(ctx, s, k)
	}
	// The submitter has read k.From shortly before it created the task. The znode of a call
	// key does not get the ID of an archived task, so that search includes the history.
	keys, from, mayBeArchived := []string{key}, k.From, caller.IsCallKey(key)
	for _, n := range []int{1, readsInFlight, 4 * readsInFlight, 16 * readsInFlight} {
		err := f.readTasks(ctx, s, idsFrom(from, n), keys)
		if err == nil && len(f.tasks) == 0 && mayBeArchived {
			err = f.searchBlocks(ctx, s, keys, blocksOf(from, n))
		}
		if err != nil || len(f.tasks) > 0 {
			return f.tasks[key], err
		}
		from += task.Seq(n)
	}
	f, err := x.search(ctx, s, snapshot{gen: in, next: k.From}, keys)
	if err == nil && len(f.tasks) == 0 && mayBeArchived {
		err = f.searchHistory(ctx, s, keys)
	}
	if err != nil {
		return foundTask{}, err
	}
	return f.tasks[key], nil
}

// blocksOf returns the history blocks of n consecutive task numbers.
func blocksOf(from task.Seq, n int) (blocks []task.Seq) {
	for i := range task.Seq(n) {
		blocks = append(blocks, task.HistoryOf(from+i))
	}
	return slices.Compact(blocks)
}

// finishedWithKey looks up a key's task in the history and the key records. It returns the zero value if the
// task is not there.
func finishedWithKey(ctx context.Context, s *coordinator.Session, k task.Key) (foundTask, error) {
	f, err := taskstore.Load(ctx, s, k.Task, taskstore.Parts{})
	if errors.Is(err, taskstore.ErrNoTask) {
		return foundTask{}, nil
	}
	if f.KeyRecord != nil {
		k.Spec = f.KeyRecord.Digest
	}
	spec := f.Spec
	return foundTask{id: k.Task, spec: k.Spec, labels: spec.Labels, isRecord: f.KeyRecord != nil, expires: keyExpiry(spec, f.Ended)}, err
}

// isKeyConflict reports whether a transaction failed on a key znode.
func isKeyConflict(err error) bool {
	m, ok := errors.AsType[*coordinator.MultiError](err)
	return ok && strings.HasPrefix(m.Op.Path(), task.KeysPath+"/")
}

// handleKeyConflict returns [errStaleSnapshot] if a key znode has changed since the lookup. If /keys is missing,
// handleKeyConflict recreates it.
func handleKeyConflict(ctx context.Context, s *coordinator.Session, refusal error) error {
	switch {
	case errors.Is(refusal, coordinator.ErrNodeExists), errors.Is(refusal, coordinator.ErrBadVersion):
		return errStaleSnapshot
	case !errors.Is(refusal, coordinator.ErrNoNode):
		return fmt.Errorf("submit: create a task with an idempotency key: %w", refusal)
	}
	_, err := s.Create(ctx, task.KeysPath, nil, coordinator.Persistent)
	if err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
		return fmt.Errorf("submit: create %s: %w", task.KeysPath, err)
	}
	return errStaleSnapshot
}

// A searchResult holds the outcome of scanning tasks for keys.
type searchResult struct {
	tasks map[string]foundTask // indexed by the task's key
	now   snapshot             // the snapshot at which the tasks were listed
	from  task.Seq             // the lowest sequence number searched
	read  task.Seq             // number of tasks read in the searched range
}

type foundTask struct {
	id       task.ID
	spec     string      // digest of the spec, or its prefix; empty if unknown, as for a manually created key znode
	submitID string      // ID of the submit that created the task; empty if unknown
	follows  task.IDList // see [task.Key]
	isLive   bool        // the task was found in /tasks
	isRecord bool        // only a key record remains, whose digest may omit the labels

	labels map[string]string

	// The "expires" field is the time from which the key can be reused for another task. It is zero
	// if no expiry is set yet.
	expires time.Time
}

// matches reports whether an encoded spec repeats the task's submit. Stored digests cover the trace labels, so the spec
// is compared as if it had the task's trace.
func (t foundTask) matches(data []byte) bool {
	if strings.HasPrefix(task.DigestSpec(data), t.spec) {
		return true
	}
	spec, err := task.ParseSpec(data)
	matchesWith := func(labels map[string]string) bool {
		labelled := spec
		labelled.Labels = labels
		return strings.HasPrefix(task.DigestSpec(labelled.Encode()), t.spec)
	}
	return err == nil && (matchesWith(records.WithTraceOf(spec.Labels, t.labels)) || t.isRecord && matchesWith(nil))
}

// complete reports whether the search read every task in its range of sequence numbers. Each
// created task consumes one number, so the count of tasks read must equal the size of the range.
// Manually created znodes beyond the range do not count.
func (f *searchResult) complete() bool { return f.read == f.now.next-f.from }

// search scans the tasks that were created after the given snapshot, newest first, until it has
// found all keys. If /tasks has been recreated since the snapshot, it scans all tasks.
func (x *taskIndex) search(ctx context.Context, s *coordinator.Session, since snapshot, keys []string) (*searchResult, error) {
	names, stat, err := s.Children(ctx, task.TasksPath)
	if err != nil {
		return nil, fmt.Errorf("submit: list %s: %w", task.TasksPath, err)
	}
	next := task.NextSeqAmong(stat.Cversion, stat.NumChildren, task.IDPrefix, names)
	if len(names) == 0 && since.gen == newGeneration(stat) { // no name shows the counter's highest bit
		next = next.Near(since.next)
	}
	f := &searchResult{tasks: make(map[string]foundTask, len(keys)), now: x.newSnapshot(s, nil, stat, next)}
	if since.sameGeneration(f.now) {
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

// missingWithoutNodes returns the keys that the search has not found, and that never have a znode.
func (f *searchResult) missingWithoutNodes(keys []string) []string {
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		_, found := f.tasks[key]
		return found || task.HasKeyNode(key)
	})
}

// searchHistory scans the history for keys that were generated by a client, because no znode leads to their tasks. A
// caller may repeat a submit with such a key long after the task has finished.
func (f *searchResult) searchHistory(ctx context.Context, s *coordinator.Session, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	names, _, err := s.Children(ctx, task.HistoryPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("submit: look up an idempotency key: %w", err)
	}
	var blocks []task.Seq
	for _, name := range names {
		if n, ok := task.ParseHistoryBlock(name); ok {
			blocks = append(blocks, n)
		}
	}
	return f.searchBlocks(ctx, s, keys, blocks)
}

// searchBlocks records in f each task of the given history blocks that holds one of the keys.
func (f *searchResult) searchBlocks(ctx context.Context, s *coordinator.Session, keys []string, blocks []task.Seq) error {
	substring := ""
	if len(keys) == 1 {
		substring = keys[0]
	}
	holders, err := taskstore.SearchHistory(ctx, s, blocks, func(h *task.History) []task.Finished {
		return slices.DeleteFunc(h.Having(substring), func(t task.Finished) bool {
			spec, _ := t.Known()
			return !slices.Contains(keys, spec.Key)
		})
	})
	if err != nil {
		return fmt.Errorf("submit: look up an idempotency key: %w", err)
	}
	for _, holder := range holders {
		t := taskstore.FromHistory(holder)
		found := foundTask{id: t.ID, labels: t.Spec.Labels, expires: keyExpiry(t.Spec, t.Ended)}
		if !t.SpecGone {
			found.spec = task.DigestSpec(t.Spec.Encode())
		}
		f.keepNewest(t.Spec.Key, found)
	}
	return nil
}

// keepNewest records a task that has held a key. The newest task wins, because an expired key can be reused.
func (f *searchResult) keepNewest(key string, t foundTask) {
	if old, twice := f.tasks[key]; !twice || task.CompareIDs(old.id, t.id) < 0 {
		f.tasks[key] = t
	}
}

// readTasks reads the specs of the given tasks, and records in f each task that holds one of the
// given keys.
func (f *searchResult) readTasks(ctx context.Context, s *coordinator.Session, ids []task.ID, keys []string) error {
	for i, got := range taskstore.Specs(ctx, s, ids...) {
		if err := ignoreUnreadable(got.Err); err != nil {
			return err
		}
		if got.Err != nil {
			continue // the task was deleted, or is unreadable, in which case this client did not submit it
		}
		if n, ok := ids[i].Seq(); ok && n-f.from < f.now.next-f.from {
			f.read++
		}
		spec, err := task.ParseSpec(got.Bytes)
		if err != nil || !slices.Contains(keys, spec.Key) {
			continue
		}
		t := foundTask{id: ids[i], spec: task.DigestSpec(got.Bytes), labels: spec.Labels, isLive: true}
		if got.Stat.NumChildren > 0 { // a task without children has no status
			if t.expires, err = readKeyExpiry(ctx, s, t.id, spec); err != nil {
				return err
			}
		}
		f.keepNewest(spec.Key, t)
	}
	return nil
}

// readKeyExpiry returns the expiry time of a task's idempotency key, or the zero time if no expiry
// is set yet. The spec must have been read from /tasks.
func readKeyExpiry(ctx context.Context, s *coordinator.Session, id task.ID, spec task.Spec) (time.Time, error) {
	if _, ok := spec.KeyFree(time.Time{}); !ok {
		return time.Time{}, nil
	}
	t, err := taskstore.Load(ctx, s, id, taskstore.Parts{})
	switch {
	case errors.Is(err, taskstore.ErrNoTask): // the task was deleted, which frees its key
		return longAgo, nil
	case !t.IsFinished():
		return time.Time{}, err
	}
	return keyExpiry(spec, t.Ended), nil
}

// longAgo is the expiry time of a key that is free regardless of any clock.
var longAgo = time.Unix(0, 0)

// keyExpiry returns when the key of a finished task expires. The zero time means that the key lasts
// as long as the task is in the history or has a key record.
func keyExpiry(spec task.Spec, ended time.Time) time.Time {
	switch at, ok := spec.KeyFree(ended); {
	case !ok:
		return time.Time{}
	case spec.KeyFor == 0:
		return longAgo
	default:
		return at
	}
}

// TaskWithKey returns the task that holds an idempotency key. The error wraps [ErrNoTask] if no
// task holds the key.
func (c *Client) TaskWithKey(ctx context.Context, key string) (task.ID, error) {
	return fetch(ctx, c, fmt.Sprintf("key %.100q", key), func(s *coordinator.Session) (task.ID, error) {
		return c.creator.holderOf(ctx, s, caller.ScopedKey(ctx, key))
	})
}

// keyHolder reads the task that holds an idempotency key. It returns the zero Task if the key is unused.
func (c *Client) keyHolder(ctx context.Context, key string) (Task, error) {
	id, err := c.TaskWithKey(ctx, key)
	if errors.Is(err, ErrNoTask) {
		return Task{}, nil
	}
	if err != nil {
		return Task{}, err
	}
	found, err := c.SpecsByID(ctx, id)
	return found[id], err
}
