// Package history moves finished tasks into the blocks under /history, and trims the history by age
// and size.
//
//	h := history.New(session, term, log, history.Limits{Age: 30 * 24 * time.Hour, Tasks: 100_000, Bytes: 64 << 20})
//	outcomes, err := h.CarryOut(ctx, moves) // of the kinds Retire and TrimHistory
//
// A single transaction adds tasks to a block and deletes their znodes from /tasks. Even if the
// master dies, every task is therefore either in /tasks or in the history, never in both.
//
// The data that a rerun needs is kept as long as the task's record, and counts toward the size limit; see
// [records.DefinitionRef].
//
// A full history deletes the oldest tasks, except for failures without a retry, and the tasks that their retries
// need. Those tasks stay in their blocks, so readers need no other format. They can add half to each size limit.
//
// A task whose idempotency key must last longer leaves a record behind; see [keys.Recorder].
package history

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/taskindex"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/master/internal/keys"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// A History manages /history during one master's term. It is not safe for concurrent use. All of
// its state can be rebuilt from ZooKeeper.
type History struct {
	s      *coordinator.Session
	term   *coordinator.Term
	log    zerolog.Logger
	limits Limits
	ledger taskstore.UsageWriter

	began, service time.Time // the term's start time on the local clock (began) and on ZooKeeper's clock (service)

	loaded bool // the exists, total and blocks fields are valid
	exists bool // /history exists
	total  task.HistoryTotal
	blocks []task.Seq // block numbers in ascending order

	definitions *definitionIndex
	failures    *failureIndex
	search      *SearchIndex
	keyRecords  *keys.Recorder
	dropped     atomic.Pointer[records.DroppedFailures] // is never nil

	arrays     []keptArray // sorted by end time
	arrayBytes int         // the limit on their size
	protected  protectedBlocks
	summaries  map[task.Seq]*blockSummary // of listed blocks only

	// lastKeptSize is the size of the kept tasks after the last [sizeTrim]. It saves a pass after every write.
	lastKeptSize task.HistoryTotal

	// These buffers are reused by consecutive large batches, which need megabytes each. The records are zero beyond
	// the slice's length.
	records  []finished
	outcomes []board.Outcome
}

// Limits bounds the age and size of the history.
type Limits struct {
	Age   time.Duration // how long a task stays in the history; 0 disables the history, so that tasks are deleted
	Tasks int
	Bytes int // total size of the stored blocks and definitions
}

// Fit lowers the limits to what the memory budget allows, or restores them.
func (h *History) Fit(usual Limits, m limits.MemoryUsage) {
	h.limits.Tasks, h.limits.Bytes, h.arrayBytes = m.HistoryTasks(usual.Tasks), m.Share(usual.Bytes), m.Share(maxArrayBytes)
}

// Bytes returns the size of the blocks and definitions. It is 0 until the history has been loaded.
func (h *History) Bytes() int64 { return int64(h.total.Bytes + h.definitions.bytes) }

// New returns the History for a term that has just begun on session s.
func New(s *coordinator.Session, term *coordinator.Term, log zerolog.Logger, keep Limits) *History {
	h := &History{
		s: s, term: term, log: log, limits: keep, arrayBytes: maxArrayBytes, ledger: taskstore.UsageWriter{Session: s, Term: term},
		began: time.Now(), service: term.Began(), protected: make(protectedBlocks), definitions: newDefinitionIndex(),
		failures: newFailureIndex(), summaries: make(map[task.Seq]*blockSummary), keyRecords: keys.NewRecorder(s, term),
		search: &SearchIndex{s: s, blocks: make(map[task.Seq]*taskindex.ArchivedBlock)},
	}
	h.dropped.Store(new(records.DroppedFailures))
	return h
}

const (
	// retireOps is the maximum number of operations on one task, or on unrelated znodes, in one transaction.
	retireOps = coordinator.MaxMultiOps - 20

	// blockOps is the maximum number of operations on the tasks of one block and their keys in one transaction; see
	// [coordinator.Term.Write]. A whole block of tasks with one attempt each fits, so it is compressed and logged once.
	blockOps = 2*coordinator.MaxMultiOps - 20

	// maxConflicts is the maximum number of times that a block write is retried after a concurrent
	// change.
	maxConflicts = 5
)

// CarryOut executes the scheduler's [board.Retire], [board.Erase] and [board.TrimHistory] moves, and blocks until
// they are done. After an error, the caller must end the master's term, because the outcome of a
// write may be unknown. The outcomes are valid until the next call.
func (h *History) CarryOut(ctx context.Context, moves []board.Move) (out []board.Outcome, err error) {
	if len(moves) < task.HistoryBlock {
		h.records, h.outcomes = nil, nil
	}
	out, err = h.execute(ctx, moves)
	h.dropRecords()
	if err != nil {
		return out, err
	}
	if err := h.collectParts(ctx); endsTerm(err) {
		return out, err
	}
	if err := h.keyRecords.Collect(ctx, h.now()); endsTerm(err) {
		return out, err
	} else if err != nil && ctx.Err() == nil {
		h.log.Warn().Err(err).Msg("cannot delete the records of expired idempotency keys")
	}
	return out, nil
}

// dropRecords releases the data of the tasks that were read, but keeps the buffer.
func (h *History) dropRecords() {
	clear(h.records)
	h.records = h.records[:0]
}

func (h *History) execute(ctx context.Context, moves []board.Move) (out []board.Outcome, err error) {
	err = h.load(ctx)
	if errors.Is(err, coordinator.ErrNoAuth) {
		h.disable(err)
		err = nil
	}
	if err == nil && slices.ContainsFunc(moves, func(m board.Move) bool { return m.Kind == board.TrimHistory }) {
		err = h.trimByAge(ctx)
	}
	if endsTerm(err) {
		return nil, err
	}
	if err != nil {
		return board.Outcomes(moves, board.Refused, err), nil
	}
	if last := len(moves) - 1; last >= 0 && moves[last].Kind == board.Erase {
		return h.remove(ctx, moves[:last], moves[last])
	}
	if len(moves) > 0 {
		h.indexNewFailures(ctx, moves[0].NewFailures)
	}
	tasks, out := h.readFinished(ctx, moves)
	h.indexLive(tasks)
	tasks, out = h.keepReserved(ctx, tasks, out)
	h.outcomes = slices.Grow(h.outcomes[:0], len(moves))
	tasks, early, err := h.retireEarly(ctx, tasks, h.outcomes)
	if out = append(early, out...); err != nil {
		return out, err
	}
	tasks, kept := h.keepArrays(ctx, tasks)
	tasks, keptResults := keepResults(tasks)
	out = append(append(out, kept...), keptResults...)
	if out, err = h.retireAll(ctx, tasks, out); err != nil {
		return out, err
	}
	var needed map[board.Unit]bool
	if len(moves) > 0 {
		needed = moves[0].Needed
	}
	if err := h.trimArrays(ctx, needed); err != nil {
		return out, err
	}
	if err := h.trimBySize(ctx); endsTerm(err) {
		return out, err
	} else if err != nil && ctx.Err() == nil {
		h.log.Warn().Err(err).Msg("cannot trim the history to its size limits")
	}
	return out, nil
}

// indexNewFailures reads failed tasks into the failure index. A task that cannot be read is added when it retires.
func (h *History) indexNewFailures(ctx context.Context, failures []board.Unit) {
	if len(failures) == 0 || h.limits.Age == 0 {
		return
	}
	moves := make([]board.Move, len(failures))
	for i, u := range failures {
		moves[i] = board.Move{Kind: board.Retire, Unit: u}
	}
	tasks, _ := h.readFinished(ctx, moves)
	h.indexLive(tasks)
}

// indexLive adds tasks in /tasks to the failure index. They may stay there, and can need tasks in the history.
func (h *History) indexLive(tasks []*finished) {
	for _, t := range tasks {
		if h.archives(t) {
			h.failures.add(t.move.Unit.Task, t.indexEntry)
		}
	}
}

// retireAll retires tasks that are sorted by number, in as few transactions as possible. It appends
// their outcomes to out.
func (h *History) retireAll(ctx context.Context, tasks []*finished, out []board.Outcome) (_ []board.Outcome, err error) {
	for len(tasks) > 0 {
		n, most := blockOf(tasks[0]), h.firstPart(tasks)
		if out, err = h.retire(ctx, n, slices.Clone(tasks[:most]), out); err != nil {
			return out, err
		}
		tasks = tasks[most:]
	}
	return out, nil
}

// archives reports whether a task enters the history when its znodes are deleted.
func (h *History) archives(t *finished) bool { return h.limits.Age > 0 && !t.move.Bulk }

// disable turns the history off for the rest of the term, because an ACL denies access to it.
// Finished tasks are deleted instead.
func (h *History) disable(why error) {
	h.log.Warn().Err(why).Msg("cannot access the history; deleting finished tasks instead")
	h.loaded, h.blocks, h.limits.Age = true, nil, 0
	clear(h.summaries)
}

// endsTerm reports whether err means that the master's term has ended or that a write has an
// unknown outcome.
func endsTerm(err error) bool {
	return errors.Is(err, coordinator.ErrTermEnded) || errors.Is(err, coordinator.ErrUnknownOutcome)
}

func blockOf(t *finished) task.Seq { return task.HistoryOf(t.move.Unit.Task) }

// firstPart is like batchSize. If a block needs two transactions, the smaller part goes first, because the second
// transaction compresses it again.
func (h *History) firstPart(tasks []*finished) int {
	n := h.batchSize(tasks)
	if n < len(tasks) && blockOf(tasks[n]) == blockOf(tasks[0]) {
		return min(n, h.batchSize(tasks[n:]))
	}
	return n
}

// batchSize returns how many tasks from the front of the list belong to the same history block and
// fit into one transaction. The result is at least 1.
func (h *History) batchSize(tasks []*finished) int {
	ops := 0
	for i, t := range tasks {
		ops += 1 + len(t.children)
		if h.writesKey(t) {
			ops++
		}
		if i > 0 && (ops > blockOps || blockOf(t) != blockOf(tasks[0])) {
			return i
		}
	}
	return len(tasks)
}

// retire writes tasks into block n and deletes their znodes. It appends their outcomes to out.
func (h *History) retire(ctx context.Context, n task.Seq, tasks []*finished, out []board.Outcome) ([]board.Outcome, error) {
	var pause coordinator.Backoff
	for try := 0; len(tasks) > 0; {
		if len(tasks) == 1 {
			if err := h.deleteSurplus(ctx, tasks[0]); err != nil {
				return out, err
			}
		}
		b, now, err := h.retireBatch(ctx, n, tasks)
		if err == nil {
			err = h.writeCharged(ctx, chargesOf(tasks), b.ops)
		}
		refusal, refused := errors.AsType[*coordinator.MultiError](err)
		aboutTask := refused && refusal.Index < len(b.of) && b.of[refusal.Index] != noTask
		switch {
		case err == nil:
			h.total = now
			if h.archives(tasks[0]) {
				h.noteWrite(n, b.block, b.parts, tasks)
			}
			if slices.ContainsFunc(tasks, func(t *finished) bool { return t.move.Early }) {
				h.protected[n] = protectedBlock{h.now(), b.block.size()}
			}
			return appendOutcomes(out, tasks, board.Done, nil), nil
		case aboutTask:
			i, result := b.of[refusal.Index], board.Refused
			if coordinator.IsOutdated(refusal) {
				result = board.Outdated
			}
			out = appendOutcomes(out, tasks[i:i+1], result, refusal)
			tasks = slices.Delete(tasks, i, i+1)
		case errors.Is(err, coordinator.ErrNoAuth) && h.limits.Age > 0:
			h.disable(err)
		case refused && try < maxConflicts: // another client has changed the history
			try++
			h.loaded = false
			if err := h.load(ctx); endsTerm(err) {
				return out, err
			} else if err != nil {
				return appendOutcomes(out, tasks, board.Refused, err), nil
			}
		case errors.Is(err, coordinator.ErrNoServer):
			if err := pause.Wait(ctx); err != nil {
				return out, err
			}
		case errors.Is(err, coordinator.ErrTooLarge) && len(tasks) > 1:
			half := len(tasks) / 2
			if out, err = h.retire(ctx, n, slices.Clone(tasks[:half]), out); err != nil {
				return out, err
			}
			tasks = tasks[half:]
		case endsTerm(err), ctx.Err() != nil:
			return out, err
		default:
			h.log.Warn().Err(err).Int("count", len(tasks)).Msg("cannot move finished tasks to the history")
			return appendOutcomes(out, tasks, board.Refused, err), nil
		}
	}
	return out, nil
}

// appendOutcomes is like [board.Outcomes] for the tasks' moves, but appends to out.
func appendOutcomes(out []board.Outcome, tasks []*finished, r board.Result, why error) []board.Outcome {
	for _, t := range tasks {
		if out = append(out, board.Outcome{Move: *t.move, Result: r}); why != nil {
			out[len(out)-1].Move.Why = why.Error()
		}
	}
	return out
}

// A batch holds the operations of one transaction. For each operation, it records the index of the
// task that the operation belongs to.
type batch struct {
	ops []coordinator.Op
	of  []int

	block blockSummary               // the block that the transaction writes
	parts []records.DefinitionDigest // the definitions that this block refers to
}

// newBatch returns a batch with room for the deletion of the tasks, and for the writes to the history.
func newBatch(tasks []*finished) *batch {
	n := 2
	for _, t := range tasks {
		n += 1 + len(t.children)
	}
	return &batch{ops: make([]coordinator.Op, 0, n), of: make([]int, 0, n)}
}

// noTask is the task index of an operation that belongs to no task.
const noTask = -1

func (b *batch) add(of int, ops ...coordinator.Op) {
	for _, op := range ops {
		b.ops, b.of = append(b.ops, op), append(b.of, of)
	}
}

// retireBatch returns the operations that move tasks into block n, and the history's task and byte
// counts after the move.
func (h *History) retireBatch(ctx context.Context, n task.Seq, tasks []*finished) (*batch, task.HistoryTotal, error) {
	b, total := newBatch(tasks), h.total
	keyOps, err := h.keyOps(ctx, tasks)
	if err != nil {
		return b, total, err
	}
	if h.archives(tasks[0]) {
		path := task.HistoryBlockPath(n)
		data, stat, err := h.getListedBlock(ctx, n)
		exists := err == nil
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return b, total, err
		}
		block := task.ParseHistory(n, data)
		total.Tasks -= block.Len()
		total.Bytes -= len(data)
		if data, err = h.addToBlock(ctx, block, tasks); err != nil {
			return b, total, err
		}
		b.parts = block.Definitions()
		b.block = blockSummary{tasks: block.Numbers(), bytes: len(data)}
		total.Tasks += block.Len()
		total.Bytes += len(data)
		b.add(noTask, h.totalOp(total))
		if exists {
			b.block.version = stat.Version + 1
			b.add(noTask, coordinator.SetOp(path, data, stat.Version))
		} else {
			b.add(noTask, coordinator.CreateOp(path, data, coordinator.Persistent))
		}
	} else if err := h.recordUnarchivedRuns(ctx, tasks); err != nil {
		return b, total, err
	}
	b.addDeletions(tasks, keyOps)
	return b, total, nil
}

// getListedBlock reads block n. It sends no request for a block that is not in h.blocks. If that block exists
// nevertheless, its creation fails, and the history is loaded again.
func (h *History) getListedBlock(ctx context.Context, n task.Seq) ([]byte, coordinator.Stat, error) {
	if _, isListed := slices.BinarySearch(h.blocks, n); !isListed {
		return nil, coordinator.Stat{}, coordinator.ErrNoNode
	}
	return h.s.Get(ctx, task.HistoryBlockPath(n))
}

// recordUnarchivedRuns is like [History.recordRuns] for tasks that expire while the history is disabled.
func (h *History) recordUnarchivedRuns(ctx context.Context, tasks []*finished) error {
	var records []task.Finished
	for _, t := range tasks {
		if !t.move.Bulk && strings.Contains(string(t.record.Spec), "scheduled_at") {
			records = append(records, t.record)
		}
	}
	return lookup.RecordPastRuns(ctx, h.s, h.term, records)
}

// addDeletions adds the operations that delete the tasks' znodes and update their idempotency keys.
func (b *batch) addDeletions(tasks []*finished, keyOps [][]coordinator.Op) {
	for i, t := range tasks {
		b.add(i, keyOps[i]...)
		for _, name := range t.children {
			b.add(i, deleteOp(t.path+"/"+name))
		}
		b.add(i, deleteOp(t.path))
	}
}

// totalOp returns the operation that writes the history's task and byte counts to /history.
func (h *History) totalOp(total task.HistoryTotal) coordinator.Op {
	if !h.exists {
		return coordinator.CreateOp(task.HistoryPath, h.encodeTotal(total), coordinator.Persistent)
	}
	return coordinator.SetOp(task.HistoryPath, h.encodeTotal(total), coordinator.AnyVersion)
}

func deleteOp(path string) coordinator.Op { return coordinator.DeleteOp(path, coordinator.AnyVersion) }

// deleteSurplus deletes a task's child znodes until the remaining children can be deleted in one
// transaction. It keeps the last attempt and the status, because a task without a status would run
// again. The children that define a rerun go last, and only if they are too many themselves.
func (h *History) deleteSurplus(ctx context.Context, t *finished) error {
	last := task.AttemptName(t.record.Attempts)
	for len(t.children) >= retireOps {
		var ops []coordinator.Op
		isSurplus := func(name string) bool { return name != last && name != task.StatusName && !definesRerun(name) }
		if !slices.ContainsFunc(t.children, isSurplus) {
			if err := h.preserveChildren(ctx, t); err != nil {
				return err
			}
			isSurplus = definesRerun
		}
		t.children = slices.DeleteFunc(t.children, func(name string) bool {
			if !isSurplus(name) || len(ops) == retireOps {
				return false
			}
			ops = append(ops, deleteOp(t.path+"/"+name))
			return true
		})
		isKept := func(c charge) bool { return slices.Contains(t.children, c.child) }
		err := h.writeCharged(ctx, slices.DeleteFunc(slices.Clone(t.charges), isKept), ops)
		t.charges = slices.DeleteFunc(t.charges, func(c charge) bool { return !isKept(c) })
		if _, refused := errors.AsType[*coordinator.MultiError](err); refused {
			return nil // the caller's transaction will be rejected too, and the caller reports that failure
		}
		if err != nil {
			return err
		}
	}
	return nil
}
