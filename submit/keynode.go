package submit

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// keyNode is what the znode of a key says.
type keyNode struct {
	exists  bool
	version int32
	task    foundTask // that has the key; zero: it is nowhere
}

// readKey reads the znode of a key and finds its task.
func (x *taskIndex) readKey(ctx context.Context, s *coordinator.Session, key string, in tree) (keyNode, error) {
	for {
		data, stat, err := s.Get(ctx, task.KeyPath(key))
		if errors.Is(err, coordinator.ErrNoNode) {
			return keyNode{}, nil
		}
		if err != nil {
			return keyNode{}, err
		}
		k := task.ParseKey(data)
		n := keyNode{exists: true, version: stat.Version}
		if stat.Czxid < in.czxid { // of a /tasks that was deleted; its numbers are given anew
			return n, nil
		}
		if n.task, err = x.taskOf(ctx, s, key, k, in); err != nil || n.task != (foundTask{}) {
			n.task.by = k.By
			return n, err
		}
		// It is nowhere, unless the key was given to another task while we looked.
		now, exists, err := s.Exists(ctx, task.KeyPath(key))
		if err != nil || exists && now.Czxid == stat.Czxid && now.Version == stat.Version {
			return n, err
		}
	}
}

// taskOf finds the task of a key by what the key's znode says. It is zero if there is no such
// task any more.
func (x *taskIndex) taskOf(ctx context.Context, s *coordinator.Session, key string, k task.Key, in tree) (foundTask, error) {
	f := &found{tasks: make(map[string]foundTask)}
	if k.Task != "" {
		if err := f.readTasks(ctx, s, []task.ID{k.Task}, []string{key}); err != nil || len(f.tasks) > 0 {
			return f.tasks[key], err
		}
		_, exists, err := s.Exists(ctx, task.Path(k.Task))
		if err != nil || exists { // it may not be read, or somebody made the key by hand
			return foundTask{id: k.Task, spec: k.Spec}, err
		}
		return finishedWithKey(ctx, s, k)
	}
	// Between the moment when a client reads which number comes next and its own create, few
	// tasks are created: nearly always it is the first.
	for _, near := range [][]task.ID{idsFrom(k.From, 1), idsFrom(k.From+1, readsInFlight)} {
		if err := f.readTasks(ctx, s, near, []string{key}); err != nil || len(f.tasks) > 0 {
			return f.tasks[key], err
		}
	}
	f, err := x.search(ctx, s, snapshot{tree: in, next: k.From}, []string{key})
	if err != nil {
		return foundTask{}, err
	}
	return f.tasks[key], nil
}

// finishedWithKey returns the task that a key names from the history, if it is there.
func finishedWithKey(ctx context.Context, s *coordinator.Session, k task.Key) (foundTask, error) {
	f, err := findFinished(ctx, s, k.Task)
	if errors.Is(err, ErrNoTask) {
		return foundTask{}, nil
	}
	spec, _ := f.Known()
	return foundTask{id: k.Task, spec: k.Spec, free: freeAt(spec, f.Ended)}, err
}

// idsFrom returns the IDs of n tasks with numbers from that one on.
func idsFrom(from task.Seq, n int) []task.ID {
	ids := make([]task.ID, n)
	for i := range ids {
		ids[i] = (from + task.Seq(i)).TaskID()
	}
	return ids
}

// isAboutKey reports whether a transaction was refused because of the znode of a key.
func isAboutKey(err error) bool {
	m, ok := errors.AsType[*coordinator.MultiError](err)
	return ok && strings.HasPrefix(m.Op.Path(), task.KeysPath+"/")
}

// keyChanged returns [errOutdated] if a key's znode was made or deleted since we looked: by
// a master, as everybody else raises the version of /tasks. Should somebody have deleted
// /keys, it creates that.
func keyChanged(ctx context.Context, s *coordinator.Session, refusal error) error {
	switch {
	case errors.Is(refusal, coordinator.ErrNodeExists), errors.Is(refusal, coordinator.ErrBadVersion):
		return errOutdated
	case !errors.Is(refusal, coordinator.ErrNoNode):
		return fmt.Errorf("submit: create a task with a key: %w", refusal)
	}
	_, err := s.Create(ctx, task.KeysPath, nil, coordinator.Persistent)
	if err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
		return fmt.Errorf("submit: create %s: %w", task.KeysPath, err)
	}
	return errOutdated
}
