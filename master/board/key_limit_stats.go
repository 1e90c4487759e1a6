package board

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// maxListedKeys caps the number of keys in the state of a limit.
const maxListedKeys = 10

// A keyUsage is the use of one limit by its keys.
type keyUsage struct {
	byKey  map[*limitKey]int64 // the amounts that assigned units hold
	units  []Unit              // those units
	starts int64               // the recent starts of all keys
}

// usage returns the use of each limit that has keys.
func (t *keyTable) usage() map[*limit]*keyUsage {
	all := make(map[*limit]*keyUsage)
	of := func(k *limitKey) *keyUsage {
		if all[k.limit] == nil {
			all[k.limit] = &keyUsage{byKey: make(map[*limitKey]int64)}
		}
		return all[k.limit]
	}
	for u, c := range t.charges {
		use := of(c.key)
		use.byKey[c.key], use.units = c.key.used, append(use.units, u)
	}
	for _, timer := range t.timers {
		of(timer.key).starts += timer.key.window.countStarts(t.clock.elapsed())
	}
	return all
}

// limitState returns the state of a limit whose name is a pattern or a keyed name.
func (t *keyTable) limitState(l *limit, usage map[*limit]*keyUsage) task.LimitState {
	s, use := task.LimitState{Name: l.name, Limit: l.Limit}, cmp.Or(usage[l], new(keyUsage))
	if k := t.byName[l.name]; k != nil {
		return t.keyState(k, use.units)
	}
	if limits.IsPattern(l.name) {
		s.Keys = l.keys
	}
	if l.Starts > 0 {
		s.Used = use.starts
		return s
	}
	for k, n := range use.byKey {
		s.Used, s.Busiest = s.Used+n, append(s.Busiest, task.KeyUse{Name: k.name, Used: n})
	}
	slices.SortFunc(s.Busiest, func(a, b task.KeyUse) int { return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(a.Name, b.Name)) })
	s.Busiest, s.By = s.Busiest[:min(len(s.Busiest), maxListedKeys)], listUsers(use.units)
	return s
}

// keyState returns the state of a key that has a limit, given the units that hold the key.
func (t *keyTable) keyState(k *limitKey, holders []Unit) task.LimitState {
	s, now := task.LimitState{Name: k.name, Limit: k.limit.Limit}, t.clock.elapsed()
	switch w := k.window; {
	case s.Starts == 0:
		s.Used, s.By = k.used, listUsers(holders)
	case w != nil:
		if s.Used = w.countStarts(now); len(w.recent) > 0 {
			s.Next = t.clock.serviceNow().Add(w.recent[0].at + time.Duration(w.Per) - now)
		}
	}
	return s
}

// stateFor returns the state of a task's key, or nil if the task has no key with a limit.
func (t *keyTable) stateFor(u Unit) *task.LimitState {
	k := t.units.key(u)
	if k == nil || k.limit == nil {
		return nil
	}
	var holders []Unit
	for v, c := range t.charges {
		if c.key == k {
			holders = append(holders, v)
		}
	}
	return new(t.keyState(k, holders))
}

// lanePosition is [readySet.position] for a unit of a keyed class. It counts only the units of the same
// key, because the order of the keys' turns depends on when their tasks finish.
func (s *readySet) lanePosition(u Unit, c *class) (n int, next []Unit) {
	k, ahead := s.units.key(u), slices.Clone(c.waiting.units)
	if l := k.laneOf(c); l != nil && s.trimLane(l) {
		older := l.units.olderThan(u)
		n = max(0, older-positionExactLimit)
		ahead = append(ahead, l.units.units[:older-n]...)
	}
	slices.SortFunc(ahead, task.Seq.Compare)
	for _, seq := range slices.Compact(ahead) {
		if v := (Unit{Task: seq}); v.compare(u) < 0 && s.units.key(v) == k && !s.isStale(v, &c.waiting) {
			if n++; len(next) < positionListed {
				next = append(next, v)
			}
		}
	}
	return n, next
}
