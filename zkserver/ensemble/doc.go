// Package ensemble replicates commands to the members of an ensemble with etcd's Raft library.
// Every member applies the commands to a state machine in the same order. A standalone server
// writes and applies the same log without Raft. This package is part of mw's implementation, and may change in any release.
//
//	n, err := ensemble.Open(ensemble.Config{Dir: dir, Machine: m})
//	go n.Run(ctx)
//	<-n.Ready()
//	err = n.Propose(ctx, seq, data) // m.Apply receives data with n.Origin() and seq
//	err = n.ReadIndex(ctx)          // m has applied all previously committed entries
//
// # The write path
//
//	request    Propose -> backlog          on any goroutine
//	forward    backlog -> frame -> intake  a follower sends its commands to the leader
//	batch      backlog, intake -> batch    the leader's Raft loop builds one log entry
//	propose    batch -> raft               at most two batches are in flight; the next one fills up
//	replicate  raft -> transport           to all members, in parallel with the leader's own write
//	persist    raft -> log file            append thread: group commit, one sync for all queued entries
//	commit     a quorum has the entry on disk
//	apply      raft -> Machine.Apply       apply thread, on every member
//	reply      the caller finds its origin and seq in the batch
//
// # Files, in reading order
//
// The API:
//
//	config.go                    Config
//	state_machine.go             the state machine interface, and batches
//	errors.go                    sentinel errors
//	node.go                      Node: Run, Propose, ReadIndex, Close
//	open.go                      opens a data directory and builds a Node
//	status.go                    the node's role and replication progress
//
// The write path:
//
//	pending_proposals.go         this member's unapplied commands
//	propose_and_forward.go       forwarding to the leader, and the leader's proposals
//	raft_loop.go                 the Raft loop
//	pacing.go                    the loop's timer, under load and at rest
//	redundant_messages.go        merges or drops Raft messages that carry nothing new
//	transport_interface.go       the Transport and Receiver interfaces
//	peers.go                     peer addresses and outgoing messages
//	peer_admission.go            admission of connections and messages
//	inbox.go                     queues between goroutines
//	message_dispatch.go          handling of incoming messages and frames
//	log_writer.go                the append thread, and segment preallocation
//	apply.go                     the apply thread
//	standalone.go                the write path without Raft
//	group_commit_delay.go        a standalone server's wait for more commands per sync
//	readindex.go                 linearizable reads
//	messages_to_leader.go        messages to the leader that bypass the log
//
// Membership, as decided by package membership:
//
//	bootstrap.go                 founding or joining an ensemble
//	transport_during_startup.go  answers new servers while a large snapshot loads
//	members_change.go            the leader proposes membership changes; removed members stop
//	members_apply.go             every member applies membership changes
//	edited_member_list.go        detects an edited member list
//	version_negotiation.go       version negotiation for rolling upgrades
//
// Leadership and disks:
//
//	early_election.go            early election after the leader's process exits
//	leader_transfer.go           leadership transfer before a stop, or when the disk stalls
//	diskspace.go                 full disks
//	memory_limits.go             the exchange of the members' memory limits
//	stale_directory.go           detects a member that has lost acknowledged entries
//
// Snapshots, with package snapshot:
//
//	snapshot_restore.go          restores a snapshot at start-up or after a snapshot transfer
//	backup.go                    backups, checkpoints and seeding
//	data_directory.go            describes a data directory without opening it
//	offline_replay.go            offline replay of a stopped member's log
//
// The subpackages are membership (the member list), commands (batching and forwarding), raftlog
// (Raft's storage), snapshot, diskhang (a watchdog for hung writes) and tcp (the transport).
//
// # Guarantees
//
// A member applies a command only when the command is durable on a quorum and on that member. After
// a restart, the same batches are applied again, with the same index, term and time.
//
// A batch carries the term of the leader that proposed it, and is skipped if it was logged in
// another term. Once a member has applied the first entry of a term, unapplied commands from
// earlier terms can therefore never be applied. The member then proposes its own unapplied commands
// again, ahead of newer commands. As a result, a leader change loses no command, applies no command
// twice, and preserves the order of each member's commands.
//
// This guarantee does not survive a snapshot transfer. The receiving member cannot determine which
// of its pending commands the snapshot contains, so it drops them and changes its Origin.
//
// Batch.Time does not decrease, unless a clock is set back by more than five seconds: see Config.StepVersion.
//
// # Timing
//
// The leader sends a heartbeat every 30 ms, and a follower campaigns after 300 to 600 ms without a
// message from the leader. At rest, these times are 250 ms, and 400 to 600 ms. If the leader's process
// has exited, the first follower campaigns after 20 ms.
//
// # Disks
//
// Run returns [ErrDisk] if a write or sync fails, or hangs for 30 s. A leader transfers leadership
// long before that timeout. While a disk is full, Propose returns [ErrDiskFull] and reads continue.
// The node recovers automatically. A leader with a full disk transfers leadership to a member with
// free space. If no quorum has free space, all members reject commands. A follower with a full disk
// falls behind and catches up later.
//
// # Limits
//
// Every queue is bounded:
//
//   - The backlog is limited in bytes. Propose blocks while it is full.
//   - In-flight batches and frames are limited in number.
//   - Forwarded commands and received messages are limited in bytes. Senders retransmit dropped
//     data.
//   - Committed entries that wait for the apply thread are limited in bytes by Raft, or in number
//     by a standalone server.
//
// The log is retained from the second newest snapshot onward.
//
// # Versions
//
// Two releases run in one ensemble during a rolling upgrade. The log and snapshots use a format
// version that all members support: see version_negotiation.go. Frames are not versioned. A member
// drops frames of unknown kinds, and the layout of a kind never changes.
//
// # Trust
//
// Members identify each other by ensemble ID and data directory ID. Other servers may only send
// hello frames, which ask to join. The IDs keep out misconfigured servers. Protection against
// attackers requires TLS in the transport.
//
// # Goroutines
//
// [Node.Run] starts all goroutines and returns after they have exited. Each goroutine works in
// discrete steps, called turns. A turn may wait for another goroutine's turn to finish, but never
// for a turn that has not started. Tests can therefore simulate a whole ensemble on one goroutine,
// in an order chosen by a seed: see sim_test.go.
//
// The Raft loop's turns are not tied to its goroutine. A transport reader, the append thread or the
// apply thread runs a turn itself if the loop is free.
package ensemble
