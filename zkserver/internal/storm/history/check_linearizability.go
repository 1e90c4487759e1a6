package history

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// checkTimeout limits the linearizability check of one path. A path has a few dozen operations.
const checkTimeout = time.Minute

// A register is the model of one znode's state.
type register struct {
	exists  bool
	value   string
	version int32
}

// Registers checks that the operations on each path are linearizable.
func Registers(ops []Op) []Violation {
	paths := map[string][]porcupine.Operation{}
	owned := map[string]bool{} // paths of ephemeral znodes; skipped because the server's deletions are not recorded
	for i := range ops {
		if ops[i].Kind == Ephemeral {
			owned[ops[i].Path] = true
		}
	}
	for i := range ops {
		o := &ops[i]
		if owned[o.Path] {
			continue
		}
		switch o.Kind {
		case Read:
			if !o.Answered() {
				continue
			}
			fallthrough
		case Create, Set, Delete:
			end := o.End
			if !o.Answered() {
				end = math.MaxInt64
			}
			paths[o.Path] = append(paths[o.Path], porcupine.Operation{ClientId: 0, Input: o, Call: o.Begin, Return: end})
		}
	}
	var bad []Violation
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		switch porcupine.CheckOperationsTimeout(registerModel(unobservedWrites(paths[path])), paths[path], checkTimeout) {
		case porcupine.Illegal:
			bad = append(bad, violation("registers", "%s is not linearizable:\n%s", path, formatHistory(paths[path])))
		case porcupine.Unknown:
			bad = append(bad, violation("registers", "%s: not decided in %v, %d operations", path, checkTimeout, len(paths[path])))
		}
	}
	return bad
}

// formatHistory formats one path's operations in order of their start times.
func formatHistory(history []porcupine.Operation) string {
	slices.SortFunc(history, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
	var b strings.Builder
	for _, o := range history {
		fmt.Fprintf(&b, "\t%s\n", o.Input.(*Op))
	}
	return b.String()
}

// unobservedWrites returns the unanswered, unconditional writes whose values no read has returned, in
// order of their start times.
func unobservedWrites(history []porcupine.Operation) (writes []*Op) {
	observed := map[string]bool{}
	for _, h := range history {
		switch o := h.Input.(*Op); {
		case o.Kind == Read:
			observed[o.Value] = true
		case o.Kind == Set && o.Expect == -1 && !o.Answered():
			writes = append(writes, o)
		}
	}
	writes = slices.DeleteFunc(writes, func(o *Op) bool { return observed[o.Value] })
	slices.SortFunc(writes, func(a, b *Op) int { return cmp.Compare(a.Begin, b.Begin) })
	return writes
}

// registerModel returns the model of a register that accepts the unobserved writes only in the given
// order. These writes are interchangeable, so the order loses no linearization. Without it, the
// checker would try every subset of them.
func registerModel(unobserved []*Op) porcupine.Model {
	type state struct {
		register
		next int // index of the next unobserved write
	}
	return porcupine.Model{
		Init: func() any { return state{} },
		Step: func(before, input, _ any) (ok bool, after any) {
			s, o := before.(state), input.(*Op)
			switch i := slices.Index(unobserved, o); {
			case i == s.next:
				s.next++
			case i >= 0:
				return false, s
			}
			ok, s.register = s.step(o)
			return ok, s
		},
	}
}

// step reports whether the operation's result is possible in state r, and returns the next state.
// An unanswered operation is always possible: to model that it never took effect, the checker can
// order it after all other operations.
func (r register) step(o *Op) (bool, register) {
	after, code := r.apply(o)
	switch {
	case !o.Answered():
		return true, after
	case code != o.Code:
		return false, r
	case code == OK && o.Kind == Read:
		return o.Value == r.value && o.Version == r.version, r
	case code == OK && o.Kind == Set:
		return o.Version == after.version, after
	}
	return true, after
}

// apply returns the state and the result code after o is applied to r.
func (r register) apply(o *Op) (after register, c Code) {
	switch {
	case o.Kind == Create && r.exists:
		return r, Exists
	case o.Kind == Create:
		return register{exists: true, value: o.Value}, OK
	case !r.exists:
		return r, NoNode
	case o.Kind == Read:
		return r, OK
	case o.Expect != -1 && o.Expect != r.version:
		return r, BadVersion
	case o.Kind == Delete:
		return register{}, OK
	}
	return register{exists: true, value: o.Value, version: r.version + 1}, OK
}
