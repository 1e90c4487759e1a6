package worker

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// fakeTree is an in-memory ZooKeeper that maps each path to its creation zxid. Each multi consumes
// one entry of the faults field.
type fakeTree struct {
	nodes  map[string]int64
	faults []fault
	multis int
}

type fault struct {
	err     error
	applied bool // the write is applied, but its reply is lost
}

func (f *fakeTree) Commit(_ context.Context, ops ...coordinator.Op) (zxid int64, err error) {
	f.multis++
	if len(f.faults) > 0 {
		next := f.faults[0]
		f.faults = f.faults[1:]
		if next.applied {
			if err := f.apply(ops); err != nil {
				return 0, err
			}
		}
		if next.err != nil {
			return 0, next.err
		}
	}
	return 0, f.apply(ops)
}

func (f *fakeTree) apply(ops []coordinator.Op) error {
	size := 0
	for i, op := range ops {
		var err error
		verb, _, _ := strings.Cut(op.String(), " ")
		_, exists := f.nodes[op.Path()]
		_, parent := f.nodes[path.Dir(op.Path())]
		switch {
		case verb == "delete" && !exists, verb == "create" && !parent:
			err = coordinator.ErrNoNode
		case verb == "create" && exists:
			err = coordinator.ErrNodeExists
		case verb == "delete" && f.hasChildren(op.Path()):
			err = coordinator.ErrNotEmpty
		}
		if err != nil {
			return fmt.Errorf("multi: %w", &coordinator.MultiError{Index: i, Op: op, Err: err})
		}
		size += op.Size()
	}
	if size > coordinator.MaxMultiBytes {
		return coordinator.ErrTooLarge
	}
	for _, op := range ops {
		if strings.HasPrefix(op.String(), "delete") {
			delete(f.nodes, op.Path())
		} else {
			f.nodes[op.Path()] = 99
		}
	}
	return nil
}

func (f *fakeTree) hasChildren(parent string) bool {
	for p := range f.nodes {
		if path.Dir(p) == parent {
			return true
		}
	}
	return false
}

func (f *fakeTree) Delete(_ context.Context, path string, version int32) error {
	return f.apply([]coordinator.Op{coordinator.DeleteOp(path, version)})
}

func (f *fakeTree) Exists(_ context.Context, path string) (coordinator.Stat, bool, error) {
	zxid, exists := f.nodes[path]
	return coordinator.Stat{Czxid: zxid}, exists, nil
}

func (f *fakeTree) Children(_ context.Context, parent string) ([]string, coordinator.Stat, error) {
	var names []string
	for p := range f.nodes {
		if path.Dir(p) == parent {
			names = append(names, path.Base(p))
		}
	}
	return names, coordinator.Stat{}, nil
}

func (f *fakeTree) Sync(context.Context, string) error { return nil }

// newFakeTree returns a tree with the tasks 1 to n. Task i is assigned to worker w at zxid 10+i.
func newFakeTree(n int) *fakeTree {
	f := &fakeTree{nodes: map[string]int64{task.TasksPath: 1, task.AssignmentsPath("w"): 1, task.WorkerPath("w"): 1}}
	for i := 1; i <= n; i++ {
		f.nodes[task.Path(taskNumber(i))] = int64(i)
		f.nodes[task.AssignmentPath("w", taskNumber(i))] = int64(10 + i)
	}
	return f
}

func taskNumber(n int) task.ID { return task.ID(fmt.Sprintf("task-%010d", n)) }

// changes lists the znodes that were created ("+") and deleted ("-") since newFakeTree(n).
func (f *fakeTree) changes(n int) []string {
	var list []string
	before := newFakeTree(n).nodes
	for p := range f.nodes {
		if _, was := before[p]; !was {
			list = append(list, "+"+p)
		}
	}
	for p := range before {
		if _, is := f.nodes[p]; !is {
			list = append(list, "-"+p)
		}
	}
	for i, p := range list {
		list[i] = strings.NewReplacer("/tasks/task-000000000", "t", "/assign/w/task-000000000", "a").Replace(p)
	}
	slices.Sort(list)
	return list
}
