// Package zkserver is a coordination server that speaks the client protocol of
// Apache ZooKeeper 3.8: unmodified clients cannot tell the difference.
//
//	s, err := zkserver.Open(zkserver.Config{Listen: "127.0.0.1:2181", Dir: "data"})
//	if err != nil {
//		return err
//	}
//	return s.Run(ctx) // until ctx ends
//
// # The way of a request
//
//	          listen.go            a TLS handshake first, where configured (tls.go)
//	               │
//	           serve.go            one goroutine reads, one writes, per connection
//	               │
//	          handshake.go         a session, or a four-letter word
//	               │
//	           receive.go          frames, back-pressure
//	               │
//	          dispatch.go          the table of ops
//	    ┌──────────┼──────────┐
//	read.go     sync.go    write.go        linearizable reads go through sync.go, too
//	    │          │          │      the request's bytes, the session, its identities
//	    │          │    package ensemble       replicates, orders, fsyncs
//	    │          │          │
//	    │          │     apply.go              checks the session, package tree
//	    │          │          │
//	    │          │    package watch          whose watches fire
//	    └──────────┴──────────┤
//	                      reply.go             replies and events, as frames
//	                          │
//	                     deliver.go            in the order that the client must see
//	                          │
//	                       send.go             one system call for all that is ready
//
// The files, in reading order:
//
//	config.go limits.go       what an operator sets; what one client may cost,
//	file_limit_….go           and how many files the system allows
//	server.go open.go run.go  a server: its parts; opening it; running it until it stops
//	listen.go tls.go          ports, and the TLS handshake of a connection
//	conn.go serve.go          a connection: its state; serving it until it ends
//	handshake.go readonly.go  from the first frame to a session, with a leader or without
//	auth.go                   the identities of a connection
//	receive.go                reading requests, as fast as they are answered
//	large_requests.go         memory for requests that are being received
//	op.go dispatch.go         what an op is; the table of all, and the way of each
//	read.go readops.go        answering a read under the lock; each kind of read
//	watches.go await.go       the requests about watches; reads that wait for a change
//	sync.go                   syncs and linearizable reads: asking the leader first
//	write.go                  proposing a write
//	queue.go                  what a connection has not answered, and what comes next
//	replica.go apply.go       the state; what each command does to it
//	reconfig.go               changing the members of the ensemble
//	reply.go deliver.go       the reply, and events, to the connections' outputs
//	send.go                   sending them
//	connections.go            which connections there are, for the replica
//	pressure.go               clients that take too much memory
//	liveness.go               reporting to the leader which clients are alive
//	session_expiry.go         ending the sessions of silent clients
//	node_expiry.go            removing containers and TTL znodes
//	leader_contact.go         disconnecting clients while there is no leader
//	snapshot.go backup.go     the whole state, to the log's snapshots and to backups
//	control.go                backups for programs of the same user
//	members.go transport.go   the ensemble's configuration; the way to its members
//	standalone.go             the last member of an ensemble becomes a server that runs alone
//	memory.go                 a server without a log, for tests in virtual time
//	exchange_linux.go exchange_other.go
//	                          two directories change names in one step
//	operators.go              what operators are told: state and connections,
//	operators_ensemble.go     members and roles,
//	instrument.go             and how long the disk and snapshots take
//	aliases.go                names for types of inner packages
//
// Packages command, snapshot, backup and serverlist have the formats; session, tree, watch
// and await the state; txn translates writes for the tree; peers, certs, gctune and
// operators are what their names say.
//
// [Server.Run] lists the goroutines; it starts them, and awaits all that do not hang
// with the disk.
//
// # Guarantees
//
//   - A write is acknowledged when it is on the disks of a majority, never before. Its
//     outcome is decided when it is applied, from the state that all writes before it
//     left.
//   - Requests of one connection take effect and are answered in the order in which
//     they were sent. A read waits for earlier writes of its own connection and for
//     nothing else, or with [Config].LinearizableReads for a ReadIndex, too; a
//     write waits for earlier reads. A read never waits for another client's
//     write to reach the disk.
//   - A multi is atomic: no read sees a part of it.
//   - A watch that a read sets sees every change after what the reply shows. An
//     event is sent before any reply that shows its change, and before the reply
//     to the write that made it. So are the replies to reads that awaited the change.
//   - The zxid that a client is shown never falls. A failed write has one, too.
//   - Sessions survive connections and restarts of the server. A session ends
//     when its client closes it or is silent for the session's timeout while the
//     server is listening: after a start, or when the server itself was stopped for a
//     while, every session has its full timeout again.
//   - A client that has seen something on one member is never shown an older state on
//     another one, and has its session, its ephemeral znodes and its watches there.
//   - No input makes the server panic. The memory for connections, requests, replies
//     and watches is bounded, by limits.go and [Config]. The tree is bounded only by
//     quotas, where they are enforced: see [Config].EnforceQuotas.
//
// # How the guarantees are kept
//
// One lock, replica.mu, separates reads from applies. Apply holds it to write for
// some commands at a time. A read holds it while it reads the tree, adds the
// watch and appends the reply to its connection's output: whatever apply does
// comes wholly before or wholly after. Apply appends events and replies to the
// outputs under the same hold in which it changes the tree.
//
// Each connection has a queue of unanswered requests. Writes are proposed without
// waiting for those before them, but not past a read: a write behind a read is held
// until the read is answered, so that the read cannot see it. So the write that is
// applied is always the oldest request of its connection, and can be answered at once.
//
// # Sessions in an ensemble
//
// Commands create a session, attach it to a connection and close it. So at each point
// of the log all members know which connection has the session: writes of the previous
// one have no effect, and the member that has it closes it. The member that has applied
// the attach has everything that the client can have seen before.
//
// Who is alive is not replicated. The leader remembers when each session was last heard
// from, by itself or by the members that report to it (liveness.go). A new leader knows
// nothing of that, and gives every session its full timeout and a tick from its first
// entry on; so does a leader that was stopped for more than a tick. Before it proposes to
// expire a session it has a majority confirm that it leads, and the proposal has no effect
// in another term (session_expiry.go).
//
// A sync is answered only when the leader has heard, after it was sent, that the client
// is alive, and not when the expiry of its session is already proposed (sync.go). So a
// client whose syncs are answered has its session for the full timeout from the sending
// of the last one. Reads and pings promise no such thing: a follower answers them by
// itself.
//
// With [Config].LinearizableReads a member answers what shows the state of the tree
// as it does a sync. All reads and syncs that have arrived when a ReadIndex is sent share
// it, and those that arrive meanwhile share the next. So they are linearizable together
// with all writes, and prolong the session as a sync does. Where no leader answers they
// wait until the client is disconnected. The settings of the other members do not matter.
//
// A member that no leader has confirmed to hear for 3 s, or for half of a session's
// timeout, closes its clients' connections: other members may be better off. Until then
// the clients wait, and notice nothing of a change of leader, because writes that were
// forwarded in vain are forwarded again. What they wait for when they are disconnected may
// still be done, but not after they have come back (leader_contact.go). With
// [Config].ReadOnlyMode clients that ask for it are served from the state that the member
// has (readonly.go).
//
// A member that lags so far behind that it needs a snapshot from another one closes all
// connections, because it does not know how their requests ended and which watches fired.
//
// Lock order: replica.mu, then conn.mu or session.Liveness's, then replica.watchMu or
// operators.Stats's.
//
// # Commands
//
// What is replicated is a command: package command has the bytes. One of kind
// Request, CreateSession, ExpireSession or ExpireNode takes a zxid, whatever its
// outcome: the epoch, which rises with each raft term, in the high half, and a count
// in the low half.
//
// # Where the time goes
//
// As `mw bench server` measures it. With 16 connections and one request each, a write takes
// a server on two processors about 20 µs of CPU: a third of that for writing answers to
// sockets, a fifth for the log, a sixth for reading requests, an eighth for waking
// goroutines, and less than a tenth for the tree. Little can be batched there: each request
// arrives and is answered by a system call of its own. With 64 requests in flight on each
// connection, one read brings dozens of requests, one sync covers hundreds of writes and
// one system call answers dozens. Then a write takes 4 µs, most of it in the tree and the
// allocator, and the goroutine that applies is the limit. A single client that waits for
// each answer waits for the disk's sync (0.1 ms) and two hand-overs between goroutines;
// on two processors and without TLS there are none: see lone_writes.go.
//
// Linearizable reads of a follower ([Config].LinearizableReads) wait for the leader
// and go through a queue. On one machine, by `mw bench ensemble --only get` with
// and without MW_SERVER_LINEARIZABLE_READS, there are half as many a second (0.4 to 0.6
// times) at three times the CPU time of all members; half of them are answered within 3
// to 4 ms, where plain ones take 1 to 2 ms.
//
// A start reads the newest snapshot on all CPUs, about 1 s of CPU time for a million
// znodes, and then applies the log after it, at most 64 MiB or half a snapshot, at about
// 2 µs an operation. Of that second nearly half goes into fresh memory, page faults and
// the allocator; a fifth into hashes, of paths for their places and of everything for the
// digest; a seventh into linking children to their parents; a tenth into reading the file
// and its checksums. Nothing is collected until half as much memory more is in use.
//
// # Where it differs from Apache ZooKeeper
//
// docs/zookeeper.md lists it, under "Differences".
package zkserver
