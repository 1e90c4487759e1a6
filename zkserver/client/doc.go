// Package client is a small, complete ZooKeeper client. A [Client] holds one session and uses one
// connection at a time. It supports every operation of ZooKeeper 3.8 and restores its watches after
// a reconnect. `mw zk` and the benchmarks are built on it.
// This package is part of mw's implementation, and may change in any release.
//
//	c, err := client.Dial(ctx, client.Config{Servers: []string{"127.0.0.1:2181"}})
//	if err != nil { … }
//	defer c.Close()
//	path, err := c.Create(ctx, "/app", []byte("one"), wire.FlagPersistent, client.OpenACL)
//	data, stat, err := c.Get(ctx, "/app", true) // the watch event is passed to Config.OnEvent
//
// # Pipelining
//
// [Client.Send] queues a [Call] and returns. The call's Done callback runs when the reply arrives.
// Requests are written in the order of Send, and all queued requests share one write. Send blocks
// while [Config.MaxInFlight] requests are in flight.
//
// A Call and its records can be reused as soon as Done runs, so a callback can send the next
// request without allocating. The write loop normally writes the queued requests, and sends pings
// when idle. Over plain TCP, the read loop writes the requests that callbacks queue, so that no
// other goroutine has to wake up.
//
//	Send ──> buffer ──> write loop ──> server ──> read loop ──> Call.Done
//	                                                       └──> Config.OnEvent
//
// # Ordering
//
// The read loop calls Done and OnEvent one at a time, in the order of the server's frames. These
// callbacks must not block or wait for another call on the same client.
//
// # Connections and sessions
//
// When a connection is lost, every request in flight fails with [ErrConnectionLost], and its
// outcome is unknown. The client then tries the servers in turn until it has resumed its session.
// It restores its credentials and its watches (with setWatches2 and the newest zxid that it has
// received). New requests wait for the reconnect.
//
// If the session has expired or a server rejects the credentials, the client stops. [Client.Run]
// and every call then return [ErrSessionExpired] or [ErrAuthFailed].
//
// # Goroutines
//
// [Client.Run] starts a write loop and a read loop for each connection, and waits for both before
// it returns. [Dial] starts Run in a goroutine, which [Client.Close] stops.
//
// Source: the ZooKeeper Programmer's Guide, "ZooKeeper Sessions" and "ZooKeeper Watches". Where the
// guide is silent, this package follows Apache's Java client 3.8, with one difference: a request
// made while disconnected waits until its context is done, instead of failing at the next
// unsuccessful connection attempt.
package client
