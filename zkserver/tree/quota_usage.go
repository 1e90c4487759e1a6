package tree

// Creating a quota's stats znode requires the size of the whole subtree, and clients can create and
// delete stats znodes at will. The tree therefore caches the totals for every znode with children
// in that subtree, and updates them incrementally. Each znode is scanned at most once, however many
// quotas are created above it. The cache takes about 100 bytes per znode with children, and is
// empty in a tree without quotas.

// A subtree holds the cached totals of a znode with children and all its descendants.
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
	// Invariant: every znode in byPath has children, and each of its descendants with children is
	// also in byPath.
	byPath map[string]*subtree

	visited int // how many znodes were visited, for tests
}

// sizeOf counts the znodes at and below path, and their data.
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

// countBelow computes and caches the subtree totals of top and of its descendants. top must have
// children.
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
	found := []counting{begin(top, nil)} // parents before their children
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

// updateSubtrees updates the cached totals after the znode at path has changed from old to n.
// Either may be nil.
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
		if s != nil && s.count == 1 { // that was the last child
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
