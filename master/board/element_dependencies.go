package board

import (
	"slices"

	"github.com/mwqueue/mw/internal/record/bulk"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// wholeDependencies returns the dependencies that block a task as a whole. A [task.EachElement]
// dependency blocks single elements instead, so it is only kept out of the history.
func (b *Board) wholeDependencies(u Unit, s *task.Spec) []task.After {
	source := s.Source(task.EachElement)
	if source == "" {
		return s.Before()
	}
	if n, _ := source.Seq(); n-u.Task >= forwardWindow {
		b.deps.pinSteps(u, bulk.Of([]uint32{uint32(n)}))
	}
	return slices.DeleteFunc(slices.Clone(s.Before()), func(a task.After) bool { return a.Each == task.EachElement })
}

// HasBlockedElements reports whether elements of an array are waiting for their counterparts in another
// array. The caller must then follow that array and call [Board.UnblockElements].
func (b *Board) HasBlockedElements(u Unit) bool {
	a := b.arrays.byTask[u.Task]
	return a != nil && a.Array != nil && a.IsBlocked()
}

// UnblockElements queues or skips the blocked elements in a range. The reading parameter is the
// generation number from [Board.Arrays].
func (b *Board) UnblockElements(u Unit, reading uint32, r array.Range, isMet bool) {
	if a := b.arrays.find(u); a != nil && a.generation == reading && a.Array != nil {
		a.Unblock(r, isMet)
		a.dirty = true
	}
}

// elementSource returns the array on whose elements an unfinished array depends.
func (d *dependencies) elementSource(u Unit) (source Unit, ok bool) {
	if s := d.successors[pinsOf(u)]; s != nil {
		return s.after[0], true
	}
	return Unit{}, false
}
