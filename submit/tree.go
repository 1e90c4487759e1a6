package submit

import (
	"context"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// ErrGone: the service has come back without the data that the task was in, as a server
// does that was started anew with an empty directory. Whether the task has run cannot be
// found out. It wraps [ErrNoTask].
var ErrGone = fmt.Errorf("%w any more: the service has come back without the data that it was in", ErrNoTask)

// A tree tells one /tasks from another that has taken its place, where the same numbers
// mean other tasks. A service that begins anew may give it the same zxid, but at another
// time.
type tree struct {
	czxid int64
	ctime int64 // in ms, by the service's clock
}

func newTree(tasks coordinator.Stat) tree {
	return tree{czxid: tasks.Czxid, ctime: tasks.Ctime.UnixMilli()}
}

// treeOf returns the tree that a session works in, nil when it has no /tasks. It asks once
// for each session, since a service that lost its data has lost its sessions, too.
func (x *taskIndex) treeOf(ctx context.Context, s *coordinator.Session) (*tree, error) {
	x.mu.Lock()
	t, known := x.tree, x.treeSession == s
	x.mu.Unlock()
	if known {
		return t, nil
	}
	if err := s.Sync(ctx, task.TasksPath); err != nil { // a server that lags may not have it yet
		return nil, err
	}
	stat, exists, err := s.Exists(ctx, task.TasksPath)
	if err != nil || !exists {
		return nil, err
	}
	return x.noteTree(s, newTree(stat)), nil
}

// noteTree keeps what a session has seen of /tasks for treeOf.
func (x *taskIndex) noteTree(s *coordinator.Session, t tree) *tree {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.treeSession != s || *x.tree != t {
		x.tree, x.treeSession = &t, s
	}
	return x.tree
}

// with is [Client.with] for what is about the handle's task: it returns [ErrGone] if the
// service has another tree than when the handle was made or first used.
func (h *Handle) with(ctx context.Context, read func(*coordinator.Session) error) error {
	return h.c.with(ctx, func(s *coordinator.Session) error {
		now, err := h.c.index.treeOf(ctx, s)
		if err != nil {
			return err
		}
		if !h.tree.CompareAndSwap(nil, now) && (now == nil || *now != *h.tree.Load()) {
			return ErrGone
		}
		return read(s)
	})
}
