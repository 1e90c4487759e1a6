package lookup

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A RunFollower keeps the states of a schedule's runs up to date. The first refresh searches the whole history. Later
// refreshes read only the new tasks and the unfinished runs. A RunFollower is not safe for concurrent use.
type RunFollower struct {
	Schedule string
	Name     string // the name of the schedule's tasks
	Owner    string // the runs from when the schedule's name had another owner do not count

	tasksZxid int64             // the last change to the children of /tasks that a refresh has seen; 0 before the first
	floor     task.Seq          // every run with a lower number has been seen
	examined  map[task.Seq]bool // the result of the last name search

	unfinished []PastRun
	finished   map[int64][]PastRun // by scheduled time, in Unix seconds
	expired    PastRuns
}

// A NameSearch returns the tasks in /tasks that may have a name, among those with numbers below the given number.
type NameSearch func(ctx context.Context, name string, below task.Seq) (task.Named, error)

// unlistedTasks is how many tasks before [task.Named].Next a name search may omit for the moment.
const unlistedTasks = 1000

// Refresh reads the changes since the last call. If it fails, the follower is unchanged.
func (f *RunFollower) Refresh(ctx context.Context, s *coordinator.Session, search NameSearch) error {
	next, stat, err := taskstore.Counter(ctx, s)
	if err != nil {
		return err
	}
	named, err := search(ctx, f.Name, next)
	if err != nil {
		return err
	}
	var ids []task.ID
	for _, run := range f.unfinished {
		ids = append(ids, run.ID)
	}
	examined := make(map[task.Seq]bool, len(named.Tasks))
	for _, n := range named.Tasks {
		examined[n] = true
		if !f.examined[n] {
			ids = append(ids, n.TaskID())
		}
	}
	tasks, err := f.loadRuns(ctx, s, ids)
	if err == nil && stat.Pzxid != f.tasksZxid { // Tasks move to the history, and from there to the ledger.
		tasks, err = f.appendHistory(ctx, s, tasks)
	}
	if err != nil {
		return err
	}
	expired, err := ReadPastRuns(ctx, s, f.Schedule)
	if err != nil {
		return err
	}
	if floor := named.Next - unlistedTasks; f.tasksZxid == 0 || floor.Compare(f.floor) > 0 {
		f.floor = floor
	}
	f.tasksZxid, f.examined, f.expired, f.unfinished = stat.Pzxid, examined, expired, nil
	for _, t := range tasks {
		f.add(NewPastRun(t.ID, &t.Spec).Ended(t.Status, t.LastNumber, t.Last().Attempt))
	}
	return nil
}

func (f *RunFollower) isOtherTask(t taskstore.Snapshot) bool {
	isForeign := f.Owner != "" && t.Spec.Owner != "" && t.Spec.Owner != f.Owner
	return t.Spec.Schedule != f.Schedule || isForeign
}

// loadRuns returns the schedule's runs among the given tasks.
func (f *RunFollower) loadRuns(ctx context.Context, s *coordinator.Session, ids []task.ID) (runs []taskstore.Snapshot, _ error) {
	for some := range slices.Chunk(ids, task.HistoryBlock) {
		tasks, err := taskstore.LoadEach(ctx, s, some, taskstore.Parts{Attempts: 1})
		if err != nil {
			return nil, err
		}
		runs = append(runs, slices.DeleteFunc(tasks, f.isOtherTask)...)
	}
	return runs, nil
}

// appendHistory appends the runs in the history that the last refresh may not have seen.
func (f *RunFollower) appendHistory(ctx context.Context, s *coordinator.Session, runs []taskstore.Snapshot) ([]taskstore.Snapshot, error) {
	names, _, err := s.Children(ctx, task.HistoryPath)
	if err != nil {
		return runs, UnlessMissing(err)
	}
	var blocks []task.Seq
	for _, name := range names {
		n, ok := task.ParseHistoryBlock(name)
		if ok && (f.tasksZxid == 0 || (n*task.HistoryBlock).Compare(blockOf(f.floor)) >= 0) {
			blocks = append(blocks, n)
		}
	}
	found, err := taskstore.SearchHistory(ctx, s, blocks, func(h *task.History) []task.Finished { return h.Having(f.Schedule) })
	for _, record := range found {
		if t := taskstore.FromHistory(record); !f.isOtherTask(t) {
			runs = append(runs, t)
		}
	}
	return runs, err
}

func (f *RunFollower) add(r PastRun) {
	if r.Status == "" {
		f.unfinished = append(f.unfinished, r)
		return
	}
	if f.finished == nil {
		f.finished = make(map[int64][]PastRun)
	}
	at := r.At.Unix()
	if !slices.ContainsFunc(f.finished[at], func(known PastRun) bool { return known.ID == r.ID }) {
		f.finished[at] = append(f.finished[at], r)
	}
}

// State is like [PastRunIndex.State].
func (f *RunFollower) State(at time.Time) (RunState, PastRun) {
	index := PastRunIndex{Expired: f.expired}
	for _, r := range f.finished[at.Unix()] {
		index.Add(r)
	}
	for _, r := range f.unfinished {
		if r.At.Unix() == at.Unix() {
			index.Add(r)
		}
	}
	return index.State(at)
}
