package worker

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/mwqueue/mw/task"
)

// elementSlots numbers the running units of each array on this worker, like the job slots of GNU
// parallel. The zero value is ready to use.
type elementSlots struct {
	mu    sync.Mutex
	taken map[task.ID][]int
}

// take returns the lowest number, from max(1, least) on, that no other running unit of the array holds.
func (s *elementSlots) take(id task.ID, least int) (slot int, release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken == nil {
		s.taken = make(map[task.ID][]int)
	}
	slot = max(1, least)
	at, _ := slices.BinarySearch(s.taken[id], slot)
	for at < len(s.taken[id]) && s.taken[id][at] == slot {
		at, slot = at+1, slot+1
	}
	s.taken[id] = slices.Insert(s.taken[id], at, slot)
	return slot, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.taken[id] = slices.DeleteFunc(s.taken[id], func(n int) bool { return n == slot }); len(s.taken[id]) == 0 {
			delete(s.taken, id)
		}
	}
}

// fillSlot replaces {%} in a command. It must run before the element's value is filled in, because a
// value may contain the same characters.
func fillSlot(spec task.Spec, slot int) task.Spec {
	replace := func(text string) string { return strings.ReplaceAll(text, task.SlotPlaceholder, strconv.Itoa(slot)) }
	spec.Shell, spec.Argv = replace(spec.Shell), slices.Clone(spec.Argv)
	for i, word := range spec.Argv {
		spec.Argv[i] = replace(word)
	}
	return spec
}
