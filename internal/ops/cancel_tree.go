package ops

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Trees are the targets of [Direct.CancelTrees].
type Trees struct {
	Roots   []task.ID
	Matched bool // The roots come from a filter, so a missing root is no error.

	// Permission limits which descendants are cancelled. The API server sets it, and checks the roots itself.
	Permission *auth.Permission
}

// ErrDescendantsRemain reports that a tree cancellation has left descendants that the caller may not cancel.
var ErrDescendantsRemain = errors.New("the other tasks are cancelled, but these descendants have another owner or are outside the token's scope")

// CancelTrees cancels tasks with their descendants, and waits until all of them have finished. That includes the tasks
// that they submit in the meantime. A root that has already finished is no error, so the call is safe to repeat.
//
// The request is stored, and a master completes it even if ctx ends first. The error then wraps [ErrUnconfirmed].
func (d Direct) CancelTrees(ctx context.Context, trees Trees) error {
	roots, err := d.treeRoots(ctx, trees)
	if err != nil || len(roots) == 0 {
		return err
	}
	payloads := views(records.SplitBulk(roots), func(part records.TaskSet) json.RawMessage {
		return records.TreePayload(part, trees.Permission)
	})
	entry := audit.ForTasks("cancel", trees.Roots...)
	entry.Detail = "with descendants"
	var forbidden, untraced []task.ID
	err = d.auditRequest(ctx, entry, func() (err error) {
		forbidden, untraced, err = d.client.CancelTrees(ctx, payloads)
		return err
	})
	switch {
	case len(forbidden) > 0:
		return fmt.Errorf("%w: %s", ErrDescendantsRemain, nameSome(forbidden))
	case len(untraced) > 0:
		return InvalidError("the recorded descendants are cancelled, but these tasks may also be descendants, " +
			"through a task that has left the history; cancel them by ID: " + nameSome(untraced))
	}
	return err
}

func nameSome(ids []task.ID) string {
	const mostNamed = 5
	if len(ids) > mostNamed {
		return fmt.Sprintf("%v and more", ids[:mostNamed])
	}
	return fmt.Sprint(ids)
}

// treeRoots returns the given roots. For a resumed task, it adds the first run and the unfinished run, because all runs
// share their children.
func (d Direct) treeRoots(ctx context.Context, trees Trees) (records.TaskSet, error) {
	var numbers []uint32
	add := func(id task.ID) {
		if n, ok := id.Seq(); ok {
			numbers = append(numbers, uint32(n))
		}
	}
	for batch := range slices.Chunk(trees.Roots, specBatch) {
		found, err := d.client.SpecsByID(ctx, batch...)
		if err != nil {
			return nil, err
		}
		for _, id := range batch {
			t, exists := found[id]
			if !exists && trees.Matched {
				continue
			}
			if !exists {
				return nil, fmt.Errorf("%s: %w", id, submit.ErrNoTask)
			}
			add(id)
			add(t.Spec.Journal)
			if t.Ended.IsZero() {
				continue
			}
			next, err := d.continuedBy(ctx, id)
			if err != nil && !errors.Is(err, submit.ErrFinal) {
				return nil, err
			}
			add(next)
		}
	}
	return records.TaskSetOf(numbers), nil
}

// CancelTree cancels one task with its descendants.
func CancelTree(ctx context.Context, q Queue, ref Ref) error {
	// This detects a task that has the same ID after a restore.
	if _, err := q.Result(ctx, ref); err != nil && !errors.Is(err, submit.ErrNotEnded) {
		return err
	}
	return q.CancelTrees(ctx, Trees{Roots: []task.ID{ref.ID}})
}
