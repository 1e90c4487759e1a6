// Package zkserver is a coordination server that implements the client protocol of Apache ZooKeeper
// 3.9. Existing ZooKeeper clients work with it unmodified.
//
//	s, err := zkserver.Open(zkserver.Config{Listen: "127.0.0.1:2181", Dir: "data"})
//	if err != nil {
//		return err
//	}
//	return s.Run(ctx) // until ctx ends
//
// # Request flow
//
//	    server_listen.go         accept, optional TLS handshake
//	             │
//	          conn.go            one reader and one writer goroutine per connection
//	             │
//	    conn_handshake.go        session handshake, or a four-letter word
//	             │
//	     conn_receive.go         framing, backpressure
//	             │
//	   request_dispatch.go       opcode table
//	  ┌──────────┼──────────┐
//	read       sync       write          request_read.go, request_sync.go, request_write.go
//	  │          │          │
//	  │          │    package ensemble       replicates, orders, fsyncs
//	  │          │          │
//	  │          │  apply_commands.go        validates the session, updates package tree
//	  │          │          │
//	  │          │    package watch          finds the triggered watches
//	  └──────────┴──────────┤
//	                 apply_reply.go          encodes replies and events in order
//	                        │
//	                  conn_send.go           writes all buffered output in one system call
//
// The files, in reading order:
//
//	config.go limits.go         settings, and fixed resource limits
//	memory_report.go            the memory limit, and the report on the tree's memory
//	file_limit_*.go             the process's file descriptor limit
//	server.go server_run.go     opening, running and stopping a server
//	server_listen.go            listeners and TLS
//	server_in_memory.go         an in-memory server for tests in virtual time
//	conn.go                     a connection's state and lifecycle
//	conn_handshake.go           creating or resuming a session; read-only mode
//	conn_auth.go                authentication
//	conn_sasl.go                SASL authentication
//	conn_receive.go             reading requests, with backpressure
//	conn_queue.go               a connection's pending requests
//	conn_send.go                writing replies and events; slow clients
//	request_dispatch.go         the opcode table
//	request_read.go             read requests
//	request_limits.go           the limit on multis, and the log of refused requests
//	request_watch_long_poll.go  watch and await requests
//	request_sync.go             syncs and linearizable reads
//	request_write.go            proposing writes
//	state_machine.go            the replicated state machine and its snapshots
//	apply_commands.go           the effect of each command
//	apply_reply.go              replies to writes, and watch events
//	apply_reconfig.go           dynamic reconfiguration
//	session_expiry.go           session heartbeats and expiry
//	znode_expiry.go             removal of containers and TTL znodes
//	ensemble_peer_config.go     the member list and the peer transport
//	ensemble_leader_loss.go     disconnecting clients while there is no leader
//	ensemble_sync_limit.go      keeping clients and sessions through a silence between members
//	admin_monitoring.go         data for four-letter words, the AdminServer and metrics
//	admin_backup.go             backups; converting a member to a standalone server
//	swap_dirs_linux.go swap_dirs_other.go
//	                            swapping two directories
//
// Packages command, snapshot, backup and serverlist define the formats. Packages session, tree,
// watch and await hold the state. Package txn converts write requests to tree operations. Package
// peers connects the members, certs loads certificates, gctune tunes the garbage collector, and
// operators implements the monitoring interfaces.
//
// [Server.Run] documents the server's goroutines.
//
// # Guarantees
//
//   - A write is acknowledged only after it is on the disks of a majority. Its outcome is decided
//     when it is applied, from the state that all earlier writes produced.
//   - A connection's requests take effect and are answered in the order in which they were sent. A
//     write waits for the connection's earlier reads. A read waits for the connection's earlier
//     writes, and with [Config].LinearizableReads also for a ReadIndex. Otherwise a read never
//     waits for another client's write to reach the disk.
//   - A multi is atomic: no read sees a part of it.
//   - A watch set by a read fires for the first change after the state in that read's reply. An
//     event is sent before any reply that shows its change, including the reply to the write that
//     made the change. The same holds for the replies to an await.
//   - The zxids that a client sees never decrease. A failed write also has a zxid.
//   - Sessions survive lost connections and server restarts. A session ends when its client closes
//     it, or is silent for the session timeout while the server is running. After a start, every
//     session gets its full timeout again. Time in which the process was suspended does not count.
//   - A client that moves to another member never sees an older state there. It keeps its session,
//     its ephemeral znodes and its watches.
//   - No input makes the server panic. limits.go and [Config] bound the memory for connections,
//     requests, replies and watches. Only quotas bound the tree: see [Config].EnforceQuotas.
//
// # Locking and ordering
//
// One lock, replica.mu, separates reads from applies. Apply holds it exclusively for one chunk of
// commands at a time. A read holds it shared while it reads the tree, adds its watch and appends
// its reply to the connection's output. So each command is applied entirely before or entirely
// after the read. Apply appends events and replies in the same critical section in which it changes
// the tree.
//
// Each connection has a queue of pending requests. Consecutive writes are pipelined. A write behind
// a read is held until the read is answered, so that the read cannot see the write. As a result,
// the write being applied is always the oldest request of its connection, and can be answered
// immediately.
//
// Lock order: replica.mu, then conn.mu or the lock of session.Liveness, then replica.watchMu or the
// lock of operators.Stats.
//
// # Sessions in an ensemble
//
// Replicated commands create a session, attach it to a connection and close it. So at each point in
// the log, all members agree on the connection that owns a session. Writes from the previous
// connection have no effect, and its member closes that connection. A member that has applied the
// attach command has all the state that the client can have seen.
//
// Liveness is not replicated. The leader tracks each session's last activity, from its own
// connections and from the followers' heartbeat reports. A new leader lacks this information, so it
// gives every session its full timeout plus one tick, counted from the term's first entry. A leader
// that was suspended for more than a tick extends every session by that time. Before the leader
// proposes to expire a session, a majority must confirm its leadership. The proposal has no effect
// in another term (session_expiry.go).
//
// A sync is answered only after the leader has received a heartbeat for the session that is newer
// than the sync, and only if the session's expiry is not already proposed (request_sync.go). So an
// answered sync guarantees the session for its full timeout, counted from when the sync was sent.
// Reads and pings give no such guarantee, because a follower answers them locally.
//
// With [Config].LinearizableReads a member treats every read of the tree like a sync. All reads and
// syncs that have arrived when a ReadIndex is sent share it, and later arrivals share the next
// ReadIndex. These reads are linearizable, and they extend the session as a sync does. Without a
// leader they wait until the client is disconnected. The setting need not be the same on all
// members.
//
// A member closes its client connections after 3 s without contact with a leader, or after half of
// the session timeout if that is shorter. The clients can then try another member. Until then they
// wait and do not notice a change of leader, because lost writes are forwarded again. A write that
// is pending at the disconnect may still be applied, but not after the client has reconnected
// (ensemble_leader_loss.go). With [Config].ReadOnlyMode, clients that accept stale reads are served
// from the member's local state.
//
// [Ensemble].SyncLimit replaces these times. The leader then also delays expiries until a silent
// member has disconnected its clients, and pings overtake stuck requests (ensemble_sync_limit.go).
//
// A member that installs a snapshot from the leader closes all connections, because the outcomes of
// their requests and the events of their watches are unknown.
//
// # Commands
//
// The unit of replication is a command; package command defines the encoding. A Request,
// CreateSession, ExpireSession or ExpireNode command consumes a zxid, whatever its outcome. The
// high half of a zxid is the epoch, which increases with each Raft term. The low half is a counter.
//
// # Performance
//
// These figures come from `mw bench server` on two cores. With 16 connections and one request in
// flight on each, a write takes about 20 µs of CPU time. A third of that goes to writing replies, a
// fifth to the log, a sixth to reading requests, an eighth to waking goroutines, and less than a
// tenth to the tree. Each request and each reply needs its own system call, so little can be
// batched.
//
// With 64 requests in flight on each connection, one system call transfers dozens of requests or
// replies, and one sync covers hundreds of writes. A write then takes 4 µs, mostly in the tree and
// the allocator, and the apply goroutine is the bottleneck. A single client that waits for each
// reply pays for one disk sync (0.1 ms) and two goroutine handoffs per write.
//
// Linearizable reads on a follower wait for the leader and pass through a queue. In `mw bench
// ensemble --only get` on one machine, MW_SERVER_LINEARIZABLE_READS reduces throughput to between
// 0.4 and 0.6 times and triples the members' CPU time. The p50 latency rises from 1-2 ms to 3-4 ms.
//
// At startup the server loads the newest snapshot on all CPUs, which takes about 1 s of CPU time
// per million znodes. Nearly half of that goes to page faults and the allocator, a fifth to hashing
// paths and computing the digest, a seventh to linking children to parents, and a tenth to reading
// and verifying the file. The server then replays the log after the snapshot, at most 64 MiB or
// half a snapshot, at about 2 µs per operation. The garbage collector does not run until memory use
// has grown by half.
//
// # Differences from Apache ZooKeeper
//
// See "Differences" in docs/reference/zookeeper.md.
package zkserver
