// Package tree implements ZooKeeper's data model: a tree of znodes that changes by applying one
// transaction after another. This package is part of mw's implementation, and may change in any release.
//
//	t := tree.New()
//	r := t.Apply(tree.Txn{
//		Zxid: 1, Time: now, Session: id, Auth: identities,
//		Op: tree.Create{Path: "/master", Data: addr, ACL: acl, Mode: tree.Ephemeral},
//	})
//	if r.Err == nil {
//		for _, c := range r.Changes { … } // created "/master", children changed "/"
//	}
//
// The package reads no clock and does no I/O, except on a reader or writer that the caller passes
// in. Every member of an ensemble applies the same transactions in the same order and builds the
// same tree. [Tree.Digest] verifies this.
//
//	Txn ──▶ Apply ──▶ applyOp ──▶ create, delete, setData, setACL, check
//	          │                  │
//	          ├─▶ multi ─────────┤   keeps an undo log
//	          └─▶ closeSession ──┤
//	                             ▼
//	                          replace   updates 1024 shards of path → node,
//	                                    and all state derived from them
//
// In a large tree, most znodes are leaves that rarely change. These znodes, and long lists of child
// names, are packed into pointer-free chunks of memory that the garbage collector does not scan.
// See shard.go.
//
// # Guarantees
//
// A failed operation or multi changes only the last zxid. Even the sequential counters and the
// digest stay the same.
//
// Clients see the same behavior as with Apache ZooKeeper 3.9 (Programmer's Guide, "ZooKeeper Data
// Model"; PrepRequestProcessor and DataTree for the order of checks). There are two exceptions: an
// ACL has at most 1024 entries, and ip ACLs may contain IPv6 addresses.
//
// The built-in znodes below /zookeeper cannot be deleted, and only the super user can write
// /zookeeper/config. Clients set quotas and read usage below /zookeeper/quota; see quota.go. Unlike
// Apache ZooKeeper 3.8.0, the tree rejects invalid quotas, and quota checks inside a multi include
// the multi's earlier operations.
//
// The caller must limit sizes: a path, its data and its ACL may be as large as a request.
//
// # Counters
//
// Each znode counts how many children were ever created under it. The count is the next sequential
// suffix, and it never decreases while the znode exists. Stat.Cversion is the number of child
// creates plus child deletes, computed as 2·creates − children. A new root therefore reports −1,
// because no transaction created its child /zookeeper.
//
// # Snapshots
//
// [Tree.Capture] is cheap, and writing the snapshot barely delays other writes; see [Capture]. The
// snapshot format is:
//
//	+--------+---------+-----+---------+------------+--------+
//	| header | section | ... | section | 16 bytes 0 | footer |
//	+--------+---------+-----+---------+------------+--------+
//
//	header   "mw tree" | version 1B = 1 | last zxid 8B | digest 8B | znodes 8B | crc 4B
//	section  length of records 8B | number of records 4B | crc 4B | records
//	footer   sections 8B | znodes 8B | crc 4B
//
// A section holds znodes of one shard, sorted by path. Shards are written in order. The record
// format is:
//
//	path length uvarint | path
//	kind 1B: 0 persistent, 1 ephemeral, 2 container, 3 TTL
//	owner 8B: session or TTL in ms | czxid 8B | mzxid 8B | pzxid 8B | ctime 8B | mtime 8B
//	version 4B | ACL version 4B | creates 4B | children 4B
//	ACL number uvarint: counted within the section; a new number is followed by
//	    entries uvarint | entries × (permissions 4B | scheme | id), strings with uvarint length
//	data length + 1 uvarint, 0 for null data | data
//
// Integers are big-endian. A crc is the CRC-32C of the other bytes of its header, section or
// footer. Child lists are not stored, because they can be derived from the paths. [Read] recomputes
// the digest and compares it with the header, so a snapshot that it accepts matches the captured
// tree.
package tree
