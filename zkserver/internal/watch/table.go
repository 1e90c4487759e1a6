package watch

import (
	"iter"
	"slices"
)

// A Conn is the server's ID for a connection.
type Conn int64

// A Kind is the type of a watch.
type Kind uint8

const (
	Data       Kind = iota // one-shot: the znode is created, deleted or written
	Child                  // one-shot: the znode is deleted, or a child is created or deleted
	Persistent             // Data and Child combined; stays until it is removed
	// PersistentRecursive fires when any znode at or below the path is created, deleted or written.
	// It stays until it is removed.
	PersistentRecursive
)

// An EventType is the kind of a change. Its values equal the protocol's event types.
type EventType int32

const (
	Created         EventType = 1
	Deleted         EventType = 2
	DataChanged     EventType = 3
	ChildrenChanged EventType = 4
)

// An Event is a change to one znode.
type Event struct {
	Type EventType
	Path string
}

// A Table holds the watches of all connections. Data watches and child watches are indexed
// separately, because different events fire them.
type Table struct {
	data  index
	child index
}

// NewTable returns a table without watches.
func NewTable() *Table { return &Table{data: newIndex(), child: newIndex()} }

// Add sets a watch. The connection's other kinds of watch on the same path are not affected.
func (t *Table) Add(kind Kind, path string, conn Conn) {
	switch kind {
	case Data:
		t.data.add(path, conn, modeOneShot)
	case Child:
		t.child.add(path, conn, modeOneShot)
	case Persistent:
		t.data.add(path, conn, modePersistent)
		t.child.add(path, conn, modePersistent)
	case PersistentRecursive:
		t.data.add(path, conn, modeRecursive)
	}
}

// Fire returns the connections to notify of the event, without duplicates. It removes the one-shot
// watches that the event fires.
func (t *Table) Fire(ev Event) []Conn {
	fired := t.trigger(ev)
	if len(fired) < 2 {
		return fired
	}
	slices.Sort(fired)
	return slices.Compact(fired) // one event per connection, even if several watches fired
}

func (t *Table) trigger(ev Event) (fired []Conn) {
	switch ev.Type {
	case Created, DataChanged:
		fired = t.data.trigger(ev, fired)
	case Deleted:
		fired = t.data.trigger(ev, fired)
		fired = t.child.trigger(ev, fired)
	case ChildrenChanged:
		fired = t.child.trigger(ev, fired)
	}
	return fired
}

// Has reports whether the connection has a watch of the given kind on path.
func (t *Table) Has(kind Kind, path string, conn Conn) bool {
	return t.each(kind, func(h *index, m mode) bool { return h.has(path, conn, m) })
}

// Remove removes the connection's watch of the given kind on path, and reports whether it existed.
func (t *Table) Remove(kind Kind, path string, conn Conn) bool {
	return t.each(kind, func(h *index, m mode) bool {
		if !h.has(path, conn, m) {
			return false
		}
		h.remove(path, conn, m)
		return true
	})
}

// each calls the do function for the data index, the child index or both, depending on the kind of
// watch. It also passes the kind's mode. It reports whether any call returned true.
func (t *Table) each(kind Kind, do func(h *index, m mode) bool) bool {
	switch kind {
	case Data:
		return do(&t.data, modeOneShot)
	case Child:
		return do(&t.child, modeOneShot)
	case PersistentRecursive:
		return do(&t.data, modeRecursive)
	}
	inData := do(&t.data, modePersistent)
	return do(&t.child, modePersistent) || inData
}

// RemoveConn removes all watches of a connection. The time it takes is proportional to their
// number.
func (t *Table) RemoveConn(conn Conn) {
	t.data.removeConn(conn)
	t.child.removeConn(conn)
}

// Count returns the number of a connection's watches. A persistent watch counts twice.
func (t *Table) Count(conn Conn) int {
	data, _ := t.data.usage(conn)
	child, _ := t.child.usage(conn)
	return data + child
}

// These constants estimate the table's memory, in bytes. They assume the least compact case, in
// which no two watches of a connection are on neighboring paths.
const (
	watchCost = 32  // one connection's watch on one path
	pathCost  = 160 // one watched path, without its text
)

// Cost returns the estimated memory of n watches on different paths with the given total length.
func Cost(n, pathBytes int) int64 { return int64(n)*(watchCost+pathCost) + int64(pathBytes) }

// Memory returns the estimated memory of all watches, in bytes. Watches on one path share the
// path's memory.
func (t *Table) Memory() int64 {
	paths := len(t.data.byPath) + len(t.child.byPath)
	return int64(t.Len())*watchCost + int64(paths)*pathCost + int64(t.data.pathBytes+t.child.pathBytes)
}

// ConnMemory returns the estimated memory of a connection's watches, as if no other connection
// watched the same paths.
func (t *Table) ConnMemory(conn Conn) int64 {
	return Cost(t.data.usage(conn)) + Cost(t.child.usage(conn))
}

// Len returns the total number of watches. A persistent watch counts twice.
func (t *Table) Len() int { return t.data.watches + t.child.watches }

// Bytes returns the total length of the paths of all watches. A persistent watch counts twice.
func (t *Table) Bytes() int { return t.data.bytes + t.child.bytes }

// Counts holds size statistics for all watches, or for only the data watches.
type Counts struct {
	Conns   int // connections that have a watch
	Paths   int // watched paths; a path with both data and child watches counts twice
	Watches int // a persistent watch counts twice
}

// Counts returns the sizes of the table.
func (t *Table) Counts() Counts {
	c := Counts{
		Conns:   t.data.watchers,
		Paths:   len(t.data.byPath) + len(t.child.byPath),
		Watches: t.data.watches + t.child.watches,
	}
	for conn, w := range t.child.byConn {
		if data, _ := t.data.usage(conn); data == 0 && w.watches > 0 {
			c.Conns++
		}
	}
	return c
}

// DataCounts is like [Table.Counts], but counts only data watches, as the four-letter word "wchs"
// does.
func (t *Table) DataCounts() Counts {
	return Counts{Conns: t.data.watchers, Paths: len(t.data.byPath), Watches: t.data.watches}
}

// DataWatches yields the data watches, in no order, for the four-letter words wchc and wchp.
func (t *Table) DataWatches() iter.Seq2[Conn, string] {
	return func(yield func(Conn, string) bool) {
		for conn, w := range t.data.byConn {
			for number := range w.paths.all() {
				if !yield(conn, t.data.paths.items[number].name) {
					return
				}
			}
		}
	}
}
