package history

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A sizeTrim is one pass over the tasks of a full history, oldest first. It deletes the tasks that the [failureIndex]
// does not keep. The kept tasks that it has passed do not count against the limits, so they displace no newer task.
// If they exceed half of a limit, it deletes the oldest of them too.
//
// The rules balance three needs. A flood of successes must not evict the failures that an operator has yet to retry,
// a flood of failures must not evict the recent results, and the servers' memory must stay bounded:
//
//   - Passing a kept task reduces the counted size as much as deleting it would, so the pass ends equally early.
//   - That discount ends at half of a limit, and kept tasks are dropped only beyond the same half. The history thus
//     stays within about 1.5 times its limits, apart from the blocks under [protection].
//   - Deleting a whole block is cheapest. The task limit therefore has a slack of one block, so that a deletion never
//     leaves fewer tasks than the limit. Bytes have no such slack, so a block with large definitions is deleted in
//     steps; see maxBlockShare.
//   - The kept size is known only after a pass. The next call starts from that size, because a history with kept
//     failures would otherwise appear too large after every write.
type sizeTrim struct {
	*History
	exempt task.HistoryTotal // the size of the protected blocks, which do not count
	keeps  func(task.Seq) bool

	kept      []keptGroup                      // oldest first
	keptSize  task.HistoryTotal                // includes their definitions
	keptParts map[records.DefinitionDigest]int // the number of groups that refer to a part
}

// A keptGroup holds kept tasks of one block that a [sizeTrim] has passed together.
type keptGroup struct {
	block task.Seq
	tasks records.TaskSet
	bytes int // their share of the block's znode
	parts []records.DefinitionDigest
}

// trimBySize deletes tasks while the history exceeds a size limit. The tasks of a block are deleted together, so up to
// 255 extra tasks remain.
func (h *History) trimBySize(ctx context.Context) error {
	t := &sizeTrim{History: h, exempt: h.protected.expire(h.now()), keptParts: make(map[records.DefinitionDigest]int)}
	if len(h.blocks) == 0 || !t.isTooLargeWithout(h.lastKeptSize) {
		return nil
	}
	defer func() { h.lastKeptSize = t.keptSize }()
	if err := h.summarizeBlocks(ctx); err != nil {
		return err
	}
	t.exempt, t.keeps = h.protected.expire(h.now()), h.failures.selector()
	data, stat, err := h.s.Get(ctx, task.TasksPath)
	if err != nil {
		return err
	}
	oldest := oldestBlock(h.blocks, task.NextTaskSeq(data, stat.Cversion, stat.NumChildren))
	for _, n := range slices.Concat(h.blocks[oldest:], h.blocks[:oldest]) {
		if !t.isTooLarge() {
			break
		}
		if _, isProtected := h.protected[n]; isProtected {
			continue
		}
		if err := t.passBlock(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// oldestBlock returns the index of the block with the oldest tasks, given the next task number.
// Blocks far above that number were written before the counter returned to 0. Blocks slightly above
// it hold hand-made tasks, and count as the newest.
func oldestBlock(ascending []task.Seq, next task.Seq) int {
	const handMade = 1 << 28
	i, _ := slices.BinarySearch(ascending, task.HistoryOf(next+handMade))
	return i % len(ascending)
}

func (t *sizeTrim) isTooLarge() bool { return t.isTooLargeWithout(t.keptSize) }

// isTooLargeWithout reports whether the history exceeds a limit, apart from the share of the kept tasks. The overhead
// of znodes counts, because every kept failure can have a block of its own.
func (t *sizeTrim) isTooLargeWithout(kept task.HistoryTotal) bool {
	kept.Tasks, kept.Bytes = min(kept.Tasks, t.limits.Tasks/2), min(kept.Bytes, t.limits.Bytes/2)
	bytes := t.total.Bytes - t.exempt.Bytes - kept.Bytes + t.definitions.bytes + len(t.blocks)*znodeBytes
	return t.total.Tasks-t.exempt.Tasks-kept.Tasks >= t.limits.Tasks+task.HistoryBlock || bytes > t.limits.Bytes
}

func (t *sizeTrim) keepsTooMuch() bool {
	return t.keptSize.Tasks > t.limits.Tasks/2 || t.keptSize.Bytes > t.limits.Bytes/2
}

// passBlock deletes the unkept tasks of block n and counts its kept tasks, until the history fits its limits.
func (t *sizeTrim) passBlock(ctx context.Context, n task.Seq) error {
	remaining := t.summaries[n].tasks
	for {
		step, later := t.nextStep(n, remaining)
		kept, err := t.deleteUnkept(ctx, n, step)
		if err != nil {
			return err
		}
		group, err := t.measure(ctx, n, kept)
		if err != nil {
			return err
		}
		if group.tasks.Len() > 0 {
			t.kept = append(t.kept, group)
			t.countKept(group, +1)
		}
		for t.isTooLarge() && t.keepsTooMuch() {
			if err := t.dropOldestKept(ctx); err != nil {
				return err
			}
		}
		if later.Len() == 0 || t.summaries[n] == nil || !t.isTooLarge() {
			return nil
		}
		remaining = later
	}
}

// nextStep splits off the tasks of block n that are passed next. If the block takes several steps, its leading kept
// tasks form a step of their own, because passing them may suffice.
func (t *sizeTrim) nextStep(n task.Seq, tasks records.TaskSet) (step, later records.TaskSet) {
	count := t.stepSize(n, tasks)
	if int64(count) == tasks.Len() {
		return tasks, nil
	}
	leadingKept := 0
	for number := range tasks.All() {
		if !t.keeps(task.Seq(number)) {
			break
		}
		leadingKept++
	}
	return split(tasks, cmp.Or(leadingKept, count))
}

// deleteUnkept deletes those of the given tasks of block n that are not kept, and returns the others.
func (t *sizeTrim) deleteUnkept(ctx context.Context, n task.Seq, tasks records.TaskSet) (kept records.TaskSet, err error) {
	var leaving records.TaskSet
	for number := range tasks.All() {
		if t.keeps(task.Seq(number)) {
			kept.Add(number)
		} else {
			leaving.Add(number)
		}
	}
	if leaving.Len() == t.summaries[n].tasks.Len() {
		if deleted, err := t.deletePlain(ctx, n); deleted || err != nil {
			return nil, err
		}
	} else if leaving.Len() == 0 {
		return kept, nil
	}
	return kept, t.evict(ctx, n, leaving)
}

// measure returns the group for some tasks of block n. The group is empty if the block is gone or ignored.
func (t *sizeTrim) measure(ctx context.Context, n task.Seq, tasks records.TaskSet) (keptGroup, error) {
	summary := t.summaries[n]
	if summary == nil || tasks.Len() == 0 {
		return keptGroup{}, nil
	}
	group := keptGroup{block: n, tasks: tasks, bytes: summary.bytes + znodeBytes, parts: t.definitions.byBlock[n]}
	if tasks.Len() >= summary.tasks.Len() {
		return group, nil
	}
	b, err := t.readBlock(ctx, n)
	if err != nil {
		return keptGroup{}, err
	}
	for number := range b.tasks.Numbers().All() {
		if !tasks.Has(number) {
			b.tasks.Delete(task.Seq(number))
		}
	}
	group.bytes = group.bytes * int(tasks.Len()) / int(summary.tasks.Len())
	group.parts = b.tasks.Definitions()
	return group, nil
}

// countKept adds the size of a group to t.keptSize if the sign is +1, and subtracts it if the sign is -1.
func (t *sizeTrim) countKept(group keptGroup, sign int) {
	t.keptSize.Tasks += sign * int(group.tasks.Len())
	t.keptSize.Bytes += sign * group.bytes
	for _, d := range group.parts {
		before := t.keptParts[d]
		t.keptParts[d] += sign
		if before == 0 || t.keptParts[d] == 0 {
			t.keptSize.Bytes += sign * t.definitions.sizes[d]
		}
	}
}

// dropOldestKept deletes some of the oldest kept tasks, and records that.
func (t *sizeTrim) dropOldestKept(ctx context.Context) error {
	oldest := t.kept[0]
	count := t.stepSize(oldest.block, oldest.tasks)
	if t.keptSize.Bytes <= t.limits.Bytes/2 {
		count = min(count, t.keptSize.Tasks-t.limits.Tasks/2)
	}
	leaving, staying := split(oldest.tasks, count)
	if t.summaries[oldest.block] != nil { // ZooKeeper may have denied an earlier deletion.
		t.noteDroppedFailures(leaving)
		if err := t.evict(ctx, oldest.block, leaving); err != nil {
			return err
		}
	}
	rest, err := t.measure(ctx, oldest.block, staying)
	if err != nil {
		return err
	}
	t.countKept(oldest, -1)
	t.countKept(rest, +1)
	t.kept[0] = rest
	if rest.tasks.Len() == 0 {
		t.kept = t.kept[1:]
	}
	return nil
}

// maxBlockShare is the inverse of the fraction of Limits.Bytes up to which the definitions of a block are deleted together.
const maxBlockShare = 8

// stepSize returns how many of the given tasks of block n are deleted together. If the block has large definitions, that
// is only half of the tasks. One block could otherwise take the whole history with it.
func (t *sizeTrim) stepSize(n task.Seq, tasks records.TaskSet) int {
	count := int(tasks.Len())
	if count > 1 && t.definitions.blockBytes(n) > t.limits.Bytes/maxBlockShare {
		return count / 2
	}
	return count
}

// split returns the first tasks of a set, and the other tasks.
func split(tasks records.TaskSet, count int) (first, rest records.TaskSet) {
	if int64(count) >= tasks.Len() {
		return tasks, nil
	}
	numbers := slices.Collect(tasks.All())
	return records.TaskSetOf(numbers[:count]), records.TaskSetOf(numbers[count:])
}

// evict deletes tasks from block n. If ZooKeeper denies that, the block is ignored for the rest of the term.
func (t *sizeTrim) evict(ctx context.Context, n task.Seq, tasks records.TaskSet) error {
	b, err := t.readBlock(ctx, n)
	if err != nil {
		return err
	}
	if b.stat.Version != t.summaries[n].version { // another client has changed the block
		if err := t.summarize(ctx, b); err != nil {
			return err
		}
	}
	err = t.expel(ctx, b, tasks)
	if _, refused := errors.AsType[*coordinator.MultiError](err); refused {
		t.log.Warn().Str("path", task.HistoryBlockPath(n)).Err(err).Msg("cannot delete tasks from an old history block")
		t.forgetBlock(n)
		return nil
	}
	return err
}

// recordsIn returns the records that belong to the given tasks. It modifies the list.
func recordsIn(tasks records.TaskSet, list []task.Finished) []task.Finished {
	return slices.DeleteFunc(list, func(f task.Finished) bool {
		n, _ := f.ID.Seq()
		return !tasks.Has(uint32(n))
	})
}
