package watch

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

// A mode is a bit set of the watches that one connection has on one path.
type mode uint8

const (
	modeOneShot mode = 1 << iota
	modePersistent
	modeRecursive // only in the index of data watches
)

// An index holds either all data watches or all child watches of a Table, indexed by path and by
// connection.
type index struct {
	byPath map[string]watcherSet
	byConn map[Conn]map[string]struct{}

	watches   int
	peak      int // largest size of byPath since it was allocated
	bytes     int // total length of the watched paths, counted once per connection
	recursive int // number of recursive watches; if 0, events need not check ancestor paths
}

func newIndex() index {
	return index{byPath: make(map[string]watcherSet), byConn: make(map[Conn]map[string]struct{})}
}

func (h *index) add(path string, conn Conn, m mode) {
	c := h.byPath[path]
	old := c.mode(conn)
	h.byPath[path] = c.with(conn, old|m)
	h.peak = max(h.peak, len(h.byPath))
	if old == 0 {
		h.watches++
		h.bytes += len(path)
		paths := h.byConn[conn]
		if paths == nil {
			paths = make(map[string]struct{})
			h.byConn[conn] = paths
		}
		paths[path] = struct{}{}
	}
	h.countRecursive(m&^old, 1)
}

func (h *index) countRecursive(m mode, n int) {
	if m&modeRecursive != 0 {
		h.recursive += n
	}
}

// trigger finds the watches that the event fires, and appends their connections to the fired slice.
// It removes the one-shot watches that it finds.
func (h *index) trigger(ev Event, fired []Conn) []Conn {
	if c, watched := h.byPath[ev.Path]; watched {
		fired = h.triggerAt(c, ev, fired)
	}
	if h.recursive > 0 {
		fired = h.triggerAbove(ev.Path, fired)
	}
	return fired
}

// triggerAt does the work of [index.trigger] for the watchers of the event's own path, which are
// passed as c.
func (h *index) triggerAt(c watcherSet, ev Event, fired []Conn) []Conn {
	var spent []Conn
	for conn, m := range c.all() {
		if m&modeOneShot != 0 {
			spent = append(spent, conn)
		}
		fired = append(fired, conn)
	}
	for _, conn := range spent {
		h.remove(ev.Path, conn, modeOneShot)
	}
	return fired
}

// triggerAbove appends the connections that have a recursive watch on an ancestor of path.
func (h *index) triggerAbove(path string, fired []Conn) []Conn {
	for path != "/" && path != "" {
		path = path[:strings.LastIndexByte(path, '/')+1]
		if len(path) > 1 {
			path = path[:len(path)-1]
		}
		for conn, m := range h.byPath[path].all() {
			if m&modeRecursive != 0 {
				fired = append(fired, conn)
			}
		}
	}
	return fired
}

func (h *index) has(path string, conn Conn, want mode) bool {
	return h.byPath[path].mode(conn)&want != 0
}

// remove removes a watch, which must exist. The connection's other watches on the path remain.
func (h *index) remove(path string, conn Conn, m mode) {
	c := h.byPath[path]
	if rest := c.mode(conn) &^ m; rest != 0 {
		h.byPath[path] = c.with(conn, rest)
		h.countRecursive(m, -1)
		return
	}
	h.removeFromPath(path, conn)
	paths := h.byConn[conn]
	delete(paths, path)
	if len(paths) == 0 {
		delete(h.byConn, conn)
	}
}

func (h *index) removeConn(conn Conn) {
	for path := range h.byConn[conn] {
		h.removeFromPath(path, conn)
	}
	delete(h.byConn, conn)
	h.shrink()
}

// shrink replaces byPath when it has become nearly empty, because a Go map never shrinks.
func (h *index) shrink() {
	if h.peak < 1024 || len(h.byPath) > h.peak/4 {
		return
	}
	smaller := make(map[string]watcherSet, len(h.byPath))
	maps.Copy(smaller, h.byPath)
	h.byPath, h.peak = smaller, len(smaller)
}

func (h *index) removeFromPath(path string, conn Conn) {
	c := h.byPath[path]
	h.watches--
	h.bytes -= len(path)
	h.countRecursive(c.mode(conn), -1)
	if c = c.without(conn); c.len() == 0 {
		delete(h.byPath, path)
		return
	}
	h.byPath[path] = c
}

// maxFew is the maximum number of watchers that a path keeps in a slice. Most paths have one or two
// watchers. Paths with more watchers use a map. Examples are a lock and the master's znode, which
// every connection watches.
const maxFew = 8

// A watcherSet holds the connections that watch one path. The zero value is empty.
// [watcherSet.with] and [watcherSet.without] return the updated set.
type watcherSet struct {
	few  []watcher
	many map[Conn]mode // if not nil, replaces the few field
}

type watcher struct {
	conn Conn
	mode mode
}

func (c watcherSet) len() int { return len(c.few) + len(c.many) }

// mode returns the modes of a connection's watches, or 0 if it has no watch.
func (c watcherSet) mode(conn Conn) mode {
	if c.many != nil {
		return c.many[conn]
	}
	for _, h := range c.few {
		if h.conn == conn {
			return h.mode
		}
	}
	return 0
}

func (c watcherSet) with(conn Conn, m mode) watcherSet {
	if c.many == nil {
		for i := range c.few {
			if c.few[i].conn == conn {
				c.few[i].mode = m
				return c
			}
		}
		if len(c.few) < maxFew {
			c.few = append(c.few, watcher{conn, m})
			return c
		}
		c.many = make(map[Conn]mode, 2*maxFew)
		for _, h := range c.few {
			c.many[h.conn] = h.mode
		}
		c.few = nil
	}
	c.many[conn] = m
	return c
}

func (c watcherSet) without(conn Conn) watcherSet {
	if c.many != nil {
		delete(c.many, conn)
		return c
	}
	c.few = slices.DeleteFunc(c.few, func(h watcher) bool { return h.conn == conn })
	return c
}

func (c watcherSet) all() iter.Seq2[Conn, mode] {
	return func(yield func(Conn, mode) bool) {
		for _, h := range c.few {
			if !yield(h.conn, h.mode) {
				return
			}
		}
		for conn, m := range c.many {
			if !yield(conn, m) {
				return
			}
		}
	}
}
