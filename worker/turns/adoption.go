package turns

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/task/array"
)

// IsSettled reports whether every unit is running its last element, and has reported everything else.
func (s *Turns) IsSettled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(s.turns, func(t *Turn) bool { return !t.running || t.changed || t.writing || t.cursor.More() })
}

// Adopt tracks a settled unit of the worker's previous program. It replaces [Turns.Add] and [Turn.Next].
func (s *Turns) Adopt(ctx context.Context, a Assigned, position, charged int) (*Turn, Element) {
	rest := a.Unit
	rest.First, rest.Last = position, position
	t := &Turn{Assigned: a, runner: s, cursor: array.NewTurn(rest, array.Owed{}, a.needsMarks()), running: true}
	t.cursor.Written(array.Owed{Begun: position + 1})
	t.cursor.Begin()

	s.mu.Lock()
	defer s.mu.Unlock()
	t.beginLocked(ctx, position, charged)
	s.turns = append(s.turns, t)
	return t, t.element
}
