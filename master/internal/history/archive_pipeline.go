package history

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// pipelineDepth is the maximum number of transactions that a pipeline has in flight.
const pipelineDepth = 6

// A pipeline moves the tasks of a large cancellation into new blocks, without waiting for one
// transaction before it sends the next. Each transaction requires the version of /history that its
// predecessor writes. The totals therefore stay exact if a transaction fails or is overtaken: all
// later transactions fail too.
type pipeline struct {
	h       *History
	total   task.HistoryTotal // the data of /history after the last step
	version int32             // its version after the last step
	steps   []*step
	writes  errgroup.Group
}

// A step is one transaction of a pipeline.
type step struct {
	tasks []*finished
	block blockSummary               // the block after the transaction
	total task.HistoryTotal          // the data of /history after the transaction
	parts []records.DefinitionDigest // the definitions that the block refers to
	err   error
}

// retireEarly retires the tasks that suit a pipeline. It returns the other tasks, and the tasks whose
// transaction was rejected. Both lists are sorted by number. It appends the retired tasks' outcomes to out.
func (h *History) retireEarly(
	ctx context.Context, tasks []*finished, out []board.Outcome,
) (rest []*finished, _ []board.Outcome, err error) {
	if !h.exists || h.limits.Age == 0 || !slices.ContainsFunc(tasks, func(t *finished) bool { return t.move.Early }) {
		return tasks, out, nil
	}
	stat, _, err := h.s.Exists(ctx, task.HistoryPath)
	if err != nil {
		return tasks, out, nil // the ordinary path reports the error
	}
	p := &pipeline{h: h, total: h.total, version: stat.Version}
	p.writes.SetLimit(pipelineDepth)
	for len(tasks) > 0 {
		n := 1
		for n < len(tasks) && blockOf(tasks[n]) == blockOf(tasks[0]) {
			n++
		}
		rest = append(rest, p.sendBlock(ctx, tasks[:n])...)
		tasks = tasks[n:]
	}
	_ = p.writes.Wait() // each step holds its error
	for _, s := range p.steps {
		if s.err != nil {
			if rest = append(rest, s.tasks...); endsTerm(s.err) {
				err = s.err
			}
			continue
		}
		n := blockOf(s.tasks[0])
		h.total, h.protected[n] = s.total, protectedBlock{h.now(), s.block.size()}
		h.noteWrite(n, s.block, s.parts, s.tasks)
		for i := range s.tasks {
			out = append(out, board.Outcome{Move: *s.tasks[i].move, Result: board.Done})
		}
	}
	sortByNumber(rest)
	return rest, out, err
}

// sendBlock starts the transactions for tasks of one block, and returns the tasks that it did not send.
func (p *pipeline) sendBlock(ctx context.Context, tasks []*finished) (unsent []*finished) {
	n := blockOf(tasks[0])
	_, exists := slices.BinarySearch(p.h.blocks, n)
	if exists || slices.ContainsFunc(tasks, func(t *finished) bool { return !t.move.Early || len(t.charges) > 0 || len(t.children) >= retireOps }) {
		return tasks
	}
	block, path := task.ParseHistory(n, nil), task.HistoryBlockPath(n)
	var written task.HistoryTotal
	for version := int32(-1); len(tasks) > 0; version++ {
		count := p.h.firstPart(tasks)
		s := &step{tasks: tasks[:count]}
		keyOps, err := p.h.keyOps(ctx, s.tasks)
		if err != nil {
			return tasks
		}
		data, err := p.h.addToBlock(ctx, block, s.tasks)
		if err != nil {
			return tasks
		}
		s.parts = block.Definitions()
		s.block = blockSummary{tasks: block.Numbers(), bytes: len(data), version: version + 1}
		s.total = task.HistoryTotal{Tasks: p.total.Tasks + block.Len() - written.Tasks, Bytes: p.total.Bytes + len(data) - written.Bytes}
		blockOp := coordinator.SetOp(path, data, version)
		if version < 0 {
			blockOp = coordinator.CreateOp(path, data, coordinator.Persistent)
		}
		b := newBatch(s.tasks)
		b.add(noTask, coordinator.SetOp(task.HistoryPath, p.h.encodeTotal(s.total), p.version), blockOp)
		b.addDeletions(s.tasks, keyOps)
		p.send(ctx, s, b.ops)
		tasks, written = tasks[count:], s.block.size()
	}
	return nil
}

// send starts a step. It returns once the step's goroutine is running, which nearly always keeps the
// transactions in order.
func (p *pipeline) send(ctx context.Context, s *step, ops []coordinator.Op) {
	p.steps, p.total = append(p.steps, s), s.total
	p.version++
	running := make(chan struct{})
	p.writes.Go(func() error {
		close(running)
		s.err = p.h.term.Write(ctx, ops...)
		return nil
	})
	<-running
}
