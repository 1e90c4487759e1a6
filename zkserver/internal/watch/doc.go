// Package watch tracks the watches that connections have set on znodes.
//
//	t := watch.NewTable()
//	t.Add(watch.Data, "/workers/w1", conn)
//	…
//	for _, conn := range t.Fire(watch.Event{Type: watch.Deleted, Path: "/workers/w1"}) {
//		send(conn, …)
//	}
//
// A watch belongs to a connection, not to its session. A client that reconnects sets its watches
// again. A one-shot watch reports one change, and [Table.Fire] then removes it.
//
// # Which change fires which watch
//
// A client sets a data watch with getData or exists, and a child watch with getChildren. Each event
// concerns one znode, and the parent gets a separate event. Deleting /a/b therefore produces two
// events: Deleted on /a/b and ChildrenChanged on /a.
//
//	event on /a        data on /a   child on /a   persistent on /a   recursive on /a, on /
//	Created            fires        –             fires              fires
//	Deleted            fires        fires         fires              fires
//	DataChanged        fires        –             fires              fires
//	ChildrenChanged    –            fires         fires              –
//
// One-shot watches are removed when they fire. Persistent and recursive watches remain. A
// connection receives each event once, even if the event fires several of the connection's watches.
// (ZooKeeper Programmer's Guide, "ZooKeeper Watches".)
//
// # Guarantees
//
// A watch set by a request that saw zxid z fires for the first matching change after z, and never
// for an earlier change. This requires the caller to read the znode and add the watch in one
// critical section that excludes transactions.
//
// A connection may have all four kinds of watch on one path, and each is added and removed
// independently (ZOOKEEPER-4466). As in Apache ZooKeeper, the counts include at most one data watch
// and one child watch per connection and path. A recursive watch counts as a data watch, and a
// persistent watch counts as both.
//
// The caller must check that a connection may read an event's znode (CVE-2024-23944), and must
// limit the watches with [Table.Memory] and [Table.ConnMemory].
//
// A Table is not safe for concurrent use. It reads no clock and starts no goroutines.
package watch
