// Package history checks the recorded operations of a coordination service's clients for
// consistency violations. It is independent of the server implementation and of the injected
// faults.
//
//	var ops []history.Op
//	… // each client records its operations and their results
//	for _, v := range history.Check(ops) {
//		t.Error(v)
//	}
//
// # Operations
//
// An [Op] records one client operation with its start and end time. An operation with an unknown
// outcome has no end time: it may take effect at any later time, or never.
//
//	create set delete    writes to a path, which is modeled as a register
//	read                 a sync followed by a get on the same session, or only
//	                     a get if the server's reads are linearizable
//	peek                 a get without a sync, which may be stale
//	sequential           a create of a sequential znode
//	ephemeral            a create of an ephemeral znode
//	list                 a sync followed by a listing of the ephemeral znodes
//	armed                a watch was set
//	event                a watch fired
//	attached             a session was created, or resumed on a new connection
//	closed               the client closed its session
//	expired              the client learned that its session had expired
//
// An Op is encoded as one line of JSON, so that clients in other languages can contribute to a
// history. Times come from CLOCK_MONOTONIC, which all processes on a machine share.
//
// # Checks
//
//	registers   The writes and reads of each path are linearizable (checked with
//	            porcupine). No acknowledged write is lost, duplicated or undone,
//	            and no read misses a write that was acknowledged before it began.
//	zxids       The zxids of writes follow real-time order, across all paths.
//	sessions    A session's reads are monotonic and include its own writes, on
//	            any member and without a sync.
//	sequences   Sequence numbers are unique and follow real-time order.
//	ephemerals  An ephemeral znode exists while its session is alive.
//	remains     An ephemeral znode does not outlive its session.
//	lives       A session does not expire within three quarters of its timeout
//	            after an acknowledged write, unless it had been silent for that
//	            long before. The slack covers activity that only a crashed
//	            member had seen.
//	leases      A session does not expire within its full timeout after it was
//	            attached. A sync renews this lease if it is answered before the
//	            current lease ends.
//	watches     A watch event arrives before any reply that shows the change.
//
// The final state is not checked here. The caller, which has access to the servers, must verify
// that all members hold the same complete tree and no ephemeral znodes.
package history
