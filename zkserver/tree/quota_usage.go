package tree

// When a quota's stats znode is created, the tree needs the size of the whole subtree under the
// quota. Clients can create and delete stats znodes at will, so rescanning each time would be too
// expensive. The tree therefore caches the totals of every non-leaf znode in that subtree, and
// updates them incrementally. Each znode is scanned at most once, however many quotas are created
// above it. The cache takes about 100 bytes per non-leaf znode, and is empty in a tree without
// quotas.

// A subtree holds the cached totals for one non-leaf znode. The totals cover the znode and all its
// descendants.
type subtree struct {
	parent      *subtree // the parent's totals, or nil if they are not cached
	count, size int64    // number of znodes, and bytes of their data
}

// add adds to the totals of a subtree and of its ancestors.
func (s *subtree) add(count, size int64) {
	for ; s != nil; s = s.parent {
		s.count += count
		s.size += size
	}
}

// subtrees caches subtree totals by path.
type subtrees struct {
	// Invariant: byPath contains only non-leaf znodes. If it contains a znode, it also contains all
	// of that znode's non-leaf descendants.
	byPath map[string]*subtree

	visited int // how many znodes were visited, for tests
}

// sizeOf returns the number of znodes at and below path, and the total length of their data.
func (t *Tree) sizeOf(path string) (count, size int64) {
	s := t.subtrees.byPath[path]
	if s == nil {
		n := t.find(path)
		if n == nil {
			return 0, 0
		}
		if n.numChildren == 0 {
			return 1, int64(len(n.data))
		}
		s = t.countBelow(n)
	}
	return s.count, s.size
}

// countBelow computes and caches the subtree totals of the given znode and of its descendants. The
// znode must have children.
func (t *Tree) countBelow(top *node) *subtree {
	type counting struct {
		node *node // nil if the totals were already cached
		sum  *subtree
	}
	begin := func(n *node, up *subtree) counting {
		s := &subtree{parent: up, count: 1, size: int64(len(n.data))}
		t.subtrees.byPath[n.path] = s
		return counting{n, s}
	}
	found := []counting{begin(top, nil)} // breadth-first, so parents come before their children
	for i := 0; i < len(found); i++ {
		n, sum := found[i].node, found[i].sum
		if n == nil {
			continue
		}
		for _, name := range n.children.names() {
			child := t.find(join(n.path, name))
			t.subtrees.visited++
			if child.numChildren == 0 {
				sum.count++
				sum.size += int64(len(child.data))
			} else if known := t.subtrees.byPath[child.path]; known != nil {
				known.parent = sum
				found = append(found, counting{nil, known})
			} else {
				found = append(found, begin(child, sum))
			}
		}
	}
	for i := len(found) - 1; i > 0; i-- {
		s := found[i].sum
		s.parent.count += s.count
		s.parent.size += s.size
	}
	return found[0].sum
}

// updateSubtrees updates the cached totals after the node old at path has been replaced by the node
// n. Either node may be nil.
func (t *Tree) updateSubtrees(path string, old, n *node) {
	if len(t.subtrees.byPath) == 0 {
		return
	}
	switch {
	case old == nil && n != nil:
		t.parentSubtree(path).add(1, int64(len(n.data)))
	case old != nil && n == nil:
		parent, _, _ := split(path)
		s := t.subtrees.byPath[parent]
		s.add(-1, -int64(len(old.data)))
		if s != nil && s.count == 1 { // the deleted znode was the parent's last child
			delete(t.subtrees.byPath, parent)
		}
	case old != nil && n != nil && len(old.data) != len(n.data):
		s := t.subtrees.byPath[path]
		if s == nil {
			parent, _, _ := split(path)
			s = t.subtrees.byPath[parent]
		}
		s.add(0, int64(len(n.data)-len(old.data)))
	}
}

// parentSubtree returns the cached totals of a new znode's parent, or nil. If the new znode is the
// first child and the grandparent is cached, it creates the parent's entry.
func (t *Tree) parentSubtree(path string) *subtree {
	parentPath, _, _ := split(path)
	if s := t.subtrees.byPath[parentPath]; s != nil {
		return s
	}
	above, _, _ := split(parentPath)
	up := t.subtrees.byPath[above]
	if up == nil {
		return nil
	}
	parent := t.find(parentPath)
	s := &subtree{parent: up, count: 1, size: int64(len(parent.data))}
	t.subtrees.byPath[parent.path] = s
	return s
}
