package durable

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// A Sweeper deletes the journals and messages of tasks that cannot be resumed: deleted tasks, and successful tasks in
// the history. A published state stays as long as its task is in the history.
type Sweeper struct {
	Session *coordinator.Session
	Term    *coordinator.Term

	// MaxBytes limits the journals and unread messages that only tasks in the history can continue. 0 means no limit.
	MaxBytes int
	idle     map[task.ID]idleJournal // the journals that counted in the last sweep

	// A task must be missing in two consecutive sweeps, because the retry index lags behind a resume.
	missing map[task.ID]bool
	spared  map[task.ID]bool          // the missing tasks whose journals stay, for a retry or for their published state
	trimmed map[task.ID]bool          // the successful tasks whose journals are known to hold only that state
	blocks  map[task.Seq]*archivedSet // saves the reads of unchanged history blocks
}

// An archivedSet lists the tasks in one version of a history block.
type archivedSet struct {
	mzxid int64
	has   [task.HistoryBlock]bool

	resumable [task.HistoryBlock]bool
}

// Sweep makes one pass, and returns the number of journals that it found. It makes no request per existing task.
func (w *Sweeper) Sweep(ctx context.Context) (journals int, err error) {
	reads := make([]coordinator.Read, len(taskDirs))
	for i, dir := range taskDirs {
		reads[i] = coordinator.ReadChildren(dir)
	}
	dirs, missing := w.Session.ReadEach(ctx, reads), make(map[task.ID]bool)
	for _, dir := range dirs {
		for _, name := range dir.Names {
			missing[task.ID(name)] = true
		}
	}
	journals = len(dirs[0].Names)
	if err := readError(dirs...); err != nil || len(missing) == 0 {
		return journals, err
	}
	live, _, err := w.Session.Children(ctx, task.TasksPath)
	if err != nil {
		return journals, err
	}
	slices.Sort(live)
	if err := w.dropNeeded(ctx, missing, live); err != nil {
		return journals, err
	}
	earlier := w.missing
	maps.DeleteFunc(w.trimmed, func(id task.ID, _ bool) bool { return !missing[id] || !w.isArchived(string(id)) })
	w.missing, w.spared = missing, make(map[task.ID]bool)
	maps.Copy(w.spared, w.trimmed)
	for i, dir := range dirs {
		gone := slices.DeleteFunc(slices.Clone(dir.Names), func(name string) bool { return !missing[task.ID(name)] || !earlier[task.ID(name)] })
		switch taskDirs[i] {
		case journal.SentPath: // A sender may repeat its message in a much later replay.
			gone = slices.DeleteFunc(gone, w.isArchived)
		case journal.JournalsPath:
			gone = slices.DeleteFunc(gone, func(name string) bool { return w.trimmed[task.ID(name)] })
		}
		for some := range slices.Chunk(gone, deleteBatch) {
			err = cmp.Or(w.deleteUnlessResumed(ctx, taskDirs[i], some), err)
		}
	}
	return journals, cmp.Or(err, w.enforceBudget(ctx, slices.Concat(dirs[0].Names, dirs[1].Names), live))
}

// dropNeeded removes the tasks that need their journals. The caller lists the live tasks before the history is read,
// because tasks only move there.
func (w *Sweeper) dropNeeded(ctx context.Context, ids map[task.ID]bool, live []string) (err error) {
	for _, name := range live {
		delete(ids, task.ID(name))
	}
	blocks := make(map[task.Seq]*archivedSet)
	for id := range ids {
		n, _ := id.Seq()
		if block := n / task.HistoryBlock; blocks[block] == nil {
			if blocks[block], err = w.readBlock(ctx, block); err != nil {
				return err
			}
		}
	}
	w.blocks = blocks
	maps.DeleteFunc(ids, func(id task.ID, _ bool) bool {
		n, isTask := id.Seq()
		return !isTask || blocks[n/task.HistoryBlock].resumable[n%task.HistoryBlock]
	})
	return nil
}

// isArchived reports whether the history has a task that dropNeeded has left in its set.
func (w *Sweeper) isArchived(name string) bool {
	n, _ := task.ID(name).Seq()
	return w.blocks[n/task.HistoryBlock].has[n%task.HistoryBlock]
}

func (w *Sweeper) readBlock(ctx context.Context, block task.Seq) (*archivedSet, error) {
	path := task.HistoryBlockPath(block)
	stat, exists, err := w.Session.Exists(ctx, path)
	if err != nil || !exists {
		return new(archivedSet), err
	}
	if known := w.blocks[block]; known != nil && known.mzxid == stat.Mzxid {
		return known, nil
	}
	got := w.Session.GetEach(ctx, []string{path})[0]
	set, history := &archivedSet{mzxid: got.Stat.Mzxid}, task.ParseHistory(block, got.Bytes)
	for i := range task.Seq(task.HistoryBlock) {
		f, found := history.Find(block*task.HistoryBlock + i)
		set.has[i], set.resumable[i] = found, found && f.Status != task.StatusDone
	}
	return set, readError(got)
}

// deleteUnlessResumed deletes the directories of missing tasks, unless a retry in their family may continue them.
func (w *Sweeper) deleteUnlessResumed(ctx context.Context, dir string, names []string) error {
	paths := childPaths(dir, names)
	heads := w.Session.GetEach(ctx, paths)
	var reads []coordinator.Read
	for i, got := range heads {
		h := head{Root: task.ID(names[i])}
		_ = json.Unmarshal(got.Bytes, &h) // The default suits a damaged head.
		reads = append(reads, coordinator.ReadExists(task.RetriesPath+"/"+string(h.Root)), coordinator.ReadChildren(paths[i]))
	}
	got := w.Session.ReadEach(ctx, reads)
	if err := cmp.Or(readError(heads...), readError(got...)); err != nil {
		return err
	}
	var garbage []string
	var err error
	for i, path := range paths {
		switch id, retries, children := task.ID(names[i]), got[2*i], got[2*i+1]; {
		case retries.Err == nil:
			w.spared[id] = true
		case children.Err != nil:
		case parseHead(heads[i]).StateBytes > 0 && w.isArchived(names[i]):
			err = cmp.Or(w.trim(ctx, id, heads[i], children.Names), err)
		default:
			garbage = append(append(garbage, childPaths(path, children.Names)...), path)
		}
	}
	return cmp.Or(Delete(ctx, w.Term, garbage), err)
}

// trim deletes the entries of a successful task, except for its published state.
func (w *Sweeper) trim(ctx context.Context, id task.ID, stored coordinator.Got, entries []string) error {
	if h := parseHead(stored); !h.StateOnly {
		calls := slices.DeleteFunc(entries, func(name string) bool { return name == stateName })
		if err := Delete(ctx, w.Term, childPaths(journal.Path(id), calls)); err != nil {
			return err
		}
		data := encode(head{Root: h.Root, Evicted: h.Evicted, StateBytes: h.StateBytes, StateOnly: true})
		if err := w.Term.Write(ctx, coordinator.SetOp(journal.Path(id), data, stored.Stat.Version)); err != nil {
			return err
		}
	}
	if w.trimmed == nil {
		w.trimmed = make(map[task.ID]bool)
	}
	w.trimmed[id], w.spared[id] = true, true
	return nil
}

const deleteBatch = 400

// Delete deletes znodes in order, in as many transactions as necessary.
func Delete(ctx context.Context, term *coordinator.Term, paths []string) error {
	for some := range slices.Chunk(paths, deleteBatch) {
		ops := make([]coordinator.Op, len(some))
		for i, path := range some {
			ops[i] = coordinator.DeleteOp(path, coordinator.AnyVersion)
		}
		if err := term.Write(ctx, ops...); err != nil {
			return err
		}
	}
	return nil
}
