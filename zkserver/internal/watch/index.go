package watch

import (
	"cmp"
	"slices"
	"strings"
)

// A mode is a bit set of the watches that one connection has on one path.
type mode uint8

const (
	modeOneShot mode = 1 << iota
	modePersistent
	modeRecursive // only in the index of data watches

	modeBits = iota
)

// An index holds either all data watches or all child watches of a Table.
//
// Each path and each connection is stored once, and has a small number. A watch is 4 bytes in its
// path's list and one bit in its connection's set. Neither contains a pointer, so the garbage
// collector's work does not grow with the number of watchers per path.
type index struct {
	byPath map[string]*watchedPath
	byConn map[Conn]*watcher
	paths  numbered[watchedPath]
	conns  numbered[watcher]

	watches   int
	watchers  int // connections that have a watch
	peak      int // largest size of byPath since it was allocated
	bytes     int // total length of the watched paths, counted once per connection
	pathBytes int // total length of the watched paths, each counted once
	recursive int // number of recursive watches; if 0, events need not check ancestor paths
}

// A watchedPath is a path with at least one watch.
type watchedPath struct {
	name    string
	entries []entry // sorted by Conn
	number  uint32
	first   [1]entry // initial storage of entries, because most paths have one watcher
}

// A watcher is a connection that has set a watch. It stays in the index until the connection is
// removed, because clients usually set a watch again after it has fired.
type watcher struct {
	conn    Conn
	number  uint32
	paths   numberSet
	watches int
	bytes   int // total length of the watched paths
}

// An entry holds a watcher's number and its mode on one path.
type entry uint32

func newEntry(w *watcher, m mode) entry { return entry(w.number<<modeBits | uint32(m)) }

func (e entry) mode() mode { return mode(e & (1<<modeBits - 1)) }

func (h *index) watcherOf(e entry) *watcher { return h.conns.items[e>>modeBits] }

func newIndex() index {
	return index{byPath: make(map[string]*watchedPath), byConn: make(map[Conn]*watcher)}
}

// find returns the position of conn in p's entries, or the position at which to insert it.
func (h *index) find(p *watchedPath, conn Conn) (i int, found bool) {
	return slices.BinarySearchFunc(p.entries, conn, func(e entry, conn Conn) int {
		return cmp.Compare(h.watcherOf(e).conn, conn)
	})
}

func (h *index) add(path string, conn Conn, m mode) {
	p, w := h.ensurePath(path), h.ensureWatcher(conn)
	i, found := h.find(p, conn)
	if !found {
		p.entries = slices.Insert(p.entries, i, newEntry(w, 0))
		h.link(w, p)
	}
	h.countRecursive(m&^p.entries[i].mode(), 1)
	p.entries[i] |= entry(m)
}

func (h *index) ensurePath(path string) *watchedPath {
	if p := h.byPath[path]; p != nil {
		return p
	}
	p := &watchedPath{name: path}
	p.entries, p.number = p.first[:0], h.paths.add(p)
	h.byPath[path] = p
	h.pathBytes += len(path)
	h.peak = max(h.peak, len(h.byPath))
	return p
}

func (h *index) ensureWatcher(conn Conn) *watcher {
	if w := h.byConn[conn]; w != nil {
		return w
	}
	w := &watcher{conn: conn}
	w.number = h.conns.add(w)
	h.byConn[conn] = w
	return w
}

// link records that w has a new entry in p.
func (h *index) link(w *watcher, p *watchedPath) {
	if w.watches == 0 {
		h.watchers++
	}
	w.paths.add(p.number)
	w.watches++
	w.bytes += len(p.name)
	h.watches++
	h.bytes += len(p.name)
}

// unlink reverts link.
func (h *index) unlink(w *watcher, p *watchedPath) {
	w.paths.remove(p.number)
	w.watches--
	w.bytes -= len(p.name)
	h.watches--
	h.bytes -= len(p.name)
	if w.watches == 0 {
		h.watchers--
	}
}

func (h *index) countRecursive(m mode, n int) {
	if m&modeRecursive != 0 {
		h.recursive += n
	}
}

// trigger finds the watches that the event fires, and appends their connections to the fired slice.
// It removes the one-shot watches that it finds.
func (h *index) trigger(ev Event, fired []Conn) []Conn {
	if p := h.byPath[ev.Path]; p != nil {
		fired = h.triggerAt(p, fired)
	}
	if h.recursive > 0 {
		fired = h.triggerAbove(ev.Path, fired)
	}
	return fired
}

// triggerAt does the work of [index.trigger] for the watchers of the event's own path.
func (h *index) triggerAt(p *watchedPath, fired []Conn) []Conn {
	fired = slices.Grow(fired, len(p.entries))
	kept := p.entries[:0]
	for _, e := range p.entries {
		w := h.watcherOf(e)
		fired = append(fired, w.conn)
		if e.mode() == modeOneShot {
			h.unlink(w, p)
		} else {
			kept = append(kept, e&^entry(modeOneShot))
		}
	}
	h.keepEntries(p, kept)
	return fired
}

// keepEntries replaces p's entries after a removal, and frees the memory that p no longer needs.
func (h *index) keepEntries(p *watchedPath, kept []entry) {
	switch {
	case len(kept) == 0:
		delete(h.byPath, p.name)
		h.paths.remove(p.number)
		h.pathBytes -= len(p.name)
	case len(kept) < cap(kept)/4:
		p.entries = slices.Clone(kept)
	default:
		p.entries = kept
	}
}

// triggerAbove appends the connections that have a recursive watch on an ancestor of path.
func (h *index) triggerAbove(path string, fired []Conn) []Conn {
	for path != "/" && path != "" {
		path = path[:strings.LastIndexByte(path, '/')+1]
		if len(path) > 1 {
			path = path[:len(path)-1]
		}
		p := h.byPath[path]
		if p == nil {
			continue
		}
		for _, e := range p.entries {
			if e.mode()&modeRecursive != 0 {
				fired = append(fired, h.watcherOf(e).conn)
			}
		}
	}
	return fired
}

func (h *index) has(path string, conn Conn, want mode) bool {
	p := h.byPath[path]
	if p == nil {
		return false
	}
	i, found := h.find(p, conn)
	return found && p.entries[i].mode()&want != 0
}

// remove removes a watch, which must exist. The connection's other watches on the path remain.
func (h *index) remove(path string, conn Conn, m mode) { h.removeModes(h.byPath[path], conn, m) }

func (h *index) removeModes(p *watchedPath, conn Conn, m mode) {
	i, _ := h.find(p, conn)
	e := p.entries[i]
	h.countRecursive(e.mode()&m, -1)
	if e.mode()&^m != 0 {
		p.entries[i] = e &^ entry(m)
		return
	}
	h.unlink(h.watcherOf(e), p)
	h.keepEntries(p, slices.Delete(p.entries, i, i+1))
}

func (h *index) removeConn(conn Conn) {
	w := h.byConn[conn]
	if w == nil {
		return
	}
	paths := w.paths
	w.paths = numberSet{} // so that removeModes does not change the set during the iteration
	for number := range paths.all() {
		h.removeModes(h.paths.items[number], conn, modeOneShot|modePersistent|modeRecursive)
	}
	delete(h.byConn, conn)
	h.conns.remove(w.number)
	h.byPath, h.peak = shrink(h.byPath, h.peak)
}

// usage returns the number of a connection's watches, and the total length of their paths.
func (h *index) usage(conn Conn) (watches, bytes int) {
	if w := h.byConn[conn]; w != nil {
		return w.watches, w.bytes
	}
	return 0, 0
}
