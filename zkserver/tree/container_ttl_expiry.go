package tree

// The server removes expired container and TTL znodes. It finds them with [Tree.Overdue] and
// proposes an [Expire] for each. Apache ZooKeeper does this in ContainerManager.

// overdue reports whether a container or TTL znode has expired at the given time. The unused
// parameter is how long a container may wait for its first child, in milliseconds; 0 means forever.
func (n *node) overdue(now, unused int64) bool {
	if n.numChildren > 0 {
		return false
	}
	switch n.kind {
	case container:
		return n.creates > 0 || unused > 0 && now-n.mtime > unused
	case ttl:
		return now-n.mtime > n.owner
	}
	return false
}

// Overdue returns the paths of the container and TTL znodes that an [Expire] would remove at the
// given time. It scans only one partition of the tree; see [Parts].
func (t *Tree) Overdue(part int, now, unused int64) []string {
	if t.counts.Containers+t.counts.TTLs == 0 {
		return nil
	}
	var paths []string
	for n := range t.shards[part].recent.all() { // s.packed never holds containers or TTL znodes
		if n.overdue(now, unused) {
			paths = append(paths, n.path)
		}
	}
	return paths
}

// expire removes a container or TTL znode if it is still expired.
func (t *Tree) expire(txn *Txn, op Expire) Result {
	n := t.find(op.Path)
	switch {
	case n == nil:
		return Result{Err: ErrNoNode}
	case n.numChildren > 0:
		return Result{Err: ErrNotEmpty}
	case !n.overdue(txn.Time, op.Unused):
		return Result{Err: ErrBadVersion}
	}
	t.remove(txn, n)
	return Result{}
}
