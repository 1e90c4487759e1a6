package tree

import (
	"fmt"
	"iter"

	"github.com/cespare/xxhash/v2"
)

// A Record is the complete state of one znode. It is used to import and export formats other than
// mw's snapshots.
type Record struct {
	Path string
	Data []byte // nil (null) and empty data are distinct
	ACL  []ACL  // as stored, with "auth" entries already expanded

	Czxid, Mzxid, Pzxid int64
	Ctime, Mtime        int64 // milliseconds since 1970
	Version, Aversion   int32
	Creates             int32 // number of children ever created, which is the next sequential suffix

	// Mode is Persistent, Ephemeral, Container or PersistentTTL.
	Mode Mode
	// Owner depends on the mode. For an ephemeral znode it is the session ID, and for a TTL znode
	// it is the time to live in milliseconds. Otherwise it is 0.
	Owner int64
}

// kindOf and modeOf convert between a znode's kind and its record's mode. The tree does not store
// whether a znode was created as sequential.
var (
	kindOf = map[Mode]kind{Persistent: persistent, Ephemeral: ephemeral, Container: container, PersistentTTL: ttl}
	modeOf = map[kind]Mode{persistent: Persistent, ephemeral: Ephemeral, container: Container, ttl: PersistentTTL}
)

// Load builds a tree from records in any order. The zxid parameter becomes the tree's last zxid.
// Load retains the records' data, recomputes quota usage, and adds any missing built-in znodes. It
// fails if a path is invalid or duplicated, or if a parent is missing or ephemeral. The error names
// the record.
func Load(zxid int64, records iter.Seq[Record]) (*Tree, error) {
	t := newTree()
	for r := range records {
		if err := t.loadRecord(r); err != nil {
			return nil, fmt.Errorf("tree: load %q: %w", r.Path, err)
		}
	}
	for r := range New().Records() {
		if t.find(r.Path) == nil {
			_ = t.loadRecord(r) // cannot fail
		}
	}
	for n := range t.all() {
		parent, name, _ := split(n.path)
		if p := t.find(parent); name != "" && p != nil {
			p.numChildren++
		}
	}
	in := new(loadedNodes)
	for n := range t.all() {
		var counters [countersSize]byte
		putCounters(&counters, n)
		in.add(n, xxhash.Sum64String(n.path), &counters)
	}
	if err := t.finishLoad([]*loadedNodes{in}); err != nil {
		return nil, fmt.Errorf("tree: load: %w", err)
	}
	t.RecountQuotas() // as Apache ZooKeeper does when it starts
	t.markLoaded(zxid)
	return t, nil
}

// loadRecord puts a znode into its shard. The znode is linked to its parent later, by finishLoad.
func (t *Tree) loadRecord(r Record) error {
	kind, ok := kindOf[r.Mode]
	switch {
	case !ok:
		return fmt.Errorf("mode %d is sequential or unknown", r.Mode)
	case !validPath(r.Path):
		return fmt.Errorf("invalid path")
	case len(r.ACL) == 0:
		return fmt.Errorf("no ACL")
	case t.find(r.Path) != nil:
		return fmt.Errorf("path occurs twice")
	}
	n := &node{
		path: r.Path, data: r.Data, acl: t.acls.intern(r.ACL),
		czxid: r.Czxid, mzxid: r.Mzxid, pzxid: r.Pzxid, ctime: r.Ctime, mtime: r.Mtime,
		owner: r.Owner, version: r.Version, aversion: r.Aversion, creates: r.Creates, kind: kind,
	}
	t.acls.retain(n.acl)
	t.shards[shardOf(xxhash.Sum64String(n.path))].replace(nil, n)
	return nil
}

// Records yields every znode in unspecified order. The caller must not modify the records' data,
// and the tree must not change during the iteration.
func (t *Tree) Records() iter.Seq[Record] {
	return func(yield func(Record) bool) {
		for n := range t.all() {
			r := Record{
				Path: n.path, Data: n.data, ACL: n.acl.acl,
				Czxid: n.czxid, Mzxid: n.mzxid, Pzxid: n.pzxid, Ctime: n.ctime, Mtime: n.mtime,
				Version: n.version, Aversion: n.aversion, Creates: n.creates, Mode: modeOf[n.kind], Owner: n.owner,
			}
			if !yield(r) {
				return
			}
		}
	}
}
