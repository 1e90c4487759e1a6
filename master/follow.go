package master

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/master/keys"
	"github.com/mwqueue/mw/task"
)

// A fact is one call on the board, made by the loop that owns it.
type fact func(*board.Board)

// follower turns what changes in the tree into facts.
//
//	/tasks      -> TasksListed; while there are many, only what is new -> TasksAdded
//	/workers    -> WorkersListed; for each worker its data -> WorkerRegistered, and its death -> WorkerDied
//	/assign     -> AssignListed; for each worker its list  -> AssignmentsListed, and its data -> WorkerDrained
//	/queues     -> QueuesListed; for each queue its data   -> QueueSet
//	/limits     -> LimitsListed; for each limit its data   -> LimitSet
//
// Facts of one path are told in the order they were read. A loop that takes them slowly
// skips states, but never misses the last.
type follower struct {
	s     *coordinator.Session
	facts chan<- fact
	wg    sync.WaitGroup // everyone who may send a fact

	leads   *atomic.Bool // then the specs of new tasks are read as they come
	leisure *leisure     // of the lists of workers

	// dead blocks until an instance is dead for certain; see direct.AwaitDeath.
	dead func(ctx context.Context, instance string, at task.Direct) error
}

// run blocks until ctx or the session ends.
func (f *follower) run(ctx context.Context) {
	f.wg.Go(func() {
		for e := range f.s.FollowTasksAndRead(ctx, f.leads.Load) {
			read := tasksRead(e.Read)
			f.tell(ctx, func(b *board.Board) {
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
		f.each(ctx, task.WorkersPath, rootListed(task.WorkersPath, (*board.Board).WorkersListed), f.followRegistration)
	})
	f.wg.Go(func() {
		f.each(ctx, task.AssignPath, rootListed(task.AssignPath, (*board.Board).AssignListed), f.followAssignments)
	})
	f.wg.Go(func() { f.followSettings(ctx, queueSettings) })
	f.wg.Go(func() { f.followSettings(ctx, limitSettings) })
	f.wg.Wait()
}

// tasksRead returns what was read of tasks that came, but for those about which there is more to read.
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

// tell blocks until the fact is taken or ctx ends. A fact that is carried out
// only after the end of ctx says nothing: its znode is not followed any more.
func (f *follower) tell(ctx context.Context, is fact) {
	current := func(b *board.Board) {
		if ctx.Err() == nil {
			is(b)
		}
	}
	select {
	case f.facts <- current:
	case <-ctx.Done():
	}
}

// each follows the children of a path, and has one goroutine follow each child
// for as long as it is there.
func (f *follower) each(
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
		there := make(map[string]bool, len(c.Names))
		for _, name := range c.Names {
			there[name] = true
		}
		for name, cancel := range following {
			if !there[name] {
				cancel() // first, so that what it told is of no use after the list without it
				delete(following, name)
			}
		}
		f.tell(ctx, func(b *board.Board) { listed(b, c) })
		for _, name := range c.Names {
			if following[name] == nil {
				child, cancel := context.WithCancel(ctx)
				following[name] = cancel
				f.wg.Go(func() { follow(child, name) })
			}
		}
	}
}

// rootListed tells the children of a root without which the queue is another one.
func rootListed(path string, listed func(b *board.Board, names []string, zxid int64)) func(*board.Board, coordinator.Children) {
	return func(b *board.Board, c coordinator.Children) {
		b.RootListed(path, c.Stat.Czxid)
		listed(b, c.Names, c.Stat.Pzxid)
	}
}

func (f *follower) followRegistration(ctx context.Context, name string) {
	// A worker that was drained when it lost its session is so from the start. Told after the
	// registration, that would be too late for the first tasks.
	if data, stat, err := f.s.Get(ctx, task.AssignmentsPath(name)); err == nil {
		f.tell(ctx, func(b *board.Board) { b.WorkerDrained(name, task.ParseDrain(data).Draining, stat.Mzxid) })
	}
	watched := false
	for d := range f.s.FollowData(ctx, task.WorkerPath(name)) {
		if !d.Exists {
			continue
		}
		f.tell(ctx, func(b *board.Board) { b.WorkerRegistered(name, d.Bytes) })
		at := task.ParseRegistration(d.Bytes).Direct
		if watched || at == (task.Direct{}) {
			continue
		}
		watched = true
		f.wg.Go(func() {
			if f.dead(ctx, name, at) == nil {
				f.tell(ctx, func(b *board.Board) { b.WorkerDied(name) })
			}
		})
	}
}

func (f *follower) followAssignments(ctx context.Context, name string) {
	f.wg.Go(func() {
		for d := range f.s.FollowData(ctx, task.AssignmentsPath(name)) {
			if d.Exists {
				f.tell(ctx, func(b *board.Board) { b.WorkerDrained(name, task.ParseDrain(d.Bytes).Draining, d.Stat.Mzxid) })
			}
		}
	})
	defer f.leisure.forget(name)
	gather := func(ctx context.Context) { f.leisure.enjoy(ctx, name) }
	for c := range f.s.FollowChildrenAtLeisure(ctx, task.AssignmentsPath(name), gather) {
		if c.Exists {
			f.tell(ctx, func(b *board.Board) { b.AssignmentsListed(name, c.Names, c.Zxid) })
		}
	}
}
