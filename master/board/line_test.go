package board

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// A line against a sorted slice.
func TestLineKeepsTheOrder(t *testing.T) {
	skipIfShort(t)
	rapid.Check(t, func(t *rapid.T) {
		var l readyQueue
		var model []seq
		never := func(Unit, *readyQueue) bool { return false }
		t.Repeat(map[string]func(*rapid.T){
			"join": func(t *rapid.T) {
				for _, s := range rapid.SliceOfN(rapid.Uint32Range(0, 50), 1, 5).Draw(t, "tasks") {
					l.add(Unit{Task: seq(s)})
					model = append(model, seq(s))
				}
				l.sort()
				slices.Sort(model)
			},
			"next": func(t *rapid.T) {
				at := l.cursor
				s, ok := l.next(rapid.IntRange(0, 10).Draw(t, "limit"))
				if ok && s.Task != model[at] {
					t.Fatalf("next = %v, want %d", s, model[at])
				}
			},
			"leave": func(t *rapid.T) {
				if ok := l.trim(never); ok != (len(model) > 0) {
					t.Fatalf("trim = %v with %v", ok, model)
				} else if ok {
					l.drop(1)
					model = model[1:]
				}
			},
			"": func(t *rapid.T) {
				if !slices.Equal(l.units, model) {
					t.Fatalf("line = %v, want %v", l.units, model)
				}
				if l.cursor > len(l.units) {
					t.Fatalf("cursor %d beyond %d", l.cursor, len(l.units))
				}
			},
		})
	})
}

func TestLineReadsWhatIsAddedBeforeTheCursor(t *testing.T) {
	l := readyQueue{units: []seq{10, 20, 30}}
	l.next(3)
	l.next(3)
	l.add(Unit{Task: 15})
	l.sort()
	if s, ok := l.next(4); !ok || s != (Unit{Task: 15}) {
		t.Errorf("next = %v, %v, want 15", s, ok)
	}
}
