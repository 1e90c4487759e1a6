// Package keys maintains the znodes of idempotency keys. A key's znode resolves the key to its task
// for as long as the task is in /tasks or in the history. This package is part of mw's
// implementation and is not meant for users. Its exported names are kept for compatibility.
//
// A client normally creates the key's znode together with the task. Clients of release 0.1.0 and
// zkCli users do not, so a [Keeper] creates the znode for them. When a task moves to the history,
// [Leaving] records the task's ID in the key's znode. When the task is deleted from the history,
// [Free] deletes the key's znode.
package keys

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/task"
)

// A Task holds the result of reading a task's znode.
type Task struct {
	ID   task.ID
	Key  string           // the idempotency key in the spec
	Data []byte           // the znode's data
	Stat coordinator.Stat // the znode's metadata
}

// Leaving returns the operation that records a task's ID in its key znode before the task moves to
// the history. It returns no operation if none is needed.
func Leaving(ctx context.Context, s *coordinator.Session, t Task) ([]coordinator.Op, error) {
	return bindKey(ctx, s, t, true)
}

// RetireEach is like [Leaving] for each task that is archived, and like [Free] for each other task. It reads the keys
// in batches.
func RetireEach(ctx context.Context, s *coordinator.Session, tasks []Task, isArchived func(index int) bool) ([][]coordinator.Op, error) {
	var keyed []int
	var paths []string
	for i, t := range tasks {
		if task.HasKeyNode(t.Key) {
			keyed, paths = append(keyed, i), append(paths, task.KeyPath(t.Key))
		}
	}
	ops := make([][]coordinator.Op, len(tasks))
	for k, got := range s.GetEach(ctx, paths) {
		i, node := keyed[k], keyNode{paths[k], got}
		var err error
		if t := tasks[i]; isArchived(i) {
			ops[i], err = node.bind(ctx, s, t, true)
		} else {
			ops[i], err = node.free(ctx, s, t.ID, t.Key, t.Stat.Czxid)
		}
		if err != nil {
			return nil, err
		}
	}
	return ops, nil
}

// A keyNode is the result of reading a key's znode.
type keyNode struct {
	path string
	coordinator.Got
}

func readKeyNode(ctx context.Context, s *coordinator.Session, key string) keyNode {
	n := keyNode{path: task.KeyPath(key)}
	n.Bytes, n.Stat, n.Err = s.Get(ctx, n.path)
	return n
}

// bindKey returns the operation that records the task's ID in its key znode, or nil if no write is
// needed. The "leaving" parameter is true if the task is moving to the history. A key znode that
// was created together with its task does not need the ID before that move.
func bindKey(ctx context.Context, s *coordinator.Session, t Task, leaving bool) ([]coordinator.Op, error) {
	if !task.HasKeyNode(t.Key) || task.IsPlainUUID(t.Key) && !leaving {
		return nil, nil
	}
	return readKeyNode(ctx, s, t.Key).bind(ctx, s, t, leaving)
}

func (n keyNode) bind(ctx context.Context, s *coordinator.Session, t Task, leaving bool) ([]coordinator.Op, error) {
	path, data, stat, err := n.path, n.Bytes, n.Stat, n.Err
	now := task.NewKey(t.Key, t.Data)
	now.Task = t.ID
	switch {
	case errors.Is(err, coordinator.ErrNoNode) && task.IsPlainUUID(t.Key), errors.Is(err, coordinator.ErrNoAuth):
		return nil, nil // the key needs no znode, or its znode is hand-made and inaccessible
	case errors.Is(err, coordinator.ErrNoNode):
		return []coordinator.Op{coordinator.CreateOp(path, now.Encode(), coordinator.Persistent)}, nil
	case err != nil:
		return nil, fmt.Errorf("read the idempotency key of %s: %w", t.ID, err)
	}
	was := task.ParseKey(data)
	switch {
	case stat.Czxid == t.Stat.Czxid: // the key was created together with the task
		if was.Task != "" || !leaving {
			return nil, nil
		}
		if caller.CallOf(was.By) != "" { // The HTTP client may still repeat its call.
			now.By = was.By
		}
		bound := now.Encode()
		if !bytes.Equal(data, was.Encode()) {
			bound = jsonfields.KeepUnknown[task.Key](data, bound)
		}
		return []coordinator.Op{coordinator.SetOp(path, bound, stat.Version)}, nil
	case stat.Czxid > t.Stat.Czxid && (was.Task == t.ID || was.Task == ""): // a master created the key, or a newer task owns it
		return nil, nil
	default: // the key belongs to another task
		if known, err := taskExists(ctx, s, was, stat.Czxid); err != nil || known {
			return nil, err
		}
	}
	return []coordinator.Op{coordinator.SetOp(path, now.Encode(), stat.Version)}, nil
}

// taskExists reports whether a key's task is in /tasks or in the history. czxid is the creation
// zxid of the key's znode.
func taskExists(ctx context.Context, s *coordinator.Session, k task.Key, czxid int64) (bool, error) {
	tasks, _, err := s.Exists(ctx, task.TasksPath)
	if err != nil || czxid < tasks.Czxid { // the key is older than /tasks, so its task number refers to a deleted /tasks
		return false, err
	}
	if k.Task == "" {
		numbers := make([]task.Seq, maxProbes)
		for i := range numbers {
			numbers[i] = k.From + task.Seq(i)
		}
		return probeTask(ctx, s, numbers, czxid)
	}
	exists, err := lookup.Exists(ctx, s, task.Path(k.Task))
	if err != nil || exists {
		return exists, err
	}
	t, err := taskstore.LoadArchived(ctx, s, k.Task)
	return t.Place == taskstore.Archived, err
}

// maxProbes is the maximum number of task numbers that probeTask checks. A key records the next
// task number as its submitter read it, but other clients may have created tasks between that read
// and the submit.
const maxProbes = 100

// probeTask reports whether a task with the creation zxid czxid exists. It checks the given
// task numbers in order, and stops at the first task whose creation zxid is >= czxid.
func probeTask(ctx context.Context, s *coordinator.Session, numbers []task.Seq, czxid int64) (bool, error) {
	for _, n := range numbers {
		stat, exists, err := s.Exists(ctx, task.Path(n.TaskID()))
		if errors.Is(err, coordinator.ErrNoAuth) { // a hand-made task
			continue
		}
		if err != nil || exists && stat.Czxid >= czxid {
			return stat.Czxid == czxid, err
		}
	}
	return false, nil
}

// Free returns the operation that deletes the key of a task that is being deleted permanently. It
// returns no operation if the task does not own a key. czxid is the creation zxid of the task's
// znode, or 0 if that znode is gone. A cancelled successor returns the key to the unfinished task that it followed.
func Free(ctx context.Context, s *coordinator.Session, id task.ID, key string, czxid int64) ([]coordinator.Op, error) {
	if !task.HasKeyNode(key) {
		return nil, nil
	}
	return readKeyNode(ctx, s, key).free(ctx, s, id, key, czxid)
}

func (n keyNode) free(ctx context.Context, s *coordinator.Session, id task.ID, key string, czxid int64) ([]coordinator.Op, error) {
	was, stat, err := task.ParseKey(n.Bytes), n.Stat, n.Err
	switch holder := was.Task; {
	case errors.Is(err, coordinator.ErrNoNode), errors.Is(err, coordinator.ErrNoAuth):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the idempotency key of %s: %w", id, err)
	case holder != id && (holder != "" || stat.Czxid != czxid):
		return nil, nil
	}
	switch previous, err := previousHolder(ctx, s, key, was.Follows); {
	case err != nil:
		return nil, fmt.Errorf("read the tasks that %s follows: %w", id, err)
	case previous.Task != "":
		return []coordinator.Op{coordinator.SetOp(n.path, previous.Encode(), stat.Version)}, nil
	}
	return []coordinator.Op{coordinator.DeleteOp(n.path, stat.Version)}, nil
}

// previousHolder returns the key record of the newest unfinished task in a list, or the zero value.
func previousHolder(ctx context.Context, s *coordinator.Session, key string, follows task.IDList) (task.Key, error) {
	pending, err := lookup.TrimFinished(ctx, s, follows.IDs())
	if err != nil || len(pending) == 0 {
		return task.Key{}, err
	}
	id := pending[len(pending)-1]
	data, _, err := s.Get(ctx, task.Path(id))
	record := task.NewKey(key, data)
	record.Task = id
	return record, err
}
