package tree

import (
	"iter"
	"slices"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
)

// shardCount is the number of shards in a tree. A snapshot copies one shard at a time, so a write
// never waits for a copy of the whole tree.
const shardCount = 1024

// A Tree holds all znodes. It is not safe for concurrent use, with two exceptions: reads may run
// concurrently with other reads, and a [Capture] may be written while the tree changes.
type Tree struct {
	// shards holds every znode, partitioned by the hash of its path.
	//
	// Invariant: every znode except the root has a parent that is not ephemeral and that lists the
	// znode's name among its children.
	shards [shardCount]shard

	acls       aclTable
	ephemerals map[int64]*nameSet // paths of ephemeral znodes, by session; no set is empty
	quotas     quotaPaths         // see quota.go

	subtrees subtrees // cached totals for quotas; see quota_usage.go

	lastZxid int64
	digest   uint64
	counts   Counts

	// capture is the snapshot in progress, or nil. Before a shard changes, it must be copied for
	// this snapshot.
	capture *Capture

	// openCaptures counts the snapshots that may still read nodes. An older snapshot can outlast the capture field.
	openCaptures atomic.Int32

	// changes collects the changes of the transaction being applied.
	changes []Change

	// undo is the undo log of the current multi, oldest entry first. It is written only while the
	// recording field is true.
	undo      []undoEntry
	recording bool
}

// Counts holds the size statistics of a tree.
type Counts struct {
	Znodes     int
	Ephemerals int
	Containers int
	TTLs       int
	Bytes      int64 // total length of paths and data
}

// Memory estimates the heap that the znodes occupy. The allocator rounds sizes up by about an eighth. An unpacked znode
// also has its node, and an entry in its shard and in its parent's list.
func (c Counts) Memory() int64 { return c.Bytes + c.Bytes/8 + int64(c.Znodes)*256 }

// An undoEntry holds the node that was at a path before a write. The old field is nil if the znode
// did not exist. If the write has changed only the node's child list in place, the entry holds the old list instead.
type undoEntry struct {
	path string
	old  *node

	list   childList
	isList bool
}

// New returns the tree of a new ensemble: the root, and the znodes below /zookeeper
// that clients expect.
func New() *Tree {
	t := newTree()
	open := []ACL{{Perms: PermAll, Scheme: "world", ID: "anyone"}}
	readOnly := []ACL{{Perms: PermRead, Scheme: "world", ID: "anyone"}}
	t.replace(rootPath, &node{
		path: rootPath, data: []byte{}, acl: t.acls.intern(open), numChildren: 1, children: new(nameSet),
	})
	t.replace(systemPath, &node{
		path: systemPath, data: []byte{}, acl: t.acls.intern(open), numChildren: 2, children: new(nameSet),
	})
	t.replace(configPath, &node{path: configPath, data: []byte{}, acl: t.acls.intern(readOnly), aversion: -1})
	t.replace(quotaPath, &node{path: quotaPath, data: []byte{}, acl: t.acls.intern(open)})
	return t
}

func newTree() *Tree {
	return &Tree{
		acls:       newACLTable(),
		ephemerals: make(map[int64]*nameSet),
		subtrees:   subtrees{byPath: make(map[string]*subtree)},
	}
}

// Len is the number of znodes.
func (t *Tree) Len() int { return t.counts.Znodes }

// Counts returns the sizes of the tree.
func (t *Tree) Counts() Counts { return t.counts }

// Digest returns a hash of the tree's state. It covers everything that clients can observe or that
// affects later transactions, except for the last zxid.
func (t *Tree) Digest() uint64 { return t.digest }

// LastZxid returns the zxid of the last applied transaction.
func (t *Tree) LastZxid() int64 { return t.lastZxid }

func shardOf(hash uint64) int { return int(hash % shardCount) }

// find returns the znode at path, or nil.
func (t *Tree) find(path string) *node {
	return t.shards[shardOf(xxhash.Sum64String(path))].get(path, &t.acls.packed)
}

// replace stores n at path, or removes the znode at path if n is nil, and updates all derived
// state. Calling replace again with the old node undoes the change completely.
func (t *Tree) replace(path string, n *node) { t.swap(path, t.find(path), n) }

// swap is like replace, for a caller that has looked up the old node since the tree last changed.
func (t *Tree) swap(path string, old, n *node) {
	hash := xxhash.Sum64String(path)
	shard := &t.shards[shardOf(hash)]
	t.copyBeforeWrite(shardOf(hash))

	if t.recording {
		t.undo = append(t.undo, undoEntry{path: path, old: old})
	}
	t.digest += digestChange(hash, old, n)
	shard.replace(old, n)
	shard.packCold(t.lastZxid, &t.acls.packed)
	if n != nil {
		t.acls.retain(n.acl)
		t.counts.Bytes += int64(len(n.path) + len(n.data))
	}
	if old != nil {
		t.acls.release(old.acl)
		t.counts.Bytes -= int64(len(old.path) + len(old.data))
	}
	switch {
	case old == nil && n != nil:
		t.link(n)
	case old != nil && n == nil:
		t.unlink(old)
	}
	t.updateSubtrees(path, old, n)
}

// setChildList changes a parent's child list, and returns the parent's current node. It copies the node only if the node
// is packed or a snapshot may read it, because every create and delete changes a parent.
func (t *Tree) setChildList(parent *node, list childList) *node {
	if parent.shared || t.openCaptures.Load() > 0 {
		n := *parent
		n.setChildList(list)
		t.swap(n.path, parent, &n)
		return &n
	}
	if t.recording {
		t.undo = append(t.undo, undoEntry{path: parent.path, list: parent.childList(), isList: true})
	}
	hash := xxhash.Sum64String(parent.path)
	t.digest -= digestCounters(hash, parent)
	parent.setChildList(list)
	t.digest += digestCounters(hash, parent)
	return parent
}

// link adds a new znode to its parent's children and to the indexes. The parent's numChildren must
// already include it.
func (t *Tree) link(n *node) {
	t.counts.Znodes++
	if parent, name, _ := split(n.path); name != "" {
		t.find(parent).children.add(name)
	}
	t.counts.addKind(n, 1)
	t.index(n)
}

// index adds a new znode to the quota index and, if it is ephemeral, to its session's set of
// ephemerals.
func (t *Tree) index(n *node) {
	t.linkQuota(n)
	if n.kind != ephemeral {
		return
	}
	paths := t.ephemerals[n.owner]
	if paths == nil {
		paths = new(nameSet)
		t.ephemerals[n.owner] = paths
	}
	paths.add(n.path)
}

func (t *Tree) unlink(n *node) {
	t.counts.Znodes--
	if parent, name, _ := split(n.path); name != "" {
		t.find(parent).children.remove(name)
	}
	t.counts.addKind(n, -1)
	t.unlinkQuota(n)
	if n.kind != ephemeral {
		return
	}
	paths := t.ephemerals[n.owner]
	paths.remove(n.path)
	if paths.len() == 0 {
		delete(t.ephemerals, n.owner)
	}
}

func (c *Counts) add(o Counts) {
	c.Znodes += o.Znodes
	c.Bytes += o.Bytes
	c.Ephemerals += o.Ephemerals
	c.Containers += o.Containers
	c.TTLs += o.TTLs
}

// addKind adjusts the counter for n's kind of znode by the given amount.
func (c *Counts) addKind(n *node, by int) {
	switch n.kind {
	case ephemeral:
		c.Ephemerals += by
	case container:
		c.Containers += by
	case ttl:
		c.TTLs += by
	}
}

// maxUndoKept is the largest undo log capacity that is kept for reuse by the next multi.
const maxUndoKept = 4096

// begin starts recording replaced nodes in the undo log.
func (t *Tree) begin() { t.recording = true }

// commit stops recording and discards the undo log.
func (t *Tree) commit() {
	t.recording = false
	clear(t.undo) // lets the garbage collector free the old nodes
	t.undo = t.undo[:0]
	if cap(t.undo) > maxUndoKept {
		t.undo = nil
	}
}

// rollback stops recording and restores all replaced nodes.
func (t *Tree) rollback() {
	t.recording = false
	for _, r := range slices.Backward(t.undo) {
		if r.isList {
			t.setChildList(t.find(r.path), r.list)
		} else {
			t.replace(r.path, r.old)
		}
	}
	t.commit()
}

// all yields every znode, in no order.
func (t *Tree) all() iter.Seq[*node] {
	return func(yield func(*node) bool) {
		for i := range t.shards {
			for n := range t.shards[i].all(&t.acls.packed) {
				if !yield(n) {
					return
				}
			}
		}
	}
}
