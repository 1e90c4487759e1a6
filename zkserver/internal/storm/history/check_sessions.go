package history

import (
	"path"
	"slices"
)

// Ephemerals checks that an ephemeral znode appears in every listing that was taken while its
// session was provably alive. That period begins with the reply to the create, and ends when the
// session's last answered write or [Read] began. A [Peek] does not prove that the session is alive,
// because a lagging member may answer it after the session has expired.
func Ephemerals(ops []Op) []Violation {
	lived := map[int64]int64{} // per session, the latest time at which it was provably alive
	ended := map[string]int64{}
	for i := range ops {
		o := &ops[i]
		if o.Session != 0 && o.Answered() && o.ordered() {
			lived[o.Session] = max(lived[o.Session], o.Begin)
		}
		// After any delete, the znode may be missing. This includes deletes from another session or
		// with an unknown outcome.
		if o.Kind == Delete {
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
// reported as expired. The check includes znodes whose create had an unknown outcome. The history
// must not reuse the path of an ephemeral znode.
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

// Lives checks that sessions do not expire too early. After an answered write, a session must live
// for at least three quarters of its timeout. There is one exception: if a session has been silent
// for three quarters of its timeout, its expiry may already be in progress. The check then ignores
// an expiry during the next three quarters of the timeout.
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

// Leases checks that no session expired during its lease. A lease lasts one session timeout. It
// starts when the client creates or resumes the session, because that cancels any pending expiry. A
// sync renews the lease, but only if it is answered before the lease ends, because an expiry may be
// in progress after that.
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
