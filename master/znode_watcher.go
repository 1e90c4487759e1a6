package master

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/owners"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/master/keys"
	"github.com/mwqueue/mw/task"
)

// An update is a function that changes the scheduler's state. It runs on the event loop that owns
// the scheduler.
type update func(*board.Board)

// A watcher turns changes in ZooKeeper into updates of the board.
//
//	/tasks      -> TasksListed; while there are many, only what is new -> TasksAdded
//	/workers    -> WorkersListed; for each worker its data -> WorkerRegistered, and its death -> WorkerDied
//	/assign     -> AssignListed; for each worker its list  -> AssignmentsListed, and its data -> WorkerDrained
//	/queues     -> QueuesListed; for each queue its data   -> QueueSet
//	/limits     -> LimitsListed; for each limit its data   -> LimitSet
//	/owners     -> OwnersListed; for each owner its data   -> OwnerSet
//
// Updates for one path are delivered in the order in which they were read. A slow loop may skip
// intermediate states, but always gets the latest.
type watcher struct {
	s       *coordinator.Session
	updates chan<- update
	wg      sync.WaitGroup // all goroutines that send updates

	leads     *atomic.Bool // while true, the specs of new tasks are read on arrival
	debouncer *debouncer   // delays the listing of workers' assignments

	// The dead function blocks until a worker instance is certainly dead; see direct.AwaitDeath.
	dead func(ctx context.Context, instance string, at task.Direct) error
}

// run blocks until ctx or the session ends.
func (f *watcher) run(ctx context.Context) {
	f.wg.Go(func() {
		for e := range f.s.FollowTasksAndRead(ctx, f.leads.Load) {
			read := tasksRead(e.Read)
			f.send(ctx, func(b *board.Board) {
				b.RootListed(task.TasksPath, e.Stat.Czxid)
				if e.Whole {
					b.TasksListed(e.Names, e.Stat.Pzxid)
				} else {
					b.TasksAdded(e.Names)
				}
				b.TasksRead(read, e.ReadSince)
			})
		}
	})
	f.wg.Go(func() {
		f.watchEach(ctx, task.WorkersPath, rootListed(task.WorkersPath, (*board.Board).WorkersListed), f.watchRegistration)
	})
	f.wg.Go(func() {
		f.watchEach(ctx, task.AssignPath, rootListed(task.AssignPath, (*board.Board).AssignListed), f.watchAssignments)
	})
	f.wg.Go(func() { f.watchSettings(ctx, queueSettings) })
	f.wg.Go(func() { f.watchSettings(ctx, limitSettings) })
	f.wg.Go(func() { f.watchSettings(ctx, ownerSettings) })
	f.wg.Wait()
}

// tasksRead converts the specs of new tasks to answers. It omits tasks that need further reads.
func tasksRead(all map[string]coordinator.Got) []board.ReadTask {
	read := make([]board.ReadTask, 0, len(all))
	for name, got := range all {
		u, ok := board.ParseUnit(name)
		if a, spec := parseTask(got); ok && got.Err == nil && got.Stat.NumChildren == 0 && !keys.Concerns(spec.Key) {
			read = append(read, board.ReadTask{Unit: u, Answer: a})
		}
	}
	return read
}

// send blocks until the event loop has received the update or ctx is done. If ctx is done by the
// time the loop runs the update, the update is dropped, because the watch that produced it has been
// cancelled.
func (f *watcher) send(ctx context.Context, apply update) {
	current := func(b *board.Board) {
		if ctx.Err() == nil {
			apply(b)
		}
	}
	select {
	case f.updates <- current:
	case <-ctx.Done():
	}
}

// watchEach watches the children of a path. For each child, it runs the follow function in a
// goroutine for as long as the child exists.
func (f *watcher) watchEach(
	ctx context.Context, path string,
	listed func(*board.Board, coordinator.Children),
	follow func(ctx context.Context, name string),
) {
	following := make(map[string]context.CancelFunc)
	defer func() {
		for _, cancel := range following {
			cancel()
		}
	}()
	for c := range f.s.FollowChildren(ctx, path) {
		present := make(map[string]bool, len(c.Names))
		for _, name := range c.Names {
			present[name] = true
		}
		for name, cancel := range following {
			if !present[name] {
				cancel() // Cancel before sending the listing, so that the child's pending updates are dropped.
				delete(following, name)
			}
		}
		f.send(ctx, func(b *board.Board) { listed(b, c) })
		for _, name := range c.Names {
			if following[name] == nil {
				child, cancel := context.WithCancel(ctx)
				following[name] = cancel
				f.wg.Go(func() { follow(child, name) })
			}
		}
	}
}

// rootListed returns a function that passes a root znode's children to the scheduler, together with
// the root's creation zxid. The zxid lets the scheduler detect that the root was recreated.
func rootListed(path string, listed func(b *board.Board, names []string, zxid int64)) func(*board.Board, coordinator.Children) {
	return func(b *board.Board, c coordinator.Children) {
		b.RootListed(path, c.Stat.Czxid)
		listed(b, c.Names, c.Stat.Pzxid)
	}
}

func (f *watcher) watchRegistration(ctx context.Context, name string) {
	// A drained worker stays drained when it registers again after losing its session. Report the
	// drain setting before the registration, or the worker would get tasks between the two updates.
	if data, stat, err := f.s.Get(ctx, task.AssignmentsPath(name)); err == nil {
		f.send(ctx, func(b *board.Board) { b.WorkerDrained(name, task.ParseDrain(data).Draining, stat.Mzxid) })
	}
	watched := false
	for d := range f.s.FollowData(ctx, task.WorkerPath(name)) {
		if !d.Exists {
			continue
		}
		f.send(ctx, func(b *board.Board) { b.WorkerRegistered(name, d.Bytes) })
		at := task.ParseRegistration(d.Bytes).Direct
		if watched || at == (task.Direct{}) {
			continue
		}
		watched = true
		f.wg.Go(func() {
			if f.dead(ctx, name, at) == nil {
				f.send(ctx, func(b *board.Board) { b.WorkerDied(name) })
			}
		})
	}
}

func (f *watcher) watchAssignments(ctx context.Context, name string) {
	f.wg.Go(func() {
		for d := range f.s.FollowData(ctx, task.AssignmentsPath(name)) {
			if d.Exists {
				f.send(ctx, func(b *board.Board) { b.WorkerDrained(name, task.ParseDrain(d.Bytes).Draining, d.Stat.Mzxid) })
			}
		}
	})
	defer f.debouncer.forget(name)
	gather := func(ctx context.Context) { f.debouncer.wait(ctx, name) }
	for c := range f.s.FollowChildrenAtLeisure(ctx, task.AssignmentsPath(name), gather) {
		if c.Exists {
			f.send(ctx, func(b *board.Board) { b.AssignmentsListed(name, c.Names, c.Zxid) })
		}
	}
}

// settings describes a directory with one configuration znode per name, such as /queues. A missing
// directory is treated as empty.
type settings struct {
	dir    string
	listed func(b *board.Board, names []string, zxid int64)
	set    func(b *board.Board, name string, data []byte, zxid int64)
}

var (
	queueSettings = settings{task.QueuesPath, (*board.Board).QueuesListed, func(b *board.Board, name string, data []byte, zxid int64) {
		b.QueueSet(name, task.ParseQueue(data), zxid)
	}}
	limitSettings = settings{task.LimitsPath, (*board.Board).LimitsListed, func(b *board.Board, name string, data []byte, zxid int64) {
		b.LimitSet(name, task.ParseLimit(data), zxid)
	}}
	ownerSettings = settings{owners.Path, (*board.Board).OwnersListed, func(b *board.Board, name string, data []byte, zxid int64) {
		b.OwnerSet(name, owners.Parse(data), zxid)
	}}
)

func (f *watcher) watchSettings(ctx context.Context, of settings) {
	listed := func(b *board.Board, c coordinator.Children) { of.listed(b, c.Names, c.Stat.Pzxid) }
	f.watchEach(ctx, of.dir, listed, func(ctx context.Context, name string) {
		for d := range f.s.FollowData(ctx, of.dir+"/"+name) {
			if d.Exists {
				f.send(ctx, func(b *board.Board) { of.set(b, name, d.Bytes, d.Stat.Mzxid) })
			}
		}
	})
}

// watchStatus notifies the scheduler when a task that is assigned to a manual worker gets a status.
// A manual worker is a person, who may write only the status and leave it to the master to delete
// the assignment.
func (f *watcher) watchStatus(ctx context.Context, u board.Unit) {
	for c := range f.s.FollowChildren(ctx, task.Path(u.ID())) {
		if slices.Contains(c.Names, task.StatusName) {
			f.send(ctx, func(b *board.Board) { b.StatusCreated(u) })
		}
	}
}
