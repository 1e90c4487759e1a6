package keys

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A Recorder maintains the [taskstore.KeyRecord] values of one term. It reads all blocks once, and then only the blocks
// that change or have an expired record. It is not safe for concurrent use. All times are on ZooKeeper's clock.
type Recorder struct {
	s    *coordinator.Session
	term *coordinator.Term

	loaded bool // the fields below are valid
	exists bool // the parent znode exists

	due         map[task.Seq]int64 // by block: its first expiry, in Unix seconds
	nextCollect time.Time
	usage       limits.KeyRecordUsage
	isReported  bool // DueUsage has returned the usage
}

// NewRecorder returns the Recorder for a term on session s.
func NewRecorder(s *coordinator.Session, term *coordinator.Term) *Recorder {
	return &Recorder{s: s, term: term}
}

const (
	// znodeBytes is the server's memory for a znode without data. Each record has the znode of its key.
	znodeBytes = 512

	// collectEvery limits how often a block is rewritten for expired records.
	collectEvery = time.Minute

	// recheckEvery is how often the retries that keep an expired record are read.
	recheckEvery = time.Hour

	// retryMargin keeps the record of a retry until the record of its original is gone. The key would otherwise report
	// the original's failure again.
	retryMargin = 3 * time.Hour
)

// DueUsage returns the usage if it has changed since the last call.
func (r *Recorder) DueUsage() (_ limits.KeyRecordUsage, ok bool) {
	if !r.loaded || r.isReported {
		return nil, false
	}
	r.isReported = true
	return maps.Clone(r.usage), true
}

// load reads all records, unless they are loaded. It deletes records that are older than /tasks, because a recreated
// /tasks reuses task numbers.
func (r *Recorder) load(ctx context.Context) error {
	if r.loaded {
		return nil
	}
	got := r.s.ReadEach(ctx, []coordinator.Read{coordinator.ReadChildren(records.KeyRecordsPath), coordinator.ReadExists(task.TasksPath)})
	parent, tasks := got[0], got[1]
	if err := cmp.Or(lookup.UnlessMissing(parent.Err), tasks.Err); err != nil {
		return err
	}
	r.exists, r.due, r.usage, r.isReported = parent.Err == nil, make(map[task.Seq]int64), make(limits.KeyRecordUsage), false
	var blocks []task.Seq
	for _, name := range parent.Names {
		if n, ok := task.ParseHistoryBlock(name); ok {
			blocks = append(blocks, n)
		}
	}
	err := r.eachBlock(ctx, blocks, func(b block) error {
		r.count(b.records, +1)
		if b.stat.Czxid < tasks.Stat.Czxid {
			return r.rewrite(ctx, b, nil)
		}
		r.schedule(b.n, b.records)
		return nil
	})
	r.loaded = err == nil
	return err
}

// A block holds the records of one history block, as they were read.
type block struct {
	n       task.Seq
	records []taskstore.KeyRecord
	stat    coordinator.Stat // zero if the block does not exist
}

func (r *Recorder) eachBlock(ctx context.Context, blocks []task.Seq, visit func(block) error) error {
	for some := range slices.Chunk(blocks, taskstore.BlocksPerBatch) {
		for i, got := range lookup.GetEach(ctx, r.s, some, taskstore.KeyRecordsPath) {
			err := lookup.UnlessMissing(got.Err)
			if err == nil {
				err = visit(block{some[i], taskstore.ParseKeyRecords(some[i], got.Bytes), got.Stat})
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// rewrite replaces the records of a block. The parent's data is the number of records, for the [Keeper].
func (r *Recorder) rewrite(ctx context.Context, b block, kept []taskstore.KeyRecord) error {
	var data []byte
	for i := range kept {
		data = kept[i].AppendTo(data)
	}
	total := strconv.AppendInt(nil, r.usage[""].Tasks+int64(len(kept)-len(b.records)), 10)
	ops := []coordinator.Op{coordinator.SetOp(records.KeyRecordsPath, total, coordinator.AnyVersion)}
	if !r.exists {
		ops[0] = coordinator.CreateOp(records.KeyRecordsPath, total, coordinator.Persistent)
	}
	switch path, exists := taskstore.KeyRecordsPath(b.n), b.stat.Czxid != 0; {
	case exists && len(kept) == 0:
		ops = append(ops, coordinator.DeleteOp(path, b.stat.Version))
	case exists:
		ops = append(ops, coordinator.SetOp(path, data, b.stat.Version))
	case len(kept) > 0:
		ops = append(ops, coordinator.CreateOp(path, data, coordinator.Persistent))
	}
	if err := r.term.Write(ctx, ops...); err != nil {
		r.loaded = false
		return err
	}
	r.exists = true
	r.count(b.records, -1)
	r.count(kept, +1)
	r.schedule(b.n, kept)
	return nil
}

// count adds the records of one block to the usage if the sign is +1, and subtracts them if it is -1.
func (r *Recorder) count(all []taskstore.KeyRecord, sign int64) {
	for i := range all {
		size := znodeBytes + len(all[i].AppendTo(nil))
		if i == 0 {
			size += znodeBytes // the block's own znode
		}
		r.usage.Add(all[i].Spec.Owner, limits.BacklogUsage{Tasks: sign, Bytes: sign * int64(size)})
	}
	r.isReported = false
}

func (r *Recorder) schedule(n task.Seq, all []taskstore.KeyRecord) {
	delete(r.due, n)
	for i := range all {
		if at := expiry(&all[i]).Unix(); i == 0 || at < r.due[n] {
			r.due[n] = at
		}
	}
}

func expiry(record *taskstore.KeyRecord) time.Time {
	if record.KeyName == "" {
		return record.Ended.Add(records.KeyLifetime + retryMargin)
	}
	return record.Ended.Add(records.KeyLifetime)
}

// A Leaving is a finished task that is about to be deleted from /tasks or the history.
type Leaving struct {
	taskstore.Snapshot       // has the last attempt
	Czxid              int64 // of the task's znode, if it is in /tasks
}

// MayNeedRecord reports whether a task must be passed to [Recorder.Add].
func MayNeedRecord(spec *task.Spec) bool {
	return taskstore.NeedsKeyRecord(spec) || spec.RetryRoot != "" || spec.RetryOf != ""
}

// Add stores the records that tasks of one history block need. The caller must keep the keys of the returned tasks. Once
// it deletes such a task, it should also write the task's operations, which shrink the znode of its key.
func (r *Recorder) Add(ctx context.Context, tasks []Leaving, now time.Time) (map[task.ID][]coordinator.Op, error) {
	if len(tasks) == 0 {
		return nil, nil
	}
	added, shrinks, err := r.recordsOfHolders(ctx, tasks)
	if err != nil {
		return nil, err
	}
	retries, err := r.recordsOfRetries(ctx, tasks, shrinks)
	if err != nil {
		return nil, err
	}
	added, expired, err := r.splitExpired(ctx, append(added, retries...), now)
	if err != nil || len(added) == 0 {
		return nil, err
	}
	for _, record := range expired {
		delete(shrinks, record.Task.TaskID())
	}
	if err := r.load(ctx); err != nil {
		return nil, err
	}
	return shrinks, r.eachBlock(ctx, []task.Seq{task.HistoryOf(added[0].Task)}, func(b block) error {
		others := slices.DeleteFunc(slices.Clone(b.records), func(old taskstore.KeyRecord) bool {
			return slices.ContainsFunc(added, func(record taskstore.KeyRecord) bool { return record.Task == old.Task })
		})
		return r.rewrite(ctx, b, append(others, added...))
	})
}

// recordsOfHolders returns the records of the tasks that hold a user's key, and the operations that shrink their keys.
func (r *Recorder) recordsOfHolders(ctx context.Context, tasks []Leaving) (all []taskstore.KeyRecord, shrinks map[task.ID][]coordinator.Op, _ error) {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t Leaving) bool { return !taskstore.NeedsKeyRecord(&t.Spec) })
	shrinks = make(map[task.ID][]coordinator.Op)
	for i, got := range lookup.GetEach(ctx, r.s, tasks, func(t Leaving) string { return task.KeyPath(t.Spec.Key) }) {
		if errors.Is(got.Err, coordinator.ErrNoNode) || errors.Is(got.Err, coordinator.ErrNoAuth) {
			continue // Release 0.1.0 has generated the key, or its znode is hand-made.
		}
		if got.Err != nil {
			return nil, nil, got.Err
		}
		t, key := &tasks[i], task.ParseKey(got.Bytes)
		node := keyNode{task.KeyPath(t.Spec.Key), got}
		if key.Task != t.ID && !node.standsFor(key, t.ID, t.Czxid) {
			continue
		}
		record := taskstore.NewKeyRecord(&t.Snapshot)
		record.SetKey(&t.Snapshot, key.Spec)
		if !t.SpecGone {
			record.Work = lookup.DigestWork(t.Spec)
		}
		all = append(all, record)
		shrinks[t.ID] = []coordinator.Op{coordinator.SetOp(node.path, task.Key{Task: t.ID}.Encode(), got.Stat.Version)}
	}
	return all, shrinks, nil
}

// recordsOfRetries returns the records of the other tasks that retry the holder of a user's key.
func (r *Recorder) recordsOfRetries(ctx context.Context, tasks []Leaving, holders map[task.ID][]coordinator.Op) (all []taskstore.KeyRecord, _ error) {
	var retries []*taskstore.Snapshot
	var roots []task.ID
	for i := range tasks {
		t := &tasks[i].Snapshot
		if root := cmp.Or(t.Spec.RetryRoot, t.Spec.RetryOf); root != "" && holders[t.ID] == nil {
			retries, roots = append(retries, t), append(roots, root)
		}
	}
	originals, err := taskstore.LoadEach(ctx, r.s, roots, taskstore.Parts{})
	for i := range originals {
		if originals[i].KeyRecord != nil || taskstore.NeedsKeyRecord(&originals[i].Spec) {
			all = append(all, taskstore.NewKeyRecord(retries[i]))
		}
	}
	return all, err
}

// splitExpired separates the expired records. The key of a task that was retried counts from the end of its last retry.
func (r *Recorder) splitExpired(ctx context.Context, all []taskstore.KeyRecord, now time.Time) (kept, expired []taskstore.KeyRecord, _ error) {
	var failures, retries []task.ID
	for i := range all {
		if all[i].KeyName != "" && all[i].Status != task.StatusDone && !now.Before(expiry(&all[i])) {
			failures = append(failures, all[i].Task.TaskID())
		}
	}
	links, err := lookup.Indexed(ctx, r.s, failures...)
	if err != nil {
		return nil, nil, err
	}
	for _, link := range links {
		retries = append(retries, link.ID)
	}
	runs, err := taskstore.LoadEach(ctx, r.s, retries, taskstore.Parts{})
	if err != nil {
		return nil, nil, err
	}
	hasRecentRetry := make(map[task.ID]bool)
	for i, run := range runs {
		if run.Place != taskstore.Gone && (!run.IsFinished() || now.Sub(run.Ended) < records.KeyLifetime) {
			hasRecentRetry[links[i].FamilyRoot()] = true
		}
	}
	for i := range all {
		if now.Before(expiry(&all[i])) || hasRecentRetry[all[i].Task.TaskID()] {
			kept = append(kept, all[i])
		} else {
			expired = append(expired, all[i])
		}
	}
	return kept, expired, nil
}

// Collect deletes the expired records and their keys. It sends no request unless a record has expired.
func (r *Recorder) Collect(ctx context.Context, now time.Time) error {
	if now.Before(r.nextCollect) {
		return nil
	}
	r.nextCollect = now.Add(collectEvery)
	if err := r.load(ctx); err != nil {
		return err
	}
	var blocks []task.Seq
	for n, at := range r.due {
		if at <= now.Unix() {
			blocks = append(blocks, n)
		}
	}
	return r.eachBlock(ctx, blocks, func(b block) error {
		kept, expired, err := r.splitExpired(ctx, b.records, now)
		if err != nil {
			return err
		}
		err = r.delete(ctx, b, kept, expired)
		if at, exists := r.due[b.n]; exists && at <= now.Unix() { // A retry keeps a record.
			r.due[b.n] = now.Add(recheckEvery).Unix()
		}
		return err
	})
}

// Remove deletes the records of the given tasks, and their keys.
func (r *Recorder) Remove(ctx context.Context, tasks records.TaskSet) error {
	if err := r.load(ctx); err != nil {
		return err
	}
	var blocks []task.Seq
	for number := range tasks.All() {
		n := task.HistoryOf(task.Seq(number))
		if _, exists := r.due[n]; exists {
			blocks = append(blocks, n)
		}
	}
	return r.eachBlock(ctx, slices.Compact(blocks), func(b block) error {
		var kept, removed []taskstore.KeyRecord
		for _, record := range b.records {
			if tasks.Has(uint32(record.Task)) {
				removed = append(removed, record)
			} else {
				kept = append(kept, record)
			}
		}
		return r.delete(ctx, b, kept, removed)
	})
}

// delete frees the keys of the leaving records, and rewrites their block. The keys go first, because the [Keeper] finds
// a key without a record only through a scan. A key that another task has taken stays.
func (r *Recorder) delete(ctx context.Context, b block, kept, leaving []taskstore.KeyRecord) error {
	if len(leaving) == 0 && len(kept) > 0 {
		return nil
	}
	holders := slices.DeleteFunc(leaving, func(record taskstore.KeyRecord) bool { return record.KeyName == "" })
	keyPath := func(record taskstore.KeyRecord) string { return task.KeysPath + "/" + record.KeyName }
	var ops []coordinator.Op
	for i, got := range lookup.GetEach(ctx, r.s, holders, keyPath) {
		if err := lookup.UnlessMissing(got.Err); err != nil {
			return err
		}
		if task.ParseKey(got.Bytes).Task == holders[i].Task.TaskID() {
			ops = append(ops, coordinator.DeleteOp(keyPath(holders[i]), got.Stat.Version))
		}
	}
	if len(ops) > 0 {
		if err := r.term.Write(ctx, ops...); err != nil {
			return err
		}
	}
	return r.rewrite(ctx, b, kept)
}
