package tree

import "fmt"

// maxTTL is the longest time to live that Apache ZooKeeper can store, in milliseconds.
const maxTTL = 1<<40 - 1

// create creates a znode. It checks in the order of Apache ZooKeeper
// (PrepRequestProcessor.pRequest2TxnCreate), so that a client that makes two mistakes
// gets the same error.
func (t *Tree) create(txn *Txn, op Create) Result {
	if err := checkMode(txn, op); err != nil {
		return Result{Err: err}
	}
	parentPath, _, ok := split(op.Path)
	if !ok {
		return Result{Err: ErrBadArguments}
	}
	acl, err := resolveACL(op.ACL, txn)
	if err != nil {
		return Result{Err: err}
	}
	parent := t.find(parentPath)
	if parent == nil {
		return Result{Err: ErrNoNode}
	}
	if !parent.acl.allows(PermCreate, txn.Auth) {
		return Result{Err: ErrNoAuth}
	}
	path := op.Path
	if op.Mode.sequential() {
		path = numbered(path, parent.creates)
	}
	if !validPath(path) {
		return Result{Err: ErrBadArguments}
	}
	if t.find(path) != nil {
		return Result{Err: ErrNodeExists}
	}
	if parent.kind == ephemeral {
		return Result{Err: ErrNoChildrenForEphemerals}
	}
	var r Result
	if err := checkQuotaData(txn, path, op.Data); err != nil {
		return Result{Err: err}
	}
	if err := t.allowance(txn, path, int64(len(op.Data)), 1, &r); err != nil {
		return Result{Err: err}
	}
	n := newNode(txn, op, path)
	n.acl = t.acls.intern(acl)
	r.Path, r.Stat = n.path, n.stat()
	t.insert(txn, parent, n)
	return r
}

// numbered appends the ten digits of a sequential znode. A counter that has overflowed has a sign.
func numbered(path string, n int32) string {
	if n < 0 {
		return fmt.Sprintf("%s%010d", path, n)
	}
	var digits [10]byte
	for i := len(digits) - 1; i >= 0; i-- {
		digits[i], n = '0'+byte(n%10), n/10
	}
	return path + string(digits[:])
}

func checkMode(txn *Txn, op Create) error {
	switch {
	case op.Mode >= modeEnd:
		return ErrBadArguments
	case op.Mode.container() && txn.Rules&NoContainers != 0, op.Mode.ttl() && txn.Rules&NoTTL != 0:
		return ErrUnimplemented
	case op.Mode.ttl() && (op.TTL <= 0 || op.TTL > maxTTL), !op.Mode.ttl() && op.TTL > 0:
		return ErrBadArguments
	}
	return nil
}

func newNode(txn *Txn, op Create, path string) *node {
	n := &node{
		path:  path,
		data:  op.Data,
		czxid: txn.Zxid,
		mzxid: txn.Zxid,
		pzxid: txn.Zxid,
		ctime: txn.Time,
		mtime: txn.Time,
	}
	switch {
	case op.Mode.ephemeral():
		n.kind, n.owner = ephemeral, txn.Session
	case op.Mode.ttl():
		n.kind, n.owner = ttl, op.TTL
	case op.Mode.container():
		n.kind = container
	}
	return n
}

// insert adds a new znode below its parent.
func (t *Tree) insert(txn *Txn, old *node, n *node) {
	parent := *old
	parent.creates++
	parent.numChildren++
	parent.pzxid = txn.Zxid
	if parent.children == nil {
		parent.children = new(nameSet)
	}
	t.replace(parent.path, &parent)
	t.replace(n.path, n)
	if of, name, ok := quotaZnode(n.path); ok && name == quotaStatsName {
		t.recount(of)
	}
	t.charge(n.path, int64(len(n.data)), 1)
	t.changed(Created, n)
	t.changed(ChildrenChanged, &parent)
}
