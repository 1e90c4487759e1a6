package tree

import (
	"cmp"
	"slices"
	"strings"
)

// Get returns a znode's data and stat. It requires read permission. The caller may retain the data
// but must not modify it.
func (t *Tree) Get(path string, auth []ID) (data []byte, stat Stat, err error) {
	n, err := t.readable(path, PermRead, auth)
	if err != nil {
		return nil, Stat{}, err
	}
	return n.data, n.stat(), nil
}

// Exists returns a znode's stat. It needs no permission.
func (t *Tree) Exists(path string) (Stat, error) {
	n := t.findRead(path)
	if n == nil {
		return Stat{}, ErrNoNode
	}
	return n.stat(), nil
}

// Children returns the names of a znode's children in a new, unordered slice. It requires read
// permission.
func (t *Tree) Children(path string, auth []ID) (names []string, stat Stat, err error) {
	n, err := t.readable(path, PermRead, auth)
	if err != nil {
		return nil, Stat{}, err
	}
	if n.children != nil {
		names = n.children.names()
	}
	return names, n.stat(), nil
}

// A Child is a newly created child, as returned by [Tree.ChildrenSince].
type Child struct {
	Index int // index of the child's name in the list of names
	Data  []byte
	Stat  Stat
}

// maxSearched is the maximum number of children that ChildrenSince scans for new children.
const maxSearched = 10_000

// ChildrenSince is like [Tree.Children], but also returns the data and stat of the children that
// were created after the given zxid, oldest first. That extra list omits children that the caller
// may not read, and it is empty if the znode has more than 10,000 children.
func (t *Tree) ChildrenSince(path string, since int64, auth []ID) (names []string, stat Stat, created []Child, err error) {
	names, stat, err = t.Children(path, auth)
	if err != nil || stat.Pzxid <= since || len(names) > maxSearched {
		return names, stat, nil, err
	}
	for i, name := range names {
		if n := t.find(join(cmp.Or(path, rootPath), name)); n.czxid > since && n.acl.allows(PermRead, auth) {
			created = append(created, Child{i, n.data, n.stat()})
		}
	}
	slices.SortFunc(created, func(a, b Child) int { return cmp.Compare(a.Stat.Czxid, b.Stat.Czxid) })
	return names, stat, created, nil
}

// ACL returns a znode's ACL. It requires read or admin permission. Without admin permission, digest
// hashes are masked.
func (t *Tree) ACL(path string, auth []ID) ([]ACL, Stat, error) {
	n, err := t.readable(path, PermRead|PermAdmin, auth)
	if err != nil {
		return nil, Stat{}, err
	}
	if !n.acl.allows(PermAdmin, auth) {
		return masked(n.acl.acl), n.stat(), nil
	}
	return slices.Clone(n.acl.acl), n.stat(), nil
}

// ChildrenNumber counts all descendants of path. It requires read permission only on path itself.
// Its running time is proportional to the size of the tree; [Tree.CountBelow] does the same work
// incrementally.
func (t *Tree) ChildrenNumber(path string, auth []ID) (int, error) {
	n, err := t.readable(path, PermRead, auth)
	if err != nil || n.numChildren == 0 {
		return 0, err
	}
	count := 0
	for part := range Parts {
		count += t.CountBelow(path, part)
	}
	return count, nil
}

// Parts is the number of partitions that [Tree.CountBelow] and [Tree.Overdue] can scan separately.
const Parts = shardCount

// CountBelow counts the descendants of path in one partition of the tree. A znode never moves to
// another partition.
func (t *Tree) CountBelow(path string, part int) int {
	prefix := strings.TrimSuffix(path, "/") + "/"
	count := 0
	for n := range t.shards[part].all(&t.acls.packed) {
		if len(n.path) > len(prefix) && strings.HasPrefix(n.path, prefix) {
			count++
		}
	}
	return count
}

// Ephemerals returns the paths of a session's ephemeral znodes that begin with prefix, in a new,
// unordered slice. An empty prefix or "/" matches every path.
func (t *Tree) Ephemerals(session int64, prefix string) []string {
	set := t.ephemerals[session]
	if set == nil {
		return nil
	}
	return slices.DeleteFunc(set.names(), func(path string) bool {
		return !strings.HasPrefix(path, prefix)
	})
}

// readable returns the znode at path if auth has at least one of the permissions in perm.
func (t *Tree) readable(path string, perm int32, auth []ID) (*node, error) {
	n := t.findRead(path)
	if n == nil {
		return nil, ErrNoNode
	}
	if !n.acl.allows(perm, auth) {
		return nil, ErrNoAuth
	}
	return n, nil
}

// findRead is like [Tree.find], but treats an empty path as the root, as ZooKeeper does for read
// requests.
func (t *Tree) findRead(path string) *node {
	if path == "" {
		path = rootPath
	}
	return t.find(path)
}
