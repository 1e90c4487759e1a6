package await

// An ID names an await.
type ID struct {
	Conn uint32 // the server's number for a connection
	Xid  int32  // chosen by the client
}

// An Await is what a client will read, and when.
type Await struct {
	ID
	When  Condition
	Path  string
	Zxid  int64  // what the client knows: only later changes count
	Reads []byte // the requests; the table does not look at them
}

func (a *Await) size() int { return len(a.Path) + len(a.Reads) }

// A Condition says what an await waits for, in the numbers of the wire.
type Condition int32

const (
	Exists   Condition = 1 // the znode exists
	Children Condition = 2 // its children have changed since, or there is no such znode
	Data     Condition = 3 // its data has changed since, or there is no such znode
	Others   Condition = 4 // as Children, but what the client itself changes while it waits does not count
)

// Valid reports whether there is such a condition.
func (c Condition) Valid() bool { return Exists <= c && c <= Others }

// A State is what conditions depend on. That of a znode which does not exist is zero.
type State struct {
	Exists bool
	Mzxid  int64 // of the last write of data
	Pzxid  int64 // of the last create or delete of a child

	By uint32 // the connection whose write has just brought this state; 0: none of this server
}

// Holds reports whether the await is to be answered when its znode is in this state.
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

// A Table has the awaits of all connections.
type Table struct {
	byPath map[string]*entry // the oldest of each path
	byConn map[uint32]*conn
	awaits int
	bytes  int
	spare  *conn // the last that became empty: mostly its client waits again at once
}

// An entry is in a ring with all others of its path, in the order in which they came.
type entry struct {
	Await
	next, previous *entry
}

// A conn has the awaits of one connection.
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

// Waits reports whether there are awaits on a path.
func (t *Table) Waits(path string) bool { return t.byPath[path] != nil }

// Take removes and returns the awaits on a path that are to be answered now that its znode
// is in this state, the oldest first.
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

// remove leaves the entry's own links as they are: Take goes on from it.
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

// Count returns how many awaits a connection has, and the bytes of their paths and reads.
func (t *Table) Count(number uint32) (n, bytes int) {
	if c := t.byConn[number]; c != nil {
		return len(c.byXid), c.bytes
	}
	return 0, 0
}

// Len is the number of awaits.
func (t *Table) Len() int { return t.awaits }

// Bytes is the length of the paths and reads of all awaits.
func (t *Table) Bytes() int { return t.bytes }
