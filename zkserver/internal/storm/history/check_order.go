package history

import (
	"cmp"
	"maps"
	"slices"
)

// Zxids checks that the zxids of successful [Set] operations are unique and follow real-time order,
// across all paths.
func Zxids(ops []Op) []Violation {
	var writes []position
	for i := range ops {
		if o := &ops[i]; o.Kind == Set && o.Code == OK && o.Zxid != 0 {
			writes = append(writes, position{o, o.Zxid})
		}
	}
	return inOrder("zxids", writes)
}

// Sequences checks that the sequence numbers under each parent are unique and follow real-time
// order.
func Sequences(ops []Op) []Violation {
	parents := map[string][]position{}
	for i := range ops {
		if o := &ops[i]; o.Kind == Sequential && o.Code == OK {
			parents[o.Path] = append(parents[o.Path], position{o, o.Number})
		}
	}
	var bad []Violation
	for _, path := range slices.Sorted(maps.Keys(parents)) {
		bad = append(bad, inOrder("sequences", parents[path])...)
	}
	return bad
}

// A position is an operation with the zxid or sequence number that the service assigned to it.
type position struct {
	op *Op
	at int64
}

// inOrder checks that positions are unique and follow real-time order: if one operation ended
// before another began, the earlier operation must have the lower position.
func inOrder(check string, positions []position) []Violation {
	var bad []Violation
	taken := map[int64]*Op{}
	for _, p := range positions {
		if other := taken[p.at]; other != nil {
			bad = append(bad, violation(check, "%#x was assigned twice: to %s and to %s", p.at, other, p.op))
		}
		taken[p.at] = p.op
	}
	byEnd := slices.SortedFunc(slices.Values(positions), func(a, b position) int { return cmp.Compare(a.op.End, b.op.End) })
	slices.SortFunc(positions, func(a, b position) int { return cmp.Compare(a.op.Begin, b.op.Begin) })
	var highest position
	ended := 0
	for _, p := range positions {
		for ; ended < len(byEnd) && byEnd[ended].op.End < p.op.Begin; ended++ {
			if highest.op == nil || byEnd[ended].at > highest.at {
				highest = byEnd[ended]
			}
		}
		if highest.op != nil && highest.at > p.at {
			bad = append(bad, violation(check, "%s ended before %s began", highest.op, p.op))
		}
	}
	return bad
}

// Sessions checks for monotonic reads and read-your-writes consistency. A read must include every
// write up to the highest zxid that its session has seen.
func Sessions(ops []Op) []Violation {
	writes := map[string][]int64{} // sorted zxids of the Set operations, per path
	for i := range ops {
		if o := &ops[i]; o.Kind == Set && o.Code == OK && o.Zxid != 0 {
			writes[o.Path] = append(writes[o.Path], o.Zxid)
		}
	}
	for _, zxids := range writes {
		slices.Sort(zxids)
	}
	var bad []Violation
	shown := map[int64]int64{} // highest zxid seen, per session
	for i := range ops {
		o := &ops[i]
		if o.Session == 0 || o.Code != OK || o.Zxid == 0 {
			continue
		}
		if o.Kind == Read || o.Kind == Peek {
			at, _ := slices.BinarySearch(writes[o.Path], o.Zxid+1) // first write that is newer than the value read
			if at < len(writes[o.Path]) && writes[o.Path][at] <= shown[o.Session] {
				bad = append(bad, violation("sessions", "the session had seen zxid %#x, but a later read missed the write at %#x: %s",
					shown[o.Session], writes[o.Path][at], o))
			}
		}
		shown[o.Session] = max(shown[o.Session], o.Zxid)
	}
	return bad
}

// Watches checks that a client receives a watch event before any of its reads shows the change.
// This applies only while the client stays on the connection that set the watch. Each client's
// operations must be listed in the order in which the client observed them.
func Watches(ops []Op) []Violation {
	type key struct {
		client, path string
	}
	var bad []Violation
	armed := map[key]*Op{}
	for i := range ops {
		o := &ops[i]
		k := key{o.Client, o.Path}
		switch {
		case o.Kind == Armed:
			armed[k] = o
		case o.Kind == Event:
			delete(armed, k)
		case o.Kind == Peek && o.Answered():
			w := armed[k]
			if w == nil || w.Conn != o.Conn || w.Session != o.Session || w.Conn == 0 {
				continue
			}
			if o.Code != w.Code || o.Zxid != w.Zxid {
				bad = append(bad, violation("watches", "a read showed the change before the watch event: %s, and then %s", w, o))
				delete(armed, k)
			}
		}
	}
	return bad
}
