package await

// An ID identifies an await.
type ID struct {
	Conn uint32 // the server's ID for the connection
	Xid  int32  // chosen by the client
}

// An Await is a set of pending reads and the condition that triggers them.
type Await struct {
	ID
	When  Condition
	Path  string
	Zxid  int64  // changes up to and including this zxid are ignored
	Reads []byte // the encoded read requests; opaque to the table
}

func (a *Await) size() int { return len(a.Path) + len(a.Reads) }

// A Condition is the event that an await waits for. Its values are those of the wire protocol.
type Condition int32

const (
	Exists   Condition = 1 // the znode exists
	Children Condition = 2 // the znode's children changed after Zxid, or it does not exist
	Data     Condition = 3 // the znode's data changed after Zxid, or it does not exist
	Others   Condition = 4 // like Children, but ignores changes that the waiting client makes
)

// Valid reports whether c is a known condition.
func (c Condition) Valid() bool { return Exists <= c && c <= Others }

// A State is the part of a znode's state that conditions depend on. The zero value means that the
// znode does not exist.
type State struct {
	Exists bool
	Mzxid  int64 // zxid of the last data write
	Pzxid  int64 // zxid of the last child create or delete

	By uint32 // ID of the connection whose write caused this state; 0 if the write came through another server
}

// Holds reports whether the await's condition is true when its znode is in state s.
func (a *Await) Holds(s State) bool {
	switch {
	case a.When == Exists:
		return s.Exists
	case !s.Exists:
		return true
	case a.When == Data:
		return s.Mzxid > a.Zxid
	case a.When == Others && s.By == a.Conn:
		return false
	}
	return s.Pzxid > a.Zxid
}

// A Table holds the pending awaits of all connections.
type Table struct {
	byPath map[string]*entry // the oldest await on each path
	byConn map[uint32]*conn
	awaits int
	bytes  int
	spare  *conn // the last conn whose awaits were all removed; kept for reuse, because clients usually wait again immediately
}

// An entry is an element of a circular list of the awaits on one path, in arrival order.
type entry struct {
	Await
	next, previous *entry
}

// A conn holds the pending awaits of one connection.
type conn struct {
	byXid map[int32]*entry
	bytes int
}

// NewTable returns a table without awaits.
func NewTable() *Table {
	return &Table{byPath: make(map[string]*entry), byConn: make(map[uint32]*conn)}
}

// Add adds an await. It replaces an earlier one with the same ID.
func (t *Table) Add(a Await) {
	t.Remove(a.ID)
	c := t.byConn[a.Conn]
	if c == nil {
		if c, t.spare = t.spare, nil; c == nil {
			c = &conn{byXid: make(map[int32]*entry)}
		}
		t.byConn[a.Conn] = c
	}
	e := &entry{Await: a}
	c.byXid[a.Xid] = e
	c.bytes += a.size()
	t.bytes += a.size()
	t.awaits++
	if oldest := t.byPath[a.Path]; oldest != nil {
		e.next, e.previous = oldest, oldest.previous
	} else {
		e.next, e.previous = e, e
		t.byPath[a.Path] = e
	}
	e.next.previous, e.previous.next = e, e
}

// Waits reports whether any await is pending on path.
func (t *Table) Waits(path string) bool { return t.byPath[path] != nil }

// Take removes and returns the awaits on path whose condition is true, oldest first. The now
// parameter is the znode's current state.
func (t *Table) Take(path string, now State) (due []Await) {
	oldest := t.byPath[path]
	if oldest == nil {
		return nil
	}
	last := oldest.previous
	for e := oldest; ; e = e.next {
		if e.Holds(now) {
			due = append(due, e.Await)
			t.remove(e)
		}
		if e == last {
			return due
		}
	}
}

// Remove removes an await, and reports whether there was one.
func (t *Table) Remove(id ID) bool {
	c := t.byConn[id.Conn]
	if c == nil || c.byXid[id.Xid] == nil {
		return false
	}
	t.remove(c.byXid[id.Xid])
	return true
}

// remove unlinks e but leaves its own pointers intact, so that Take can continue iterating from it.
func (t *Table) remove(e *entry) {
	e.previous.next, e.next.previous = e.next, e.previous
	switch {
	case e.next == e:
		delete(t.byPath, e.Path)
	case t.byPath[e.Path] == e:
		t.byPath[e.Path] = e.next
	}
	c := t.byConn[e.Conn]
	c.bytes -= e.size()
	t.bytes -= e.size()
	t.awaits--
	if delete(c.byXid, e.Xid); len(c.byXid) == 0 {
		delete(t.byConn, e.Conn)
		t.spare = c
	}
}

// RemoveConn removes all awaits of a connection.
func (t *Table) RemoveConn(number uint32) {
	if c := t.byConn[number]; c != nil {
		for _, e := range c.byXid {
			t.remove(e)
		}
	}
}

// Count returns the number of a connection's awaits, and the total size of their paths and read
// requests in bytes.
func (t *Table) Count(number uint32) (n, bytes int) {
	if c := t.byConn[number]; c != nil {
		return len(c.byXid), c.bytes
	}
	return 0, 0
}

// Len is the number of awaits.
func (t *Table) Len() int { return t.awaits }

// Bytes returns the total size of the paths and read requests of all awaits.
func (t *Table) Bytes() int { return t.bytes }
