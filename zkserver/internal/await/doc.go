// Package await tracks awaits: long-polling reads that the server executes when a znode meets a
// condition.
//
//	t := await.NewTable()
//	t.Add(await.Await{ID: await.ID{Conn: 7, Xid: 1}, When: await.Exists, Path: "/tasks/t1/status", Reads: …})
//	…
//	for _, a := range t.Take("/tasks/t1/status", await.State{Exists: true}) {
//		answer(a.Conn, a.Reads)
//	}
//
// With a watch, a client is notified of a change and then needs another round trip to read it. With
// an await, the client sends its reads in advance and receives the results as soon as the change
// happens. An await belongs to a connection and completes at most once: [Table.Take] removes it.
//
// Before it adds an await, the caller must check whether the condition is already true, in the same
// critical section that excludes changes. The caller must also enforce limits, with [Table.Count]
// and [Table.Bytes].
//
// A Table is not safe for concurrent use. It reads no clock and starts no goroutines.
package await
