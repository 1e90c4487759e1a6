// Package ensemble replicates commands to the members of an ensemble with etcd's raft
// library, and applies them to a state machine on each of them, in the same order. A
// standalone server writes and applies the same log without raft: see standalone.go.
//
//	n, err := ensemble.Open(ensemble.Config{Dir: dir, Machine: m})
//	go n.Run(ctx)
//	<-n.Ready()
//	err = n.Propose(ctx, seq, data) // m.Apply gets it with n.Origin() and seq
//	err = n.ReadIndex(ctx)          // m has everything that was committed before
//
// # The way of a write
//
//	request    Propose -> backlog          any goroutine
//	forward    backlog -> frame -> intake  on a follower: to the leader, which accepts it
//	batch      backlog, intake -> batch    raft loop of the leader: one entry of the log
//	propose    batch -> raft               two are in flight at most; meanwhile the next fills up
//	replicate  raft -> transport           to all members, while the leader writes, too
//	persist    raft -> log file            append thread: one sync for all that has piled up
//	commit     a majority has it on disk
//	apply      raft -> Machine.Apply       apply thread, on each member
//	reply      the caller finds its origin and seq in the batch
//
// # Files, in reading order
//
// What a caller sees:
//
//	config.go            how to run a node
//	machine.go           the state machine, and the batches that it gets
//	errors.go
//	node.go              Node: Run, Propose, ReadIndex, Close
//	open.go              from a data directory to a node that can run
//
// The way of a write:
//
//	backlog.go           request: this member's commands that are not applied yet
//	forward.go           a follower sends them to the leader
//	loop.go              the raft loop, which drives all of this
//	propose.go           the leader makes batches and proposes them
//	peers.go             replicate: who is reached, and where
//	transport.go         what carries the messages, and what it gives them to
//	receiver.go          what is accepted, and from whom
//	inbox.go             the queues to the raft loop and to the other threads
//	receive.go           what the raft loop does with what has arrived
//	frames.go            the kinds of frames
//	append.go            persist: the append thread
//	segments.go          allocates the log in advance
//	apply.go             apply: the apply thread
//	standalone.go        a server that runs alone does all this without raft
//	gather.go            when its writer waits, so that one sync serves more clients
//	readindex.go         reads that see all earlier writes
//	status.go            who leads, and how far everybody is
//
// Members, decided by package membership:
//
//	bootstrap.go         a new member looks for its ensemble
//	loading.go           a member that loads a large state says that it exists
//	hello.go             a member answers a new one
//	change_members.go    the leader proposes how the members change
//	apply_members.go     all apply it
//	edited.go            people have edited the list that this member is started with
//	removal.go           a removed member takes no part any more
//	version.go           members of two releases run together
//
// Leaders and disks:
//
//	election.go          the leader's process has ended
//	handover.go          the leader is about to stop
//	diskspace.go         a disk is full
//	diskstall.go         the leader's disk hangs
//	stale_directory.go   a member has forgotten what it acknowledged
//	unlogged.go          messages to the leader that need no entry
//
// Snapshots, with package snapshot:
//
//	restore.go           at the start
//	install_snapshot.go  from another member
//	backup.go            for operators, and before a stop
//	replay.go            the state of a stopped member
//
// Packages below this one: membership (who belongs), commands (batches and forwarding),
// raftlog (the log as raft sees it), snapshot, diskhang (ends the process when a write hangs),
// tcp (the transport).
//
// # Guarantees
//
// A command is applied only when it is on the disks of a majority, and of this member. After
// a restart the same batches are applied again, with the same index, term and time.
//
// A batch carries the term of the leader that proposed it, and is skipped if it was logged in
// another one. So when a member applies the first entry of a term, no command of an earlier
// term that it has not applied will ever be applied. Then it proposes its own commands of
// before again, ahead of newer ones. So a change of leader loses no command, applies none
// twice, and keeps the order of each member's commands.
//
// This ends when a member is restored from another one's snapshot. Nobody knows which of its
// commands that contains. They are not proposed again, and Origin changes.
//
// Batch.Time never falls, across leaders and restarts, whatever the clocks do.
//
// # Disks
//
// A failed write or sync ends Run with [ErrDisk], and so does one that hangs for 30 s. A
// leader hands over the lead long before. While a disk is full, Propose refuses commands with
// [ErrDiskFull] and reads go on; it recovers by itself. A leader with a full disk hands the
// lead to a member with space. If no majority has space, all members refuse. A follower with a
// full disk falls behind and catches up later.
//
// # Limits
//
// Everything that waits is limited: the backlog in bytes, and Propose blocks; batches and
// frames in flight by number; forwarded commands and received messages in bytes, and what is
// dropped is sent again; committed entries that wait for the apply thread in bytes by raft,
// or by number in a standalone server. The log is kept from the second newest snapshot on.
//
// # Versions
//
// Members of two releases run together during a rolling upgrade. What is replicated, in the log
// and in snapshots, has a version that all of them speak: see version.go. Frames have no
// version: a member drops a kind that it does not know, and the bytes of a kind never change.
//
// # Trust
//
// Members know each other by the IDs of their ensemble and their data directory. From anybody
// else only hellos are accepted. The IDs keep out a misconfigured server, not an attacker:
// for that the transport uses TLS.
//
// # Goroutines
//
// Run starts all goroutines and returns when they have ended. Each works in turns, which wait for
// another thread only while that is in a turn of its own. So the tests can run whole ensembles on one, in an order that a seed decides: see
// sim_test.go.
package ensemble
