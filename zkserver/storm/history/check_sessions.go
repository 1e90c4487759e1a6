package history

import (
	"path"
	"slices"
)

// Ephemerals checks that an ephemeral znode appears in every listing that was taken while its
// session was provably alive. That period runs from the reply to the create until the start of the
// session's last answered write or Read. A Peek proves nothing, because a lagging member may answer
// it after the session has expired.
func Ephemerals(ops []Op) []Violation {
	lived := map[int64]int64{} // per session, the latest time at which it was provably alive
	ended := map[string]int64{}
	for i := range ops {
		o := &ops[i]
		if o.Session != 0 && o.Answered() && o.ordered() {
			lived[o.Session] = max(lived[o.Session], o.Begin)
		}
		if o.Kind == Delete { // any delete ends the period, even from another session or with an unknown outcome
			if at, ok := ended[o.Path]; !ok || o.Begin < at {
				ended[o.Path] = o.Begin
			}
		}
	}
	var bad []Violation
	for i := range ops {
		e := &ops[i]
		if e.Kind != Ephemeral || e.Code != OK || e.Session == 0 {
			continue
		}
		until := lived[e.Session]
		if at, ok := ended[e.Path]; ok {
			until = min(until, at)
		}
		for j := range ops {
			l := &ops[j]
			if l.Kind != List || l.Code != OK || l.Path != path.Dir(e.Path) || l.Begin < e.End || l.End > until {
				continue
			}
			if !slices.Contains(l.Names, path.Base(e.Path)) {
				bad = append(bad, violation("ephemerals", "%s: its session was alive at %d, but the znode was missing in the list of %s at %d..%d",
					e, until, l.Client, l.Begin, l.End))
				break
			}
		}
	}
	return bad
}

// Remains checks that no listing contains an ephemeral znode after its session was closed or
// reported as expired. This also applies to creates with an unknown outcome. Ephemeral paths must
// not be reused.
func Remains(ops []Op) []Violation {
	over, owners := map[int64]*Op{}, map[string]*Op{}
	for i := range ops {
		switch o := &ops[i]; {
		case o.Session == 0:
		case o.Kind == Ephemeral:
			owners[o.Path] = o
		case (o.Kind == Expired || o.Kind == Closed) && o.Code == OK:
			over[o.Session] = o
		}
	}
	var bad []Violation
	for i := range ops {
		l := &ops[i]
		if l.Kind != List || l.Code != OK {
			continue
		}
		for _, name := range l.Names {
			e := owners[path.Join(l.Path, name)]
			if e == nil {
				continue
			}
			if end := over[e.Session]; end != nil && end.End < l.Begin {
				bad = append(bad, violation("remains", "%s, and %s, but the znode is still in the list of %s at %d..%d", e, end, l.Client, l.Begin, l.End))
			}
		}
	}
	return bad
}

// ordered reports whether the operation is ordered with respect to all writes.
func (o *Op) ordered() bool {
	switch o.Kind {
	case Create, Set, Delete, Sequential, Ephemeral, Read, List:
		return true
	}
	return false
}

// Lives checks that no session expired within three quarters of its timeout after its last answered
// write. A session that resumes after a silence of that length is exempt for the same length of
// time, because its expiry may already be in progress.
func Lives(ops []Op) []Violation {
	type life struct {
		write *Op   // last answered write
		heard int64 // time of the last reply of any kind
		spoke int64 // start of the first operation after the last long silence
	}
	var bad []Violation
	lives, timeouts := map[int64]*life{}, map[int64]int64{}
	for i := range ops {
		if o := &ops[i]; o.Kind == Expired {
			timeouts[o.Session] = o.Number * 3 / 4
		}
	}
	for i := range ops {
		o := &ops[i]
		timeout, over := timeouts[o.Session]
		if !over || !o.Answered() {
			continue
		}
		l := lives[o.Session]
		if l == nil {
			l = &life{spoke: o.Begin - timeout, heard: o.Begin}
			lives[o.Session] = l
		}
		if o.Kind == Expired {
			if l.write != nil && o.Begin < l.write.Begin+timeout && o.Begin >= l.spoke+timeout {
				bad = append(bad, violation("lives", "expired %d ns after a write, with a timeout of %d ns: %s", o.Begin-l.write.Begin, o.Number, l.write))
			}
			continue
		}
		if o.Begin-l.heard >= timeout {
			l.spoke = o.Begin
		}
		l.heard = max(l.heard, o.End)
		if o.ordered() && o.Kind != Read && o.Kind != List && (l.write == nil || o.Begin > l.write.Begin) {
			l.write = o
		}
	}
	return bad
}

// Leases checks that no session expired during its lease. Attaching a session starts a lease of one
// session timeout, because it cancels any pending expiry. A sync renews the lease only if it is
// answered before the lease ends. After that, an expiry may already be in progress.
func Leases(ops []Op) []Violation {
	type lease struct {
		until int64
		given *Op // operation that granted the lease; nil if there is no lease
	}
	timeouts := map[int64]int64{} // timeouts of the sessions that expired
	for i := range ops {
		if o := &ops[i]; o.Kind == Expired {
			timeouts[o.Session] = o.Number
		}
	}
	var bad []Violation
	leases := map[int64]lease{}
	for i := range ops {
		o := &ops[i]
		timeout, over := timeouts[o.Session]
		if !over || o.Session == 0 || !o.Answered() {
			continue
		}
		switch l := leases[o.Session]; {
		case o.Kind == Attached, (o.Kind == Read || o.Kind == List) && o.End < l.until:
			if o.Begin+timeout > l.until {
				leases[o.Session] = lease{o.Begin + timeout, o}
			}
		case o.Kind == Read || o.Kind == List:
			delete(leases, o.Session)
		case o.Kind == Expired && l.given != nil && o.Begin < l.until:
			bad = append(bad, violation("leases", "expired %d ns into a lease of %d ns: %s", o.Begin-l.given.Begin, timeout, l.given))
		}
	}
	return bad
}
